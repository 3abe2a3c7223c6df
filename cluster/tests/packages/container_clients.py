"""Clients of the three protocols at the ports that compose.yaml publishes. They note what was acknowledged."""

import itertools
import threading
from contextlib import ExitStack, contextmanager, suppress
from functools import partial

import confluent_kafka
from pika.adapters.utils.connection_workflow import AMQPConnectorException
from pika.exceptions import AMQPError
from podman import SECONDS

from holdfast_cluster import remoting
from holdfast_cluster.testing.amqp_client import Client
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import WireError

KAFKA = "127.0.0.1:9092,127.0.0.1:9093,127.0.0.1:9094"
AMQP, ROCKETMQ = (5672, 5673, 5674), (9876, 9877, 9878)


@contextmanager
def kafka_sender():
    """One producer lives through all faults, and finds the leader by itself."""
    producer = confluent_kafka.Producer(
        {
            "bootstrap.servers": KAFKA,
            "acks": "all",
            "enable.idempotence": True,
            "socket.timeout.ms": 5000,
            "log_level": 0,
        }
    )

    def send(body):
        errors = []
        producer.produce("kafka", body, partition=0, on_delivery=lambda error, _: errors.append(error))
        producer.flush()
        assert errors == [None], errors

    yield send


@contextmanager
def amqp_sender(port):
    with Client(port, heartbeat=2, socket_timeout=3, stack_timeout=5, blocked_connection_timeout=3) as client:
        client.channel.queue_declare("amqp", durable=True)
        yield lambda body: client.publish("amqp", body, mandatory=True, delivery_mode=2)


@contextmanager
def rocketmq_sender(port):
    with remoting.Connection(port, seconds=3) as name_server:
        (broker,) = name_server.brokers("rocketmq").values()
    host, port = broker.split(":")
    with remoting.Connection(int(port), host, seconds=3) as connection:
        yield lambda body: connection.send("rocketmq", body).ok()


class Writer(threading.Thread):
    """Sends numbered messages, one at a time. After an error, it goes on with the next of `senders`."""

    def __init__(self, name, senders):
        super().__init__(name=name, daemon=True)
        self.senders = senders
        self.acknowledged = []
        self.stop = threading.Event()
        self.start()

    def run(self):
        numbers = itertools.count()
        for sender in itertools.cycle(self.senders):
            with suppress(OSError, AMQPError, AMQPConnectorException, WireError), sender() as send:
                while not self.stop.wait(0.01):
                    body = f"{self.name} {next(numbers)}".encode()
                    send(body)
                    self.acknowledged.append(body)
            if self.stop.wait(0.1):
                return


class Writers:
    """One writer for each protocol. Those of RabbitMQ and RocketMQ begin at the node `first`."""

    def __init__(self, first):
        order = [(first - 1 + step) % 3 for step in range(3)]
        self.all = [
            Writer("kafka", [kafka_sender]),
            Writer("amqp", [partial(amqp_sender, AMQP[index]) for index in order]),
            Writer("rocketmq", [partial(rocketmq_sender, ROCKETMQ[index]) for index in order]),
        ]

    def wait_for_progress(self):
        for writer, wanted in [(writer, len(writer.acknowledged) + 50) for writer in self.all]:
            wait_until(
                lambda writer=writer, wanted=wanted: len(writer.acknowledged) >= wanted,
                SECONDS,
                f"acknowledgements for {writer.name}",
            )

    def stop_and_check(self):
        for writer in self.all:
            writer.stop.set()
        for writer, read in zip(self.all, (read_kafka, read_amqp, read_rocketmq)):
            writer.join(SECONDS)
            assert not writer.is_alive(), writer.name
            lost = set(writer.acknowledged) - set(read())
            print(f"{writer.name}: {len(writer.acknowledged)} acknowledged, {len(lost)} lost")
            assert not lost, sorted(lost)[:20]


def read_kafka():
    with ExitStack() as stack:
        consumer = confluent_kafka.Consumer({"bootstrap.servers": KAFKA, "group.id": "g", "enable.partition.eof": True})
        stack.callback(consumer.close)
        consumer.assign([confluent_kafka.TopicPartition("kafka", 0, 0)])
        records = iter(lambda: consumer.poll(SECONDS), None)
        return [record.value() for record in itertools.takewhile(lambda record: not record.error(), records)]


def read_amqp():
    with Client(AMQP[0]) as client:
        return [message.body for message in client.drain("amqp")]


def read_rocketmq():
    with remoting.Connection(ROCKETMQ[0]) as connection:
        return [message.body for message in connection.read("rocketmq", connection.end_offset("rocketmq"))]
