"""The checker of the fault suite's RocketMQ clients rejects hand-made bad histories."""

import pytest

from holdfast_cluster.faults.rocketmq_history import (
    DELAYED,
    HALF,
    PLAIN,
    Commit,
    Read,
    Retry,
    RocketMQChecker,
    Send,
    SendBack,
    SentBack,
)
from holdfast_cluster.history import RoundVerdict

SENT, UNSURE = Send("m", PLAIN, 0, True, offset=7), Send("m", PLAIN, 0, False)
DUE_AT_5 = Send("m", DELAYED, 0, True, due=5)
COMMITS, ROLLS_BACK = Send("m", HALF, 0, True, commits=True), Send("m", HALF, 0, True)
BACK, BACK_OK, RETRY = SendBack("a", "m", due=11), SentBack("a", "m"), Retry("a", "m", at=11)


def read(reader="a", message="m", partition=0, offset=7, at=10):
    return Read(reader, message, partition, offset, at)


BOTH = [read("a"), read("b")]
GOOD = {
    "plain": [[SENT, *BOTH]],
    "read before the send is reported": [[*BOTH, SENT]],
    "not acknowledged and not stored": [[UNSURE]],
    "not acknowledged and stored in the next round": [[UNSURE], [read()]],
    "delayed": [[DUE_AT_5, read(at=5), read("b")]],
    "committed twice": [[COMMITS, Commit("m", 9), Commit("m", 12), *BOTH]],
    "rolled back": [[ROLLS_BACK]],
    "retried": [[SENT, *BOTH, BACK, BACK_OK, RETRY]],
    "a send-back without a response": [[SENT, *BOTH, BACK]],
}
BAD = {
    "plain, missed by one reader": ("lost", [[SENT, read()]]),
    "plain, at another offset": ("lost", [[SENT._replace(is_acknowledged=False), read(offset=8)]]),
    "delayed, never read": ("lost", [[DUE_AT_5]]),
    "committed, never read": ("lost", [[COMMITS, Commit("m", 9)]]),
    "never checked": ("lost", [[COMMITS]]),
    "never retried": ("lost", [[SENT, *BOTH, BACK, BACK_OK]]),
    "never sent": ("phantom", [[read()]]),
    "in another partition": ("phantom", [[UNSURE, read(partition=1)]]),
    "read after its rollback": ("phantom", [[ROLLS_BACK], [read()]]),
    "retried without a send-back": ("phantom", [[SENT, *BOTH, RETRY]]),
    "two messages at one offset": ("inconsistent", [[SENT, *BOTH, UNSURE._replace(message="n"), read("b", "n")]]),
    "plain, twice": ("duplicates", [[UNSURE, read(), read(offset=8)]]),
    "delayed, again in the next round": ("duplicates", [[DUE_AT_5, *BOTH], [read(offset=8)]]),
    "half, twice": ("duplicates", [[COMMITS, Commit("m", 9), *BOTH, read(offset=8)]]),
    "retried twice": ("duplicates", [[SENT, *BOTH, BACK, RETRY], [RETRY]]),
    "delayed, early": ("early", [[DUE_AT_5, read(at=4.9), read("b")]]),
    "half, before its commit": ("early", [[COMMITS, Commit("m", 9), read(at=8), read("b")]]),
    "half, without a commit": ("early", [[COMMITS._replace(is_acknowledged=False), read()]]),
    "retried early": ("early", [[SENT, *BOTH, BACK, RETRY._replace(at=10.9)]]),
}


def errors(rounds):
    checker, verdict = RocketMQChecker(("a", "b")), RoundVerdict()
    for events in rounds:
        checker.add(events)
        checker.judge(verdict)
    return {kind: getattr(verdict, kind) for kind in verdict.KINDS if getattr(verdict, kind)}


def test_good_histories_are_accepted():
    assert {name: errors(rounds) for name, rounds in GOOD.items()} == {name: {} for name in GOOD}


@pytest.mark.parametrize("name", BAD)
def test_a_bad_history_is_rejected(name):
    kind, rounds = BAD[name]
    assert errors(rounds) == {kind: 1}
