"""The load that ages a cluster: a user whose topics have mixed retentions, and short-lived producers and groups."""

from __future__ import annotations

import itertools
import random
import subprocess
import time
from collections.abc import Iterator
from contextlib import closing

from confluent_kafka import Consumer, KafkaError, Message, Producer, TopicPartition

from holdfast_cluster.faults.kafka_workloads.kafka_client import Transactor
from holdfast_cluster.faults.soak.ledger import MESSAGE_BYTES, Ledger
from holdfast_cluster.faults.soak.traffic import PATIENCE, PROBE, Client, RecordReader, RecordWriter, Traffic
from holdfast_cluster.keys import keyed_environment
from holdfast_cluster.nodes import Cluster

USER, SASL_OFFSET, PARTITIONS = "shop", 20, 5000
# The topics of USER. `archive` grows until the live data has its planned size.
TOPICS = {
    "archive": {"retention.ms": "-1"},
    "orders": {"retention.bytes": str(8 << 20)},
    "clicks": {"retention.ms": "500"},
    "wide": {"retention.bytes": "1"},
}
# A step of the bulk writer has one order, CLICKS clicks, and a small record for each of SPREAD partitions.
CLICKS, SPREAD = 7, 8


class BulkWriter(Client):
    """Sends most of the bytes, at a steady rate. It never retries, so that it sees each refusal."""

    traffic: AgeingTraffic

    def __init__(self, traffic: AgeingTraffic) -> None:
        super().__init__(traffic, "bulk writer")
        self.partitions = itertools.cycle(range(PARTITIONS))
        self.acknowledged_bytes, self.refusals, self.acknowledged_at = 0, 0, time.monotonic()

    def session(self) -> None:
        producer = Producer(
            {
                **self.kafka,
                **self.traffic.login,
                "retries": 0,
                "batch.size": 4 * MESSAGE_BYTES,
                "on_delivery": self.on_delivery,
            }
        )
        content, due = random.Random(0).randbytes(MESSAGE_BYTES), time.monotonic()
        while self.stays() and not self.is_over.wait(max(0, due - time.monotonic())):
            due = max(due + (1 + CLICKS) * MESSAGE_BYTES / self.traffic.bulk_rate, time.monotonic())
            for topic in ("orders", *["clicks"] * CLICKS):
                producer.produce(topic, content)
            for partition in itertools.islice(self.partitions, SPREAD):
                producer.produce("wide", content[:100], partition=partition)
            # A disk quota blocks the largest topic first.
            producer.produce("archive", PROBE)
            producer.poll(0)
            while len(producer) > 4 * (CLICKS + SPREAD) and self.stays():
                producer.poll(0.1)
        producer.flush(PATIENCE)

    def on_delivery(self, error: KafkaError | None, message: Message) -> None:
        if error is None:
            self.acknowledged_bytes += len(message)
            self.acknowledged_at = time.monotonic()
        elif error.code() == KafkaError.KAFKA_STORAGE_ERROR:
            self.refusals += 1


class ArchiveWriter(RecordWriter):
    """Writes until the archive has `wanted_bytes`, at a quarter of the bulk rate."""

    traffic: AgeingTraffic
    wanted_bytes = 0.0

    @property
    def stored_bytes(self) -> int:
        return self.ledger.verdict.acknowledged * MESSAGE_BYTES

    def turns(self) -> Iterator[None]:
        while self.stays() and not self.is_over.wait(max(0, self.due - time.monotonic())):
            self.due = time.monotonic() + 4 * MESSAGE_BYTES / self.traffic.bulk_rate
            if self.stored_bytes < self.wanted_bytes:
                yield


class ShortJob(Client):
    """Logs in, and uses a new transactional id and a new group once."""

    traffic: AgeingTraffic

    def __init__(self, traffic: AgeingTraffic) -> None:
        super().__init__(traffic, "short job")
        self.numbers = itertools.count()

    def session(self) -> None:
        name, settings = f"job-{next(self.numbers)}", {**self.kafka, **self.traffic.login}
        producer = Producer({**settings, "transactional.id": name, "transaction.timeout.ms": 2000})
        Transactor.call(producer.init_transactions)
        producer.list_topics("clicks", PATIENCE)
        producer.begin_transaction()
        producer.produce("clicks", PROBE)
        Transactor.call(producer.commit_transaction)
        with closing(Consumer({**settings, "group.id": name})) as consumer:
            consumer.commit(offsets=[TopicPartition("clicks", 0, 0)], asynchronous=False)
        self.is_over.wait(1 / self.traffic.pace)


class AgeingTraffic(Traffic):
    """`Traffic` with the clients above. `bulk_rate` is in bytes per second."""

    def __init__(self, cluster: Cluster, pace: float, bulk_rate: float) -> None:
        super().__init__(cluster, pace)
        self.bulk_rate = bulk_rate
        servers = ",".join(f"{node.host}:{node.kafka_port + SASL_OFFSET}" for node in cluster.nodes)
        self.login = {
            "bootstrap.servers": servers,
            "security.protocol": "SASL_PLAINTEXT",
            "sasl.mechanism": "SCRAM-SHA-512",
            "sasl.username": USER,
            "sasl.password": USER,
        }
        self.ledgers["archive"] = Ledger("archive")
        self.bulk, self.archive = BulkWriter(self), ArchiveWriter(self, "archive")
        self.writers += [self.bulk, self.archive, ShortJob(self)]
        self.last_readers.append(RecordReader(self, "archive"))

    @property
    def acknowledged_bytes(self) -> int:
        return super().acknowledged_bytes + self.bulk.acknowledged_bytes

    def add_user(self) -> None:
        rules = [
            ("acl", "add", "--user", USER, kind, "*", "--operation", "all")
            for kind in ("--topic", "--group", "--transactional-id")
        ]
        for words in [("user", "set", USER), *rules]:
            subprocess.run(
                [str(self.cluster.binary), *words, "--admin", self.cluster.admin],
                input=USER + "\n",
                text=True,
                env=keyed_environment(self.cluster),
                stdout=subprocess.DEVNULL,
                check=True,
            )

    def create_topics(self) -> None:
        super().create_topics()
        self.create_missing(TOPICS, self.login, {"wide": PARTITIONS})
