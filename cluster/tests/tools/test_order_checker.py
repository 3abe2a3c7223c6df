"""The checks of cluster/dev/measure order, with hand-made histories, and one short run."""

import os
import subprocess

import pytest

from holdfast_cluster.faults.order.order_history import CONSUMED, KEYS, SENT, Event, longest_pause, violations
from holdfast_cluster.paths import REPOSITORY


@pytest.mark.parametrize(
    "stored, consumed, rules",
    [
        ("a0 a1 a1 a2", "01012", []),
        ("a0 a1 b2", "012", ["moved"]),
        ("a0 a1 a2 a1", "012", ["late"]),
        ("a0 a2", "012", ["lost"]),
        ("a0 a1 a2", "021", ["overtaken"]),
        ("a0 a1 a2", "01", ["unread"]),
    ],
)
def test_a_history_gets_its_verdict(stored, consumed, rules):
    """The steps 0 to 2 have got SEND_OK. The partitions are a and b."""
    events = [Event(kind, "key", int(step), 0) for kind, own in ((SENT, "012"), (CONSUMED, consumed)) for step in own]
    found = violations(events, [(partition, "key", int(step)) for partition, step in stored.split()])
    assert [words.split()[0] for words in found] == rules


def test_a_pause_is_that_of_the_slowest_key_and_a_duplicate_does_not_end_it():
    events = [Event(CONSUMED, key, second, second) for second in range(20) for key in KEYS[1:]]
    events += [Event(CONSUMED, KEYS[0], step, second) for step, second in ((0, 3), (0, 6), (1, 10))]
    assert [longest_pause(events, CONSUMED, 2, end) for end in (12, 19)] == [7, 9]


@pytest.mark.long
@pytest.mark.slow(seconds=70)
@pytest.mark.timeout(600)
@pytest.mark.skipif(os.geteuid() != 0, reason="only root can make network namespaces")
@pytest.mark.skipif(os.uname().machine != "x86_64", reason="rocketmq-client-python has no wheel for this machine")
def test_keys_keep_their_order_when_their_node_is_killed_or_frozen():
    done = subprocess.run(
        [REPOSITORY / "cluster/dev/measure", "order", "--brief", "kill-follower", "freeze-leader"],
        capture_output=True,
        text=True,
        timeout=580,
    )
    assert done.returncode == 0, done.stdout + done.stderr
