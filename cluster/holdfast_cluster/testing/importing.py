"""Runs `holdfast import kafka`, and compares both sides with an independent client."""

import itertools
import json
import struct
import subprocess
import threading
from contextlib import ExitStack

import confluent_kafka
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient, NewPartitions

from holdfast_cluster.history import QUIET
from holdfast_cluster.testing.background import load
from holdfast_cluster.testing.topics import create
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import PRODUCE, Connection, crc32c, record

SECONDS = 120
TIMESTAMPS = itertools.count(1_500_000_000_000)
RUNNING_MARK = {"holdfast.import": "copying:0:topic:elsewhere"}


class Import:
    """A process of `holdfast import kafka --json`. `events` has the lines that it has printed so far."""

    def __init__(self, source, destination, *flags):
        addresses = ("--from", source.bootstrap, "--bootstrap", destination.bootstrap)
        command = [destination.binary, "import", "kafka", *addresses, "--json", *flags]
        self.events = []
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.reader = threading.Thread(target=self.read)
        self.reader.start()

    def read(self):
        for line in self.process.stdout or ():
            self.events.append(json.loads(line) if line.startswith("{") else {"event": "text", "message": line})

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.wait()

    def wait(self):
        """Returns the exit code."""
        self.reader.join(SECONDS)
        return self.process.wait(SECONDS)

    def of_kind(self, kind):
        return [event for event in self.events if event["event"] == kind]

    @property
    def text(self):
        return "\n".join(event["message"] for event in self.events if "message" in event)

    def await_progress(self, condition=lambda progress: progress["lag"] == 0 and not progress["retrying"]):
        """Waits for a new report of progress that meets `condition`."""
        seen = len(self.of_kind("progress")) + 1

        def is_met():
            assert self.process.poll() is None, self.text
            return any(map(condition, self.of_kind("progress")[seen:]))

        wait_until(is_met, SECONDS, "progress of the import")


def run_import(source, destination, *flags, code=0):
    with Import(source, destination, *flags) as run:
        assert run.wait() == code, run.text
        return run


def reader(cluster, group="reader", **settings):
    return confluent_kafka.Consumer(
        {
            "bootstrap.servers": cluster.bootstrap,
            "group.id": group,
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "auto.offset.reset": "error",
            "isolation.level": "read_committed",
            "check.crcs": True,
            "fetch.wait.max.ms": 20,
            "fetch.queue.backoff.ms": 5,
            **QUIET,
            **settings,
        }
    )


def contents(cluster, topic):
    """The first offset, the end offset and all committed records of each partition."""
    consumer = reader(cluster)
    keys = [TopicPartition(topic, one) for one in sorted(consumer.list_topics(topic, SECONDS).topics[topic].partitions)]
    found = [(*consumer.get_watermark_offsets(key, SECONDS), []) for key in keys]
    consumer.assign([TopicPartition(topic, key.partition, confluent_kafka.OFFSET_BEGINNING) for key in keys])
    ended = set()
    while len(ended) < len(keys):
        one = consumer.poll(SECONDS)
        assert one is not None, f"{topic} has no end"
        if one.error():
            assert one.error().code() == confluent_kafka.KafkaError._PARTITION_EOF, one.error()
            ended.add(one.partition())
        else:
            found[one.partition()][2].append((one.offset(), one.timestamp(), one.key(), one.value(), one.headers()))
    consumer.close()
    return found


def commit(cluster, group, topic, offset, partition=0):
    consumer = reader(cluster, group)
    consumer.commit(offsets=[TopicPartition(topic, partition, offset, f"note of {group}")], asynchronous=False)
    consumer.close()


def committed(cluster, group, topic, partition=0):
    """The offset and its metadata."""
    consumer = reader(cluster, group)
    (found,) = consumer.committed([TopicPartition(topic, partition)], SECONDS)
    consumer.close()
    return found.offset, found.metadata


def next_offset(cluster, group, topic):
    """Offset of the first record that a new member of the group gets."""
    consumer = reader(cluster, group, **{"enable.partition.eof": False})
    consumer.subscribe([topic])
    message = consumer.poll(SECONDS)
    consumer.close()
    assert message is not None and not message.error(), message and message.error()
    return message.offset()


def producer(cluster, **settings):
    common = {"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True, "message.max.bytes": 8_000_000}
    return confluent_kafka.Producer({**common, **QUIET, **settings})


def send(client, topic, count, size=100, keys=None, partition=-1):
    """Writes records with keys, headers and old timestamps."""
    errors = []
    for number in range(count):
        client.produce(
            topic,
            b"%d " % number + b"v" * size,
            b"key %d" % (number % (keys or count)),
            partition,
            headers={"number": str(number)},
            timestamp=next(TIMESTAMPS),
            on_delivery=lambda error, _: error and errors.append(error),
        )
    assert client.flush(SECONDS) == 0 and not errors, errors[:3]


def sparse_batch(base, keys_by_delta):
    """An uncompressed batch from which a compaction has removed all records but the given ones."""
    records = b"".join(record(delta, b"value %d" % (base + delta), key) for delta, key in keys_by_delta.items())
    tail = struct.pack(">hiqqqhii", 0, max(keys_by_delta), 1, 1, -1, -1, -1, len(keys_by_delta)) + records
    return struct.pack(">qiibI", base, len(tail) + 9, -1, 2, crc32c(tail)) + tail


def append_at(port, topic, offset, batches, is_start=False):
    """Appends to partition 0 as an import does: Produce 9 with Holdfast's tagged field. Returns the error code."""

    def unsigned(value):
        return bytes([value]) if value < 0x80 else bytes([value & 0x7F | 0x80]) + unsigned(value >> 7)

    def compact(data):
        return unsigned(len(data) + 1) + data

    placement = b"\1" + unsigned(18_502) + b"\x0a" + struct.pack(">q?x", offset, is_start)
    partition = struct.pack(">i", 0) + compact(batches) + placement
    body = b"\0\0" + struct.pack(">hi", -1, 10_000) + b"\2" + compact(topic.encode()) + b"\2" + partition + b"\0\0"
    with Connection(port) as connection:
        response = connection.ask(PRODUCE, 9, body)
    return struct.unpack_from(">h", response.data, response.at + 2 + len(compact(topic.encode())) + 1 + 4)[0]


class Story:
    """A migration with all kinds of topics, running producers, a kill of the command, and a failover on each side."""

    TOPICS = ("plain", "compressed", "compacted", "transactional", "trimmed", "emptied", "large", "later")

    def __init__(self, source, destination):
        self.source, self.destination = source, destination
        self.admin = AdminClient({"bootstrap.servers": source.bootstrap, **QUIET})
        self.plain, self.compressed = producer(source), producer(source, **{"compression.type": "zstd"})
        self.transactional = producer(source, **{"transactional.id": "payer", "transaction.timeout.ms": 600_000})
        self.rounds = 0
        self.processes = ExitStack()

    def create(self, name, partitions=1, **settings):
        config = {"retention.ms": "-1"} | {key.replace("_", "."): value for key, value in settings.items()}
        create(self.admin, name, partitions, replication_factor=3, config=config)

    def prepare(self):
        for name in ("plain", "compressed", "transactional", "trimmed", "emptied"):
            self.create(name, 3 if name == "plain" else 1)
        self.create("large", 2, max_message_bytes="5000000")
        self.create("compacted", cleanup_policy="compact", segment_ms="100", min_cleanable_dirty_ratio="0.01")
        send(self.plain, "large", 1, 2_000_000, partition=0)
        for name, start in (("trimmed", 250), ("emptied", 500)):
            send(self.plain, name, 500)
            for future in self.admin.delete_records([TopicPartition(name, 0, start)]).values():
                future.result(SECONDS)

        def is_compacted():
            send(self.plain, "compacted", 100, keys=60)
            start, end, records = contents(self.source, "compacted")[0]
            return len(records) < end - start

        wait_until(is_compacted, SECONDS, "a compaction")
        self.transactional.init_transactions(SECONDS)
        self.write()

    def write(self):
        self.rounds += 1
        send(self.plain, "plain", 200)
        send(self.compressed, "compressed", 500, 1000)
        self.transactional.begin_transaction()
        send(self.transactional, "transactional", 20)
        end = self.transactional.commit_transaction if self.rounds % 3 else self.transactional.abort_transaction
        end(SECONDS)

    def follow(self, fail_over):
        with load(self.write) as progress:
            with Import(self.source, self.destination) as killed:
                killed.await_progress(lambda report: report["records"] > 0)
            self.follower = self.processes.enter_context(Import(self.source, self.destination))
            for cluster in (self.source, self.destination):
                progress()
                fail_over(cluster)
                progress()
                copied = max([report["records"] for report in self.follower.of_kind("progress")], default=0)
                self.follower.await_progress(lambda report, copied=copied: report["records"] > copied)
            refusal = run_import(self.source, self.destination, "--finish", code=1)
            assert "topic 'plain' is still growing" in refusal.text, refusal.text

    def finish(self):
        source, destination = self.source, self.destination
        self.create("later")
        self.admin.create_partitions([NewPartitions("plain", 4)])["plain"].result(SECONDS)
        send(producer(source), "later", 10)
        wait_until(lambda: len(self.admin.list_topics("plain", SECONDS).topics["plain"].partitions) == 4, 30, "growth")
        send(producer(source), "plain", 10, partition=3)
        self.follower.await_progress(lambda report: report["partitions"] == 12 and report["lag"] == 0)
        offsets = [record[0] for record in contents(source, "transactional")[0][2]]
        # The first group stands before a marker and an aborted transaction.
        groups = {"payments": ("transactional", offsets[39] + 1, offsets[40]), "behind": ("trimmed", 300, 300)}
        for group, (topic, offset, _) in groups.items():
            commit(source, group, topic, offset)

        self.transactional.begin_transaction()
        send(self.transactional, "transactional", 1)
        member = reader(source, "behind", **{"client.id": "still-here"})
        member.subscribe(["trimmed"])
        assert member.poll(SECONDS).offset() == 300
        refusal = run_import(source, destination, "--finish", code=1).text
        assert "transactional-0 has an open transaction of 'payer'" in refusal, refusal
        assert "group 'behind' has active members: still-here" in refusal, refusal
        member.close()
        self.transactional.abort_transaction(SECONDS)

        run_import(source, destination, "--finish")
        assert self.follower.wait() == 0, self.follower.text
        for topic in self.TOPICS:
            original, copy = contents(source, topic), contents(destination, topic)
            if topic == "compacted":
                # Each side compacts at its own time.
                original, copy = (
                    [(*one[:2], {row[2]: row for row in one[2]}) for one in side] for side in (original, copy)
                )
            assert copy == original, topic
        for group, (topic, offset, first) in groups.items():
            assert committed(destination, group, topic) == (offset, f"note of {group}")
            assert next_offset(destination, group, topic) == first
        send(producer(destination), "emptied", 1)
        assert contents(destination, "emptied")[0][:2] == (500, 501)

    def run(self, fail_over):
        """`fail_over` is a function that replaces the leader of a cluster."""
        self.prepare()
        with self.processes:
            self.follow(fail_over)
            self.finish()
