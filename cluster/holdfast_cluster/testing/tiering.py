"""A topic in tiered storage, with a writer, and a reader for each protocol."""

import time
from contextlib import closing

import confluent_kafka
import pytest
from pika.exceptions import AMQPConnectionError

from holdfast_cluster import remoting
from holdfast_cluster.history import QUIET
from holdfast_cluster.keys import admin_token
from holdfast_cluster.testing.amqp_client import Client, Consumer
from holdfast_cluster.testing.api_client import Api
from holdfast_cluster.testing.backups import SMALL
from holdfast_cluster.testing.commands import command
from holdfast_cluster.waiting import wait_until

SECONDS = 120
QUICK = ("--backup-upload-interval-ms=100", "--backup-alarm-age-ms=1000", "--retention-check-ms=200")
VALUE_BYTES = 10_000
# Number of records of `tiered`. The last `LOCAL` of them are sure to be on the disk.
COUNT, LOCAL = 220, 20
# Time of record 0, in seconds since 1970. Each further record is one second later.
BEGINNING = int(time.time()) - 86_400


def value(number):
    return b"%09d " % number * (VALUE_BYTES // 10)


def timestamp(number):
    return 1000 * (BEGINNING + number)


def create(cluster, *settings, is_stream=False):
    """Creates the topic old. The cluster refuses that until it has logged the timeline of its bucket."""
    wait_until(lambda: cluster.nodes[0].status()["continuousBackup"]["timeline"], SECONDS, "the timeline")
    settings = ("remote.storage.enable=true", *settings)
    if is_stream:
        with Client(cluster.wait_ready(SECONDS).amqp_port) as client:
            client.channel.queue_declare("old", durable=True, arguments={"x-queue-type": "stream"})
        command(cluster, "topic", "configure", "old", *settings)
    else:
        command(cluster, "topic", "create", "old", *(f"--config={setting}" for setting in settings))


def api_of(cluster):
    return Api(cluster.wait_ready(SECONDS), admin_token(cluster))


def await_local_start(cluster, least):
    """Returns the description of partition 0, once the disks have no record before `least`."""
    answer = api_of(cluster).until(lambda topic: topic["partitions"][0]["localStart"] >= least, "/topic", name="old")
    return answer["partitions"][0]


def restart_leader(cluster):
    leader = cluster.wait_ready(SECONDS)
    leader.kill()
    leader.start()
    cluster.wait_ready(SECONDS)


class Writer:
    """Writes the records 0, 1, 2 and so on to the topic old."""

    def __init__(self, cluster):
        self.count, self.errors = 0, []
        self.producer = confluent_kafka.Producer(
            {"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True, "batch.size": 50_000, **QUIET}
        )

    def send(self, count):
        for number in range(self.count, self.count + count):
            self.producer.produce(
                "old",
                value(number),
                timestamp=timestamp(number),
                on_delivery=lambda error, _: error and self.errors.append(error),
            )
        self.count += count

    def write(self, count):
        self.send(count)
        assert self.producer.flush(SECONDS) == 0 and not self.errors, self.errors[:3]


class Reader:
    """Reads the topic old from its start, and checks each record. `count` is the next offset."""

    count = 0

    def check(self, offset, body):
        assert offset == self.count and body == value(offset), (self.count, offset, body[:20])
        self.count += 1

    def until(self, condition, what):
        def is_met():
            while self.step():
                if condition():
                    return True
            return condition()

        wait_until(is_met, SECONDS, what)

    def read_to(self, count):
        self.until(lambda: self.count >= count, f"record {count - 1}")


class KafkaReader(Reader):
    def __init__(self, cluster):
        # The consumer reads only a little ahead, so that a fault meets it where the test wants that.
        self.consumer = confluent_kafka.Consumer(
            {
                "bootstrap.servers": cluster.bootstrap,
                "group.id": "reader",
                "enable.auto.commit": False,
                "check.crcs": True,
                "auto.offset.reset": "error",
                "queued.max.messages.kbytes": 4096,
                "fetch.queue.backoff.ms": 5,
                "fetch.wait.max.ms": 100,
                **QUIET,
            }
        )
        self.consumer.assign([confluent_kafka.TopicPartition("old", 0, confluent_kafka.OFFSET_BEGINNING)])

    def step(self):
        messages = self.consumer.consume(50, 0.05)
        for message in messages:
            assert message.error() is None, message.error()
            self.check(message.offset(), message.value())
        return messages

    def close(self):
        self.consumer.close()


class PullReader(Reader):
    """Pulls from the leader, as a RocketMQ consumer does. `refusals` counts the retriable errors."""

    def __init__(self, cluster):
        self.cluster, self.connection, self.refusals = cluster, None, 0

    def step(self):
        try:
            self.connection = self.connection or remoting.Connection(self.cluster.wait_ready(SECONDS).rocketmq_port)
            pulled = self.connection.pull("old", offset=self.count)
        except (ConnectionError, remoting.Closed):
            self.close()
            return []
        if pulled.code == remoting.NOT_AVAILABLE:
            self.refusals += 1
            return []
        assert pulled.code in (remoting.SUCCESS, remoting.NO_NEW_MESSAGE, remoting.PULL_AGAIN), pulled.remark
        messages = pulled.messages()
        for message in messages:
            self.check(message.offset, message.body)
        assert pulled.number("nextBeginOffset") == self.count
        return messages

    def close(self):
        if self.connection:
            self.connection.close()
        self.connection = None


class StreamReader(Reader):
    """Consumes the stream old by AMQP, at `node` or at the leader."""

    def __init__(self, cluster, node=None):
        self.cluster, self.node, self.client, self.consumer = cluster, node, None, None

    def step(self):
        try:
            if not self.client:
                self.client = Client((self.node or self.cluster.wait_ready(SECONDS)).amqp_port)
                self.consumer = Consumer(
                    self.client, "old", prefetch=200, arguments={"x-stream-offset": self.count or "first"}
                )
            self.client.connection.process_data_events(0.05)
            messages, self.consumer.received = self.consumer.received, []
            if messages:
                self.consumer.channel.basic_ack(messages[-1].tag, multiple=True)
        except AMQPConnectionError:
            self.close()
            return []
        for message in messages:
            self.check(message.headers["x-stream-offset"], message.body)
        return messages

    def close(self):
        if self.client:
            self.client.__exit__()
        self.client = None


def read_all(cluster, count=COUNT):
    with closing(KafkaReader(cluster)) as reader:
        reader.read_to(count)


@pytest.fixture
def tiered(bucket, new_cluster):
    """Function that starts one node with the topic old, in at least four remote segments and on the disk."""

    def make(*options):
        cluster = new_cluster(
            nodes=1,
            format_options=SMALL["format_options"],
            serve_options=(
                *SMALL["serve_options"],
                *bucket.serve_options,
                *QUICK,
                "--remote-segment-bytes=64KiB",
                *options,
            ),
        )
        create(cluster, "local.retention.ms=60000")
        writer = Writer(cluster)
        while writer.count < COUNT - LOCAL:
            writer.write(50)
            await_local_start(cluster, writer.count - 20)
        command(cluster, "topic", "configure", "old", "remote.log.copy.disable=true")
        writer.write(LOCAL)
        api_of(cluster).until(lambda topic: topic["records"] == COUNT, "/topic", name="old")
        return cluster

    return make
