"""The share consumers and gRPC consumers of a stage. They read the topic that the RocketMQ producers write."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from holdfast_cluster import remoting
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults.rocketmq_client import name_of
from holdfast_cluster.faults.rocketmq_link import Link
from holdfast_cluster.faults.rocketmq_traffic import TOPIC, RocketMQTraffic
from holdfast_cluster.faults.shares.share_history import EVENTS, GRPC, KAFKA, LIMITS, DeadLetter, Event, ShareChecker
from holdfast_cluster.faults.sites import ClientSite, ask_all
from holdfast_cluster.faults.testbed import Testbed
from holdfast_cluster.share_wire import ShareMember
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import WireError, until

PROGRAM = Path(__file__).with_name("share_client.py")
# Groups that have a consumer at each site
SITES = {"c1": [KAFKA], "c2": [KAFKA, GRPC], "c3": [GRPC]}
# These topics appear with their first message.
DEAD_LETTER_TOPICS = {f".DLQ.{group}" for group in LIMITS}


class ShareTraffic:
    def __init__(self, testbed: Testbed, rocketmq: RocketMQTraffic, partitions: int) -> None:
        self.testbed, self.rocketmq, self.sites, self.refusals = testbed, rocketmq, [], []
        # This checker only tells when the groups have caught up. The verdict comes from the saved history.
        self.checker = ShareChecker(LIMITS)
        # Events and stored messages of this round, and whether the groups have had the time to settle them
        self.events, self.stored, self.is_drained = [], [], False
        # Next offset for the suite to read, by topic and partition
        self.partitions, self.offsets = partitions, Counter()

    def open(self) -> None:
        testbed = self.testbed
        try:
            until(30, "configuring the share group", self._configure)
        except WireError as error:
            raise ClusterError(str(error)) from error
        self.sites += [
            ClientSite(name, testbed.network.prefix(name), testbed.directory / f"shares-{name}.log", PROGRAM)
            for name in SITES
        ]
        for site in self.sites:
            endpoints = ";".join(
                testbed.network.site_address(site.name, node.number, node.rocketmq_port)
                for node in testbed.cluster.nodes
            )
            site.ask(
                "begin",
                site=site.name,
                groups=SITES[site.name],
                topic=TOPIC,
                bootstrap=testbed.cluster.bootstrap,
                endpoints=endpoints,
                directory=str(testbed.directory),
            )

    def _configure(self) -> bool:
        leader = self.testbed.leader()
        with ShareMember(leader.kafka_port, KAFKA, TOPIC, host=leader.host) as member:
            member.configure(
                auto_offset_reset="earliest",
                record_lock_duration_ms=2000,
                heartbeat_interval_ms=500,
                delivery_count_limit=LIMITS[KAFKA],
            )
        return True

    def _new_messages(self, link: Link, topic: str, partition: int) -> Iterator[list[str]]:
        key = topic, partition
        while (pulled := link.pull(*key, self.offsets[key])).code == remoting.SUCCESS:
            self.offsets[key] = pulled.number("nextBeginOffset")
            yield [name_of(one.body) for one in pulled.messages()]

    def _collect(self, link: Link) -> None:
        """Reads effects before their causes: dead letters, then deliveries, then the topic."""
        for group in LIMITS:
            for names in self._new_messages(link, f"%DLQ%{group}", 0):
                self._add([DeadLetter(group, name) for name in names])
        self._collect_deliveries()
        for partition in range(self.partitions):
            for names in self._new_messages(link, TOPIC, partition):
                self.checker.add_stored(names)
                self.stored += names

    def _add(self, events: Sequence[Event]) -> None:
        self.checker.add(events)
        self.events += events

    def _collect_deliveries(self) -> None:
        replies = ask_all(self.sites, "history")
        self._add([EVENTS[kind](*values) for reply in replies for kind, *values in reply["events"]])
        self.refusals = [words for reply in replies for words in reply["refusals"]]

    def collect(self, seconds: float, drains: bool) -> None:
        """If it `drains`, it waits until all messages are settled. The checker counts the others as lost."""

        def is_complete() -> bool:
            return self.rocketmq.at_leader(self._collect) and not (drains and self.checker.unsettled())

        self.is_drained = drains
        with suppress(ClusterError):
            wait_until(is_complete, seconds, "the groups to settle their messages")

    def take_history(self) -> dict[str, Any]:
        """Returns what `collect` has found."""
        history = {
            "events": [[type(event).__name__, *event] for event in self.events],
            "stored": self.stored,
            "is_drained": self.is_drained,
            "refusals": self.refusals,
        }
        self.events, self.stored = [], []
        return history
