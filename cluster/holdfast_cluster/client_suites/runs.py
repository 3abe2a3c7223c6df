"""Runs a suite against a cluster and collects the result of each test."""

import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path

from holdfast_cluster.client_suites.sources import Suite
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.paths import default_root

REPORT_PLUGIN = "report_plugin.py"
TEST_SECONDS = 150
SUITE_SECONDS = 1800


@dataclass
class Result:
    test: str
    # passed, failed or skipped
    outcome: str
    # Why the test did not pass, or why it ran against a single node.
    reason: str
    # Why this result makes the command fail; empty if it does not.
    problem: str = ""

    def judge(self, known):
        """Compares the result with known.txt."""
        entry = next((entry for entry in known if entry.covers(self.test)), None)
        if entry is None or entry.alone:
            if self.outcome == "failed":
                self.problem = f"{self.test} failed: {self.reason}"
            elif entry is not None:
                self.reason = f"against one node: {entry.reason}"
        elif self.outcome == "passed":
            self.problem = f"{self.test} passed, though known.txt says: {entry.reason}"
        else:
            self.reason = entry.reason


def log_of(client: str) -> Path:
    return default_root() / f"suites-{client}.log"


def certificates_of(client: str) -> Path:
    return default_root() / f"suites-{client}-certificates"


def run_suite(
    suite: Suite,
    folder: Path,
    variables: Mapping[str, str],
    only: str | None,
    wanted: Callable[[str], bool] = lambda name: True,
) -> list[Result]:
    """Runs the tests for whose name `wanted` is true. Returns their results in the order in which they ran.

    variables: environment variables that tell the suite where the broker is.
    """
    found = pytest(suite, folder, variables, suite.files, ["--collect-only"] + (["-k", only] if only else []))
    names = [report["test"] for report in found if wanted(report["test"])]
    if not names:
        return []
    results = {}
    for report in pytest(suite, folder, variables, names, []):
        name = report["test"]
        # A test can pass and then fail in the cleanup of its fixtures. That counts as failed.
        if name not in results or report["outcome"] == "failed":
            results[name] = Result(name, report["outcome"], report["reason"])
    return list(results.values())


def pytest(suite, folder, variables, tests, options):
    """Runs pytest in `folder`. Returns what the report plugin wrote, a dict per test."""
    with tempfile.NamedTemporaryFile("w+") as lines:
        plugins = [
            f"-pholdfast_cluster.client_suites.{Path(name).stem}" for name in (suite.plugin, REPORT_PLUGIN) if name
        ]
        command = [
            sys.executable,
            "-m",
            "pytest",
            "-c",
            os.devnull,
            "--rootdir",
            str(folder),
            *plugins,
            "-p",
            "no:cacheprovider",
            f"--timeout={TEST_SECONDS}",
            "--tb=short",
            *suite.pytest_options,
            *options,
            *tests,
        ]
        environment = {
            **os.environ,
            **variables,
            "PYTHONPATH": f"{os.environ['PYTHONPATH']}:{folder / 'extras'}",
            "SUITE_REPORT": lines.name,
            "SUITE_CERTIFICATES": str(certificates_of(suite.client)),
        }
        log = log_of(suite.client)
        with open(log, "a") as output:
            process = subprocess.Popen(command, cwd=folder, env=environment, stdout=output, stderr=output)
            try:
                code = process.wait(SUITE_SECONDS)
            except subprocess.TimeoutExpired:
                raise ClusterError(
                    f"{suite.client}'s suite did not finish within {SUITE_SECONDS} s; see {log}"
                ) from None
            finally:
                if process.poll() is None:
                    process.kill()
                    process.wait()
        # Exit codes: 0 all passed, 1 some failed, 5 no test matches.
        if code not in (0, 1, 5):
            tail = "\n".join(log.read_text(errors="replace").splitlines()[-15:])
            raise ClusterError(f"{suite.client}'s suite exited with code {code}; {log} ends:\n{tail}")
        return [json.loads(line) for line in lines]
