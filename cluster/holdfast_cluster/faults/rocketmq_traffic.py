"""The RocketMQ clients of a stage, which work beside the Kafka and AMQP clients in every round."""

from __future__ import annotations

import time
from collections.abc import Callable, Container, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from holdfast_cluster import remoting
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults.rocketmq_client import name_of
from holdfast_cluster.faults.rocketmq_history import EVENTS, SUITE, Event, Read, RocketMQChecker
from holdfast_cluster.faults.rocketmq_link import BROKEN, Link, log
from holdfast_cluster.faults.sites import SITES, ClientSite, ask_all, wait_served
from holdfast_cluster.faults.testbed import Testbed
from holdfast_cluster.waiting import wait_until

PROGRAM = Path(__file__).with_name("rocketmq_client.py")
TOPIC = "events"
# Names of the topic and of the retry topics, as Kafka clients see them
TOPICS = (TOPIC, *(f".RETRY.readers-{site}" for site in SITES))
# Checks come soon, and no fault lasts until a half message is parked.
SERVE_SETTINGS = (
    "--rocketmq-first-check-ms",
    "300",
    "--rocketmq-check-interval-ms",
    "500",
    "--rocketmq-max-checks",
    "1000",
)
# Messages per second of each producer, as a share of the rate of a Kafka producer
RATE_SHARE = 0.015


class RocketMQTraffic:
    def __init__(self, testbed: Testbed, partitions: int) -> None:
        self.testbed = testbed
        self.sites, self.events, self.refusals = [], [], []
        # This checker only tells when the readers have caught up. The verdict comes from the saved history.
        self.checker = RocketMQChecker((*SITES, SUITE))
        self.offsets = [0] * partitions

    def at_leader(self, work: Callable[[Link], object]) -> bool:
        """Runs `work(link)` on a connection that no fault disturbs. Returns False if the leader has just changed."""
        try:
            with Link(self.testbed.leader().rocketmq, 20) as link:
                work(link)
            return True
        except BROKEN as error:
            log(f"the suite's own RocketMQ connection: {error!r}")
            return False

    def open(self) -> None:
        testbed = self.testbed
        wait_until(
            lambda: self.at_leader(lambda link: [link.brokers(f"%RETRY%readers-{site}") for site in SITES]),
            30,
            "the retry topics to be created",
        )
        self.sites += [
            ClientSite(name, testbed.network.prefix(name), testbed.directory / f"rocketmq-{name}.log", PROGRAM)
            for name in SITES
        ]
        for number, site in enumerate(self.sites):
            nodes = testbed.cluster.nodes[number:] + testbed.cluster.nodes[:number]
            addresses = {
                node.rocketmq_broker: testbed.network.site_address(site.name, node.number, node.broker_port)
                for node in nodes
            }
            site.ask(
                "begin",
                site=site.name,
                addresses=addresses,
                topic=TOPIC,
                partitions=len(self.offsets),
                group=f"readers-{site.name}",
                rate=testbed.rate * RATE_SHARE,
            )

    def resume(self, is_brief: bool) -> None:
        ask_all(self.sites, "resume", longest_delay_ms=1000 if is_brief else 2500)

    def send_only_plain(self) -> None:
        ask_all(self.sites, "only_plain")

    def wait_served(self, after: float, seconds: float, names: Container[str] | None = None) -> float:
        """Does for SEND_OK and pulled messages what `QueueTraffic.wait_served` does."""
        sites = [site for site in self.sites if names is None or site.name in names]
        return max(wait_served(sites, after, seconds, "SEND_OK or pulled message").values()) - after

    def drain(self, seconds: float) -> None:
        """Stops the producers, and waits until all acknowledged messages have arrived, or the time is up."""

        def is_complete() -> bool:
            self._collect()
            return self.at_leader(self._read_to_end) and self.checker.is_complete

        ask_all(self.sites, "pause")
        with suppress(ClusterError):
            wait_until(is_complete, seconds, "RocketMQ's messages")

    def _read_to_end(self, link: Link) -> None:
        for partition in range(len(self.offsets)):
            while (pulled := link.pull(TOPIC, partition, self.offsets[partition])).code == remoting.SUCCESS:
                self._add(
                    [
                        Read(SUITE, name_of(one.body), partition, one.offset, time.monotonic())
                        for one in pulled.messages()
                    ]
                )
                self.offsets[partition] = pulled.number("nextBeginOffset")

    def _add(self, events: Sequence[Event]) -> None:
        self.checker.add(events)
        self.events += events

    def _collect(self) -> None:
        replies = ask_all(self.sites, "history")
        self._add([EVENTS[kind](*values) for reply in replies for kind, *values in reply["events"]])
        self.refusals = [words for reply in replies for words in reply["refusals"]]

    def take_history(self) -> dict[str, Any]:
        self._collect()
        events, self.events = self.events, []
        return {"events": [[type(event).__name__, *event] for event in events], "refusals": self.refusals}
