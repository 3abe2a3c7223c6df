"""The queues of a stage and their AMQP clients, which work beside the Kafka clients in every round."""

from __future__ import annotations

import time
from collections.abc import Container, Generator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults.amqp_link import Link, Refusal
from holdfast_cluster.faults.sites import ClientSite, ask_all, wait_served
from holdfast_cluster.faults.testbed import Testbed
from holdfast_cluster.waiting import wait_until

PROGRAM = Path(__file__).with_name("queue_client.py")
QUEUES = ("jobs-a", "jobs-b")
# Habits of the clients at each site
HABITS = (
    {"publishes": "confirm", "acks": "plain", "prefetch": 100},
    {"publishes": "tx", "acks": "plain", "prefetch": 1},
    {"publishes": "confirm", "acks": "tx", "prefetch": 100},
)
# Messages per second of each publisher, as a share of the rate of a Kafka producer
RATE_SHARE = 0.1


class QueueTraffic:
    def __init__(self, testbed: Testbed) -> None:
        self.testbed = testbed
        self.sites = []
        # Time until which a node must keep its AMQP connections in this round, by its number
        self.healthy_until = {}

    @contextmanager
    def _link(self) -> Generator[Link]:
        """A connection of the suite itself, which no fault disturbs."""
        try:
            with Link(self.testbed.leader().amqp, 20) as link:
                link.log_in()
                yield link
        except Refusal as error:
            raise ClusterError(f"declaring a queue: {error}") from error

    def _counts(self, is_passive: bool = True) -> dict[str, int] | None:
        """Ready messages and consumers of all queues together, or None if the leader has just changed."""
        try:
            with self._link() as link:
                ready, consumers = map(sum, zip(*[link.declare(queue, is_passive) for queue in QUEUES]))
                return {"ready": ready, "consumers": consumers}
        except ConnectionError:
            return None

    def open(self) -> None:
        testbed = self.testbed
        wait_until(lambda: self._counts(is_passive=False), 30, "the queues to be declared")
        for number, habits in enumerate(HABITS, 1):
            name = f"c{number}"
            self.sites.append(
                ClientSite(name, testbed.network.prefix(name), testbed.directory / f"queues-{number}.log", PROGRAM)
            )
            addresses = [
                testbed.network.site_address(name, node.number, node.amqp_port) for node in testbed.cluster.nodes
            ]
            self.sites[-1].ask(
                "begin",
                site=name,
                addresses=addresses[number:] + addresses[:number],
                queues=QUEUES,
                rate=testbed.rate * RATE_SHARE,
                echo_node=number,
                echo_address=addresses[number - 1],
                **habits,
            )

    def resume(self, roles: Sequence[str] = ("publisher", "consumer", "echo")) -> None:
        ask_all(self.sites, "resume", roles=roles)

    def wait_for_echoes(self) -> None:
        """Waits until each node has a working connection of an echo client."""
        ask_all(self.sites, "await_echo")

    def wait_served(
        self,
        after: float,
        seconds: float,
        names: Container[str] | None = None,
        roles: Sequence[str] = ("publisher", "consumer"),
    ) -> float:
        """Waits until each site has sent a message later than `after` that was confirmed, and has received one.

        names: the sites to wait for, by default all. Returns the seconds from `after` until the last one was served.
        """
        sites = [site for site in self.sites if names is None or site.name in names]
        return max(wait_served(sites, after, seconds, "confirm or delivery", roles=roles).values()) - after

    def drain(self, seconds: float) -> None:
        """Stops the publishers, then the consumers, and makes sure that no message is ready or held.

        A broken connection holds its messages until the leader notices. Then the consumers have to go on.
        """

        def wait_for_no(what: str) -> dict[str, int]:
            def found() -> dict[str, int] | None:
                counts = self._counts()
                return counts if counts and counts[what] == 0 else None

            return wait_until(found, max(1, round(deadline - time.monotonic())), f"queues with 0 {what}")

        deadline = time.monotonic() + seconds
        ask_all(self.sites, "pause", role="publisher")
        ask_all(self.sites, "pause", role="echo")
        while time.monotonic() < deadline:
            wait_for_no("ready")
            ask_all(self.sites, "pause", role="consumer")
            if wait_for_no("consumers")["ready"] == 0:
                return
            self.resume(["consumer"])
        raise ClusterError(f"the queues are not empty {seconds:g} s after publishing ended")

    def take_history(self) -> dict[str, Any]:
        """Returns the publishes, deliveries, echo connections and refusals of all sites. Their next round begins."""
        replies, healthy_until, self.healthy_until = ask_all(self.sites, "history"), self.healthy_until, {}
        history = {
            kind: [event for reply in replies for event in reply[kind]]
            for kind in ("publishes", "deliveries", "echoes", "refusals")
        }
        return {**history, "healthy_until": list(healthy_until.items())}
