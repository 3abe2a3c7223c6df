"""cluster/dev/fuzz: runs libFuzzer on each target and reports what it finds.

A target begins with its own seeds and with the inputs saved in Tests/FuzzCorpus/TARGET.zip. New inputs go to a working
corpus below .build/fuzz, from which the next run continues. Uses only the standard library.
"""

import argparse
import os
import re
import shutil
import subprocess
import sys
import time
import zipfile
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from holdfast_cluster.arguments import positive, whole
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.fuzz.build import fuzzer, replayer
from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.processes import lock, running_as

SAVED = REPOSITORY / "Tests" / "FuzzCorpus"
SOURCES = REPOSITORY / "Tests" / "Fuzz"
WORK = REPOSITORY / ".build" / "fuzz"
# Time by the wall clock after which an input counts as a hang. Tests/Fuzz/Budget.swift limits the processor time.
INPUT_SECONDS = 60
# Targets with a defect on purpose, each with the promise that it breaks. They run only if they are named.
PLANTED = {"planted": "planted", "planted-time": "time budget", "planted-memory": "memory budget"}
RESIDENT_MEGABYTES = 2048


@dataclass
class Target:
    """`longest` input in bytes; largest single `allocation` that an input may cause, in MiB."""

    program: Path
    name: str
    longest: int
    allocation: int
    summary: str

    def run(self, words, **variables):
        """Runs the fuzzer on this target. Returns its exit code and its output."""
        environment = {
            **os.environ,
            "FUZZ_TARGET": self.name,
            "SWIFT_BACKTRACE": "enable=no",
            "ASAN_OPTIONS": "detect_leaks=0",
            **variables,
        }
        done = subprocess.run(
            [self.program, *words],
            env=environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
        )
        return done.returncode, done.stdout

    def limits(self):
        return [
            f"-max_len={self.longest}",
            f"-malloc_limit_mb={self.allocation}",
            f"-rss_limit_mb={RESIDENT_MEGABYTES}",
            f"-timeout={INPUT_SECONDS}",
            "-detect_leaks=0",
        ]

    def prepare(self, work="corpus", archives=SAVED):
        """Adds the seeds and the saved inputs to the target's folder below `work`, and returns that folder."""
        corpus = WORK / work / self.name
        corpus.mkdir(parents=True, exist_ok=True)
        code, output = self.run([], FUZZ_SEEDS=str(corpus))
        if code != 0:
            sys.exit(f"cluster/dev/fuzz: the seeds of {self.name} could not be written:\n{output}")
        saved = archives / f"{self.name}.zip"
        if saved.exists():
            with zipfile.ZipFile(saved) as archive:
                archive.extractall(corpus)
        return corpus


@dataclass
class Outcome:
    """Result for one target. `finding` is the file with the failing input, or the exit code, or empty.

    `budget` has the highest shares of the budgets for time and for memory that an input has used, in percent.
    """

    target: Target
    executions: int
    seconds: float
    coverage: int | None
    inputs: int
    budget: tuple
    finding: str


def targets(program: Path) -> Iterator[Target]:
    listing = subprocess.run(
        [program], env={**os.environ, "FUZZ_LIST": "1"}, check=True, capture_output=True, text=True
    ).stdout
    for line in listing.splitlines():
        name, longest, allocation, summary = line.split("\t")
        yield Target(program, name, int(longest), int(allocation), summary)


def fuzz(target, seconds, seed):
    # libFuzzer stops when more whole seconds than the limit have passed, so no target gets less than its share.
    return run_corpus(target, target.prepare(), f"-max_total_time={max(int(seconds), 1)}", f"-seed={seed}")


def replay_saved(target: Target, archives: Path = SAVED, **variables: str) -> Outcome:
    shutil.rmtree(WORK / "saved" / target.name, ignore_errors=True)
    # The modules of the test build do not measure coverage.
    return replace(run_corpus(target, target.prepare("saved", archives), "-runs=0", **variables), coverage=None)


def run_corpus(target, corpus, *options, **variables):
    findings = WORK / "findings"
    findings.mkdir(parents=True, exist_ok=True)
    began = time.monotonic()
    code, output = target.run(
        [
            *target.limits(),
            *options,
            "-print_final_stats=1",
            f"-artifact_prefix={findings}/{target.name}-",
            str(corpus),
        ],
        **variables,
    )
    took = time.monotonic() - began
    executions = re.search(r"stat::number_of_executed_units: (\d+)", output)
    covered = re.findall(r"cov: (\d+)", output)
    used = re.findall(r"budget used: (\d+)% of the time, (\d+)% of the memory", output) or [(0, 0)]
    finding = ""
    if code != 0:
        artifact = re.search(r"Test unit written to (\S+)", output)
        finding = artifact.group(1) if artifact else f"exit code {code}"
        if artifact:
            Path(f"{finding}.txt").write_text(output)
    return Outcome(
        target,
        int(executions.group(1)) if executions else 0,
        took,
        int(covered[-1]) if covered else 0,
        sum(1 for _ in corpus.iterdir()),
        tuple(int(share) for share in used[-1]),
        finding,
    )


def explain(outcome: Outcome) -> list[str]:
    path = Path(outcome.finding)
    if not path.is_absolute():
        return [f"{outcome.target.name}: {outcome.finding}"]
    text = Path(f"{path}.txt").read_text()
    reasons = re.findall(r"^.*(?:Fatal error|ERROR:|broken promise|SUMMARY).*$", text, re.MULTILINE)
    shown = os.path.relpath(path, REPOSITORY)
    return [
        f"{outcome.target.name}: {shown}",
        *[f"    {reason.strip()[:300]}" for reason in reasons[:4]],
        f"    full output: {shown}.txt; to repeat it: cluster/dev/fuzz --target {outcome.target.name} --replay {shown}",
    ]


def show(outcomes):
    print(
        f"\n{'target':<18}{'executions':>12}{'a second':>10}{'edges':>8}{'inputs':>8}{'time':>7}{'memory':>8}  finding"
    )
    for outcome in outcomes:
        rate = outcome.executions / outcome.seconds if outcome.seconds else 0
        edges = "-" if outcome.coverage is None else f"{outcome.coverage:,}"
        print(
            f"{outcome.target.name:<18}{outcome.executions:>12,}{rate:>10,.0f}{edges:>8}"
            f"{outcome.inputs:>8,}{outcome.budget[0]:>6}%{outcome.budget[1]:>7}%"
            f"  {'yes' if outcome.finding else '-'}"
        )
    total = sum(outcome.executions for outcome in outcomes)
    found = [outcome for outcome in outcomes if outcome.finding]
    for outcome in found:
        print("\n".join(explain(outcome)))
    print(f"\n{total:,} executions over {len(outcomes)} targets, {len(found)} findings")


def check_fuzzer(outcomes, planted):
    """Fails if the fuzzer could not have found anything. It must find the defect of each target in `planted`."""
    idle = [one.target.name for one in outcomes if not one.finding and (one.executions < 20 or one.coverage < 80)]
    if idle:
        raise ClusterError(f"{', '.join(idle)} hardly ran: the inputs are refused at once, or coverage is not measured")
    for target in planted:
        finding, promise = Path(fuzz(target, 60, 0).finding), f"broken promise: {PLANTED[target.name]}"
        if not finding.is_file() or promise not in target.run([*target.limits(), str(finding)])[1]:
            raise ClusterError(f"the defect of {target.name} was not found within a minute, so the fuzzer is broken")
        for path in (finding, Path(f"{finding}.txt")):
            path.unlink()
        shutil.rmtree(WORK / "corpus" / target.name)
    print("the fuzzer works: it found the planted trap, the planted stall and the planted waste of memory")


def save(target):
    """Saves the smallest set of inputs that covers as much code as the whole working corpus."""
    chosen = WORK / "chosen" / target.name
    chosen.mkdir(parents=True, exist_ok=True)
    for old in chosen.iterdir():
        old.unlink()
    corpus = target.prepare()
    code, output = target.run([*target.limits(), "-set_cover_merge=1", str(chosen), str(corpus)])
    if code != 0:
        sys.exit(f"cluster/dev/fuzz: choosing inputs of {target.name} failed:\n{output[-2000:]}")
    SAVED.mkdir(exist_ok=True)
    with zipfile.ZipFile(SAVED / f"{target.name}.zip", "w", zipfile.ZIP_DEFLATED, compresslevel=9) as archive:
        # Fixed order and times, so that equal corpora give equal files.
        for path in sorted(path for path in chosen.iterdir() if path.stat().st_size):
            archive.writestr(zipfile.ZipInfo(path.name), path.read_bytes(), zipfile.ZIP_DEFLATED)
    print(f"{target.name}: kept {sum(1 for _ in chosen.iterdir())} of {sum(1 for _ in corpus.iterdir())} inputs")


def replay(target, path):
    code, output = target.run([*target.limits(), str(Path(path).resolve())])
    print(output, end="")
    return 1 if code else 0


def named_in_sources() -> list[str]:
    """Names of the targets, read from the sources. So a wrong name is refused before the fuzzer is built."""
    text = "".join(path.read_text() for path in sorted(SOURCES.glob("*.swift")))
    return sorted(re.findall(r'FuzzTarget\(\s*"([a-z-]+)"', text))


def parse(words: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="cluster/dev/fuzz",
        allow_abbrev=False,
        description="Builds the decoders with coverage and address checks and runs them on generated inputs. None may "
        "trap, hang, or exceed its budget of processor time and memory. Exit code 1 if one does.",
    )
    parser.add_argument("--list", action="store_true", help="list the targets")
    parser.add_argument("--target", action="append", help="fuzz only this target; may be repeated")
    parser.add_argument("--seconds", type=positive, default=60, help="time for all targets together (default 60)")
    parser.add_argument("--seed", type=whole, default=0, help="seed of the fuzzer; 0 picks a new one (default)")
    parser.add_argument("--untimed", action="store_true", help="do not count too much processor time as a finding")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument(
        "--saved",
        nargs="?",
        const=SAVED,
        type=Path,
        metavar="FOLDER",
        help="do not search: run each input of Tests/FuzzCorpus, or of the archives in FOLDER, once with "
        "the build of the tests",
    )
    mode.add_argument("--replay", metavar="FILE", help="run one target on one input, for example a finding")
    mode.add_argument("--save", action="store_true", help="save the useful inputs found so far in Tests/FuzzCorpus")
    arguments = parser.parse_args(words)
    if arguments.saved and not arguments.saved.is_dir():
        parser.error(f"--saved {arguments.saved}: no such folder")
    known = named_in_sources()
    for name in arguments.target or []:
        if name not in known:
            parser.error(f"there is no target {name}; choose one of {', '.join(known)}")
    if arguments.replay and len(arguments.target or []) != 1:
        parser.error("--replay needs one --target")
    if arguments.replay and not Path(arguments.replay).is_file():
        parser.error(f"--replay {arguments.replay}: no such file")
    return arguments


def main() -> int:
    arguments = parse(sys.argv[1:])
    if os.environ.get("CLUSTER_ONLY_CHECK"):
        return 0
    if arguments.untimed:
        os.environ["FUZZ_UNTIMED"] = "1"
    known = list(targets(replayer() if arguments.saved else fuzzer()))
    if (built := sorted(target.name for target in known)) != named_in_sources():
        sys.exit(
            f"cluster/dev/fuzz: the fuzzer was built with the targets {built}, its sources name {named_in_sources()}"
        )
    chosen = [
        target
        for target in known
        if target.name in (arguments.target or []) or not arguments.target and target.name not in PLANTED
    ]
    if arguments.list:
        for target in chosen:
            print(f"{target.name:<18}{target.summary}")
        return 0
    if arguments.replay:
        return replay(chosen[0], arguments.replay)
    # cluster/test replays the saved inputs, and must not wait for a campaign.
    with lock(WORK / ("saved" if arguments.saved else "running")):
        if arguments.save:
            for target in chosen:
                save(target)
            return 0
        outcomes = []
        for target in chosen:
            if arguments.saved:
                outcomes.append(replay_saved(target, arguments.saved))
            else:
                print(f"fuzzing {target.name}", flush=True)
                outcomes.append(fuzz(target, arguments.seconds / len(chosen), arguments.seed))
        show(outcomes)
        if not arguments.saved and not arguments.target:
            check_fuzzer(outcomes, [target for target in known if target.name in PLANTED])
        return 1 if any(outcome.finding for outcome in outcomes) else 0


if __name__ == "__main__":
    with running_as("cluster/dev/fuzz"):
        sys.exit(main())
