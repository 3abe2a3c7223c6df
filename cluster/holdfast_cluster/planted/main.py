"""Brings known defects back, one at a time, and counts the seeds until the simulator finds each.

Each patch in the folder `defects` is a defect: wrong code, guarded by `Planted.has("NAME")`. All of them
are applied to a copy of the sources, so that one build has every defect. The environment variable PLANTED_BUG_NAME
switches one on.

The simulator looks for NAME.patch with the choices in NAME.plan, or else in the file `folder.plan` beside it.
The defects in the folder `faults` are for the checkers of cluster/faults, which runs real nodes with each.
The defects in the folder `fuzz` are for the targets of cluster/dev/fuzz, which must find each with their saved inputs.
The defects in the folder `crashes` are for cluster/tests/operation/test_skip_entry.py. This command does not run them.
The same holds for the folder `bucket-client` and cluster/tests/operation/test_bucket_client.py.
"""

import argparse
import os
import re
import statistics
import subprocess
import sys
from collections.abc import Collection, Iterable
from pathlib import Path

from holdfast_cluster.arguments import positive
from holdfast_cluster.builds import (
    DEVELOPMENT,
    RELEASE_TESTS,
    Build,
    Progress,
    copy_package,
    fast_allocator,
    module_folders,
)
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.fuzz.build import replayer
from holdfast_cluster.fuzz.main import WORK, explain, replay_saved, targets
from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.processes import lock, running_as

DEFECTS = Path(__file__).resolve().with_name("defects")
COPY = REPOSITORY / ".build" / "planted"
# The fuzz targets need the internal declarations of a test build.
BUILD = RELEASE_TESTS.of_copy(COPY)
# The tests with real nodes send only a few messages, so optimisation would not pay for its compile time.
TEST_BUILD = DEVELOPMENT.of_copy(COPY.with_name("planted-development"))
FOUND = re.compile(r"seed (\d+)(?:: FAILED|\s+of the simulation)")
# These defects keep a cluster without a leader while some links are down for good, as in the link graphs.
IN_LINK_GRAPHS = {"no-pre-vote", "no-check-quorum"}
# The defects in these folders have a simulation of their own, with this flag, unless they have a plan.
OWN_SIMULATIONS = {"bootstrap": "--cluster-bootstrap", "backup": "--bucket", "lost-entries": "--lost-entries"}
# The defects in these folders are for tests with real nodes. No search has to find them.
TEST_FOLDERS = ("crashes", "bucket-client")
# The defects that cluster/faults must find, each with the error that it must report
IN_FAULT_SUITE = {
    "shows-aborted-records": "aborted (transactions)",
    "aborts-instead-of-commit": "lost (transactions)",
    "commits-all-but-one-partition": "torn (transactions)",
    "stores-later-offsets": "skipped (groups)",
    "stores-earlier-offsets": "rewound (groups)",
    "hides-a-partition": "moved (keys)",
}
FAULT_ROUNDS = 4
# The defects that must exceed a time budget of cluster/dev/fuzz, each with its target
IN_FUZZER = {"names-equal-as-text": "dead-letters", "hashes-long-login-name": "login"}


def patches():
    """Patch of each planted defect, by the defect's name."""
    return {patch.stem: patch for patch in DEFECTS.glob("*/*.patch")}


def bugs() -> list[str]:
    """Names of all planted defects."""
    return sorted(patches())


class Misfit(ClusterError):
    """A patch does not fit the sources."""


def is_comment(line):
    """Comments do not count, so that a patch still fits after they were reworded."""
    return line.lstrip().startswith("//")


def hunks(patch):
    """(file, line, old lines, new lines) of each hunk. `line` is where the hunk was when the patch was made."""
    path, line, old, new = None, 0, [], []
    for text in [*patch.read_text(encoding="utf-8").splitlines(), "@@ -0 +0 @@"]:
        if text.startswith("--- ") or text.startswith("@@ "):
            if old or new:
                yield path, line, old, new
            old, new = [], []
        if text.startswith("+++ b/"):
            path = text[6:]
        elif text.startswith("@@ "):
            line = int(re.match(r"@@ -(\d+)", text)[1]) - 1
        elif path and not text.startswith("--- "):
            if is_comment(text[1:]):
                continue
            if text[:1] != "+":
                old.append(text[1:])
            if text[:1] != "-":
                new.append(text[1:])


def edits(patch, lines_of):
    """(file, first line, end line, new lines) of each change. `lines_of(file)` returns the lines of a source file."""
    for path, line, old, new in hunks(patch):
        lines = lines_of(path)
        numbers = [number for number, text in enumerate(lines) if not is_comment(text)]
        code = [lines[number] for number in numbers] + [None]
        places = [start for start in range(len(code) - len(old)) if code[start : start + len(old)] == old]
        if not places:
            raise Misfit(f"{patch.name}: {path} has changed near line {line + 1}; make the patch fit again")
        start = min(places, key=lambda place: abs(numbers[place] - line))
        # The context stays out of the change, so that defects in neighbouring lines do not disturb each other.
        head = next((n for n, pair in enumerate(zip(old, new)) if pair[0] != pair[1]), min(len(old), len(new)))
        tail = 0
        while tail < min(len(old), len(new)) - head and old[-1 - tail] == new[-1 - tail]:
            tail += 1
        first, last = start + head, start + len(old) - tail - 1
        yield path, numbers[first], numbers[last] + 1 if last >= first else numbers[first], new[head : len(new) - tail]


def patched_files(applied: Iterable[Path]) -> dict[str, str]:
    """Files that differ from the sources after the patches, as {path: text}."""
    originals, changes = {}, []

    def lines_of(path):
        if path not in originals:
            originals[path] = (REPOSITORY / path).read_text(encoding="utf-8").split("\n")
        return originals[path]

    for patch in applied:
        changes += edits(patch, lines_of)
    # From the end, so that earlier positions stay right.
    for path, start, end, new in sorted(changes, key=lambda change: change[:3], reverse=True):
        originals[path][start:end] = new
    return {path: "\n".join(lines) for path, lines in originals.items()}


def planted_files() -> dict[str, str]:
    """Files that differ from the sources when all defects are planted, as {path: text}."""
    files = patched_files(patch for _, patch in sorted(patches().items()))
    switch = DEFECTS.with_name("Planted.swift").read_text()
    return files | {
        f"{folder}/Planted.swift": switch
        for folder in module_folders().values()
        if any(path.startswith(f"{folder}/") for path in files)
    }


def build(programs: Collection[str], kind: Build = BUILD, progress: Progress | None = None) -> None:
    """Builds `programs` with all defects."""
    with lock(kind.package):
        copy_package(kind.package, planted_files())
        title = f"building {' and '.join(programs)} with the planted defects"
        kind.run(*programs, progress=progress or Progress(title))


def check_without_defect(program, jobs):
    """Fails if the program reports a violation without any defect: then finding one would prove nothing."""
    for arguments in (["--seeds", "1..100", "--jobs", str(jobs)], ["--bucket", "--seeds", "1..10"]):
        done = subprocess.run(
            [program, "simulate", *arguments],
            capture_output=True,
            text=True,
            env=dict(os.environ | fast_allocator(), PLANTED_BUG_NAME=""),
        )
        if done.returncode != 0:
            raise ClusterError(f"a seed fails without any defect:\n{done.stdout[-4000:]}{done.stderr[-2000:]}")


def plan_of(patch):
    """Stored plan with which the simulator looks for a defect; None if all choices are drawn."""
    return next((path for path in (patch.with_suffix(".plan"), patch.with_name("folder.plan")) if path.exists()), None)


def first_seed(plan):
    """First seed of a plan's line `seeds`; 1 without one."""
    found = plan and re.search(r"^seeds = (\d+)", plan.read_text(), re.MULTILINE)
    return int(found[1]) if found else 1


def find(program, bug, skipped, limit, jobs):
    """Seeds run until the defect showed, at most `limit`; None if it did not. And how it did.

    The first `skipped` seeds of the defect's plan are left out.
    """
    patch = patches()[bug]
    plan = plan_of(patch)
    first = first_seed(plan) + skipped
    if bug in IN_LINK_GRAPHS:
        arguments = ["--link-graphs"]
    else:
        arguments = ["--seeds", f"{first}..{first + limit - 1}", "--stop-after", "1", "--jobs", str(jobs)]
        own = OWN_SIMULATIONS.get(patch.parent.name)
        arguments += ["--plan", plan] if plan else [own] if own else []
    environment = dict(os.environ | fast_allocator(), SWIFT_BACKTRACE="enable=no", PLANTED_BUG_NAME=bug)
    try:
        result = subprocess.run(
            [program, "simulate", *arguments], capture_output=True, text=True, env=environment, timeout=1200
        )
    except subprocess.TimeoutExpired as error:
        return None, str(error)
    words = result.stdout + result.stderr
    if result.returncode == 0:
        return None, ""
    if bug in IN_LINK_GRAPHS:
        failed = [line for line in result.stdout.splitlines() if "FAILED" in line]
        return (int(failed[0].split()[2].rstrip(":")) + 1, failed[0]) if failed else (None, words[-500:])
    seeds = [int(number) for number in FOUND.findall(words)]
    if not seeds:
        return None, words[-500:]
    reasons = [line for line in words.splitlines() if "FAILED" in line or "Fatal error" in line]
    return min(seeds) - first + 1, reasons[0] if reasons else "the process exited on a broken invariant"


def find_with_faults(bug):
    """Rounds of cluster/faults until the defect's checker reported it, or None. And what it reported."""
    environment = dict(
        os.environ,
        PLANTED_BUG_NAME=bug,
        CLUSTER_HOLDFAST=str(BUILD.products / "holdfast"),
        CLUSTER_ROOT=str(COPY / ".build" / "clusters"),
    )
    for seed in range(1, FAULT_ROUNDS + 1):
        done = subprocess.run(
            [REPOSITORY / "cluster" / "faults", "--only", "isolate-leader", "--seed", str(seed)],
            capture_output=True,
            text=True,
            env=environment,
        )
        found = re.search(rf"[\d,]+ {re.escape(IN_FAULT_SUITE[bug])}", " ".join(done.stdout.split()))
        if done.returncode == 1 and found:
            return seed, f"cluster/faults: {found[0]}"
    return None, " ".join((done.stdout + done.stderr).split())[-110:]


def find_with_fuzzer(bug):
    """1 if a seed or a saved input of the defect's target takes too long, or None. And what the target reported."""
    with lock(COPY):
        target = next(one for one in targets(replayer(BUILD)) if one.name == IN_FUZZER[bug])
    with lock(WORK / "saved"):
        if (sound := replay_saved(target)).finding:
            raise ClusterError("a fuzz target fails without any defect:\n" + "\n".join(explain(sound)))
        outcome = replay_saved(target, PLANTED_BUG_NAME=bug)
    report = "\n".join(explain(outcome)) if outcome.finding else ""
    found = re.search(r"time budget: .*|libFuzzer: timeout.*", report)
    if not found:
        return None, " ".join(report.split())
    for path in (outcome.finding, f"{outcome.finding}.txt"):
        Path(path).unlink()
    return 1, f"cluster/dev/fuzz, {target.name}: {found[0]}"


def main() -> None:
    """The command."""
    parser = argparse.ArgumentParser(prog="cluster/dev/planted", description=__doc__)
    parser.add_argument(
        "--trials", type=positive, default=1, metavar="N", help="separate ranges of seeds for each defect"
    )
    parser.add_argument(
        "--limit", type=positive, default=1000, metavar="N", help="seeds after which one counts as missed"
    )
    parser.add_argument("--only", metavar="NAME", help="one defect alone, or those of one folder, such as faults")
    parser.add_argument("--jobs", type=positive, default=2, metavar="N", help="threads")
    parser.add_argument("--build", action="store_true", help="only build the programs, and print where they are")
    options = parser.parse_args()
    searched = {bug: patch for bug, patch in sorted(patches().items()) if patch.parent.name not in TEST_FOLDERS}
    names = [bug for bug, patch in searched.items() if options.only in (None, bug, patch.parent.name)]
    if not names:
        parser.error(f"'{options.only}' is neither a folder of defects nor one of {', '.join(searched)}")
    if os.environ.get("CLUSTER_ONLY_CHECK"):
        return
    programs = sorted({"holdfast" if bug in IN_FAULT_SUITE else "holdfast-devtools" for bug in names})
    build(programs)
    if options.build:
        print("\n".join(str(BUILD.products / name) for name in programs))
        return
    program = BUILD.products / "holdfast-devtools"
    if not options.only:
        check_without_defect(program, options.jobs)
    missed = []
    print(f"{'defect':<32} {'seeds (median)':>14}  shown by")
    for bug in names:
        trials = 1 if bug in IN_LINK_GRAPHS else options.trials
        results = (
            [find_with_faults(bug)]
            if bug in IN_FAULT_SUITE
            else [find_with_fuzzer(bug)]
            if bug in IN_FUZZER
            else [find(program, bug, trial * 100_000, options.limit, options.jobs) for trial in range(trials)]
        )
        counts = [count for count, _ in results if count is not None]
        if not counts:
            missed.append(bug)
        median = f"{statistics.median(counts):g}" if counts else "missed"
        if 0 < len(counts) < len(results):
            median += f" ({len(counts)} of {len(results)})"
        reason = re.sub(r"^.*?FAILED: |;[^;]*events,.*$|^.*Fatal error: ", "", results[0][1])
        print(f"{bug:<32} {median:>14}  {reason[:110]}", flush=True)
    if missed:
        sys.exit(f"not found: {', '.join(missed)}")
    print("every planted defect was found")


if __name__ == "__main__":
    with running_as("cluster/dev/planted"):
        sys.exit(main())
