"""The checkers of transactions, order by key and groups reject hand-made bad histories."""

import pytest

from holdfast_cluster.faults import crashes, cuts  # noqa: F401 (the classes register themselves)
from holdfast_cluster.faults.kafka_workloads.kafka_history import (
    ABORTED,
    COMMITTED,
    UNKNOWN,
    Assigned,
    GroupChecker,
    KeyedRecord,
    KeyedWrite,
    KeyOrderChecker,
    OffsetCommit,
    Processed,
    Transaction,
    TransactionChecker,
    TransactionRead,
)
from holdfast_cluster.faults.outcomes import CONTROL, READ_AGAIN, Outcome
from holdfast_cluster.faults.properties import WORKLOADS
from holdfast_cluster.faults.report import objections
from holdfast_cluster.history import RoundVerdict


def errors(checker, workload, *rounds):
    """Kinds of errors in the last of `rounds`. The report must have a sentence for each."""
    for events in rounds:
        checker.judge(verdict := RoundVerdict(), events)
    found = {kind for kind in verdict.KINDS if getattr(verdict, kind)}
    assert found <= WORKLOADS[workload].properties.keys()
    return found


def reads(reader, *positions, at=5):
    return [TransactionRead(reader, "t", position, at) for position in positions]


@pytest.mark.parametrize(
    "outcome, events, expected",
    [
        (COMMITTED, reads("a", 0, 1) + reads("b", 1, 0), set()),
        (ABORTED, [], set()),
        (UNKNOWN, [], set()),
        (UNKNOWN, reads("a", 0, 1) + reads("b", 0, 1), set()),
        (ABORTED, reads("b", 1), {"aborted"}),
        (COMMITTED, [], {"lost"}),
        (COMMITTED, reads("a", 0, 1), {"lost"}),
        (UNKNOWN, reads("a", 0, 1), {"lost"}),
        (COMMITTED, reads("a", 0) + reads("b", 0), {"torn"}),
        (UNKNOWN, reads("a", 1) + reads("b", 1), {"torn"}),
        (COMMITTED, reads("a", 0, 1, at=1.5) + reads("b", 0, 1), {"early"}),
        (COMMITTED, reads("a", 0, 1, 1) + reads("b", 0, 1), {"duplicates"}),
        (ABORTED, reads("a", 2), {"phantom"}),
    ],
)
def test_transactions(outcome, events, expected):
    history = [*events, Transaction("t", 2, outcome, began=1, ending=2, ended=3)]
    assert errors(TransactionChecker("ab"), "transactions", history) == expected


def test_an_aborted_transaction_must_not_appear_in_a_later_round():
    first = [Transaction("t", 2, ABORTED, 1, 2, 3)]
    assert errors(TransactionChecker("a"), "transactions", first, reads("a", 0)) == {"aborted"}


@pytest.mark.parametrize(
    "stored, expected",
    [
        ([(1, 0, 1), (2, 0, 2)], set()),
        ([(1, 0, 1), (2, 0, 2), (3, 0, 3)], set()),
        ([(1, 0, 1)], {"lost"}),
        ([(2, 0, 1), (1, 0, 2)], {"reordered"}),
        ([(1, 1, 0), (2, 1, 1)], {"moved"}),
        ([(0, 0, 1), (1, 0, 2), (2, 0, 3)], {"duplicates"}),
        ([(1, 0, 1), (2, 0, 2), (4, 0, 3)], {"phantom"}),
    ],
)
def test_order_by_key(stored, expected):
    """An earlier round has stored record 0. Records 1 and 2 are acknowledged, and 3 is not."""
    first = [KeyedWrite("k", 0, 0, 1), KeyedRecord("k", 0, 0, 0)]
    writes = [KeyedWrite("k", 1, 2, 3), KeyedWrite("k", 2, 2, 3), KeyedWrite("k", 3, 2, None)]
    assert errors(KeyOrderChecker(), "keys", first, writes + [KeyedRecord("k", *one) for one in stored]) == expected


def processed(member, start, *offsets):
    return [Processed("g", member, "k", offset, 0, offset, start + step / 10) for step, offset in enumerate(offsets)]


@pytest.mark.parametrize(
    "events, expected",
    [
        (processed("b", 7, 2, 3, 4), set()),
        (processed("b", 7, 3, 4), set()),
        (processed("b", 7, 1, 2, 3, 4), {"rewound"}),
        (processed("b", 7, 4), {"skipped"}),
        (processed("b", 7, 2, 4), {"skipped"}),
        (processed("b", 7, 2, 3), {"unseen"}),
        (processed("b", 7, 2, 3) + [Processed("g", "b", "other", 4, 0, 4, 8)], {"inconsistent"}),
        # A commit without a confirmation may arrive after later ones. So may the first copy of a slow one.
        (processed("b", 7, 1, 2, 3, 4) + [OffsetCommit("g", 0, 1, False, 2.05, 2.06)], set()),
        (processed("b", 7, 1, 2, 3, 4) + [OffsetCommit("g", 0, 1, True, 2.05, 3.5)], set()),
        (processed("b", 7, 0, 1, 2, 3, 4) + [OffsetCommit("g", 0, 1, False, 2.05, 2.06)], {"rewound"}),
    ],
)
def test_groups(events, expected):
    """Member a processes the offsets 0 to 2 of five, and commits 2. Then member b gets the partition."""
    history = [
        *(KeyedRecord("k", offset, 0, offset) for offset in range(5)),
        Assigned("g", "a", 0, 1),
        *processed("a", 2, 0, 1, 2),
        OffsetCommit("g", 0, 2, True, 4, 4.1),
        Assigned("g", "b", 0, 6),
        *events,
    ]
    assert errors(GroupChecker("g"), "groups", history) == expected


@pytest.mark.parametrize(
    "fault, workload, counts, has_election, passes",
    [
        ("isolate-leader", CONTROL, {"lost": 3}, True, True),
        ("isolate-leader", CONTROL, {}, True, False),
        ("isolate-leader", CONTROL, {"lost": 3, "phantom": 1}, True, False),
        ("isolate-leader", "records", {"lost": 1}, True, False),
        ("kill-follower", CONTROL, {}, False, True),
        ("kill-follower", CONTROL, {"lost": 1}, False, False),
    ],
)
def test_only_the_control_may_lose_and_it_must_if_its_leader_is_cut_off(fault, workload, counts, has_election, passes):
    roles = [[1, 1, "leader", 1]] + [[3, 2, "leader", 2]] * has_election
    outcome = Outcome(fault, 1, began=2, fired=1, roles=roles, verdicts={workload: RoundVerdict(**counts)})
    assert (objections([outcome, Outcome(READ_AGAIN, 0, fired=1)], {"rounds": 1}) == []) == passes


def test_an_interrupted_run_does_not_pass():
    good, last = Outcome("kill-follower", 1, fired=1), Outcome(READ_AGAIN, 0, fired=1)
    assert objections([good, last], {"rounds": 2}) == ["The run was interrupted after 1 of 2 rounds."]
    assert objections([good], {"rounds": 1}) != []
