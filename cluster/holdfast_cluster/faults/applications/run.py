"""cluster/faults --producer, --consumer and --example: plays the scenes, each on a new cluster, and reports."""

import os
import shlex
import sys
import tempfile
import time
from argparse import Namespace
from contextlib import ExitStack
from dataclasses import fields, replace
from pathlib import Path

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults import report
from holdfast_cluster.faults.applications import examples
from holdfast_cluster.faults.applications.options import Options
from holdfast_cluster.faults.applications.results import HEADINGS, Result, has_passed, rows, summary, write_junit
from holdfast_cluster.faults.applications.scene_round import SceneRound
from holdfast_cluster.faults.applications.scenes import SCENES
from holdfast_cluster.faults.applications.verdicts import DUPLICATED
from holdfast_cluster.faults.outcomes import RunFolder


def with_arguments(defaults: Options, arguments: Namespace) -> Options:
    given = {field.name: value for field in fields(Options) if (value := getattr(arguments, field.name, None))}
    return replace(defaults, **given)


def run_application(arguments: Namespace, command: str) -> int:
    return conclude(*play(with_arguments(Options(), arguments), arguments.scene or list(SCENES), arguments, command))


def check_again(folder: RunFolder) -> int:
    try:
        results = [Result(outcome) for outcome in folder.rounds()]
    except (LookupError, TypeError, ValueError) as error:
        raise ClusterError(f"the history in {folder.path} is damaged: {error!r}") from error
    write_reports(folder, results, None)
    return conclude(folder, results)


def play(options: Options, names: list[str], arguments: Namespace, command: str) -> tuple[RunFolder, list[Result]]:
    skipped = {
        name: f"the {role} is built in" for name in names if (role := SCENES[name].kills) and not getattr(options, role)
    }
    names = [name for name in dict.fromkeys(names) if name not in skipped]
    for name, reason in skipped.items():
        print(f"Skipping {name}: {reason}.")
    if not names:
        raise ClusterError("no scene is left to run")
    run = {"command": command, "scenes": names, "skipped": skipped, "started": time.strftime("%Y-%m-%d %H:%M:%S %Z")}
    folder = RunFolder.create(run)
    results: list[Result] = []
    # An interrupted run must not leave the file of an earlier, passed run.
    write_junit(arguments.junit or folder.junit, results, run)
    for number, name in enumerate(names, 1):
        print(f"{number}/{len(names)} {name}: {SCENES[name].description}", flush=True)
        with ExitStack() as cleanup:
            round_ = SceneRound(SCENES[name], options, arguments.port_offset, cleanup)
            outcome = round_.play()
            round_.keep_logs(folder.logs(number))
        folder.save(number, outcome)
        known_codes = {code for earlier in results for code in earlier.history.doctor}
        results.append(result := Result(outcome))
        counts = f"{result.label}: {result.verdict.sent:,} sent, {result.verdict.processed:,} processed"
        print(report.wrapped(f"{counts}\n{result.explanation(known_codes)}", 4), flush=True)
        # Programs that fail without a fault would fail in every scene.
        if not outcome.faults:
            break
    write_reports(folder, results, arguments.junit)
    return folder, results


def write_reports(folder: RunFolder, results: list[Result], junit: Path | None) -> None:
    # matplotlib takes a second to load, and only this step needs it.
    from holdfast_cluster.faults.applications.scene_report import write_report

    write_junit(junit or folder.junit, results, folder.description())
    write_report(folder, results)


def conclude(folder: RunFolder, results: list[Result]) -> int:
    run = folder.description()
    print(f"\n{report.table(rows(results))}\n\n{report.wrapped(summary(results, run), 0)}")
    if failed := [result.scene.name for result in results if result.failures and result.outcome.faults]:
        print(f"To repeat one scene, add: --scene {failed[0]}. Safe programs to copy are in cluster/examples.")
    print(f"Report: {report.shown(folder.report)}")
    return 0 if has_passed(results, run) else 1


def run_example(arguments: Namespace, command: str) -> int:
    """Returns 0 if the unsafe program fails in the expected way, and the safe one passes."""
    example = examples.EXAMPLES[arguments.example]
    hold = arguments.hold or example.hold
    # A short stall is harmless here, because the run fails if the unsafe program passes.
    defaults = Options(hold=hold, stall=hold, grace=examples.GRACE, no_duplicates=example.failure == DUPLICATED)
    results, reports = {}, []
    for kind, name in (("unsafe", example.unsafe), ("safe", example.safe)):
        path, has_spool = examples.FOLDER / name, example.spool and kind == "safe"
        print(f"The {kind} {example.role}: {report.shown(path)}{', with --spool' * has_spool}")
        with tempfile.TemporaryDirectory() as directory:
            given = Namespace(**vars(arguments) | {example.role: example_command(path, directory), "spool": has_spool})
            folder, [results[kind]] = play(with_arguments(defaults, given), [example.scene], arguments, command)
        reports.append(f"Report, {kind}: {report.shown(folder.report)}")
        print()
    print(f"{examples.remedy(example)}\n")
    print(report.table([(example.scene, *HEADINGS), *(result.row(kind) for kind, result in results.items())]))
    is_expected = [example.failure in failure.text for failure in results["unsafe"].failures] == [True] and not results[
        "safe"
    ].failures
    expected = f"only the unsafe {example.role} fails ({example.failure})."
    print(f"\nAs expected, {expected}" if is_expected else f"\nFAILED. Expected: {expected}", *reports, sep="\n")
    return 0 if is_expected else 1


def example_command(path: Path, directory: str) -> str:
    """The examples keep their databases in `directory`. RocketMQ's client writes its logs below HOME."""
    variables = [f"HOME={directory}", f"PYTHONPATH={os.environ.get('CLUSTER_ROCKETMQ_CLIENT', '')}"]
    return f"cd {shlex.quote(directory)} && {shlex.join(['env', *variables, sys.executable, str(path)])}"
