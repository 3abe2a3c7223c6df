"""Events and checkers of three Kafka workloads: transactions, order by key, and groups that rebalance.

Each checker keeps what it needs of earlier rounds. Times are monotonic seconds.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, NamedTuple, TypeVar, get_args

if TYPE_CHECKING:
    from holdfast_cluster.history import RoundVerdict

# Topics of the transactions and of the records with keys
LEDGER, KEYED = "ledger", "keyed"
# Groups that read the records with keys, named after their protocol: the classic one, and that of KIP-848
GROUPS = ("classic", "consumer")
COMMITTED, ABORTED, UNKNOWN = "committed", "aborted", "unknown"
# Name of the suite as a reader. It reads after the faults, so it notices a loss of what other readers have seen.
SUITE = "suite"
# Seconds from which a commit may have been sent twice. Its first copy can arrive after later commits.
SLOW_COMMIT = 1.0


class Transaction(NamedTuple):
    """A transaction with `size` records. `ending`: time just before its commit or abort was requested."""

    name: str
    size: int
    outcome: str
    began: float
    ending: float
    ended: float


class TransactionRead(NamedTuple):
    """A consumer with read_committed has got the record at `position` of a transaction."""

    reader: str
    name: str
    position: int
    at: float


class KeyedWrite(NamedTuple):
    """A record with a key. The records of each key are numbered from 0. `answered` is None without an ack."""

    key: str
    number: int
    sent: float
    answered: float | None


class KeyedRecord(NamedTuple):
    """The suite has found a record in the topic."""

    key: str
    number: int
    partition: int
    offset: int


class Assigned(NamedTuple):
    """A member has got a partition, and is about to ask for its committed offset."""

    group: str
    member: str
    partition: int
    at: float


class Processed(NamedTuple):
    group: str
    member: str
    key: str
    number: int
    partition: int
    offset: int
    at: float


class OffsetCommit(NamedTuple):
    group: str
    partition: int
    offset: int
    is_confirmed: bool
    began: float
    at: float


Event = Transaction | TransactionRead | KeyedWrite | KeyedRecord | Assigned | Processed | OffsetCommit
EVENTS: dict[str, Callable[..., Event]] = {kind.__name__: kind for kind in get_args(Event)}
T = TypeVar("T")


def of_kind(events: Sequence[Event], *kinds: type[T]) -> list[T]:
    return [event for event in events if isinstance(event, kinds)]


class TransactionChecker:
    """Each of `readers` must get all records of a committed transaction, once, and none of an aborted one."""

    def __init__(self, readers: Sequence[str]) -> None:
        self.readers, self.transactions, self.reads = readers, {}, Counter()

    def judge(self, verdict: RoundVerdict, events: Sequence[Event]) -> None:
        """`events` are those of one round, at whose end no transaction is open and the readers have caught up."""
        ended = of_kind(events, Transaction)
        self.transactions.update((one.name, one) for one in ended)
        for read in of_kind(events, TransactionRead):
            self._judge_read(verdict, read)
        for one in ended:
            verdict.totals[one.outcome] += 1
            counts = {
                reader: sum((reader, one.name, position) in self.reads for position in range(one.size))
                for reader in self.readers
            }
            if one.outcome == ABORTED or set(counts.values()) == {one.size}:
                continue
            if any(0 < count < one.size for count in counts.values()):
                verdict.note("torn", f"readers got only a part of {one}: {counts}")
            elif one.outcome == COMMITTED or any(counts.values()):
                verdict.note("lost", f"readers miss {one}: {counts}")

    def _judge_read(self, verdict: RoundVerdict, read: TransactionRead) -> None:
        one = self.transactions.get(read.name)
        self.reads[read[:3]] += 1
        if one is None or not 0 <= read.position < one.size:
            verdict.note("phantom", f"{read}, but its transaction is {one}")
        elif one.outcome == ABORTED:
            verdict.note("aborted", f"{read}, but its transaction is {one}")
        elif read.at < one.ending:
            verdict.note("early", f"{read}, before the commit of {one}")
        elif self.reads[read[:3]] > 1:
            verdict.note("duplicates", f"{read} is not the first reading of this record")


class KeyOrderChecker:
    """The records of one key must be stored in one partition, once and in order."""

    def __init__(self) -> None:
        self.sent, self.stored = set(), set()
        # The last stored record of each key
        self.last = {}

    def judge(self, verdict: RoundVerdict, events: Sequence[Event]) -> None:
        writes = of_kind(events, KeyedWrite)
        self.sent.update(write[:2] for write in writes)
        for record in sorted(of_kind(events, KeyedRecord), key=lambda record: (record.partition, record.offset)):
            last = self.last.get(record.key, record)
            if record[:2] not in self.sent:
                verdict.note("phantom", f"{record} was never sent")
            elif record[:2] in self.stored:
                verdict.note("duplicates", f"{record} is stored twice")
            elif record.partition != last.partition:
                verdict.note("moved", f"{record} is in a different partition than {last}")
            elif record.number < last.number:
                verdict.note("reordered", f"{record} follows {last}")
            self.stored.add(record[:2])
            self.last[record.key] = record
        for write in writes:
            if write.answered is not None:
                verdict.acknowledged += 1
                if write[:2] not in self.stored:
                    verdict.note("lost", f"{write} was acknowledged, but is not stored")


class GroupChecker:
    """Each of `groups` must process every record, in the order of its partition. After a rebalance it may repeat
    records, but none before an offset whose commit was confirmed."""

    def __init__(self, groups: Sequence[str]) -> None:
        self.groups, self.records = groups, {}
        # By group and partition: the first offset that no member has processed, the confirmed commits in the order of
        # their responses, and the offsets of commits that may still arrive
        self.ends, self.commits, self.doubtful = Counter(), defaultdict(list), defaultdict(set)
        # Time of each assignment whose first record has not come yet, by group, member and partition
        self.assigned = {}

    def judge(self, verdict: RoundVerdict, events: Sequence[Event]) -> None:
        self.records.update((record[2:], record[:2]) for record in of_kind(events, KeyedRecord))
        for commit in sorted(of_kind(events, OffsetCommit), key=lambda commit: commit.at):
            if commit.is_confirmed:
                self.commits[commit[:2]].append(commit)
            if not commit.is_confirmed or commit.at - commit.began >= SLOW_COMMIT:
                self.doubtful[commit[:2]].add(commit.offset)
        for event in sorted(of_kind(events, Assigned, Processed), key=lambda event: event.at):
            if isinstance(event, Assigned):
                verdict.totals["assignments"] += 1
                self.assigned[event[:3]] = event.at
            else:
                self._judge_processed(verdict, event)
        for record in of_kind(events, KeyedRecord):
            for group in self.groups:
                if record.offset >= self.ends[group, record.partition]:
                    verdict.note("unseen", f"the group '{group}' has not reached {record}")

    def _judge_processed(self, verdict: RoundVerdict, event: Processed) -> None:
        place = event.group, event.partition
        verdict.totals["processed"] += 1
        if (stored := self.records.get((event.partition, event.offset))) != (event.key, event.number):
            verdict.note("inconsistent", f"{event}, but the topic has {stored} there")
        if event.offset > self.ends[place]:
            verdict.note("skipped", f"{event}, but no member has processed offset {self.ends[place]}")
        self.ends[place] = max(self.ends[place], event.offset + 1)
        since = self.assigned.pop((event.group, event.member, event.partition), None)
        if since is None or event.offset in self.doubtful[place]:
            return
        commit = next((one for one in reversed(self.commits[place]) if one.at < since), None)
        if commit is not None and event.offset < commit.offset:
            verdict.note("rewound", f"{event} is the first record after an assignment that followed {commit}")
