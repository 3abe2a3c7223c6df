"""cluster/test: runs the client tests, then the Swift tests, and ends with one line that counts both."""

import argparse
import contextlib
import os
import signal
import subprocess
import sys
import xml.etree.ElementTree as ElementTree
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent))
from nodes import REPOSITORY, default_root, lock, running_as  # noqa: E402

MINUTES = 60
TESTS = REPOSITORY / "cluster" / "tests"
SIMULATOR_TESTS = TESTS / "test_simulator.py"


class Counts:
    def __init__(self):
        self.passed, self.failed, self.skipped = 0, 0, 0
        self.problems = []

    def fail(self, words):
        self.failed += 1
        self.problems.append(words)

    def add_report(self, path):
        """Adds the cases of a JUnit report. Returns False if it is missing or damaged."""
        try:
            root = ElementTree.parse(path).getroot()
        except (OSError, ElementTree.ParseError):
            return False
        for case in root.iter("testcase"):
            problem = next((child for child in case if child.tag in ("failure", "error")), None)
            if problem is not None:
                self.fail(f"{case.get('classname')} {case.get('name')}: {summary(problem)}")
            elif case.find("skipped") is not None:
                self.skipped += 1
            else:
                self.passed += 1
        return True


def summary(problem):
    """Message of a failed test on one line, cut to 300 characters."""
    words = " ".join((problem.get("message") or problem.text or "no message").split())
    return words if len(words) <= 300 else words[:300] + " …"


def run(command, seconds):
    """Runs a command and returns its exit code. After `seconds` the command is ended, and the result is -1."""
    print(f"\n$ {' '.join(command)}", flush=True)
    process = subprocess.Popen(command, cwd=REPOSITORY, start_new_session=True)
    try:
        return process.wait(seconds)
    except subprocess.TimeoutExpired:
        print(f"not finished after {seconds} s, and ended", flush=True)
        return -1
    finally:
        end_session(process)


def end_session(process):
    """Ends a process and its whole session. Its process group is not enough: compilers have groups of their own."""
    if process.poll() is None:
        # At SIGTERM pytest runs the cleanup of its fixtures, which stops the nodes.
        process.terminate()
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(60)
    for entry in os.listdir("/proc"):
        with contextlib.suppress(ProcessLookupError):
            if entry.isdecimal() and os.getsid(int(entry)) == process.pid:
                os.kill(int(entry), signal.SIGKILL)
    process.wait()


def finish(counts, name, code, reports):
    """Adds the reports of the run `name`. A failure that they do not explain, such as a build error, counts as one."""
    before = counts.failed
    found = [counts.add_report(path) for path in reports]
    if not any(found):
        counts.fail(f"{name}: ended with exit code {code} and without a report")
    elif code != 0 and counts.failed == before:
        counts.fail(f"{name}: ended with exit code {code}, though no test failed")


def swift_tests(counts, results, arguments):
    report = results / "swift.xml"
    command = ["swift", "test", *os.environ["CLUSTER_TEST_BUILD"].splitlines(), "--xunit-output", str(report)]
    if arguments.filter:
        command += ["--filter", arguments.filter]
    code = run(command, 30 * MINUTES)
    # Tests written with Swift Testing have a report of their own beside XCTest's, which is empty.
    finish(counts, "swift test", code, [report.with_name("swift-swift-testing.xml")])


def pytest(report, *arguments):
    return [sys.executable, "-m", "pytest", "-v", "-rfEs", "--tb=short", "-p", "no:cacheprovider",
            "-W", "ignore::DeprecationWarning", "--durations=10", f"--junitxml={report}", *map(str, arguments)]


def client_tests(counts, results, arguments):
    report = results / "clients.xml"
    command = pytest(report, "--timeout=240", TESTS)
    if arguments.select:
        finish(counts, "client tests", run([*command, "-k", arguments.select], 62 * MINUTES), [report])
        return
    with computing_beside(counts, results, arguments):
        code = run([*command, f"--ignore={SIMULATOR_TESTS}"], 62 * MINUTES)
        finish(counts, "client tests", code, [report])


@contextlib.contextmanager
def computing_beside(counts, results, arguments):
    """Runs the simulator tests beside the client tests, which mostly wait; then waits for their result.

    Before that it builds what later tests need. The output of these builds is dropped: a test that needs a failed one
    builds it again and shows the errors.
    """
    report, output = results / "simulator.xml", results / "simulator.txt"
    command = [str(REPOSITORY / "cluster" / "lib" / "when_idle.sh"), "all" if arguments.only is None else "clients",
               *pytest(report, "--timeout=240", SIMULATOR_TESTS)]
    with open(output, "wb") as file:
        process = subprocess.Popen(command, cwd=REPOSITORY, stdout=file, stderr=file, start_new_session=True)
    try:
        yield
        print(f"\n$ {' '.join(command[2:])}", flush=True)
        try:
            code = process.wait(30 * MINUTES)
        except subprocess.TimeoutExpired:
            code = -1
            end_session(process)
        print(output.read_text(errors="replace"), flush=True)
        finish(counts, "simulator tests", code, [report])
    finally:
        end_session(process)


def parse(arguments):
    parser = argparse.ArgumentParser(
        prog="cluster/test", allow_abbrev=False,
        description="Installs what the tests need, builds, runs the client tests against clusters of their own and "
                    "then the Swift tests. The last line is 'N passed, N failed'.")
    parser.add_argument("--only", choices=("swift", "clients"), help="run only these tests")
    parser.add_argument("--filter", help="run only the Swift tests that match (swift test --filter)")
    parser.add_argument("--select", help="run only the client tests that match (pytest -k)")
    return parser.parse_args(arguments)


def main():
    arguments = parse(sys.argv[1:])
    if os.environ.get("CLUSTER_ONLY_CHECK"):
        return 0
    with lock(default_root() / "test"):
        return test(arguments)


def test(arguments):
    results = default_root() / "test-results"
    results.mkdir(parents=True, exist_ok=True)
    for old in results.glob("*.xml"):
        old.unlink()
    counts = Counts()
    if arguments.only != "swift":
        client_tests(counts, results, arguments)
    if arguments.only != "clients":
        swift_tests(counts, results, arguments)
    for words in counts.problems:
        print(f"failed: {words}")
    if counts.skipped:
        print(f"skipped: {counts.skipped}, each with its reason above")
    print(f"{counts.passed} passed, {counts.failed} failed", flush=True)
    return 1 if counts.failed or not counts.passed else 0


if __name__ == "__main__":
    with running_as("cluster/test"):
        sys.exit(main())
