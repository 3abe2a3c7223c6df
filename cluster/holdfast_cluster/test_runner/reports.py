"""Counts the results of tests from JUnit reports, and keeps the history of complete runs."""

import time
import xml.etree.ElementTree as ElementTree
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path

from holdfast_cluster.paths import default_root
from holdfast_cluster.test_runner.tiers import SLOW_SWIFT_TEST


@dataclass
class Counts:
    """`problems` and `skipped` have one line for each test, with its name and the reason."""

    passed: int = 0
    problems: list = field(default_factory=list)
    skipped: list = field(default_factory=list)
    # Number of tests that are left to each slower tier.
    left: Counter = field(default_factory=Counter)

    def __add__(self, other):
        return Counts(
            self.passed + other.passed,
            self.problems + other.problems,
            self.skipped + other.skipped,
            self.left + other.left,
        )


def count(name: str, code: int | None, report: Path) -> Counts:
    """Results of the test run `name`, which has exited with code `code`.

    A failure that the report does not explain, such as a crash, counts as one failed test.
    """
    try:
        root = ElementTree.parse(report).getroot()
    except (OSError, ElementTree.ParseError):
        return Counts(problems=[f"{name}: exited with code {code} and without a report"])
    counts = Counts()
    for case in root.iter("testcase"):
        test = f"{case.get('classname')} {case.get('name')}"
        problem = next((child for child in case if child.tag in ("failure", "error")), None)
        if problem is not None:
            counts.problems.append(f"{test}: {summary(problem)}")
        elif (skip := case.find("skipped")) is None:
            counts.passed += 1
        elif summary(skip).startswith(SLOW_SWIFT_TEST):
            counts.left["release"] += 1
        else:
            counts.skipped.append(f"{test}: {summary(skip)}")
    if counts == Counts(left=counts.left):
        counts.problems.append(f"{name}: no test ran (exit code {code}); does --filter or --select match nothing?")
    elif not counts.problems and code != 0:
        counts.problems.append(f"{name}: exited with code {code} after {counts.passed} tests, of which none failed")
    return counts


def summary(element):
    """Message of a failed or skipped test on one line, cut to 300 characters."""
    words = " ".join((element.get("message") or element.text or "no reason given").split())
    return words if len(words) <= 300 else words[:300] + " …"


def append_history(commit: str, tier: str, seconds: float, counts: Counts) -> None:
    result = "failed" if counts.problems else "passed"
    with open(default_root() / "test-history", "a") as file:
        print(
            time.strftime("%Y-%m-%dT%H:%MZ", time.gmtime()),
            commit,
            tier,
            f"{seconds / 60:.1f} min",
            result,
            f"({counts.passed} of {counts.passed + len(counts.problems)} tests)",
            file=file,
        )
