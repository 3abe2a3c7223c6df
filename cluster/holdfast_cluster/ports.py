"""Ports of the nodes of a local cluster."""

from __future__ import annotations

import socket
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import TypeVar

from holdfast_cluster.errors import ClusterError

T = TypeVar("T")

# Names of the ports in messages, by field of `Ports`
KINDS = {
    "kafka": "Kafka",
    "amqp": "AMQP",
    "rocketmq": "RocketMQ",
    "broker": "RocketMQ broker",
    "peer": "peer",
    "admin": "admin",
    "management": "management",
}
# Distance from a RocketMQ name server's port to that of its broker: the default of `rocketmq-broker-port-offset`
BROKER_OFFSET = 1035
# With several shards, the brokers of shard N have the SHARD_PORTS ports from 10910 + N * SHARD_PORTS on. These ranges
# repeat at a distance of SHARD_PERIOD.
SHARD_PORTS, SHARD_PERIOD = 10, 200
# A temporary cluster has a block of consecutive ports, 10 for each of these: Kafka, Kafka with TLS, with SASL, with
# both, AMQP, AMQP with TLS, peers, admin, RocketMQ, RocketMQ with TLS. A gap of 20 follows, and then the management API
# and that with TLS. With this size, a cluster's RocketMQ brokers fall into the gap of a later block. So clusters side
# by side only need different blocks.
FIRST_PORT, BLOCK = 10000, 145
# A block has no room for the brokers of a shard. They go above the ports that Linux gives to outgoing connections.
FIRST_SHARD_PORT = 61000
# Maximum number of blocks on which `on_free_ports` tries to start a cluster
MAXIMUM_STARTS = 10


class PortInUse(ClusterError):
    """A node cannot start, because another program has one of its ports."""


def port_is_free(port: int) -> bool:
    with socket.socket(socket.AF_INET, socket.SOCK_STREAM) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
        return True


@dataclass(frozen=True)
class Ports:
    """Ports of node 1. Node N uses these plus N - 1. `offset` is added to every port."""

    kafka: int = 9092
    peer: int = 7001
    admin: int = 8081
    offset: int = 0
    # For these three, None keeps the usual distance to the Kafka port. So clusters with different Kafka ports do not
    # collide.
    amqp: int | None = None
    rocketmq: int | None = None
    management: int | None = None
    # This follows from the other ports and the shard's number, so it never makes two clusters differ.
    broker_offset: int = field(default=BROKER_OFFSET, compare=False, repr=False)

    def __post_init__(self) -> None:
        for kind, usual in (("amqp", 5672), ("rocketmq", 9876), ("management", 15672)):
            if getattr(self, kind) is None:
                object.__setattr__(self, kind, self.kafka - Ports.kafka + usual)

    @property
    def broker(self) -> int:
        assert self.rocketmq is not None
        return self.rocketmq + self.broker_offset

    def in_shard(self, number: int, lowest: int = 0) -> Ports:
        """These ports, with the brokers moved up to the next range of shard `number`, and at least to `lowest`."""
        name_server = self.of("rocketmq", 1)
        lowest = max(lowest, name_server + BROKER_OFFSET)
        broker = lowest + (Ports().broker + number * SHARD_PORTS - lowest) % SHARD_PERIOD
        return replace(self, broker_offset=broker - name_server)

    def of(self, kind: str, node: int) -> int:
        return getattr(self, kind) + self.offset + node - 1

    def all(self, nodes: int) -> list[tuple[str, int, int]]:
        return [(kind, n, self.of(kind, n)) for n in range(1, nodes + 1) for kind in KINDS]

    def check(self, nodes: int) -> None:
        seen = {}
        for kind, node, port in self.all(nodes):
            if not 1 <= port <= 65535:
                raise ClusterError(f"the {kind} port of node {node} would be {port}: not between 1 and 65535")
            if port in seen:
                raise ClusterError(f"port {port} would be both the {kind} port of node {node} and {seen[port]}")
            seen[port] = f"the {kind} port of node {node}"


def block(offset: int) -> list[int]:
    """All ports that a temporary cluster with this offset may use."""
    parts = (range(100), range(120, 140), range(80 + BROKER_OFFSET, 100 + BROKER_OFFSET))
    return [FIRST_PORT + offset + port for part in parts for port in part]


def has_default_port(offset: int) -> bool:
    """Whether the block has a port that any node with default settings takes."""
    return not {Ports().management, Ports().broker}.isdisjoint(block(offset))


def free_ports(offset: int) -> Ports:
    """Ports of a temporary cluster with up to 10 nodes: the first free block from FIRST_PORT + `offset` on."""
    for candidate in range(offset, min(offset + 100 * BLOCK, 65536 - max(block(0))), BLOCK):
        if not has_default_port(candidate) and all(map(port_is_free, block(candidate))):
            return Ports(
                kafka=FIRST_PORT,
                amqp=FIRST_PORT + 40,
                peer=FIRST_PORT + 60,
                admin=FIRST_PORT + 70,
                rocketmq=FIRST_PORT + 80,
                management=FIRST_PORT + 120,
                offset=candidate,
            )
    raise ClusterError(f"no free ports found from offset {offset} on; choose another --port-offset")


def reserve(ports: Ports) -> socket.socket:
    """Keeps other callers off the block until the result is closed, even while its nodes are down.

    Raises PortInUse if the block is reserved. Like a port, an abstract socket belongs to its network namespace.
    """
    claim = socket.socket(socket.AF_UNIX)
    try:
        claim.bind(f"\0holdfast-ports-{ports.offset}")
    except OSError as error:
        claim.close()
        raise PortInUse(f"another run has the ports from offset {ports.offset} on") from error
    return claim


def on_free_ports(offset: int, start: Callable[[Ports], T]) -> T:
    """Calls `start` with `free_ports(offset)`, and returns its result.

    Another program can take a port before the node has opened it. `start` must then stop what it has started, and raise
    PortInUse. It is called again with the next free block.
    """
    for _ in range(MAXIMUM_STARTS - 1):
        ports = free_ports(offset)
        try:
            return start(ports)
        except PortInUse:
            offset = ports.offset + BLOCK
    return start(free_ports(offset))


def with_free_brokers(ports: Ports, number: int, lowest: int) -> Ports:
    """`ports` with the first free broker ports of shard `number` from `lowest` on."""
    for start in range(lowest, 65536 - SHARD_PERIOD - SHARD_PORTS, SHARD_PERIOD):
        moved = ports.in_shard(number, start)
        if all(port_is_free(moved.of("broker", node)) for node in range(1, SHARD_PORTS)):
            return moved
    raise ClusterError(f"no free ports found for the brokers of shard {number} from {lowest} on")
