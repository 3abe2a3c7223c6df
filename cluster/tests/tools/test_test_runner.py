"""cluster/test never reports success for a run in which something has failed or has not run."""

import subprocess
import sys

import pytest

from holdfast_cluster.builds import DEVELOPMENT
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.test_runner.main import is_complete, modules_of, parse
from holdfast_cluster.test_runner.parts import Part
from holdfast_cluster.test_runner.reports import Counts, append_history, count
from holdfast_cluster.test_runner.runs import PythonRun, workers
from holdfast_cluster.test_runner.skips import unexpected
from holdfast_cluster.test_runner.tiers import (
    SLOW_SWIFT_TEST,
    clean_commit,
    save_release_pass,
    take_release_pass,
)

PASSED, FAILED = '<testcase name="a"/>', '<testcase name="b"><failure message="wrong"/></testcase>'


@pytest.mark.parametrize(
    "code, cases, passed, failed",
    [
        (0, PASSED, 1, 0),
        (1, PASSED + FAILED, 1, 1),
        (0, PASSED + FAILED, 1, 1),
        (-9, PASSED, 1, 1),
        (0, "", 0, 1),
        (0, "<damaged", 0, 1),
        (0, None, 0, 1),
    ],
    ids=["passed", "failed", "failed with code 0", "crashed", "no test", "damaged report", "no report"],
)
def test_reports_are_counted(tmp_path, code, cases, passed, failed):
    if cases is not None:
        (tmp_path / "report.xml").write_text(f"<testsuite>{cases}</testsuite>")
    counts = count("run", code, tmp_path / "report.xml")
    assert (counts.passed, len(counts.problems)) == (passed, failed)


@pytest.mark.parametrize("error", [ClusterError("the build failed"), KeyError("a defect of the runner")], ids=repr)
def test_a_failed_part_counts_and_keeps_its_successors_from_running(error):
    def fail():
        raise error

    build = Part("build", fail)
    tests = Part("tests", lambda: Counts(passed=1), needs=(build,))
    other = Part("other", lambda: Counts(passed=2))
    for part in (build, tests, other):
        part.run(clock=lambda: 0)
    assert [part.result for part in (build, tests, other)] == ["failed", "not run", "2 passed, 0 failed"]
    assert len(build.counts.problems) == 1


def test_a_part_without_its_tests_is_shown_as_skipped():
    part = Part("tests", lambda: Counts(skipped=["the clients are missing"]))
    part.run(clock=lambda: 0)
    assert part.result == "skipped"


@pytest.mark.slow
def test_quick_chooses_a_module_whose_sources_or_tests_have_changed():
    paths = [
        "Sources/Programs/CLICore/A.swift",
        "Tests/Core/RaftTests/B.swift",
        "Sources/Handbook/README.md",
        "cluster/up",
    ]
    assert modules_of(paths) == ["CLICore", "Raft"]


@pytest.mark.slow
def test_a_skip_is_expected_only_on_a_machine_that_has_its_reason():
    skipped = ["a: that takes root", "b: no wheel", "c: zsh is not installed"]
    assert unexpected(skipped, {"takes root": True, "no wheel": False}) == skipped[1:]


@pytest.mark.slow
def test_a_test_that_kills_its_worker_runs_once_and_fails(tmp_path):
    (tmp_path / "test_crash.py").write_text(
        "import os\n\ndef test_crash():\n    os.mkdir(f'run-{os.getpid()}')\n    os.abort()\n"
    )
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "--junitxml=report.xml", *workers(1)],
        cwd=tmp_path,
        capture_output=True,
        timeout=120,
    )
    assert len(list(tmp_path.glob("run-*"))) == 1
    assert count("run", done.returncode, tmp_path / "report.xml").problems


@pytest.mark.slow
def test_a_slow_swift_test_is_left_to_the_release_tier_and_other_skips_are_reported(tmp_path):
    skips = "".join(f"<testcase><skipped>{reason}</skipped></testcase>" for reason in (SLOW_SWIFT_TEST, "no root"))
    (tmp_path / "report.xml").write_text(f"<testsuite>{PASSED}{skips}</testsuite>")
    counts = count("run", 0, tmp_path / "report.xml")
    assert (counts.passed, counts.left, len(counts.skipped), counts.problems) == (1, {"release": 1}, 1, [])


@pytest.mark.slow
@pytest.mark.parametrize(
    "first, tier, passed, left",
    [
        ("quick", "quick", 1, {"fast": 1, "release": 2, "all": 1}),
        ("quick", "fast", 2, {"release": 2, "all": 1}),
        ("quick", "release", 4, {"all": 1}),
        ("quick", "all", 5, {}),
        ("all", "all", 1, {}),
    ],
)
def test_each_client_test_runs_or_is_left_to_a_slower_tier(tmp_path, monkeypatch, first, tier, passed, left):
    markers = [], ["slow", "essential"], ["slow"], ["optimised"], ["slow", "long"]
    (tmp_path / "test_tiers.py").write_text(
        "import pytest\n"
        + "".join(
            "".join(f"@pytest.mark.{name}\n" for name in names) + f"def test_{number}(): pass\n"
            for number, names in enumerate(markers)
        )
    )
    monkeypatch.setattr("holdfast_cluster.test_runner.runs.RESULTS", tmp_path)
    run = PythonRun("run", DEVELOPMENT, tier, f"--first-tier={first}", *workers(2), paths=[tmp_path])
    assert run.run(niceness=0) == Counts(passed=passed, left=left)
    assert run.progress() == f"{passed} of {passed}"


@pytest.mark.slow
def test_a_pass_of_the_release_tier_counts_once_and_only_for_its_commit(tmp_path, monkeypatch):
    monkeypatch.setenv("CLUSTER_ROOT", str(tmp_path))
    for commit, has_passed in (("abc", True), ("other", False), (None, False)):
        save_release_pass("abc")
        assert take_release_pass(commit) == has_passed
        assert not take_release_pass("abc")


def test_a_new_file_makes_a_checkout_unclean(tmp_path, monkeypatch):
    monkeypatch.setattr("holdfast_cluster.test_runner.tiers.REPOSITORY", tmp_path)
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", "/dev/null")
    for words in ("init", "-c user.name=test -c user.email=test@localhost commit --allow-empty --message=First"):
        subprocess.run(["git", *words.split()], cwd=tmp_path, check=True)
    assert clean_commit()
    (tmp_path / "New.swift").touch()
    assert clean_commit() is None


def test_the_history_has_a_line_for_each_complete_run(tmp_path, monkeypatch):
    runs = "", "--release", "--all", "--quick", "--install", "--only swift", "--release --filter a", "--select a"
    monkeypatch.setenv("CLUSTER_ROOT", str(tmp_path))
    for arguments in filter(is_complete, (parse(words.split()) for words in runs)):
        append_history("abc", arguments.tier, 90, Counts(passed=1, problems=["wrong"] * arguments.all))
    assert [line.split()[1:6] for line in (tmp_path / "test-history").read_text().splitlines()] == [
        ["abc", tier, "1.5", "min", result]
        for tier, result in (("fast", "passed"), ("release", "passed"), ("all", "failed"))
    ]
