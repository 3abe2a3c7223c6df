"""Checker that compares what RocketMQ producers had acknowledged with what consumers have read.

Each attempt of a send has a name of its own, so a client's retry is no duplicate. Times are monotonic seconds.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, NamedTuple, get_args

if TYPE_CHECKING:
    from holdfast_cluster.history import RoundVerdict

PLAIN, DELAYED, HALF = "plain", "delayed", "half"
# Seconds that a due time may lose, because the broker counts whole milliseconds of another clock
ROUNDING = 0.005
# Name of the suite as a reader. It reads after the faults, so it notices a loss of what the consumers have seen.
SUITE = "suite"


class Send(NamedTuple):
    """One send request.

    due: time before which nobody may read the message; offset: that of an acknowledged plain message
    commits: whether the producer commits this half message, at once or after a check
    sent, answered: times before the request, and after its response or its failure
    """

    message: str
    kind: str
    partition: int
    is_acknowledged: bool
    offset: int | None = None
    due: float = 0
    commits: bool = False
    sent: float = 0
    answered: float = 0


class Commit(NamedTuple):
    """A producer is about to send a commit."""

    message: str
    at: float
    is_from_check: bool = False


class Read(NamedTuple):
    reader: str
    message: str
    partition: int
    offset: int
    at: float


class SendBack(NamedTuple):
    """A consumer is about to return a message."""

    reader: str
    message: str
    due: float


class SentBack(NamedTuple):
    """The broker has acknowledged a send-back."""

    reader: str
    message: str


class Retry(NamedTuple):
    """A consumer has read a message from its retry topic."""

    reader: str
    message: str
    at: float


Event = Send | Commit | Read | SendBack | SentBack | Retry
EVENTS: dict[str, Callable[..., Event]] = {kind.__name__: kind for kind in get_args(Event)}


class RocketMQChecker:
    """Judges the rounds of one stage. Each of `readers` reads every partition, and no offset twice.

    A send without an acknowledgement may be stored in a later round, so the checker forgets no message.
    """

    def __init__(self, readers: Sequence[str]) -> None:
        self.readers = readers
        self.sends, self.committed_at = {}, {}
        # The first reading of each message, and of each pair of partition and offset
        self.by_message, self.by_place = {}, {}
        # Each of these has pairs of a reader and a message as its keys.
        self.read, self.retries, self.retries_due = set(), Counter(), defaultdict(list)
        self.owed, self.owed_retries = set(), set()
        self.unjudged = []

    def add(self, events: Sequence[Event]) -> None:
        """Takes events in any order."""
        for event in events:
            self.unjudged.append(event)
            match event:
                case Send():
                    self.sends[event.message] = event
                    if event.is_acknowledged and (event.kind != HALF or event.commits):
                        self.owed.update((reader, event.message) for reader in self.readers)
                case Commit():
                    self.committed_at[event.message] = min(event.at, self.committed_at.get(event.message, event.at))
                case Read():
                    self.read.add(event[:2])
                case SendBack():
                    self.retries_due[event[:2]].append(event.due)
                case SentBack():
                    self.owed_retries.add(event[:2])
                case Retry():
                    self.retries[event[:2]] += 1
        self.owed = {pair for pair in self.owed if pair not in self.read}
        self.owed_retries = {pair for pair in self.owed_retries if pair not in self.retries}

    @property
    def is_complete(self) -> bool:
        """Whether everything that was acknowledged has arrived."""
        return not self.owed and not self.owed_retries

    def judge(self, verdict: RoundVerdict) -> None:
        """Adds the counts and errors of one round to a `RoundVerdict`."""
        events, self.unjudged = self.unjudged, []
        for event in events:
            match event:
                case Send(is_acknowledged=True):
                    verdict.rocketmq[event.kind] += 1
                case Commit(is_from_check=True):
                    verdict.rocketmq["committed after a check"] += 1
                case Read():
                    self._judge_read(verdict, event)
                case Retry():
                    self._judge_retry(verdict, event)
        for message in sorted({message for _, message in self.owed}):
            readers = [reader for reader in self.readers if (reader, message) in self.owed]
            verdict.note("lost", f"{self.sends[message]} has not reached {readers}")
        for reader, message in sorted(self.owed_retries):
            verdict.note("lost", f"the send-back of {message} was acknowledged, but {reader} got no retry")
        self.owed, self.owed_retries = set(), set()

    def _judge_read(self, verdict: RoundVerdict, read: Read) -> None:
        send = self.sends.get(read.message)
        first = self.by_message.setdefault(read.message, read)
        there = self.by_place.setdefault((read.partition, read.offset), read)
        if send is None or send.partition != read.partition or send.kind == HALF and not send.commits:
            verdict.note("phantom", f"{read}, but its send is {send}")
        elif there.message != read.message:
            verdict.note("inconsistent", f"{read}, but also {there}")
        elif first.offset != read.offset:
            verdict.note("duplicates", f"{send} is stored twice: {first} and {read}")
        elif send.offset not in (None, read.offset):
            verdict.note("lost", f"{send} is at another offset: {read}")
        elif send.kind == HALF and read.at < self.committed_at.get(read.message, float("inf")):
            verdict.note("early", f"{read}, but its first commit is at {self.committed_at.get(read.message)}")
        elif read.at < send.due - ROUNDING:
            verdict.note("early", f"{read}, but its send is {send}")

    def _judge_retry(self, verdict: RoundVerdict, retry: Retry) -> None:
        verdict.rocketmq["retried"] += 1
        dues, count = self.retries_due[retry[:2]], self.retries[retry[:2]]
        if count > len(dues):
            verdict.note("duplicates" if dues else "phantom", f"{retry} is one of {count} after {len(dues)} send-backs")
        elif retry.at < min(dues) - ROUNDING:
            verdict.note("early", f"{retry}, but it is due at {min(dues)}")
