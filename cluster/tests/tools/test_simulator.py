"""The simulator: many seeds and every link graph."""

import os
import re
import subprocess

import pytest

from nodes import require_binary
from planted.main import bugs, planted_files

SEEDS = 800
# The simulator gets only the processor time that the other tests leave, so each test may wait for all of them.
pytestmark = pytest.mark.timeout(4500)


def simulate(*arguments, program=None):
    """Runs `holdfast-devtools simulate`. Returns its exit code and output."""
    result = subprocess.run([program or require_binary("CLUSTER_DEVTOOLS"), "simulate", *arguments],
                            capture_output=True, text=True, env=dict(os.environ, SWIFT_BACKTRACE="enable=no"))
    return result.returncode, result.stdout + result.stderr


@pytest.mark.simulator
def test_no_seed_fails_and_every_fault_fires():
    code, words = simulate("--seeds", f"1..{SEEDS}")
    assert code == 0, words[-4000:]


@pytest.mark.simulator
def test_no_seed_with_queues_fails_and_every_event_of_queues_happens():
    code, words = simulate("--seeds", "1..200", "--queues")
    assert code == 0, words[-4000:]


@pytest.mark.simulator
def test_no_seed_with_rocketmq_clients_fails_and_every_event_of_theirs_happens():
    code, words = simulate("--seeds", "1..200", "--rocketmq")
    assert code == 0, words[-4000:]


@pytest.mark.simulator
def test_no_seed_with_subscriptions_fails_and_every_event_of_theirs_happens():
    code, words = simulate("--seeds", "1..80", "--subscriptions")
    assert code == 0, words[-4000:]


@pytest.mark.simulator
def test_the_same_seeds_give_the_same_runs():
    """Compares the hash of all events between two processes, because Swift orders hash tables differently in each."""
    hashes = []
    for _ in range(2):
        code, words = simulate("--seeds", "2000001..2000040")
        assert code == 0 and re.search(r"^seeds with queues +20$", words, re.MULTILINE), words[-4000:]
        hashes.append(re.search(r"^event hash +([0-9a-f]+)$", words, re.MULTILINE).group(1))
    assert hashes[0] == hashes[1]


@pytest.mark.simulator
def test_an_amqp_client_is_refused_when_its_node_learns_of_a_low_level():
    """In this seed, a client opens its connection at a node whose log is still empty."""
    code, words = simulate("--seed", "4406905")
    assert code == 0, words[-4000:]


@pytest.mark.simulator
def test_a_new_member_catches_up_while_queues_are_busy():
    """In this seed, acks and dead letters alone made more entries than the new member could write."""
    code, words = simulate("--seed", "1005193")
    assert code == 0, words[-4000:]


@pytest.mark.simulator
def test_publishes_that_came_during_a_transfer_are_nacked_without_a_leader():
    code, words = simulate("--seed", "6101773")
    assert code == 0, words[-4000:]


@pytest.mark.simulator
def test_every_link_graph_passes():
    """Each of the 64 graphs is run with three different leaders."""
    code, words = simulate("--link-graphs")
    assert code == 0 and "192 link graphs, 0 failed" in words, words[-4000:]


@pytest.mark.simulator
def test_empty_nodes_never_make_a_second_cluster():
    code, words = simulate("--first-start", "--seeds", "1..100")
    assert code == 0 and "100 first starts, 0 failed" in words, words[-4000:]


@pytest.mark.simulator
def test_a_spool_loses_no_confirmed_message():
    code, words = simulate("--seeds", "1..100", "--spool")
    assert code == 0, words[-4000:]


@pytest.mark.simulator
def test_the_swift_client_keeps_its_promises():
    code, words = simulate("--seeds", "1..100", "--client")
    assert code == 0, words[-4000:]
    first = simulate("--seed", "10", "--client")
    assert first == simulate("--seed", "10", "--client") and "lateRequest" in first[1]


@pytest.mark.simulator
def test_a_seed_always_gives_the_same_output():
    first = simulate("--seed", "7")
    assert first == simulate("--seed", "7")
    assert first[0] == 0 and first[1].splitlines()[-1].startswith("seed 7: passed;")


@pytest.mark.simulator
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


def test_every_planted_defect_fits_the_sources():
    """If this fails, the code near a defect has changed: make its patch in cluster/tools/planted/defects fit again."""
    text = "".join(planted_files().values())
    assert [bug for bug in bugs() if f'Planted.has("{bug}")' not in text] == []
    assert len(bugs()) > 80
