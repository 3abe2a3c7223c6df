"""Runs of the two test programs: that of Swift Testing, and pytest."""

import json
import os
import re
import subprocess
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from holdfast_cluster.builds import Build
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.paths import REPOSITORY, default_root
from holdfast_cluster.processes import session
from holdfast_cluster.test_runner.parts import Part, say
from holdfast_cluster.test_runner.reports import Counts, count

PYTHON = REPOSITORY / ".venv" / "bin" / "python3"
PYTHON_TESTS = REPOSITORY / "cluster" / "tests"
RESULTS = default_root() / "test-results"
# A run of tests that takes longer is ended.
LIMIT_SECONDS = 150 * 60
# The programs, by the variable with which a user can give others.
PROGRAMS = {"CLUSTER_HOLDFAST": "holdfast", "CLUSTER_DEVTOOLS": "holdfast-devtools"}
# Messages of Swift Testing for tests that start, pass or are skipped. The arguments of a test may contain line breaks.
ROUTINE = re.compile(r"^◇ (?s:.*?)started\.\n|^[✔➜] .*\n", re.MULTILINE)


class Run:
    """One run of a test program. A subclass sets `command`, and computes `progress` from the program's events."""

    def __init__(self, name: str) -> None:
        self.name, self.command, self.variables = name, [], {}
        stem = RESULTS / name.lower().replace(" ", "-")
        self.log, self.report, self.event_file = (stem.with_suffix(suffix) for suffix in (".txt", ".xml", ".jsonl"))

    def events(self) -> list[dict[str, Any]]:
        """The events so far, without a last line that is still being written."""
        lines = self.event_file.read_bytes().split(b"\n") if self.event_file.exists() else []
        return [json.loads(line) for line in lines[:-1]]

    def progress(self) -> str:
        raise NotImplementedError

    def part(self, *needs: Part, after: tuple[Part, ...] = (), niceness: int = 0) -> Part:
        return Part(self.name, lambda: self.run(niceness), needs, after, self.progress)

    def run(self, niceness: int) -> Counts:
        """Runs the program with its output in a file. Prints that output if a test has failed."""
        with (
            open(self.log, "wb") as file,
            session(
                self.command, niceness, cwd=REPOSITORY, stdout=file, stderr=file, env={**os.environ, **self.variables}
            ) as process,
        ):
            try:
                code = process.wait(LIMIT_SECONDS)
            except subprocess.TimeoutExpired:
                code = None
        counts = count(self.name, code, self.report)
        if code is None:
            counts.problems.append(f"{self.name}: not finished after {LIMIT_SECONDS // 60} minutes, so it was killed")
        if counts.problems:
            say(f"\nOutput of {self.name} ({self.log}):\n{ROUTINE.sub('', self.log.read_text(errors='replace'))}")
        return counts


class SwiftRun(Run):
    """Runs the program that `swift test` would run. That command would lock the build until the tests have ended."""

    def __init__(self, build: Build, pattern: str | None = None) -> None:
        super().__init__("Swift tests")
        self.command = [
            build.products / "HoldfastPackageTests.xctest",
            "--testing-library",
            "swift-testing",
            "--xunit-output",
            self.report,
            "--event-stream-output-path",
            self.event_file,
            "--event-stream-version",
            "0",
            *(["--filter", pattern] if pattern else []),
        ]
        # Without a limit, all tests start at once, and none is reported as done until the end.
        self.command += ["--experimental-maximum-parallelization-width", str(len(os.sched_getaffinity(0)) + 1)]

    def progress(self) -> str:
        payloads = [event["payload"] for event in self.events()]
        tests = {payload["id"] for payload in payloads if payload["kind"] == "function"}
        ended = {payload["testID"] for payload in payloads if payload["kind"] in ("testEnded", "testSkipped")}
        return f"{len(tests & ended):,} of {len(tests):,}" if tests else ""


class PythonRun(Run):
    """Runs the client tests of `tier` that are in `paths`. plugin.py selects them, and writes the events."""

    def __init__(
        self, name: str, build: Build, tier: str, *options: str, paths: Sequence[Path] = (PYTHON_TESTS,)
    ) -> None:
        super().__init__(name)
        self.command = [
            PYTHON,
            "-m",
            "pytest",
            *paths,
            "-p",
            "holdfast_cluster.test_runner.plugin",
            f"--tier={tier}",
            f"--events={self.event_file}",
            f"--junitxml={self.report}",
            *options,
        ]
        self.variables = {key: os.environ.get(key) or str(build.products / name) for key, name in PROGRAMS.items()}

    def selection(self) -> dict[str, Any] | None:
        """The plugin's event about the selected tests; None until they are collected."""
        return next((event for event in self.events() if event["kind"] == "selection"), None)

    def collect(self) -> dict[str, Any] | None:
        """Returns `selection()` without running a test. Raises ClusterError if no test is selected."""
        done = subprocess.run(
            [*self.command, "--collect-only", "--quiet"],
            env={**os.environ, **self.variables},
            capture_output=True,
            text=True,
        )
        if done.returncode != 0:
            raise ClusterError(f"--select found no test:\n{(done.stdout + done.stderr).strip()}")
        return self.selection()

    def progress(self) -> str:
        if not (selection := self.selection()):
            return ""
        finished = sum(event["kind"] == "finished" for event in self.events())
        return f"{finished:,} of {sum(selection['selected'].values()):,}"

    def run(self, niceness: int) -> Counts:
        counts = super().run(niceness)
        if selection := self.selection():
            counts.left = Counter(selection["left"])
        return counts


def workers(number: int) -> tuple[str, ...]:
    """Options of pytest for `number` workers. They take the tests in the order that conftest.py gives them."""
    # A crashed worker is not replaced: its successor would have no ports, and would repeat the test that crashed.
    return f"--numprocesses={number}", "--dist=loadgroup", "--no-loadscope-reorder", "--max-worker-restart=0"
