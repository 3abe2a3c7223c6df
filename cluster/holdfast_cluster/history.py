"""Checkers that compare what clients wrote and had acknowledged with what is read back.

Needs confluent-kafka, so it runs in the virtual environment.
"""

from __future__ import annotations

import threading
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

from holdfast_cluster.errors import ClusterError

# Offset, key and value of a stored record.
Record = tuple[int, bytes | None, bytes | None]

# librdkafka logs every broken connection. Tests break connections on purpose, so these lines are hidden.
QUIET = {"log_level": 2}


def payload(number: int, size: int) -> tuple[bytes, bytes]:
    """Key and value of record `number`; every byte of the value follows from the number."""
    key = b"%d" % number
    return key, (b"record " + key + b" ").ljust(size, b"0123456789"[number % 10 : number % 10 + 1])


def record(writer: int, number: int, size: int) -> tuple[bytes, bytes]:
    """Key and value of record `number` of one of several writers."""
    key = b"%d:%d" % (writer, number)
    return key, (b"record " + key + b" ").ljust(size, b"0123456789"[number % 10 : number % 10 + 1])


@dataclass
class Verdict:
    """Result of `judge`: two totals, then errors, which must all be 0. `foreign` records were never sent."""

    acknowledged: int
    stored: int
    missing: int = 0
    duplicates: int = 0
    order_violations: int = 0
    foreign: int = 0
    examples: list[str] = field(default_factory=list)

    @property
    def good(self) -> bool:
        return not (self.missing or self.duplicates or self.order_violations or self.foreign)

    def note(self, words: str) -> None:
        if len(self.examples) < 10:
            self.examples.append(words)

    def __str__(self) -> str:
        return (
            f"{self.acknowledged} acknowledged, {self.stored} stored, {self.missing} missing, "
            f"{self.duplicates} duplicates, {self.order_violations} order violations, {self.foreign} foreign"
            + "".join(f"\n  {words}" for words in self.examples)
        )


class Writer(threading.Thread):
    """An idempotent confluent-kafka producer with acks=all. It writes numbered records to each partition in turn.

    `allowed` is the number of records it may send; raise it to let the writer go on. librdkafka does all retries.
    """

    def __init__(
        self,
        bootstrap: str,
        topic: str,
        partitions: int,
        rate: float | None = None,
        size: int = 100,
        settings: Mapping[str, Any] | None = None,
    ) -> None:
        super().__init__(daemon=True)
        self.topic, self.partitions, self.rate, self.size = topic, partitions, rate, size
        self.producer = Producer(
            {
                "bootstrap.servers": bootstrap,
                "enable.idempotence": True,
                "acks": "all",
                "linger.ms": 5,
                "error_cb": self._on_error,
                **QUIET,
                **(settings or {}),
            }
        )
        self.sent_at = []
        # {number: (partition, offset)}
        self.acknowledged = {}
        # {number: error} of records whose delivery has failed for good
        self.refused = {}
        self.fatal = None
        self.allowed = 0
        self.finishing = False
        self._watch_since = None
        self._watch_open = set()
        self._writable_at = None

    def _on_error(self, error: KafkaError) -> None:
        # librdkafka also reports broken connections here. It reconnects by itself, so only fatal errors count.
        if error.fatal() and self.fatal is None:
            self.fatal = str(error)

    def _on_delivery(self, number: int, error: KafkaError | None, message: Message) -> None:
        if error is not None:
            self.refused[number] = str(error)
            return
        now = time.monotonic()
        self.acknowledged[number] = (message.partition(), message.offset())
        if self._watch_since is not None and self.sent_at[number] > self._watch_since:
            self._watch_open.discard(message.partition())
            if not self._watch_open and self._writable_at is None:
                self._writable_at = now

    def run(self) -> None:
        began, number = time.monotonic(), 0
        while not (self.finishing and number >= self.allowed):
            due = self.allowed if self.rate is None else min(self.allowed, int((time.monotonic() - began) * self.rate))
            if number >= due:
                if number >= self.allowed and self.rate is not None:
                    # Without this, the writer would make up for the pause in one burst.
                    began = time.monotonic() - number / self.rate
                self.producer.poll(0.002)
                continue
            key, value = payload(number, self.size)
            self.sent_at.append(time.monotonic())
            while True:
                try:
                    self.producer.produce(
                        self.topic, value, key, partition=number % self.partitions, on_delivery=self._callback(number)
                    )
                    break
                except BufferError:
                    self.producer.poll(0.01)
            number += 1
            if number % 64 == 0:
                self.producer.poll(0)

    def _callback(self, number: int) -> Callable[[KafkaError | None, Message], None]:
        return lambda error, message: self._on_delivery(number, error, message)

    def watch(self) -> float:
        """Sets `writable_at` once every partition has acknowledged a record that was sent after this call."""
        self._writable_at = None
        self._watch_open = set(range(self.partitions))
        self._watch_since = time.monotonic()
        return self._watch_since

    @property
    def writable_at(self) -> float | None:
        return self._writable_at

    def finish(self, seconds: float) -> None:
        """Sends all allowed records and waits until each is acknowledged or has failed."""
        deadline = time.monotonic() + seconds
        self.finishing = True
        self.join(seconds)
        left = self.producer.flush(max(0.1, deadline - time.monotonic()))
        if self.is_alive() or left:
            raise ClusterError(
                f"{left} records were not acknowledged within {seconds} s"
                + (f"; fatal: {self.fatal}" if self.fatal else "")
            )


def read_all(
    bootstrap: str, topic: str, partitions: int, seconds: float = 60, starts: Sequence[int] | None = None
) -> dict[int, list[Record]]:
    """Reads a topic up to its present end. Returns {partition: [(offset, key, value)]}.

    starts: first offset to read in each partition; by default a partition is read from its beginning.
    Raises ClusterError if no record arrives for `seconds`.
    """
    found = {partition: [] for partition in range(partitions)}
    for partition, offset, key, value in read_each(bootstrap, topic, partitions, seconds, starts):
        found[partition].append((offset, key, value))
    return found


def read_each(
    bootstrap: str, topic: str, partitions: int, seconds: float = 60, starts: Sequence[int] | None = None
) -> Iterator[tuple[int, int, bytes | None, bytes | None]]:
    """Yields (partition, offset, key, value) of each record that `read_all` returns, without keeping them all."""
    consumer = Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": "reader",
            "enable.auto.commit": False,
            "auto.offset.reset": "error",
            "check.crcs": True,
            **QUIET,
        }
    )
    deadline = time.monotonic() + seconds
    try:
        ends = {p: _end(consumer, topic, p, deadline) for p in range(partitions)}
        next_offsets = [0] * partitions if starts is None else list(starts)
        consumer.assign([TopicPartition(topic, p, next_offsets[p] if starts else OFFSET_BEGINNING) for p in ends])
        open_partitions = {p for p in ends if ends[p] > next_offsets[p]}
        while open_partitions:
            if time.monotonic() > deadline:
                raise ClusterError(
                    f"reading {topic}: no record for {seconds} s; next offsets are {next_offsets}, the ends {ends}"
                )
            messages = consumer.consume(10000, 0.2)
            if messages:
                deadline = time.monotonic() + seconds
            for message in messages:
                if message.error():
                    raise ClusterError(f"reading {topic}: {message.error()}")
                partition, offset = message.partition(), message.offset()
                assert partition is not None and offset is not None
                next_offsets[partition] = offset + 1
                if next_offsets[partition] >= ends[partition]:
                    open_partitions.discard(partition)
                yield partition, offset, message.key(), message.value()
    finally:
        consumer.close()


def _end(consumer: Consumer, topic: str, partition: int, deadline: float) -> int:
    while True:
        try:
            return consumer.get_watermark_offsets(TopicPartition(topic, partition), timeout=5)[1]
        except KafkaException as error:
            retriable = error.args[0].retriable() or error.args[0].code() in (
                KafkaError._TIMED_OUT,
                KafkaError._TRANSPORT,
                KafkaError.NOT_LEADER_FOR_PARTITION,
                KafkaError.LEADER_NOT_AVAILABLE,
                KafkaError._UNKNOWN_PARTITION,
                KafkaError.UNKNOWN_TOPIC_OR_PART,
            )
            if not retriable or time.monotonic() > deadline:
                raise ClusterError(f"the end of {topic}/{partition} cannot be found: {error}") from error


def judge(
    acknowledged: Mapping[int, tuple[int, int]], sent: int, size: int, found: Mapping[int, Sequence[Record]]
) -> Verdict:
    """Compares the records that `read_all` found with those that a `Writer` had acknowledged.

    acknowledged: {number: (partition, offset)}; sent: how many records the producer was given; size: of each value.
    """
    verdict = Verdict(len(acknowledged), sum(len(records) for records in found.values()))
    at, seen = {}, set()
    for partition, records in found.items():
        previous = -1
        for offset, key, value in records:
            number = int(key) if key is not None and key.isdigit() else -1
            if not 0 <= number < sent or payload(number, size) != (key, value):
                verdict.foreign += 1
                verdict.note(
                    f"{partition}/{offset} holds a record that was never sent: {key!r} {value and value[:40]!r}"
                )
                continue
            if number in seen:
                verdict.duplicates += 1
                verdict.note(f"record {number} again at {partition}/{offset}")
            elif number < previous:
                verdict.order_violations += 1
                verdict.note(f"record {number} at {partition}/{offset} follows record {previous}")
            seen.add(number)
            previous = max(previous, number)
            at[(partition, offset)] = number
    for number, place in acknowledged.items():
        if at.get(place) != number:
            verdict.missing += 1
            verdict.note(f"record {number} was acknowledged at {place[0]}/{place[1]}, where there is {at.get(place)}")
    return verdict


# Places of a record that is not acknowledged, and of one that was acknowledged without an offset.
NOT_YET, NO_PLACE = -1, -2


@dataclass
class SiteHistory:
    """Records that one client site wrote and read in one round. It wrote the numbers from `first` to `until` - 1.

    places: for each of them partition << 48 | offset as acknowledged, or NOT_YET, or NO_PLACE
    refused: {number: reason} of the records that the client library reported as failed
    bases: per partition, first offset that the site's consumer had to read
    seen: per partition, the records it read from there on, each as writer << 40 | number
    anomalies: errors that the consumer noticed itself: gaps in the offsets, altered bytes, error messages
    sent, answered: for each record, the monotonic times of its sending and of its acknowledgement, or NOT_YET
    """

    site: str
    writer: int
    idempotent: bool
    first: int
    until: int
    places: Sequence[int]
    refused: dict[int, str]
    bases: Sequence[int]
    seen: Sequence[Sequence[int]]
    anomalies: list[str]
    fatal: str | None = None
    sent: list = field(default_factory=list)
    answered: list = field(default_factory=list)


@dataclass
class RoundVerdict:
    """Totals of one workload in one round, and counts of errors, which must all be 0. `judge_round` finds most of them.

    lost: acknowledged, but not stored at that offset
    phantom: stored, but never sent
    duplicates, reordered: stored twice or out of order, by an idempotent producer
    inconsistent: gaps in the offsets, or a consumer that has read something else than is stored
    unseen: stored, but not read by a consumer
    anomalies, refused: errors that a consumer or a producer reported
    exited, leaks: nodes that exited without a cause, and those that hold too much memory or too many descriptors
    elections: elections without a fault; mistimed: records whose append time is not the time of the majority
    confirmed, redelivered: totals of the queue clients; `QueueChecker` also counts lost and phantom messages
    returned: delivered after its ack; forgotten: gone without an ack; unflagged: delivered again without the flag
    torn: missing from an AMQP transaction of which a part was delivered
    disconnected: AMQP connections that broke at a healthy node
    early: read before its commit or its due time; rocketmq: totals of the RocketMQ clients, by kind of message
    aborted: read although its transaction is aborted; moved: in another partition than earlier records of its key
    skipped, rewound: passed over by a group, or processed again although its offset was committed
    totals: other totals, by kind of event; lost_records: (writer, number) of each lost record
    log: per partition, the records that the round has stored, each as writer << 40 | number
    """

    acknowledged: int = 0
    stored: int = 0
    lost: int = 0
    phantom: int = 0
    duplicates: int = 0
    reordered: int = 0
    inconsistent: int = 0
    unseen: int = 0
    anomalies: int = 0
    refused: int = 0
    exited: int = 0
    leaks: int = 0
    elections: int = 0
    mistimed: int = 0
    confirmed: int = 0
    redelivered: int = 0
    returned: int = 0
    forgotten: int = 0
    unflagged: int = 0
    torn: int = 0
    disconnected: int = 0
    early: int = 0
    rocketmq: Counter = field(default_factory=Counter)
    aborted: int = 0
    moved: int = 0
    skipped: int = 0
    rewound: int = 0
    totals: Counter = field(default_factory=Counter)
    lost_records: set[tuple[int, int]] = field(default_factory=set, repr=False)
    examples: list[str] = field(default_factory=list)
    log: dict[int, list[int]] = field(default_factory=dict, repr=False)

    KINDS = (
        "lost",
        "phantom",
        "duplicates",
        "reordered",
        "inconsistent",
        "unseen",
        "anomalies",
        "refused",
        "exited",
        "leaks",
        "returned",
        "forgotten",
        "unflagged",
        "torn",
        "disconnected",
        "early",
        "aborted",
        "moved",
        "skipped",
        "rewound",
        "elections",
        "mistimed",
    )

    @property
    def good(self) -> bool:
        return not any(getattr(self, kind) for kind in self.KINDS)

    def note(self, kind: str, words: str) -> None:
        setattr(self, kind, getattr(self, kind) + 1)
        if getattr(self, kind) <= 5:
            self.examples.append(f"{kind}: {words}")

    def __str__(self) -> str:
        counts = ", ".join(f"{getattr(self, kind)} {kind}" for kind in self.KINDS if getattr(self, kind))
        return f"{self.acknowledged} acknowledged, {self.stored} stored, " + (counts or "nothing wrong")


def judge_round(
    sites: Sequence[SiteHistory], starts: Sequence[int], found: Mapping[int, Sequence[Record]], size: int
) -> RoundVerdict:
    """Judges one round. Before it, the cluster has healed, the writers have paused and the readers have caught up.

    sites: the `SiteHistory` of each client site; starts: per partition, the offset at which the round began; found:
    what `read_all` has read from there on.
    A record without an acknowledgement may be stored or not, but an idempotent writer must not have stored it twice.
    """
    verdict = RoundVerdict(stored=sum(len(records) for records in found.values()))
    by_writer = {site.writer: site for site in sites}
    seen = set()
    log = {p: _judge_stored(verdict, by_writer, p, starts[p], records, size, seen) for p, records in found.items()}
    verdict.log = log
    for site in sites:
        _judge_acknowledged(verdict, site, starts, log)
        _judge_reading(verdict, site, starts, log)
        for number, reason in site.refused.items():
            verdict.note("refused", f"{site.site}: record {number}: {reason}")
        if site.fatal:
            verdict.note("refused", f"{site.site}: the producer gave up: {site.fatal}")
    return verdict


def judge_again(
    archive: Sequence[Sequence[int]], records: Iterable[tuple[int, int, bytes | None, bytes | None]], size: int
) -> RoundVerdict:
    """Judges a topic that is read again from its beginning, long after its rounds.

    archive: per partition, the `log` of all rounds together; records: the result of `read_each`.
    """
    verdict = RoundVerdict()
    next_offsets = [0] * len(archive)
    for partition, offset, key, value in records:
        verdict.stored += 1
        expected, place = next_offsets[partition], f"{partition}/{offset}"
        next_offsets[partition] = offset + 1
        if offset != expected:
            verdict.note("inconsistent", f"{place} was read instead of offset {expected}")
        packed = archive[partition][offset] if offset < len(archive[partition]) else -1
        if packed < 0 or record(packed >> 40, packed & (1 << 40) - 1, size) != (key, value):
            verdict.note("inconsistent", f"{place} held {name(packed)} when its round was judged, and now {key!r}")
    for partition, log in enumerate(archive):
        if next_offsets[partition] != len(log):
            verdict.note("lost", f"partition {partition} had {len(log)} records, and now {next_offsets[partition]}")
    return verdict


def _judge_stored(
    verdict: RoundVerdict,
    by_writer: Mapping[int, SiteHistory],
    partition: int,
    start: int,
    records: Sequence[Record],
    size: int,
    seen: set[int],
) -> list[int]:
    """Judges the records stored in one partition. Returns them as writer << 40 | number, in their order.

    seen: records of idempotent writers that were found before, in any partition. Those found here are added.
    """
    log, newest = [], {}
    for offset, key, value in records:
        place = f"{partition}/{offset}"
        if offset != start + len(log):
            verdict.note("inconsistent", f"{place} was read instead of offset {start + len(log)}")
        name, _, text = (key or b"").partition(b":")
        site = by_writer.get(int(name)) if name.isdigit() and text.isdigit() else None
        number = int(text) if site else -1
        log.append(site.writer << 40 | number if site else -1)
        if site is None or number >= site.until or record(site.writer, number, size) != (key, value):
            verdict.note("phantom", f"{place} holds a record that was never sent: {key!r} {value and value[:40]!r}")
            continue
        if not site.idempotent:
            continue
        if log[-1] in seen or number < site.first:
            verdict.note("duplicates", f"{site.site}: record {number} again at {place}")
        elif number < newest.get(site.writer, -1):
            verdict.note("reordered", f"{site.site}: record {number} at {place} follows record {newest[site.writer]}")
        seen.add(log[-1])
        newest[site.writer] = max(newest.get(site.writer, -1), number)
    return log


def name(packed: int) -> str:
    """Readable name of a record that is packed as writer << 40 | number."""
    return "an unknown record" if packed < 0 else f"{packed >> 40}:{packed & (1 << 40) - 1}"


def _judge_acknowledged(
    verdict: RoundVerdict, site: SiteHistory, starts: Sequence[int], log: Mapping[int, list[int]]
) -> None:
    for number, packed in enumerate(site.places, site.first):
        if packed == NOT_YET:
            continue
        verdict.acknowledged += 1
        if packed == NO_PLACE:
            if not any(site.writer << 40 | number in stored for stored in log.values()):
                verdict.note("lost", f"{site.site}: record {number} was acknowledged, but is missing")
                verdict.lost_records.add((site.writer, number))
            continue
        partition, offset = packed >> 48, packed & (1 << 48) - 1
        at = offset - starts[partition]
        found = log[partition][at] if 0 <= at < len(log[partition]) else None
        if found != site.writer << 40 | number:
            what = "nothing" if found is None else name(found)
            verdict.note(
                "lost", f"{site.site}: record {number} was acknowledged at {partition}/{offset}, where there is {what}"
            )
            verdict.lost_records.add((site.writer, number))


def _judge_reading(
    verdict: RoundVerdict, site: SiteHistory, starts: Sequence[int], log: Mapping[int, list[int]]
) -> None:
    for words in site.anomalies:
        verdict.note("anomalies", f"{site.site}: {words}")
    for partition, seen in enumerate(site.seen):
        skip = site.bases[partition] - starts[partition]
        expected = log[partition][max(skip, 0) :]
        if skip < 0:
            verdict.note("unseen", f"{site.site}: began the round {-skip} records behind in partition {partition}")
            continue
        if len(seen) < len(expected):
            late = len(expected) - len(seen)
            verdict.note("unseen", f"{site.site}: {late} records at the end of partition {partition}")
        for at, (mine, stored) in enumerate(zip(seen, expected)):
            if mine != stored:
                verdict.note(
                    "inconsistent",
                    f"{site.site} read {name(mine)} at {partition}/"
                    f"{site.bases[partition] + at}, which holds {name(stored)}",
                )
        if len(seen) > len(expected):
            verdict.note("inconsistent", f"{site.site} has read beyond the end of partition {partition}")
