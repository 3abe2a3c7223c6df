"""Several clusters on this machine as the shards of one installation. Uses only the standard library.

Each shard is a `Cluster`. Shard 0 of a local cluster is in .cluster/NAME, and shard N in .cluster/NAME.shard-N. All
have the same cluster key, so they need no file of tokens.
"""

from __future__ import annotations

import shutil
from collections.abc import Callable, Generator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from holdfast_cluster.keys import key_file
from holdfast_cluster.nodes import Cluster, Node, ephemeral_cluster
from holdfast_cluster.ports import BLOCK, FIRST_SHARD_PORT, free_ports, with_free_brokers
from holdfast_cluster.remoting import SUCCESS, Command, Connection
from holdfast_cluster.shape import Shape
from holdfast_cluster.waiting import wait_until

UPDATE_TOPIC, CLUSTER_LIST = 17, 106


def shard_directory(first: Path, number: int) -> Path:
    """Folder of shard `number`, if `first` is that of shard 0."""
    return first.with_name(f"{first.name}.shard-{number}") if number else first


def shard_directories(directory: Path) -> list[Path]:
    """Folders of all shards, in the order of their numbers. `directory` is one of them."""
    found = [directory.with_name(directory.name.partition(".shard-")[0])]
    while (following := shard_directory(found[0], len(found))).exists():
        found.append(following)
    return found


def shard_options(number: int, shapes: Sequence[Shape], scheme: str = "") -> list[str]:
    """Options of `holdfast serve` for shard `number`. `shapes` are those of all shards. A single shard needs none."""
    others = [
        f"{other}=" + ",".join(f"{scheme}127.0.0.1:{shape.ports.of('admin', node)}" for node in shape.members())
        for other, shape in enumerate(shapes)
        if other != number
    ]
    return (
        [
            f"--shard={number}",
            f"--shards={';'.join(others)}",
            f"--rocketmq-broker-port-offset={shapes[number].ports.broker_offset}",
        ]
        if others
        else []
    )


def share_key(first: Cluster, cluster: Cluster) -> None:
    """Gives a shard that is not formatted yet the key of shard 0."""
    shutil.copy(key_file(first), cluster.directory / "cluster.key")


def states(node: Node) -> list[str]:
    """State of each shard as `node` sees it: "up", "unreachable" or "waiting"."""
    return [shard["state"] for shard in (node.status() or {}).get("shards", [])]


def wait_joined(shards: Sequence[Cluster], seconds: float = 60) -> None:
    """Waits until all nodes are ready, and each sees all shards as up."""
    for cluster in shards:
        cluster.wait_ready(seconds)
    if len(shards) > 1:
        wait_until(
            lambda: all(states(node) == ["up"] * len(shards) for cluster in shards for node in cluster.nodes),
            seconds,
            "each node to have a status from each shard",
        )


@contextmanager
def ephemeral_shards(
    name: str,
    offsets: Sequence[int],
    binary: Path | str,
    sizes: Sequence[int],
    prepare: Callable[[int, Cluster], object] | None = None,
    scheme: str = "",
    keep: bool = False,
    brokers: int = FIRST_SHARD_PORT,
    **options: Any,
) -> Generator[tuple[Cluster, ...]]:
    """Yields a tuple of new shards that know each other. They are deleted afterwards, or with `keep` only ended.

    `offsets` has the first port offset to try for each shard, and `sizes` its number of nodes. `prepare` is called with
    each shard's number and cluster before its nodes are formatted. `options` are those of `Cluster`.
    `brokers` is the lowest port to try for RocketMQ's brokers.
    """
    shapes, shards = [], []
    for offset, size in zip(offsets, sizes, strict=True):
        ports = free_ports(offset)
        while any(ports == shape.ports for shape in shapes):
            ports = free_ports(ports.offset + BLOCK)
        shapes.append(Shape(size, "", with_free_brokers(ports, len(shapes), brokers) if len(sizes) > 1 else ports))

    def join(cluster: Cluster) -> None:
        cluster.serve_options += shard_options(len(shards), shapes, scheme)
        if shards:
            share_key(shards[0], cluster)
        if prepare is not None:
            prepare(len(shards), cluster)

    try:
        for number, shape in enumerate(shapes):
            shards.append(
                ephemeral_cluster(
                    f"{name}-{number}" if number else name,
                    shape.ports.offset,
                    binary,
                    shape.nodes,
                    join,
                    shape.ports,
                    **options,
                )
            )
        wait_joined(shards)
        yield tuple(shards)
    finally:
        for cluster in shards:
            cluster.kill_all()
            if not keep:
                cluster.delete()


def connect(address: str, **options: Any) -> Connection:
    """Opens a RocketMQ connection to "HOST:PORT"."""
    host, _, port = address.rpartition(":")
    return Connection(int(port), host, **options)


def masters(node: Node) -> dict[str, str]:
    """Address of each shard's master by broker name, from the name server of `node`, as `mqadmin clusterList` asks."""
    with connect(node.rocketmq) as link:
        table = link.call(CLUSTER_LIST).json()
    return {
        name: table["brokerAddrTable"][name]["brokerAddrs"]["0"]
        for name in sorted(table["clusterAddrTable"]["DefaultCluster"])
    }


def update_topic(address: str, topic: str, partitions: int, **fields: Any) -> Command:
    """Sends the request of `mqadmin updateTopic -b ADDRESS`, and returns the response."""
    with connect(address) as link:
        return link.call(
            UPDATE_TOPIC,
            {"topic": topic, "readQueueNums": partitions, "writeQueueNums": partitions, "perm": 6, **fields},
        )


def broker_names(node: Node, topic: str) -> list[str]:
    """Sorted broker names in the route that `node` gives for `topic`. Empty if it gives none."""
    with connect(node.rocketmq) as link:
        route = link.route(topic)
    return sorted(one["brokerName"] for one in route.json()["brokerDatas"]) if route.code == SUCCESS else []


def wait_names(nodes: Sequence[Node], topic: str, *names: str) -> None:
    """Waits until the route of `topic` has exactly these broker names at all `nodes`."""
    wait_until(
        lambda: all(broker_names(node, topic) == sorted(names) for node in nodes),
        60,
        f"the route of {topic} to have {', '.join(names)}",
    )


def spread_topic(shards: Sequence[Cluster], topic: str, partitions: int) -> None:
    """Creates `topic` in all shards, with the requests of `mqadmin updateTopic -c`. Waits until all routes have it."""
    for address in masters(shards[0].nodes[0]).values():
        update_topic(address, topic, partitions).ok()
    wait_names(
        [node for cluster in shards for node in cluster.nodes],
        topic,
        *(f"holdfast-{number}" for number in range(len(shards))),
    )
