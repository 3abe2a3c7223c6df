"""The clients of a long run. They send few, large messages, and connect anew after each error and every few seconds."""

from __future__ import annotations

import itertools
import logging
import socket
import struct
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping
from contextlib import closing
from typing import Any

from confluent_kafka import Consumer, KafkaException, Producer
from confluent_kafka.admin import AdminClient, NewTopic
from pamqp.commands import Basic, Confirm, Exchange, Queue

from holdfast_cluster import remoting
from holdfast_cluster.faults import amqp_link as amqp
from holdfast_cluster.faults.kafka_workloads.kafka_client import Transactor
from holdfast_cluster.faults.narrowing import required
from holdfast_cluster.faults.rocketmq_link import BROKEN, READ_WRITE_NAME, Link
from holdfast_cluster.faults.soak.ledger import MESSAGE_BYTES, WINDOW, Ledger
from holdfast_cluster.history import QUIET
from holdfast_cluster.nodes import Cluster

# Messages per second of each stream that is written during the whole run. Each has a topic or queue of its name.
RATES = {
    "plain": 2,
    "transactions": 1,
    "compacted": 0.5,
    "expiring": 0.5,
    "jobs": 2,
    "rejected": 0.5,
    "delayed": 0.5,
    "pulled": 1,
    "retried": 0.5,
}
# Messages of each stream that is written first and read last. They lie in the oldest segments.
BACKLOGS = {"kept": 16, "backlog": 64, "history": 16}
GROUP, DEAD_LETTERS, DELAYING = "readers", "dead-letters", "delaying"
RETRY_TOPIC = f"%RETRY%{GROUP}"
RETAINED = {"retention.bytes": str(2 * WINDOW * MESSAGE_BYTES)}
TOPICS = {
    "plain": RETAINED,
    "transactions": RETAINED,
    "pulled": RETAINED,
    "retried": RETAINED,
    RETRY_TOPIC.replace("%", "."): RETAINED,
    "kept": {"retention.ms": "-1"},
    "expiring": {"retention.ms": "5000"},
    "history": {"retention.ms": "-1"},
    "compacted": {"cleanup.policy": "compact", "segment.ms": "1000"},
}
# The compacted topic has this many keys that are written once, and as many that are written again and again.
KEYS = 16
# Seconds that a client waits for an answer, that it keeps a connection, and that it pauses after an error
PATIENCE, CONNECTION_SECONDS, PAUSE = 30, 20, 0.5
HEARTBEAT_SECONDS, DELAY_MS = 10, 1000
# Value of the records that belong to no stream
PROBE = b"probe"

log = logging.getLogger(__name__)


class Client(threading.Thread, ABC):
    """Calls `session` again and again until it is stopped. A session makes a connection, uses it, and closes it."""

    def __init__(self, traffic: Traffic, name: str) -> None:
        super().__init__(name=name, daemon=True)
        self.traffic, self.is_over = traffic, threading.Event()
        self.nodes = itertools.cycle(traffic.cluster.nodes)
        self.kafka = {
            "bootstrap.servers": traffic.cluster.bootstrap,
            "allow.auto.create.topics": False,
            "logger": log,
            **QUIET,
        }

    @abstractmethod
    def session(self) -> None: ...

    def run(self) -> None:
        while not self.is_over.is_set():
            self.session_ends = time.monotonic() + CONNECTION_SECONDS
            try:
                self.session()
            except (*BROKEN, KafkaException) as error:
                log.info("%s: %r", self.name, error)
                self.is_over.wait(PAUSE)
            except Exception as error:
                log.exception(self.name)
                self.traffic.problems.append(f"The client '{self.name}' failed: {error!r}.")
                return

    def stays(self) -> bool:
        return not self.is_over.is_set() and time.monotonic() < self.session_ends

    def amqp_link(self) -> amqp.Link:
        return amqp.Link(next(self.nodes).amqp, PATIENCE)

    def rocketmq_link(self, topic: str) -> Link:
        with Link(next(self.nodes).rocketmq, PATIENCE) as link:
            route = link.brokers(topic)
        if READ_WRITE_NAME not in route:
            raise ConnectionError(f"the route of {topic} has no leader")
        return Link(route[READ_WRITE_NAME], PATIENCE)


class Writer(Client):
    """Sends one message of its stream at a time. It does not make up for a pause."""

    def __init__(self, traffic: Traffic, stream: str) -> None:
        super().__init__(traffic, f"writer of {stream}")
        self.stream, self.ledger, self.due = stream, traffic.ledgers[stream], 0

    def turns(self) -> Iterator[None]:
        """Yields whenever the session should send a message."""
        while self.stays() and not self.is_over.wait(max(0, self.due - time.monotonic())):
            if self.stream in RATES:
                self.due = time.monotonic() + 1 / (RATES[self.stream] * self.traffic.pace)
                if self.has_room():
                    yield
            elif self.ledger.verdict.acknowledged < BACKLOGS[self.stream]:
                yield
            else:
                self.is_over.set()

    def has_room(self) -> bool:
        return not self.ledger.is_full()


class RecordWriter(Writer):
    def session(self) -> None:
        producer = Producer({**self.kafka, "enable.idempotence": True, "message.timeout.ms": 0})
        for _ in self.turns():
            self.send(producer)

    def send(self, producer: Producer) -> None:
        number, content = self.ledger.begin()
        self.store(producer, content)
        # The topic with expiring records has no reader, because a slow one would miss some.
        self.ledger.acknowledge(number, is_owed=self.stream != "expiring")

    def store(self, producer: Producer, content: bytes, key: str | None = None) -> None:
        errors = []
        producer.produce(self.stream, content, key, partition=0, on_delivery=lambda error, _: errors.append(error))
        while not errors:
            producer.poll(1)
        if errors[0]:
            raise KafkaException(errors[0])


class KeyWriter(RecordWriter):
    """The last record of each key must be there at the end. A key is repeated until its record is acknowledged."""

    def __init__(self, traffic: Traffic, stream: str) -> None:
        super().__init__(traffic, stream)
        self.last = {}

    def has_room(self) -> bool:
        return True

    def send(self, producer: Producer) -> None:
        count = self.ledger.verdict.acknowledged
        key = count if count < KEYS else KEYS + count % KEYS
        number, content = self.ledger.begin()
        # This record may be stored without an acknowledgement, and then replaces the last one, too.
        self.ledger.release(self.last.get(key))
        self.store(producer, content, str(key))
        self.ledger.acknowledge(number)
        self.last[key] = number


class TransactionWriter(RecordWriter):
    """Aborts every fourth transaction after its record is stored."""

    def session(self) -> None:
        producer = Producer({**self.kafka, "transactional.id": self.stream})
        Transactor.call(producer.init_transactions)
        for _ in self.turns():
            will_abort = len(self.ledger.states) % 4 == 3
            number, content = self.ledger.begin(will_abort)
            producer.begin_transaction()
            self.store(producer, content)
            if not will_abort and Transactor.call(producer.commit_transaction):
                self.ledger.acknowledge(number)
            else:
                Transactor.call(producer.abort_transaction)


class RecordReader(Client):
    """The only member of a group. Each session begins at the committed offsets."""

    def __init__(self, traffic: Traffic, *topics: str) -> None:
        super().__init__(traffic, f"reader of {' and '.join(topics)}")
        self.topics = list(topics)

    def session(self) -> None:
        settings = {
            **self.kafka,
            "group.id": "-".join(self.topics),
            "auto.offset.reset": "earliest",
            "isolation.level": "read_committed",
            "check.crcs": True,
            "session.timeout.ms": 10_000,
        }
        with closing(Consumer(settings)) as consumer:
            consumer.subscribe(self.topics)
            while self.stays():
                if (message := consumer.poll(1)) is None:
                    continue
                if message.error():
                    raise KafkaException(message.error())
                if message.value() != PROBE:
                    self.traffic.ledgers[required(message.topic())].read(required(message.value()))


class Publisher(Writer):
    def session(self) -> None:
        route: dict[str, Any] = (
            {"exchange": DELAYING, "headers": {"x-delay": DELAY_MS}} if self.stream == "delayed" else {}
        )
        with self.amqp_link() as link:
            link.log_in(HEARTBEAT_SECONDS)
            link.call(Confirm.Select())
            for _ in self.turns():
                number, content = self.ledger.begin()
                link.publish(self.stream, content, **route)
                link.expect(Basic.Ack)
                self.ledger.acknowledge(number)


class Worker(Client):
    """Consumes queues. A message of the queue `rejected` counts as read only when it comes as a dead letter."""

    def __init__(self, traffic: Traffic, *queues: str) -> None:
        super().__init__(traffic, f"consumer of {' and '.join(queues)}")
        self.queues = queues

    def session(self) -> None:
        with self.amqp_link() as link:
            link.on_delivery = lambda deliver, content: self.take(link, deliver, content)
            link.log_in(HEARTBEAT_SECONDS)
            link.call(Basic.Qos(prefetch_count=8))
            for queue in self.queues:
                link.consume(queue)
            while self.stays():
                link.receive(time.monotonic() + 1)

    def take(self, link: amqp.Link, deliver: Basic.Deliver, content: bytes) -> None:
        # The consumer tag is the name of the queue.
        queue = required(deliver.consumer_tag)
        if queue == "rejected":
            link.send(Basic.Reject(deliver.delivery_tag, requeue=False))
        else:
            self.traffic.ledgers["rejected" if queue == DEAD_LETTERS else queue].read(content)
            link.ack(deliver)


class Sender(Writer):
    def session(self) -> None:
        with self.rocketmq_link(self.stream) as link:
            for _ in self.turns():
                number, content = self.ledger.begin()
                link.send(
                    self.stream, content, properties={"UNIQ_KEY": f"{self.stream}-{number}"}, defaultTopic=None
                ).ok()
                self.ledger.acknowledge(number)


class Puller(Client):
    """Pulls one topic. A message of the topic `retried` counts as read only when it comes from the retry topic."""

    def __init__(self, traffic: Traffic, topic: str) -> None:
        super().__init__(traffic, f"reader of {topic}")
        self.topic, self.offset = topic, 0

    def session(self) -> None:
        with self.rocketmq_link(self.topic) as link:
            while self.stays():
                pulled = link.pull(self.topic, offset=self.offset, group=GROUP, wait_ms=2000)
                if pulled.code not in (remoting.NO_NEW_MESSAGE, remoting.PULL_AGAIN, remoting.OFFSET_MOVED):
                    for message in pulled.ok().messages():
                        self.take(link, message)
                        self.offset = message.offset + 1
                self.offset = pulled.number("nextBeginOffset")

    def take(self, link: Link, message: remoting.Message) -> None:
        if self.topic == "retried":
            link.send_back(message, GROUP, level=1).ok()
        else:
            self.traffic.ledgers["retried" if self.topic == RETRY_TOPIC else self.topic].read(message.body)


class Visitor(Client):
    """Leaves something behind in each protocol, and vanishes: a queue with a message, a member, half a request."""

    def __init__(self, traffic: Traffic) -> None:
        super().__init__(traffic, "visitor")
        self.numbers = itertools.count()

    def session(self) -> None:
        node, name = next(self.nodes), f"visitor-{next(self.numbers)}"
        if self.is_over.wait(1 / self.traffic.pace) or node.pid is None:
            return
        with amqp.Link(node.amqp, PATIENCE) as link:
            link.log_in(HEARTBEAT_SECONDS)
            link.call(Queue.Declare(queue=name, exclusive=True))
            link.publish(name, bytes(MESSAGE_BYTES // 8))
        with Link(node.rocketmq, PATIENCE) as link:
            link.heartbeat(producer_group=name, consumer_group="visitors", topic="pulled")
        with socket.create_connection((node.host, node.kafka_port), PATIENCE) as connection:
            connection.sendall(struct.pack(">I", 2 * MESSAGE_BYTES) + bytes(MESSAGE_BYTES))


class Traffic:
    """All clients. `pace` multiplies their rates. `problems` has the errors that no fault explains."""

    def __init__(self, cluster: Cluster, pace: float) -> None:
        self.cluster, self.pace, self.problems = cluster, pace, []
        self.ledgers = {name: Ledger(name) for name in (*RATES, *BACKLOGS)}
        self.first_writers = [Publisher(self, "backlog"), RecordWriter(self, "kept"), Sender(self, "history")]
        self.writers: list[Client] = [
            RecordWriter(self, "plain"),
            RecordWriter(self, "expiring"),
            TransactionWriter(self, "transactions"),
            KeyWriter(self, "compacted"),
            *(Publisher(self, queue) for queue in ("jobs", "rejected", "delayed")),
            Sender(self, "pulled"),
            Sender(self, "retried"),
            Visitor(self),
        ]
        self.readers = [
            RecordReader(self, "plain", "transactions"),
            Worker(self, "jobs", "rejected", DEAD_LETTERS, "delayed"),
            *(Puller(self, topic) for topic in ("pulled", "retried", RETRY_TOPIC)),
        ]
        self.last_readers = [RecordReader(self, "kept", "compacted"), Worker(self, "backlog"), Puller(self, "history")]

    @property
    def acknowledged_bytes(self) -> int:
        return sum(ledger.verdict.acknowledged for ledger in self.ledgers.values()) * MESSAGE_BYTES

    def declare(self) -> bool:
        """Makes the topics and queues that are missing. Returns False after an error that an election explains."""
        try:
            self.create_topics()
            self._declare_queues()
            return True
        except (OSError, KafkaException) as error:
            log.info("declaring: %r", error)
            return False

    def create_topics(self) -> None:
        self.create_missing(TOPICS, {"bootstrap.servers": self.cluster.bootstrap}, {})

    @staticmethod
    def create_missing(
        topics: dict[str, dict[str, str]], settings: dict[str, Any], partitions: Mapping[str, int]
    ) -> None:
        admin = AdminClient({**settings, **QUIET})
        for name in sorted(topics.keys() - admin.list_topics(timeout=PATIENCE).topics.keys()):
            admin.create_topics([NewTopic(name, partitions.get(name, 1), config=topics[name])])[name].result(PATIENCE)

    def _declare_queues(self) -> None:
        with amqp.Link(self.cluster.nodes[0].amqp, PATIENCE) as link:
            link.log_in(HEARTBEAT_SECONDS)
            for queue in ("backlog", "jobs", "delayed", DEAD_LETTERS):
                link.declare(queue, is_passive=False)
            link.declare("rejected", False, {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": DEAD_LETTERS})
            link.call(
                Exchange.Declare(
                    exchange=DELAYING,
                    exchange_type="x-delayed-message",
                    durable=True,
                    arguments={"x-delayed-type": "direct"},
                )
            )
            link.call(Queue.Bind(queue="delayed", exchange=DELAYING, routing_key="delayed"))
