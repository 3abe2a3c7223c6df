"""The own integration suites of kafka-python and py-amqp, and how cluster/dev/client-suites judges results.

`cluster/test --all` runs these two. Only `cluster/dev/client-suites` runs the others: aiokafka's comes from a
repository that not every machine can reach, and the rest take minutes.
"""

import os
import subprocess
import sys

import pytest

from holdfast_cluster.client_suites.known import Known, read_known
from holdfast_cluster.client_suites.runs import Result
from holdfast_cluster.client_suites.sources import SUITES, fetch
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.testing.port_blocks import next_offset

ELSEWHERE = [
    Known("client", "never", "test_a.py::test_listed*", "we do not have it"),
    Known("client", "alone", "test_a.py::test_single", "wants one broker"),
]


@pytest.mark.long
@pytest.mark.slow(seconds=20)
@pytest.mark.timeout(600)
@pytest.mark.parametrize("client", ("kafka-python", "amqp"))
def test_a_clients_own_suite_passes(client):
    # The suite is downloaded into this folder. It is the same for all workers, so a second run needs no network.
    kept = REPOSITORY / ".cluster" / f"test-suite-{client}"
    command = [
        sys.executable,
        REPOSITORY / "cluster" / "holdfast_cluster" / "client_suites" / "main.py",
        "--client",
        client,
        "--port-offset",
        str(next_offset()),
    ]
    done = subprocess.run(
        command, capture_output=True, text=True, timeout=580, env={**os.environ, "CLUSTER_ROOT": str(kept)}
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert f"{client}: " in done.stdout and " passed, " in done.stdout


@pytest.mark.parametrize(
    "test, outcome, problem",
    (
        ("test_a.py::test_new", "passed", ""),
        ("test_a.py::test_new", "skipped", ""),
        ("test_a.py::test_new", "failed", "test_a.py::test_new failed: words"),
        ("test_a.py::test_listed[1]", "failed", ""),
        ("test_a.py::test_listed[1]", "skipped", ""),
        (
            "test_a.py::test_listed[1]",
            "passed",
            "test_a.py::test_listed[1] passed, though known.txt says: we do not have it",
        ),
        ("test_a.py::test_single", "passed", ""),
        ("test_a.py::test_single", "failed", "test_a.py::test_single failed: words"),
    ),
)
def test_results_that_known_txt_does_not_expect_are_problems(test, outcome, problem):
    result = Result(test, outcome, "words")
    result.judge(ELSEWHERE)
    assert result.problem == problem


def test_every_known_test_has_a_reason():
    known = [entry for client in SUITES for entry in read_known(client)]
    assert known and all(entry.reason for entry in known)


def test_changed_suites_are_refused(monkeypatch, scratch):
    """A changed copy is fetched again. If the new one is not the pinned version either, it is not run."""
    monkeypatch.setenv("CLUSTER_ROOT", str(scratch))
    suite = SUITES["kafka-python"]
    tampered = scratch / "suites" / f"kafka-python-{suite.version}" / suite.tests
    tampered.mkdir(parents=True)
    (tampered / "test_x.py").write_text("def test_x(): pass\n")
    monkeypatch.setattr("holdfast_cluster.client_suites.sources.download", lambda *_: "archive")
    monkeypatch.setattr(
        "holdfast_cluster.client_suites.sources.unpack", lambda _, suite, folder: tampered_again(folder / suite.tests)
    )
    with pytest.raises(ClusterError, match="not those that were pinned"):
        fetch(suite)
    assert not tampered.exists()


def tampered_again(folder):
    folder.mkdir()
    (folder / "test_y.py").write_text("def test_y(): pass\n")
