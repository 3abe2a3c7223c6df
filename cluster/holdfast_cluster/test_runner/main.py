"""cluster/test: installs, builds and runs the tests, and ends with one line that counts all of them."""

import argparse
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Sequence

from holdfast_cluster.arguments import positive
from holdfast_cluster.builds import DEVELOPMENT, RELEASE, RELEASE_TESTS, Progress, module_folders, tests_folder
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.paths import REPOSITORY, default_root
from holdfast_cluster.planted import main as planted
from holdfast_cluster.processes import lock, running_as
from holdfast_cluster.test_runner.parts import Part, run_parts, say
from holdfast_cluster.test_runner.reports import Counts, append_history
from holdfast_cluster.test_runner.runs import PROGRAMS, PYTHON_TESTS, RESULTS, PythonRun, SwiftRun, workers
from holdfast_cluster.test_runner.skips import unexpected
from holdfast_cluster.test_runner.style import changed_paths, check_committed, check_style, check_warnings
from holdfast_cluster.test_runner.tiers import (
    TIERS,
    clean_commit,
    current_commit,
    describe_left,
    save_release_pass,
    take_release_pass,
)

SIMULATOR_TESTS = PYTHON_TESTS / "tools" / "test_simulator.py"
# Niceness of the work beside the client tests, which have deadlines. It gets a third of a normal share of a core.
BACKGROUND = 5
# Modules whose tests are in the test target of another module.
TESTED_WITH = {
    "CLICore": "CLI",
    "holdfast": "CLI",
    "SimulatedIO": "LogStore",
    "CSystem": "SystemIO",
    "TestCluster": "Node",
    "TestGateways": "GatewayCore",
    "AMQPMessages": "AMQPGateway",
    "CChecksum": "Bytes",
    "ClientSockets": "Server",
    "Access": "GatewayCore",
    "Operations": "GatewayCore",
    "LeaderProxy": "GatewayCore",
    "AdminCore": "Server",
    "Reports": "Server",
    "Configuration": "Server",
    "Listeners": "Server",
    "Monitoring": "Server",
    "Definitions": "Server",
    "AdminAPI": "Server",
    "ManagementAPI": "Server",
}
# Folder of the client tests for each module that serves only one protocol.
PROTOCOL_FOLDERS = {
    "KafkaGateway": "kafka",
    "KafkaWire": "kafka",
    "AMQPGateway": "amqp",
    "AMQPWire": "amqp",
    "RocketMQGateway": "rocketmq",
    "RocketMQWire": "rocketmq",
    "HTTP2": "rocketmq",
}


def call_needs(function):
    """Calls a function of needs.sh. Returns its exit code and its output."""
    command = ["bash", "-c", f'set -euo pipefail; source "$1"; {function}', "test", REPOSITORY / "cluster/lib/needs.sh"]
    # The command stays in our session, because sudo remembers a password only for the same terminal.
    done = subprocess.run(
        command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    )
    return done.returncode, done.stdout


def install(tier):
    code, output = call_needs(f"require_test_tools {tier}")
    if code != 0:
        raise ClusterError(f"something could not be installed:\n{output}")


def installation(tier):
    return Part("installation", lambda: install(tier))


def build_part(name, build, *targets, needs=(), niceness=0, done=()):
    progress = Progress(done=done)

    def work():
        build.run(*targets, progress=progress, niceness=niceness)
        if warnings := build.messages():
            say(warnings)

    return Part(name, work, needs, progress=progress.__str__)


def programs_part(build, names):
    if all(map(os.environ.get, PROGRAMS)):
        return Part("given programs", lambda: None)
    return build_part("build programs", build, *names)


def other_builds(programs):
    """The large builds that tests of --all need. They come first, because tests beside them would time out."""
    progress = Progress()

    def build_defects():
        if not os.environ.get("CLUSTER_PLANTED_HOLDFAST"):
            planted.build(["holdfast"], planted.TEST_BUILD, progress)

    return [
        build_part("build package program", RELEASE, "holdfast", needs=(programs,)),
        Part("build planted defects", build_defects, (programs,), progress=progress.__str__),
    ]


def swift_parts(build, pattern, after=()):
    built = build_part("build Swift tests", build)
    return [built, SwiftRun(build, pattern).part(built, after=after)]


def selected_parts(arguments, build):
    """Client tests that are chosen by name run whatever their tier, with the tools and the build that they need."""
    say("finding the selected tests, and installing their tools")
    install("fast")
    selection = PythonRun("selection", build, "all", "-k", arguments.select).collect()
    if selection["optimised"] and build is DEVELOPMENT:
        say("some of them need the release build, so all use it")
        build = RELEASE_TESTS
    try:
        install(max("fast", *selection["selected"], key=TIERS.index))
    except ClusterError as error:
        say(f"{error}continuing, because the selected tests may not need it")
    programs = programs_part(build, PROGRAMS.values())
    selected = PythonRun("selected tests", build, "all", "-k", arguments.select, *workers(arguments.workers or 0)).part(
        programs
    )
    return [programs, selected, *(swift_parts(build, arguments.filter, (selected,)) if arguments.filter else [])]


def tier_parts(arguments, build, has_release_passed):
    """The client tests run while the Swift tests compile. Both have deadlines, so they never run at the same time."""
    tier = arguments.tier
    selection = ["--first-tier=all"] if tier == "all" and has_release_passed else []
    # The fast client tests need only the program that cluster/up has built.
    names = ["holdfast"] if tier == "fast" else PROGRAMS.values()
    installed, programs = installation(tier), programs_part(build, names)
    others = other_builds(programs) if tier == "all" else []
    clients = PythonRun(
        "client tests",
        build,
        tier,
        *selection,
        f"--ignore={SIMULATOR_TESTS}",
        *workers(arguments.workers or (3 if tier == "fast" else 4)),
    ).part(installed, programs, after=tuple(others))
    if arguments.only == "clients":
        return [installed, programs, *others, clients]
    simulator = PythonRun("simulator", build, tier, *selection, paths=[SIMULATOR_TESTS])
    if selection:
        say("cluster/test --release has just passed on this commit, so its tests are not repeated")
        return [installed, programs, *others, clients, simulator.part(installed, programs, niceness=BACKGROUND)]
    # The last steps of this build use one core. In the slower tiers, it gets half a share, so that it ends first.
    niceness = BACKGROUND if tier == "fast" else 3
    built = build_part("build Swift tests", build, needs=(programs,), niceness=niceness, done=names)
    style = Part("style and types", lambda: check_committed(tier), (installed,))
    return [
        installed,
        programs,
        *others,
        style,
        clients,
        built,
        Part("Swift warnings", lambda: check_warnings(build), (built,)),
        simulator.part(installed, built if tier == "fast" else programs, niceness=BACKGROUND),
        SwiftRun(build).part(built, after=(clients,)),
    ]


def quick_parts(arguments):
    changed = changed_paths()
    modules = [arguments.quick] if arguments.quick else modules_of(changed or [])
    say(f"testing {', '.join(modules) or 'all modules'}")
    targets = [*modules, *sorted(set(filter(None, map(test_target, modules))))]
    if modules:
        targets += ["TidyTests"] if arguments.filter else ["TidyTests", "holdfast"]
    built = build_part("build", DEVELOPMENT, *targets)
    swift = SwiftRun(DEVELOPMENT, arguments.filter).part(built)
    if arguments.filter:
        return [built, swift]
    folders = {PYTHON_TESTS / PROTOCOL_FOLDERS.get(name, "") for name in modules} or {PYTHON_TESTS}
    clients = PythonRun(
        "quick client tests",
        DEVELOPMENT,
        "quick",
        f"--ignore={SIMULATOR_TESTS}",
        *workers(arguments.workers or 3),
        paths=[PYTHON_TESTS] if PYTHON_TESTS in folders else sorted(folders),
    ).part(built)
    if call_needs("have_quick_tools")[0] != 0:
        reason = "all quick client tests: their clients are missing; to install them, run: cluster/test --install"
        clients = Part(clients.name, lambda: Counts(skipped=[reason]))
    return [built, Part("style", lambda: check_style(changed)), swift, clients]


def chosen_parts(arguments, has_release_passed):
    build = DEVELOPMENT if arguments.tier == "fast" else RELEASE_TESTS
    if arguments.install:
        return [installation(arguments.tier)]
    if arguments.quick is not None:
        return quick_parts(arguments)
    if arguments.select:
        return selected_parts(arguments, build)
    if arguments.only == "swift" or arguments.filter:
        return swift_parts(build, arguments.filter)
    return tier_parts(arguments, build, has_release_passed)


def is_complete(arguments: argparse.Namespace) -> bool:
    """Whether the run has all tests of its tier."""
    return arguments.quick is None and not (arguments.install or arguments.only or arguments.filter or arguments.select)


def all_modules():
    return sorted(module_folders())


def test_target(name):
    """Name of the target with the Swift tests of a module; None if it has none."""
    folder = tests_folder(TESTED_WITH.get(name, name))
    return folder.name if (REPOSITORY / folder).is_dir() else None


def modules_of(paths):
    """Modules that have one of `paths` among their sources or their tests."""
    return [
        name
        for name in all_modules()
        if any(path.startswith((f"{module_folders()[name]}/", f"{tests_folder(name)}/")) for path in paths)
    ]


def module(text):
    # Only SwiftPM knows the modules, and the first check of the arguments runs before it has been found.
    if text and not os.environ.get("CLUSTER_ONLY_CHECK") and text not in all_modules():
        raise argparse.ArgumentTypeError(f"there is no module {text!r}; the modules are: {', '.join(all_modules())}")
    return text


def parse(arguments: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="cluster/test",
        allow_abbrev=False,
        description="Installs what is missing, builds, and runs the fast tier on the development build: Swift tests of "
        "every module, real clients against real nodes, and some simulator seeds. The last line is "
        "'N passed, N failed'. The output of each part is in .cluster/test-results, and each complete run "
        "adds a line to .cluster/test-history.",
    )
    parser.add_argument(
        "--release",
        action="store_true",
        help="use the release build, and add the slow tests; installs a browser, a JDK and more",
    )
    parser.add_argument(
        "--all",
        action="store_true",
        help="like --release, and add containers, Kubernetes, every class of faults, and the tests "
        "that compile other builds; right after --release has passed on the same commit, runs only what it adds",
    )
    kind = parser.add_mutually_exclusive_group()
    kind.add_argument(
        "--quick",
        nargs="?",
        const="",
        type=module,
        metavar="MODULE",
        help="after an edit: the fast Swift tests of MODULE (such as Raft), its client tests that take "
        "under a second, the tidy test and the style. Without MODULE: the modules that differ from "
        "the last commit, or all if none does. Installs nothing",
    )
    kind.add_argument("--only", choices=("swift", "clients"), help="run only these tests")
    kind.add_argument("--install", action="store_true", help="only install what the tier needs")
    parser.add_argument(
        "--check-skips", action="store_true", help="fail if a test is skipped although this machine should run it"
    )
    parser.add_argument(
        "--filter",
        metavar="PATTERN",
        help="run only the Swift tests that match (swift test --filter), whatever their tier; "
        "builds the tests of all modules, or with --quick only those of its modules",
    )
    parser.add_argument(
        "--select", metavar="PATTERN", help="run only the client tests that match (pytest -k), whatever their tier"
    )
    parser.add_argument(
        "--workers",
        type=positive,
        metavar="N",
        help="client tests that run at once (default 3; 4 with --release, 1 with --select)",
    )
    parsed = parser.parse_args(arguments)
    parsed.tier = "all" if parsed.all else "release" if parsed.release else "fast"
    if parsed.install and (parsed.filter or parsed.select):
        parser.error("--filter and --select cannot be combined with --install")
    if parsed.quick is not None and (parsed.select or parsed.tier != "fast"):
        parser.error("--select, --release and --all cannot be combined with --quick")
    if (parsed.only, True) in (("swift", bool(parsed.select)), ("clients", bool(parsed.filter))):
        parser.error("--filter chooses Swift tests and --select client tests, but --only leaves those out")
    if (parsed.workers or 0) > 16:
        parser.error(f"--workers {parsed.workers}: there are ports for 16 workers at most")
    return parsed


def main() -> int:
    arguments = parse(sys.argv[1:])
    if os.environ.get("CLUSTER_ONLY_CHECK"):
        return 0
    with lock(default_root() / "test"):
        if RESULTS.exists():
            shutil.rmtree(RESULTS)
        RESULTS.mkdir()
        commit, began = current_commit(), time.monotonic()
        # These variables replace the programs, or select tests.
        is_customised = any(map(os.environ.get, [*PROGRAMS, "PYTEST_ADDOPTS"]))
        tested = clean_commit() if is_complete(arguments) and not is_customised else None
        counts = run_parts(chosen_parts(arguments, take_release_pass(tested)))
        has_passed = not counts.problems and not unexpected(counts.skipped)
        if arguments.tier == "release" and has_passed and tested and tested == clean_commit():
            save_release_pass(tested)
    for words in counts.skipped:
        print(f"skipped: {words}")
    if arguments.check_skips:
        counts.problems += [f"unexpected skip: {words}" for words in unexpected(counts.skipped)]
    for words in counts.problems:
        print(f"failed: {words}")
    if counts.left.total():
        print(describe_left(counts.left))
    if is_complete(arguments):
        append_history(commit, arguments.tier, time.monotonic() - began, counts)
    if not arguments.install:
        print(f"{counts.passed} passed, {len(counts.problems)} failed", flush=True)
    return 1 if counts.problems or not (counts.passed or arguments.install) else 0


if __name__ == "__main__":
    with running_as("cluster/test"):
        sys.exit(main())
