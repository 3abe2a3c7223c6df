"""The clients of a long run. They send few, large messages, and connect anew after each error and every few seconds."""

import itertools
import logging
import socket
import struct
import threading
import time
from contextlib import closing

from confluent_kafka import Consumer, KafkaException, Producer
from confluent_kafka.admin import AdminClient, NewTopic

from holdfast_cluster import remoting
from holdfast_cluster.faults import amqp_link as amqp
from holdfast_cluster.faults.kafka_workloads.kafka_client import Transactor
from holdfast_cluster.faults.rocketmq_link import BROKEN, READ_WRITE_NAME, Link
from holdfast_cluster.faults.soak.ledger import MESSAGE_BYTES, WINDOW, Ledger
from holdfast_cluster.history import QUIET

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


class Client(threading.Thread):
    """Calls `session` again and again until it is stopped. A session makes a connection, uses it, and closes it."""

    def __init__(self, traffic, name):
        super().__init__(name=name, daemon=True)
        self.traffic, self.is_over = traffic, threading.Event()
        self.nodes = itertools.cycle(traffic.cluster.nodes)
        self.kafka = {
            "bootstrap.servers": traffic.cluster.bootstrap,
            "allow.auto.create.topics": False,
            "logger": log,
            **QUIET,
        }

    def run(self):
        while not self.is_over.is_set():
            self.session_ends = time.monotonic() + CONNECTION_SECONDS
            try:
                self.session()
            except (*BROKEN, KafkaException) as error:
                log.info("%s: %r", self.name, error)
                self.is_over.wait(PAUSE)
            except Exception as error:
                log.exception(self.name)
                self.traffic.problems.append(f"The client '{self.name}' has failed: {error!r}.")
                return

    def stays(self):
        return not self.is_over.is_set() and time.monotonic() < self.session_ends

    def amqp_link(self):
        return amqp.Link(next(self.nodes).amqp, PATIENCE)

    def rocketmq_link(self, topic):
        with Link(next(self.nodes).rocketmq, PATIENCE) as link:
            route = link.brokers(topic)
        if READ_WRITE_NAME not in route:
            raise ConnectionError(f"the route of {topic} has no leader")
        return Link(route[READ_WRITE_NAME], PATIENCE)


class Writer(Client):
    """Sends one message of its stream at a time. It does not make up for a pause."""

    def __init__(self, traffic, stream):
        super().__init__(traffic, f"writer of {stream}")
        self.stream, self.ledger, self.due = stream, traffic.ledgers[stream], 0

    def turns(self):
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

    def has_room(self):
        return not self.ledger.is_full()


class RecordWriter(Writer):
    def session(self):
        producer = Producer({**self.kafka, "enable.idempotence": True, "message.timeout.ms": 0})
        for _ in self.turns():
            self.send(producer)

    def send(self, producer):
        number, content = self.ledger.begin()
        self.store(producer, content)
        # The topic with expiring records has no reader, because a slow one would miss some.
        self.ledger.acknowledge(number, is_owed=self.stream != "expiring")

    def store(self, producer, content, key=None):
        errors = []
        producer.produce(self.stream, content, key, partition=0, on_delivery=lambda error, _: errors.append(error))
        while not errors:
            producer.poll(1)
        if errors[0]:
            raise KafkaException(errors[0])


class KeyWriter(RecordWriter):
    """The last record of each key must be there at the end. A key is repeated until its record is acknowledged."""

    def __init__(self, traffic, stream):
        super().__init__(traffic, stream)
        self.last = {}

    def has_room(self):
        return True

    def send(self, producer):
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

    def session(self):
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

    def __init__(self, traffic, *topics):
        super().__init__(traffic, f"reader of {' and '.join(topics)}")
        self.topics = list(topics)

    def session(self):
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
                    self.traffic.ledgers[message.topic()].read(message.value())


class Publisher(Writer):
    def session(self):
        route = {"exchange": DELAYING, "headers": {"x-delay": DELAY_MS}} if self.stream == "delayed" else {}
        with self.amqp_link() as link:
            link.log_in(HEARTBEAT_SECONDS)
            link.call(amqp.CONFIRM_SELECT, bytes(1))
            for _ in self.turns():
                number, content = self.ledger.begin()
                link.publish(self.stream, content, **route)
                link.expect(amqp.ACK)
                self.ledger.acknowledge(number)


class Worker(Client):
    """Consumes queues. A message of the queue `rejected` counts as read only when it comes as a dead letter."""

    def __init__(self, traffic, *queues):
        super().__init__(traffic, f"consumer of {' and '.join(queues)}")
        self.queues = queues

    def session(self):
        with self.amqp_link() as link:
            link.on_delivery = lambda arguments, content: self.take(link, arguments, content)
            link.log_in(HEARTBEAT_SECONDS)
            link.call(amqp.QOS, struct.pack(">IHB", 0, 8, 0))
            for queue in self.queues:
                link.call(amqp.CONSUME, bytes(2) + amqp.short(queue) + amqp.short(queue) + bytes(5))
            while self.stays():
                link.receive(time.monotonic() + 1)

    def take(self, link, arguments, content):
        # The consumer tag is the name of the queue.
        queue, tag = arguments[1 : 1 + arguments[0]].decode(), arguments[1 + arguments[0] :][:8]
        if queue != "rejected":
            self.traffic.ledgers["rejected" if queue == DEAD_LETTERS else queue].read(content)
        link.send(amqp.REJECT if queue == "rejected" else amqp.ACK, tag + bytes(1))


class Sender(Writer):
    def session(self):
        with self.rocketmq_link(self.stream) as link:
            for _ in self.turns():
                number, content = self.ledger.begin()
                link.send(
                    self.stream, content, properties={"UNIQ_KEY": f"{self.stream}-{number}"}, defaultTopic=None
                ).ok()
                self.ledger.acknowledge(number)


class Puller(Client):
    """Pulls one topic. A message of the topic `retried` counts as read only when it comes from the retry topic."""

    def __init__(self, traffic, topic):
        super().__init__(traffic, f"reader of {topic}")
        self.topic, self.offset = topic, 0

    def session(self):
        with self.rocketmq_link(self.topic) as link:
            while self.stays():
                pulled = link.pull(self.topic, offset=self.offset, group=GROUP, wait_ms=2000)
                if pulled.code not in (remoting.NO_NEW_MESSAGE, remoting.PULL_AGAIN, remoting.OFFSET_MOVED):
                    for message in pulled.ok().messages():
                        self.take(link, message)
                        self.offset = message.offset + 1
                self.offset = pulled.number("nextBeginOffset")

    def take(self, link, message):
        if self.topic == "retried":
            link.send_back(message, GROUP, level=1).ok()
        else:
            self.traffic.ledgers["retried" if self.topic == RETRY_TOPIC else self.topic].read(message.body)


class Visitor(Client):
    """Leaves something behind in each protocol, and vanishes: a queue with a message, a member, half a request."""

    def __init__(self, traffic):
        super().__init__(traffic, "visitor")
        self.numbers = itertools.count()

    def session(self):
        node, name, exclusive = next(self.nodes), f"visitor-{next(self.numbers)}", 4
        if self.is_over.wait(1 / self.traffic.pace) or node.pid is None:
            return
        with amqp.Link(node.amqp, PATIENCE) as link:
            link.log_in(HEARTBEAT_SECONDS)
            link.call(amqp.QUEUE_DECLARE, bytes(2) + amqp.short(name) + struct.pack(">BI", exclusive, 0))
            link.publish(name, bytes(MESSAGE_BYTES // 8))
        with Link(node.rocketmq, PATIENCE) as link:
            link.heartbeat(producer_group=name, consumer_group="visitors", topic="pulled")
        with socket.create_connection((node.host, node.kafka_port), PATIENCE) as connection:
            connection.sendall(struct.pack(">I", 2 * MESSAGE_BYTES) + bytes(MESSAGE_BYTES))


class Traffic:
    """All clients. `pace` multiplies their rates. `problems` has the errors that no fault explains."""

    def __init__(self, cluster, pace):
        self.cluster, self.pace, self.problems = cluster, pace, []
        self.ledgers = {name: Ledger(name) for name in (*RATES, *BACKLOGS)}
        self.first_writers = [Publisher(self, "backlog"), RecordWriter(self, "kept"), Sender(self, "history")]
        self.writers = [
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
    def acknowledged_bytes(self):
        return sum(ledger.verdict.acknowledged for ledger in self.ledgers.values()) * MESSAGE_BYTES

    def declare(self):
        """Makes the topics and queues that are missing. Returns False after an error that an election explains."""
        try:
            self.create_topics()
            self._declare_queues()
            return True
        except (OSError, KafkaException) as error:
            log.info("declaring: %r", error)
            return False

    def create_topics(self):
        self.create_missing(TOPICS, {"bootstrap.servers": self.cluster.bootstrap}, {})

    @staticmethod
    def create_missing(topics, settings, partitions):
        admin = AdminClient({**settings, **QUIET})
        for name in sorted(topics.keys() - admin.list_topics(timeout=PATIENCE).topics.keys()):
            admin.create_topics([NewTopic(name, partitions.get(name, 1), config=topics[name])])[name].result(PATIENCE)

    def _declare_queues(self):
        with amqp.Link(self.cluster.nodes[0].amqp, PATIENCE) as link:
            link.log_in(HEARTBEAT_SECONDS)
            for queue in ("backlog", "jobs", "delayed", DEAD_LETTERS):
                link.declare(queue, is_passive=False)
            link.declare("rejected", False, {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": DEAD_LETTERS})
            exchange, queue, durable = amqp.short(DELAYING), amqp.short("delayed"), b"\2"
            link.call(
                amqp.EXCHANGE_DECLARE,
                bytes(2)
                + exchange
                + amqp.short("x-delayed-message")
                + durable
                + amqp.table({"x-delayed-type": "direct"}),
            )
            link.call(amqp.QUEUE_BIND, bytes(2) + queue + exchange + queue + bytes(5))
