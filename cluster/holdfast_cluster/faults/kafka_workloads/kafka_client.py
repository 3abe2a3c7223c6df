"""The process of one site with transactions, records with keys, and group members. It takes requests as client.py."""

from __future__ import annotations

import itertools
import logging
import random
import re
import sys
import threading
import time
from abc import ABC, abstractmethod
from collections import Counter, deque
from collections.abc import Callable
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

from holdfast_cluster.faults.answering import answer_requests
from holdfast_cluster.faults.client import RECONNECT
from holdfast_cluster.faults.kafka_workloads.kafka_history import (
    ABORTED,
    COMMITTED,
    GROUPS,
    KEYED,
    LEDGER,
    UNKNOWN,
    Assigned,
    KeyedWrite,
    OffsetCommit,
    Processed,
    Transaction,
    TransactionRead,
)
from holdfast_cluster.faults.narrowing import required

# Seconds between two transactions, between two records with a key, and between two commits of a member
TRANSACTION_PAUSE, RECORD_PAUSE, COMMIT_PAUSE = 0.05, 0.02, 0.1
ABORTED_SHARE = 0.2
KEYS = 12
# Seconds after which a call of a transactional producer is retried. librdkafka then sends its request again.
CALL_SECONDS = 2
# librdkafka's default for `transaction.timeout.ms`, in seconds
TRANSACTION_TIMEOUT = 60
# Fatal errors that Kafka, too, returns after that timeout: it has aborted the transaction, or never saw it begin.
TIMEOUT_ERRORS = (KafkaError._FENCED, KafkaError.INVALID_TXN_STATE)
CONSUMING = {"enable.auto.commit": False, "fetch.wait.max.ms": 100, "metadata.recovery.strategy": "none"}
# Errors that a fault explains. librdkafka passes them on if it cannot fetch a member's offsets, and then reads nothing.
COORDINATOR_ERRORS = (
    KafkaError.NOT_COORDINATOR,
    KafkaError.COORDINATOR_NOT_AVAILABLE,
    KafkaError._TRANSPORT,
    KafkaError._TIMED_OUT,
    KafkaError._TIMED_OUT_QUEUE,
)


def transaction_read(reader: str, message: Message) -> TransactionRead:
    name, _, position = required(message.value()).decode(errors="replace").partition(" ")
    return TransactionRead(reader, name, int(position) if position.isdigit() else -1, time.monotonic())


def key_and_number(message: Message) -> tuple[str, int]:
    key, value = required(message.key()), required(message.value())
    return key.decode(errors="replace"), int(value) if value.isdigit() else -1


class Client(threading.Thread, ABC):
    """Repeats `step`. While it holds `busy`, the client has work that a pause must wait for."""

    def __init__(self, site: KafkaSite, role: str) -> None:
        super().__init__(daemon=True, name=f"{site.name}-{role}")
        self.site, self.note, self.random = site, site.events.append, random.Random(self.name)
        self.busy = threading.Lock()
        # Times of the beginning and the end of the last success
        self.served = (0.0, 0.0)

    @abstractmethod
    def step(self) -> None: ...

    def run(self) -> None:
        try:
            while True:
                self.step()
        except Exception as error:
            self.site.refusals.append(f"{self.name} has ended: {error!r}")
            raise


class Transactor(Client):
    """Writes one record to each partition in each transaction, and aborts some after their records are stored."""

    def __init__(self, site: KafkaSite) -> None:
        super().__init__(site, "transactions")
        self.numbers = itertools.count()
        self.create_producer()

    def create_producer(self) -> None:
        self.producer = Producer(
            {**self.site.settings, "transactional.id": self.name, "linger.ms": 0, "request.timeout.ms": 1500}
        )
        self.is_initialised = False

    def step(self) -> None:
        time.sleep(TRANSACTION_PAUSE)
        with self.busy:
            if self.site.is_running:
                if not self.is_initialised:
                    self.is_initialised = self.call(self.producer.init_transactions)
                self.transact()

    @staticmethod
    def call(method: Callable[[float], object]) -> bool:
        """Retries a call until it has a result. Returns False if the transaction must be aborted."""
        while True:
            try:
                method(CALL_SECONDS)
                return True
            except KafkaException as error:
                if error.args[0].txn_requires_abort():
                    return False
                if not error.args[0].retriable():
                    raise

    def transact(self) -> None:
        name, began, outcome = f"{self.site.name}-{next(self.numbers)}", time.monotonic(), UNKNOWN
        self.producer.begin_transaction()
        for partition in range(self.site.partitions):
            self.producer.produce(LEDGER, f"{name} {partition}", partition=partition)
        # In a long outage, an unbounded flush lets records time out, and librdkafka then skips their sequence numbers.
        unsent = self.producer.flush(CALL_SECONDS)
        # The coordinator may not know a transaction without stored records. Like Kafka, it then refuses the abort.
        commits = self.random.random() >= ABORTED_SHARE or unsent > 0
        ending = time.monotonic()
        try:
            if commits and self.call(self.producer.commit_transaction):
                outcome, self.served = COMMITTED, (began, time.monotonic())
            else:
                outcome = ABORTED
                self.call(self.producer.abort_transaction)
        except KafkaException as error:
            if error.args[0].code() not in TIMEOUT_ERRORS or time.monotonic() - began < TRANSACTION_TIMEOUT:
                raise
            self.create_producer()
        finally:
            self.note(Transaction(name, self.site.partitions, outcome, began, ending, time.monotonic()))


class TransactionReader(Client):
    def __init__(self, site: KafkaSite) -> None:
        super().__init__(site, "reader")
        self.consumer = Consumer(
            {**site.settings, **CONSUMING, "group.id": self.name, "isolation.level": "read_committed"}
        )
        self.consumer.assign([TopicPartition(LEDGER, number, OFFSET_BEGINNING) for number in range(site.partitions)])

    def step(self) -> None:
        if (message := self.consumer.poll(1)) is None:
            return
        if message.error():
            self.site.refusals.append(f"{self.name}: {message.error()}")
        else:
            self.note(transaction_read(self.site.name, message))


class KeyedProducer(Client):
    """An idempotent producer that lets librdkafka choose the partition of each key."""

    def __init__(self, site: KafkaSite) -> None:
        super().__init__(site, "keys")
        self.producer = Producer({**site.settings, "enable.idempotence": True, "request.timeout.ms": 1500})
        self.counts = Counter()

    def step(self) -> None:
        with self.busy:
            if self.site.is_running:
                self.send(f"{self.site.name}-{self.random.randrange(KEYS)}")
            self.producer.poll(0)
        time.sleep(RECORD_PAUSE)

    def send(self, key: str) -> None:
        number, sent = self.counts[key], time.monotonic()
        self.counts[key] += 1

        def on_delivery(error: KafkaError | None, _: object) -> None:
            self.note(KeyedWrite(key, number, sent, None if error else time.monotonic()))
            if error:
                self.site.refusals.append(f"{self.name}: record {number} of key {key}: {error}")
            else:
                self.served = (sent, time.monotonic())

        self.producer.produce(KEYED, str(number), key, on_delivery=on_delivery)


class TopicErrors:
    """A logger for librdkafka that collects the errors which Metadata responses have had for the keyed topic."""

    def __init__(self) -> None:
        self.seen: set[str] = set()

    def log(self, level: int, template: str, *arguments: object) -> None:
        line = template % arguments
        self.seen.update(re.findall(rf"Topic {KEYED} with \d+ partitions: Broker: (.*)", line))
        if level > logging.DEBUG:
            print(time.time(), line, file=sys.stderr, flush=True)

    def explain(self, error: KafkaError) -> bool:
        """Whether librdkafka has turned the retriable error of a node that lacks the topic into an unknown topic."""
        return error.code() == KafkaError.UNKNOWN_TOPIC_OR_PART and self.seen == {"Leader not available"}


class Member(Client):
    """Commits offsets after it has processed their records. Every few seconds, a new consumer replaces it."""

    def __init__(self, site: KafkaSite, group: str) -> None:
        super().__init__(site, group)
        # In the protocol of KIP-848, the broker sets these times.
        times = {"session.timeout.ms": 3000, "heartbeat.interval.ms": 200} if group == "classic" else {}
        self.settings = {
            **site.settings,
            **CONSUMING,
            **times,
            "group.id": group,
            "group.protocol": group,
            "auto.offset.reset": "earliest",
            "debug": "metadata",
        }
        self.group, self.consumer, self.leave_at, self.commit_at = group, None, 0, 0
        # Next offset of each partition with records that are processed, and not committed
        self.positions = {}
        self.topic_errors = TopicErrors()

    def on_assign(self, _: object, partitions: list[TopicPartition]) -> None:
        for one in partitions:
            self.note(Assigned(self.group, self.site.name, one.partition, time.monotonic()))

    def on_revoke(self, _: object, partitions: list[TopicPartition]) -> None:
        for one in partitions:
            self.positions.pop(one.partition, None)

    def step(self) -> None:
        if self.consumer is None:
            self.topic_errors.seen.clear()
            self.consumer = Consumer({**self.settings, "logger": self.topic_errors})
            self.consumer.subscribe([KEYED], on_assign=self.on_assign, on_revoke=self.on_revoke)
            self.leave_at = time.monotonic() + self.random.uniform(2, 6)
        if (message := self.consumer.poll(COMMIT_PAUSE)) is not None:
            self.process(message)
        if self.positions and time.monotonic() >= self.commit_at:
            self.commit()
        if self.consumer is not None and self.site.is_running and time.monotonic() >= self.leave_at:
            self.leave()

    def leave(self) -> None:
        required(self.consumer).close()
        self.consumer, self.positions = None, {}
        time.sleep(self.random.uniform(0.3, 1))

    def process(self, message: Message) -> None:
        if error := message.error():
            if error.code() not in COORDINATOR_ERRORS and not self.topic_errors.explain(error):
                self.site.refusals.append(f"{self.name}: {error}; metadata errors: {sorted(self.topic_errors.seen)}")
            return self.leave()
        partition, offset = required(message.partition()), required(message.offset())
        self.note(Processed(self.group, self.site.name, *key_and_number(message), partition, offset, time.monotonic()))
        self.positions[partition] = offset + 1

    def commit(self) -> None:
        positions, self.positions, began = self.positions, {}, time.monotonic()
        try:
            results = required(self.consumer).commit(
                offsets=[TopicPartition(KEYED, *pair) for pair in positions.items()], asynchronous=False
            )
            confirmed = {result.partition for result in results if result.error is None}
        except KafkaException:
            # Commits fail during rebalances and outages. The checker allows both results for them.
            confirmed = set()
        for partition, offset in positions.items():
            self.note(OffsetCommit(self.group, partition, offset, partition in confirmed, began, time.monotonic()))
        self.commit_at = time.monotonic() + COMMIT_PAUSE


class KafkaSite:
    def __init__(self, request: dict[str, Any]) -> None:
        self.name, self.partitions, self.is_running = request["site"], request["partitions"], False
        # The proxy knows a site by its client id.
        self.settings = {"bootstrap.servers": request["bootstrap"], "client.id": self.name, **RECONNECT}
        self.events, self.refusals = deque(), []
        self.transactor, self.keyed = Transactor(self), KeyedProducer(self)
        for client in (self.transactor, self.keyed, TransactionReader(self), *(Member(self, name) for name in GROUPS)):
            client.start()

    def resume(self, _: object) -> dict[str, Any]:
        self.is_running = True
        return {}

    def pause(self, request: dict[str, Any]) -> dict[str, Any]:
        """Stops the producers and the changes of the groups. Waits until no transaction or record is open."""
        self.is_running = False
        if not self.transactor.busy.acquire(timeout=request["patience"]):
            raise TimeoutError(f"the transaction of {self.name} does not end")
        self.transactor.busy.release()
        with self.keyed.busy:
            if left := self.keyed.producer.flush(request["patience"]):
                raise TimeoutError(f"{left} records with keys of {self.name} have no answer")
        return {}

    def progress(self, request: dict[str, Any]) -> dict[str, Any]:
        """A time at which both producers had been served after the time `after`, or null; a refusal."""
        served = [self.transactor.served, self.keyed.served]
        is_served = all(began > request["after"] for began, _ in served)
        return {"at": max(end for _, end in served) if is_served else None, "fatal": next(iter(self.refusals), None)}

    def history(self, _: object) -> dict[str, Any]:
        """The events since the last call, and all refusals."""
        events = [self.events.popleft() for _ in range(len(self.events))]
        return {"events": [[type(event).__name__, *event] for event in events], "refusals": self.refusals[:20]}


if __name__ == "__main__":
    # confluent-kafka raises SystemError if a callback runs after a fatal error.
    answer_requests(KafkaSite, KafkaException, SystemError)
