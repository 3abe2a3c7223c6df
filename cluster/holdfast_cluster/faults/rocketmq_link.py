"""Connections of a RocketMQ client that follows routes as Java's does, but leaves an unreachable node much sooner."""

import select
import sys
import time
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from typing import Any, TypeVar

from holdfast_cluster import remoting
from holdfast_cluster.wire import WireError

READ_WRITE_NAME = "holdfast-0"
# Seconds that a client waits for a response, and between two requests for its route
PATIENCE, ROUTE_SECONDS = 1.5, 0.5
# Errors of a broken connection
BROKEN = (OSError, WireError)
# Codes that a fault explains. Java's producer retries after each.
PASSING_CODES = (remoting.SYSTEM_ERROR, remoting.NOT_AVAILABLE, remoting.NO_TOPIC)

T = TypeVar("T")


def log(words: str) -> None:
    print(f"{time.monotonic():.3f} {words}", file=sys.stderr, flush=True)


class Link(remoting.Connection):
    def __init__(self, address: str, seconds: float = PATIENCE) -> None:
        host, port = address.rsplit(":", 1)
        super().__init__(int(port), host, seconds)

    def take_requests(self) -> deque[remoting.Command]:
        """Returns the requests of the broker that have arrived."""
        while select.select([self.socket], [], [], 0)[0]:
            self._sort(self.receive())
        found, self.requests = self.requests, deque()
        return found


class Brokers:
    """The route of one topic, and a connection for each of its broker names.

    addresses: the address at which this client reaches each node, by the node's advertised address. The first node is
    the name server until it fails. report: takes a line about each broken connection. groups: arguments of the
    heartbeat.
    """

    def __init__(
        self, addresses: Mapping[str, str], topic: str, report: Callable[[str], object] = log, **groups: Any
    ) -> None:
        self.addresses, self.topic, self.report, self.groups = addresses, topic, report, groups
        self.name_servers = deque(addresses.values())
        self.route, self.links = {}, {}
        self.routed_at = 0

    def refresh(self) -> bool:
        """Requests the route if that is due. Returns whether it was."""
        if time.monotonic() < self.routed_at + ROUTE_SECONDS:
            return False
        try:
            with Link(self.name_servers[0]) as link:
                route = link.brokers(self.topic)
        except BROKEN as error:
            self.report(f"no route from {self.name_servers[0]}: {error!r}")
            self.name_servers.rotate(-1)
            return False
        for name in [name for name in self.links if route.get(name) != self.route[name]]:
            self.links.pop(name).close()
        self.route, self.routed_at = route, time.monotonic()
        return True

    def use(self, name: str, work: Callable[[Link], T]) -> T | None:
        """Returns `work(link)` for a broker name, or None if its connection breaks."""
        if name not in self.route:
            return None
        try:
            if name not in self.links:
                self.links[name] = Link(self.addresses[self.route[name]])
                self.greet(self.links[name])
            return work(self.links[name])
        except BROKEN as error:
            self.report(f"{name} at {self.route[name]}: {error!r}")
            if link := self.links.pop(name, None):
                link.close()
            self.routed_at = 0
            return None

    def greet(self, link: Link) -> None:
        link.heartbeat(topic=self.topic, **self.groups)

    def attempts(self) -> Iterator[str]:
        """Broker names for the three attempts of a send. After a broken connection, the next one has a new route."""
        for _ in range(3):
            self.refresh()
            if READ_WRITE_NAME in self.route:
                yield READ_WRITE_NAME
