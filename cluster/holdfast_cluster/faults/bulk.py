"""Clients that move as many bytes as the links carry. Each is a thread that sends the same large body again and again,
or counts what it gets, so it needs little processor time.

They have the default timeouts of ordinary clients.
"""

import os
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Generator
from contextlib import contextmanager

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition
from pamqp.commands import Basic, Confirm

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults import amqp_link as amqp
from holdfast_cluster.history import QUIET
from holdfast_cluster.nodes import Node
from holdfast_cluster.waiting import wait_until

# Bytes that a writer sends ahead of its acknowledgements. A larger message is sent alone.
WINDOW_BYTES = 16 << 20
# Room for the headers of a batch that has one record
HEADER_BYTES = 1024
POLL_SECONDS = 0.05
# Seconds that an AMQP client waits for an unreachable node, and its heartbeat interval
PATIENCE, HEARTBEAT_SECONDS = 120, 60


class BulkClient(threading.Thread, ABC):
    """Runs `work` until `is_over` is set, or until its first error. `bytes` counts acknowledged or received bodies."""

    def __init__(self, name: str) -> None:
        super().__init__(name=name, daemon=True)
        self.bytes, self.problem, self.is_over = 0, None, threading.Event()

    @abstractmethod
    def work(self) -> None: ...

    def run(self) -> None:
        try:
            self.work()
        except (OSError, KafkaException, amqp.Refusal) as error:
            self.problem = f"{self.name}: {error}"

    def wait_for(self, count: int, seconds: float) -> None:
        """Waits until the client has moved `count` bytes. Raises ClusterError if it fails."""
        wait_until(lambda: self.bytes >= count or self.problem, seconds, f"{count:,} bytes of the {self.name}")
        if self.problem:
            raise ClusterError(self.problem)


@contextmanager
def running(*clients: BulkClient) -> Generator[None]:
    """Runs the clients during the block. Messages that are under way at its end may or may not be stored."""
    for client in clients:
        client.start()
    try:
        yield
    finally:
        for client in clients:
            client.is_over.set()
        # A publisher that is sending a large message ends later, by itself.
        for client in clients:
            client.join(1)


class KafkaWriter(BulkClient):
    """A producer with acks=all for partition 0. It sends at most `count` records of `size` bytes."""

    def __init__(self, bootstrap: str, topic: str, size: int, count: float = float("inf")) -> None:
        super().__init__(f"Kafka producer of {topic}")
        self.topic, self.body, self.left = topic, os.urandom(size), count
        self.window = max(1, WINDOW_BYTES // size)
        # The producer may outlive its round, and must not create its topic again in a later cluster.
        self.producer = Producer(
            {
                "bootstrap.servers": bootstrap,
                "acks": "all",
                **QUIET,
                "allow.auto.create.topics": False,
                "message.max.bytes": max(1_000_000, size + HEADER_BYTES),
            }
        )

    def work(self) -> None:
        while not self.is_over.is_set() and self.problem is None:
            while self.left > 0 and len(self.producer) < self.window:
                self.producer.produce(self.topic, self.body, partition=0, on_delivery=self.on_answer)
                self.left -= 1
            self.is_over.wait(POLL_SECONDS)
            self.producer.poll(0)
        self.producer.purge()
        self.producer.poll(0)

    def on_answer(self, error: KafkaError | None, message: Message) -> None:
        if error is None:
            self.bytes += len(self.body)
        elif not self.is_over.is_set():
            self.problem = f"{self.name}: {error}"


class SteadyWriter(KafkaWriter):
    """A producer that has one small record under way at a time, and notes when each is acknowledged."""

    def __init__(self, bootstrap: str, topic: str) -> None:
        super().__init__(bootstrap, topic, 100)
        self.window, self.times = 1, []

    def on_answer(self, error: KafkaError | None, message: Message) -> None:
        super().on_answer(error, message)
        if error is None:
            self.times.append(time.monotonic())

    def longest_pause(self, since: float) -> float:
        """Longest time without an acknowledgement from `since` until now, in seconds."""
        times = [since, *(at for at in list(self.times) if at > since), time.monotonic()]
        return max(later - earlier for earlier, later in zip(times, times[1:]))


def write_records(bootstrap: str, topic: str, total: float) -> None:
    """Writes at least `total` bytes in records of 100 KB, and waits until all are acknowledged."""
    size = 100_000
    count = -(-int(total) // size)
    writer = KafkaWriter(bootstrap, topic, size, count)
    with running(writer):
        writer.wait_for(count * size, 60 + total / 1e6)


class KafkaReader(BulkClient):
    def __init__(self, bootstrap: str, topic: str) -> None:
        super().__init__(f"Kafka consumer of {topic}")
        self.consumer = Consumer(
            {"bootstrap.servers": bootstrap, "group.id": topic, "enable.auto.commit": False, **QUIET}
        )
        self.consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])

    def work(self) -> None:
        try:
            while not self.is_over.is_set():
                for message in self.consumer.consume(1000, POLL_SECONDS):
                    if message.error():
                        raise KafkaException(message.error())
                    self.bytes += len(message)
        finally:
            self.consumer.close()


@contextmanager
def patient_link(node: Node) -> Generator[amqp.Link]:
    with amqp.Link(node.amqp, PATIENCE) as link:
        link.log_in(HEARTBEAT_SECONDS)
        yield link


class QueueWriter(BulkClient):
    """An AMQP publisher with confirms, which stays at one node."""

    def __init__(self, node: Node, queue: str, size: int) -> None:
        super().__init__(f"AMQP publisher of {queue}")
        self.node, self.queue, self.body = node, queue, os.urandom(size)
        self.window = max(1, WINDOW_BYTES // size)

    def work(self) -> None:
        with patient_link(self.node) as link:
            link.declare(self.queue, is_passive=False)
            link.call(Confirm.Select())
            sent = confirmed = 0
            while not self.is_over.is_set():
                has_room = sent - confirmed < self.window
                if has_room:
                    link.publish(self.queue, self.body)
                    sent += 1
                until = time.monotonic() + (0 if has_room else POLL_SECONDS)
                # The confirms of one queue come in order.
                for confirm in link.confirms(until):
                    confirmed = confirm.delivery_tag
                self.bytes = confirmed * len(self.body)


class QueueReader(BulkClient):
    """An AMQP consumer that acks each message, and stays at one node."""

    def __init__(self, node: Node, queue: str) -> None:
        super().__init__(f"AMQP consumer of {queue}")
        self.node, self.queue = node, queue

    def work(self) -> None:
        with patient_link(self.node) as link:
            link.on_delivery = lambda deliver, body: self.take(link, deliver, body)
            link.declare(self.queue, is_passive=False)
            link.call(Basic.Qos(prefetch_count=100))
            link.consume(self.queue)
            while not self.is_over.is_set():
                link.receive(time.monotonic() + POLL_SECONDS)

    def take(self, link: amqp.Link, deliver: Basic.Deliver, body: bytes) -> None:
        self.bytes += len(body)
        link.ack(deliver)
