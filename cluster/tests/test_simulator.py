"""The simulator: many seeds and every link graph in the release program, and some planted defects in a test build."""

import os
import re
import shutil
import subprocess

import planted
import pytest
from nodes import REPOSITORY, require_binary

SEEDS = 2000
# Defects that are found within seconds. `cluster/planted` has the whole list.
QUICK = [
    "acknowledges-before-flush", "leader-counts-unflushed", "votes-twice", "votes-for-stale-logs",
    "speaks-before-saving", "heartbeat-commits-unmatched", "matches-by-index-only", "entries-not-synced",
    "state-not-synced", "truncation-not-recorded", "tail-not-rewritten", "deletes-live-segments", "unknown-is-success",
    "applies-uncommitted", "snapshot-not-synced",
    "new-leader-forgets-producers", "snapshot-forgets-producers", "loses-deletes", "no-pre-vote", "no-check-quorum",
    "learners-count", "changes-while-pending", "records-removed-directory", "transactions-not-fenced",
    "takes-late-transactional", "admits-behind-markers", "snapshot-forgets-aborted", "trusts-old-copies",
    "trusts-old-images", "settles-on-delivery", "forgets-handed-out", "moves-in-two-entries", "drops-unsettled",
    "acks-and-dead-letters", "routes-before-binding", "confirms-by-channel-number",
]
# These defects show in one of several hundred seeds, so the search begins shortly before a seed that shows them.
FIRST_SEEDS = {"tail-not-rewritten": 620, "trusts-old-images": 270}


def simulate(*arguments):
    """Runs `holdfast simulate`. Returns its exit code and output."""
    result = subprocess.run([require_binary(), "simulate", *arguments], capture_output=True, text=True, timeout=1800,
                            env=dict(os.environ, SWIFT_BACKTRACE="enable=no"))
    return result.returncode, result.stdout + result.stderr


@pytest.mark.timeout(900)
def test_no_seed_fails_and_every_fault_fires():
    code, words = simulate("--seeds", f"1..{SEEDS}")
    assert code == 0, words[-4000:]


@pytest.mark.timeout(600)
def test_no_seed_with_queues_fails_and_every_event_of_queues_happens():
    code, words = simulate("--seeds", "1..200", "--queues")
    assert code == 0, words[-4000:]


@pytest.mark.timeout(600)
def test_the_same_seeds_give_the_same_runs():
    """Compares the hash of all events between two processes, because Swift orders hash tables differently in each."""
    hashes = []
    for _ in range(2):
        code, words = simulate("--seeds", "1000001..1000120")
        assert code == 0 and re.search(r"^seeds with queues +60$", words, re.MULTILINE), words[-4000:]
        hashes.append(re.search(r"^event hash +([0-9a-f]+)$", words, re.MULTILINE).group(1))
    assert hashes[0] == hashes[1]


def test_a_new_member_catches_up_while_queues_are_busy():
    """In this seed, acks and dead letters alone made more entries than the new member could write."""
    code, words = simulate("--seed", "1005193")
    assert code == 0, words[-4000:]


def test_every_link_graph_passes():
    """Each of the 64 graphs is run with three different leaders."""
    code, words = simulate("--link-graphs")
    assert code == 0 and "192 link graphs, 0 failed" in words, words[-4000:]


def test_a_seed_always_gives_the_same_output():
    first = simulate("--seed", "7")
    assert first == simulate("--seed", "7")
    assert first[0] == 0 and first[1].splitlines()[-1].startswith("seed 7: passed;")


@pytest.mark.parametrize("arguments, words", [
    (["--seed", "x"], "is no seed"),
    (["--seeds", "5..2"], "is no range"),
    (["--seeds", "5"], "is no range"),
    ([], "give one of --seed"),
    (["--seed", "1", "--seeds", "1..2"], "give one of --seed"),
    (["--seeds", "1..2", "--jobs", "0"], "--jobs"),
])
def test_wrong_arguments_are_refused(arguments, words):
    """The error names the argument."""
    code, said = simulate(*arguments)
    assert code != 0 and words in said, said


def test_every_planted_defect_fits_the_sources(tmp_path):
    """If this fails, the code near a defect has changed: make its patch in cluster/planted.d fit again."""
    shutil.copytree(REPOSITORY / "Sources", tmp_path / "Sources")
    planted.plant(tmp_path)
    text = "".join(path.read_text() for path in (tmp_path / "Sources").rglob("*.swift"))
    assert [bug for bug in planted.bugs() if f'Planted.has("{bug}")' not in text] == []
    assert len(planted.bugs()) > 80


@pytest.fixture(scope="module")
def test_build():
    """The program with its planted defects."""
    done = subprocess.run([REPOSITORY / "cluster" / "planted", "--build"], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr[-4000:]
    return done.stdout.strip()


@pytest.mark.timeout(1200)
def test_the_test_build_without_a_defect_passes(test_build):
    """Otherwise the next test would prove nothing. This build also checks the invariants of Raft after every call."""
    result = subprocess.run([test_build, "simulate", "--seeds", "1..200"], capture_output=True, text=True, timeout=600)
    assert result.returncode == 0, result.stdout[-4000:] + result.stderr[-2000:]


@pytest.mark.timeout(240, func_only=True)
@pytest.mark.parametrize("bug", QUICK)
def test_a_planted_bug_is_found(test_build, bug):
    assert bug in planted.bugs()
    count, words = planted.find(test_build, bug, first=FIRST_SEEDS.get(bug, 1), limit=500, jobs=2)
    assert count is not None, words
