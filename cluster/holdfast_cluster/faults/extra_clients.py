"""Kafka clients that only some classes need. They write to the round's topic, and no checker judges their records.

Classes reach them through the stage, because `cluster/faults --help` loads the classes without the client libraries.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Generator
from contextlib import contextmanager

from confluent_kafka import TIMESTAMP_LOG_APPEND_TIME, Producer

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults.bulk import KafkaWriter, running, write_records
from holdfast_cluster.faults.records import RecordTraffic
from holdfast_cluster.faults.testbed import LIVENESS_SECONDS, Testbed
from holdfast_cluster.history import QUIET


class ExtraClients:
    def __init__(self, testbed: Testbed, replace_topic: Callable[[], str]) -> None:
        self.testbed, self.replace_topic = testbed, replace_topic

    @contextmanager
    def filling(self, topic: str, size: int) -> Generator[KafkaWriter]:
        """Writes records of `size` bytes at full speed. Yields the producer when the first one is acknowledged."""
        with running(writer := KafkaWriter(self.testbed.cluster.bootstrap, topic, size)):
            writer.wait_for(size, LIVENESS_SECONDS)
            yield writer

    def burst(self, topic: str, total: float) -> None:
        write_records(self.testbed.cluster.bootstrap, topic, total)

    @contextmanager
    def advised_producer(self) -> Generator[RecordTraffic]:
        """Yields the traffic of a producer at the first site that has only the timeout that the handbook advises."""
        traffic = RecordTraffic(self.testbed, self.replace_topic(), [("all", True, 0.025)], "advised")
        try:
            traffic.open()
            traffic.resume()
            traffic.wait_served(time.monotonic(), LIVENESS_SECONDS)
            yield traffic
        finally:
            for site in traffic.sites:
                site.close()

    def append_time_error(self, topic: str) -> float:
        """Writes a record. Returns the seconds by which its append time is after the answer, or before the request."""
        answers, sent = [], time.time()
        producer = Producer(
            {
                "bootstrap.servers": self.testbed.cluster.bootstrap,
                **QUIET,
                "message.timeout.ms": LIVENESS_SECONDS * 1000,
            }
        )
        producer.produce(topic, b"now", on_delivery=lambda error, message: answers.append((error, message.timestamp())))
        producer.flush()
        [(error, (kind, milliseconds))] = answers
        if error or kind != TIMESTAMP_LOG_APPEND_TIME:
            raise ClusterError(f"a record of '{topic}' got no append time: {error or 'its answer has none'}")
        stamp = milliseconds / 1000
        return stamp - min(max(stamp, sent), time.time())
