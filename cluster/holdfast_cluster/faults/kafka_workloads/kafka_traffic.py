"""The transactions, records with keys and groups of a stage. They run beside the other clients in every round."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Message, TopicPartition

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults.kafka_workloads.kafka_client import key_and_number, transaction_read
from holdfast_cluster.faults.kafka_workloads.kafka_history import (
    COMMITTED,
    EVENTS,
    GROUPS,
    KEYED,
    LEDGER,
    SUITE,
    KeyedRecord,
    Processed,
    Transaction,
    TransactionRead,
    of_kind,
)
from holdfast_cluster.faults.narrowing import required
from holdfast_cluster.faults.sites import SITES, ClientSite, ask_all, wait_served
from holdfast_cluster.faults.testbed import Testbed
from holdfast_cluster.history import QUIET
from holdfast_cluster.waiting import wait_until

PROGRAM = Path(__file__).with_name("kafka_client.py")
TOPICS = (LEDGER, KEYED)
# A member that is cut off loses its partitions while the fault still lasts.
SERVE_SETTINGS = (
    "--group-min-session-ms",
    "1000",
    "--group-rebalance-delay-ms",
    "0",
    "--group-consumer-session-ms",
    "3000",
    "--group-consumer-heartbeat-ms",
    "200",
)


class KafkaTraffic:
    def __init__(self, testbed: Testbed, partitions: int) -> None:
        self.testbed, self.partitions, self.sites = testbed, partitions, []
        self.events, self.refusals = [], []
        # The records that the suite has read, as (offset, key, value), by topic and partition
        self.archive = {(topic, number): [] for topic in TOPICS for number in range(partitions)}

    def open(self) -> None:
        testbed = self.testbed
        self.sites += [
            ClientSite(name, testbed.network.prefix(name), testbed.directory / f"kafka-{name}.log", PROGRAM)
            for name in SITES
        ]
        for site in self.sites:
            site.ask("begin", site=site.name, bootstrap=testbed.cluster.bootstrap, partitions=self.partitions)

    def resume(self) -> None:
        ask_all(self.sites, "resume")

    def wait_served(self, after: float, seconds: float) -> None:
        wait_served(self.sites, after, seconds, "committed transaction or acknowledged record with a key")

    def drain(self, seconds: float) -> None:
        """Stops the producers, reads both topics, and waits for the consumers. The checkers report what they miss."""
        ask_all(self.sites, "pause", 2 * seconds + 10, patience=seconds)
        starts = {place: read[-1][0] + 1 if read else OFFSET_BEGINNING for place, read in self.archive.items()}
        for place, message in self._read_to_end(starts, seconds):
            self.archive[place].append((message.offset(), message.key(), message.value()))
            self.events.append(
                transaction_read(SUITE, message)
                if place[0] == LEDGER
                else KeyedRecord(*key_and_number(message), place[1], required(message.offset()))
            )
        with suppress(ClusterError):
            wait_until(self._have_caught_up, seconds, "the consumers")

    def read_again(self, seconds: float) -> list[list[str]]:
        """Reads both topics from their beginning. Returns [workload, kind, words] for each partition that differs."""
        found = {place: [] for place in self.archive}
        for place, message in self._read_to_end(dict.fromkeys(found, OFFSET_BEGINNING), seconds):
            found[place].append((message.offset(), message.key(), message.value()))
        return [
            [
                "transactions" if place[0] == LEDGER else "keys",
                "lost",
                f"{place} had {len(read)} records when its rounds were judged, and {len(found[place])} others now",
            ]
            for place, read in self.archive.items()
            if found[place] != read
        ]

    def _read_to_end(
        self, starts: Mapping[tuple[str, int], int], seconds: float
    ) -> Iterator[tuple[tuple[str, int], Message]]:
        """Yields ((topic, partition), message) of all committed records from the offsets `starts` on."""
        consumer = Consumer(
            {
                "bootstrap.servers": self.testbed.cluster.bootstrap,
                "group.id": SUITE,
                **QUIET,
                "enable.auto.commit": False,
                "enable.partition.eof": True,
                "fetch.wait.max.ms": 20,
                "isolation.level": "read_committed",
                "auto.offset.reset": "error",
            }
        )
        try:
            consumer.assign([TopicPartition(*place, offset) for place, offset in starts.items()])
            left, deadline = set(starts), time.monotonic() + seconds
            while left:
                if time.monotonic() > deadline:
                    raise ClusterError(f"no end of the partitions {sorted(left)} within {seconds:g} s")
                if (message := consumer.poll(0.2)) is None:
                    continue
                place = message.topic(), message.partition()
                if not (error := message.error()):
                    yield (required(place[0]), required(place[1])), message
                elif error.code() == KafkaError._PARTITION_EOF:
                    left.discard(place)
                else:
                    raise ClusterError(f"reading {place}: {error}")
        finally:
            consumer.close()

    def _have_caught_up(self) -> bool:
        """Whether each reader has what the suite has read of this round."""
        self._collect()
        committed = {one.name for one in of_kind(self.events, Transaction) if one.outcome == COMMITTED}
        reads = Counter(read.reader for read in of_kind(self.events, TransactionRead) if read.name in committed)
        processed = {(one.group, one.partition, one.offset) for one in of_kind(self.events, Processed)}
        last = {record.partition: record.offset for record in of_kind(self.events, KeyedRecord)}
        return all(reads[name] >= reads[SUITE] for name in SITES) and all(
            (group, *place) in processed for group in GROUPS for place in last.items()
        )

    def _collect(self) -> None:
        replies = ask_all(self.sites, "history")
        self.events += [EVENTS[kind](*values) for reply in replies for kind, *values in reply["events"]]
        self.refusals = [words for reply in replies for words in reply["refusals"]]

    def take_history(self) -> dict[str, Any]:
        self._collect()
        events, self.events = self.events, []
        return {"events": [[type(event).__name__, *event] for event in events], "refusals": self.refusals}
