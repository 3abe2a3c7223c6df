"""The checker of the fault suite's share consumers and gRPC consumers rejects hand-made bad histories."""

import pytest

from holdfast_cluster.faults.shares.share_history import (
    ACCEPT,
    FAIL,
    REJECT,
    RETRY,
    DeadLetter,
    Delivery,
    Settled,
    ShareChecker,
)
from holdfast_cluster.history import RoundVerdict

DEAD, SETTLED_AT_5 = DeadLetter("g", "m"), Settled("g", "m", 5)


def got(count, decision=ACCEPT, at=1, hidden_until=0):
    return Delivery("g", "m", count, decision, at, hidden_until)


@pytest.mark.parametrize(
    "kind, events",
    [
        (None, [got(1), SETTLED_AT_5]),
        (None, [got(1), got(2, at=4), SETTLED_AT_5]),
        (None, [got(1, RETRY, hidden_until=3), got(3, at=3)]),
        (None, [got(1, REJECT), SETTLED_AT_5, DEAD]),
        (None, [got(1, FAIL), DEAD]),
        ("lost", []),
        ("lost", [got(1, RETRY)]),
        ("lost", [got(1, REJECT), SETTLED_AT_5]),
        ("phantom", [got(1), got(1)._replace(message="other")]),
        ("duplicates", [got(1, RETRY), got(1)]),
        ("duplicates", [got(1, REJECT), DEAD, DEAD]),
        ("early", [got(1, RETRY, hidden_until=3), got(2, at=2)]),
        ("anomalies", [got(4)]),
        ("returned", [got(1), SETTLED_AT_5, got(2, at=6)]),
        ("returned", [got(1), got(2, RETRY), SETTLED_AT_5]),
        ("forgotten", [got(1), DEAD]),
    ],
)
def test_each_history_gets_its_verdict(kind, events):
    checker, verdict = ShareChecker({"g": 3}), RoundVerdict()
    checker.add_stored(["m"])
    checker.add(events)
    checker.judge(verdict, is_drained=True)
    assert [found for found in verdict.KINDS if getattr(verdict, found)] == ([kind] if kind else [])
