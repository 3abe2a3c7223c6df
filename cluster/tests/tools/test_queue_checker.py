"""The checker of the fault suite's queue clients rejects hand-made bad histories."""

import pytest

from holdfast_cluster.faults.queue_history import Delivery, EchoConnection, Publish, QueueChecker, judge_echo
from holdfast_cluster.history import RoundVerdict

CONFIRMED = Publish("m", "q", sent=0, confirmed=1)
UNCONFIRMED = Publish("m", "q", sent=0)
HALVES = [Publish("m", "q", 0, transaction="t"), Publish("n", "r", 0, transaction="t")]


def first(message="m", queue="q", **times):
    """An unflagged delivery at time 2."""
    return Delivery(message, queue, "one", subscribed=0, received=2, is_redelivered=False, **times)


def again(subscribed, connection="two", is_redelivered=True):
    """A delivery at time 10, which is acked."""
    return Delivery("m", "q", connection, subscribed, 10, is_redelivered, acked=11, settled=12)


def flagged_first():
    return Delivery("m", "q", "one", subscribed=0, received=2, is_redelivered=True)


def errors(*rounds):
    """Kinds of errors in rounds that are pairs of publishes and deliveries."""
    checker, verdict = QueueChecker(), RoundVerdict()
    for publishes, deliveries in rounds:
        checker.judge(verdict, publishes, deliveries)
    return {kind: getattr(verdict, kind) for kind in verdict.KINDS if getattr(verdict, kind)}


GOOD = {
    "acked at once": [([CONFIRMED], [first(acked=3, settled=4)])],
    "unconfirmed and not stored": [([UNCONFIRMED], [])],
    "unconfirmed and stored in the next round": [([UNCONFIRMED], []), ([], [first(acked=3)])],
    "returned and delivered again": [([CONFIRMED], [first(), again(5)])],
    "the ack was lost with its connection": [([CONFIRMED], [first(acked=3), again(5)])],
    "a deposed leader's delivery arrives after the ack": [([CONFIRMED], [first(acked=3, settled=4), again(1)])],
    "a deposed leader's first delivery arrives last": [([CONFIRMED], [flagged_first(), again(1, "two", False)])],
    "a whole transaction": [(HALVES, [first(acked=3), first("n", "r", acked=3)])],
    "no part of a transaction": [(HALVES, [])],
}
BAD = {
    "confirmed, never delivered": ("lost", [([CONFIRMED], [])]),
    "never sent": ("phantom", [([], [first(acked=3)])]),
    "from another queue": ("phantom", [([CONFIRMED], [first(queue="r", acked=3)])]),
    "rolled back": ("phantom", [([Publish("m", "q", 0, "t", is_rolled_back=True)], [first(acked=3)])]),
    "never acked": ("forgotten", [([CONFIRMED], [first()])]),
    "half a transaction": ("torn", [(HALVES, [first(acked=3)])]),
    "twice unflagged": ("unflagged", [([CONFIRMED], [first(), again(1, "two", False)])]),
    "unflagged to a later consumer": ("unflagged", [([CONFIRMED], [flagged_first(), again(5, "two", False)])]),
    "unflagged on the same connection": ("unflagged", [([CONFIRMED], [flagged_first(), again(0, "one", False)])]),
    "after a committed ack": ("returned", [([CONFIRMED], [first(acked=3, settled=4), again(5)])]),
    "to the connection that acked": ("returned", [([CONFIRMED], [first(acked=3), again(0, "one")])]),
    "in the next round": ("returned", [([CONFIRMED], [first(acked=3)]), ([], [again(5)])]),
}


@pytest.mark.parametrize("name", GOOD)
def test_a_good_history_is_accepted(name):
    assert errors(*GOOD[name]) == {}


@pytest.mark.parametrize("name", BAD)
def test_a_bad_history_is_rejected(name):
    kind, rounds = BAD[name]
    assert errors(*rounds) == {kind: 1}


@pytest.mark.parametrize(
    "node, received, broken, kinds",
    [
        (1, [1, 2, 3], None, []),
        (2, [1], 4, []),
        (1, [1], 6, []),
        (1, [1], 4, ["disconnected"]),
        (1, [1, 2, 1, 3], None, ["duplicates"]),
        (1, [1, 3, 2], None, ["reordered"]),
        (1, [1, 2], None, ["lost"]),
        (2, [1, 3], 4, ["lost"]),
        (1, [1, 2, 3, 4], None, ["phantom"]),
    ],
)
def test_a_connection_gets_its_three_messages_once_and_lasts_while_its_node_is_healthy(node, received, broken, kinds):
    verdict = RoundVerdict()
    judge_echo(verdict, EchoConnection("echo", node, 3, received, broken), healthy_until={1: 5})
    assert [kind for kind in verdict.KINDS if getattr(verdict, kind)] == kinds
