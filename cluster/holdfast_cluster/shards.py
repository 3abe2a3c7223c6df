"""Several clusters on this machine as the shards of one installation. Uses only the standard library.

Each shard is a `Cluster`. Shard 0 of a local cluster is in .cluster/NAME, and shard N in .cluster/NAME.shard-N. All
have the same cluster key, so they need no file of tokens.
"""

import shutil
from contextlib import contextmanager

from holdfast_cluster.keys import key_file
from holdfast_cluster.nodes import ephemeral_cluster
from holdfast_cluster.ports import BLOCK, FIRST_SHARD_PORT, free_ports, with_free_brokers
from holdfast_cluster.remoting import SUCCESS, Connection
from holdfast_cluster.shape import Shape
from holdfast_cluster.waiting import wait_until

UPDATE_TOPIC, CLUSTER_LIST = 17, 106


def shard_directory(first, number):
    """Folder of shard `number`, if `first` is that of shard 0."""
    return first.with_name(f"{first.name}.shard-{number}") if number else first


def shard_directories(directory):
    """Folders of all shards, in the order of their numbers. `directory` is one of them."""
    found = [directory.with_name(directory.name.partition(".shard-")[0])]
    while (following := shard_directory(found[0], len(found))).exists():
        found.append(following)
    return found


def shard_options(number, shapes, scheme=""):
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


def share_key(first, cluster):
    """Gives a shard that is not formatted yet the key of shard 0."""
    shutil.copy(key_file(first), cluster.directory / "cluster.key")


def states(node):
    """State of each shard as `node` sees it: "up", "silent" or "waiting"."""
    return [shard["state"] for shard in (node.status() or {}).get("shards", [])]


def wait_joined(shards, seconds=60):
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
    name, offsets, binary, sizes, prepare=None, scheme="", keep=False, brokers=FIRST_SHARD_PORT, **options
):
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

    def join(cluster):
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


def connect(address, **options):
    """Opens a RocketMQ connection to "HOST:PORT"."""
    host, _, port = address.rpartition(":")
    return Connection(int(port), host, **options)


def masters(node):
    """Address of each shard's master by broker name, from the name server of `node`, as `mqadmin clusterList` asks."""
    with connect(node.rocketmq) as link:
        table = link.call(CLUSTER_LIST).json()
    return {
        name: table["brokerAddrTable"][name]["brokerAddrs"]["0"]
        for name in sorted(table["clusterAddrTable"]["DefaultCluster"])
    }


def update_topic(address, topic, partitions, **fields):
    """Sends the request of `mqadmin updateTopic -b ADDRESS`, and returns the response."""
    with connect(address) as link:
        return link.call(
            UPDATE_TOPIC,
            {"topic": topic, "readQueueNums": partitions, "writeQueueNums": partitions, "perm": 6, **fields},
        )


def broker_names(node, topic):
    """Sorted broker names in the route that `node` gives for `topic`. Empty if it gives none."""
    with connect(node.rocketmq) as link:
        route = link.route(topic)
    return sorted(one["brokerName"] for one in route.json()["brokerDatas"]) if route.code == SUCCESS else []


def wait_names(nodes, topic, *names):
    """Waits until the route of `topic` has exactly these broker names at all `nodes`."""
    wait_until(
        lambda: all(broker_names(node, topic) == sorted(names) for node in nodes),
        60,
        f"the route of {topic} to have {', '.join(names)}",
    )


def spread_topic(shards, topic, partitions):
    """Creates `topic` in all shards, with the requests of `mqadmin updateTopic -c`. Waits until all routes have it."""
    for address in masters(shards[0].nodes[0]).values():
        update_topic(address, topic, partitions).ok()
    wait_names(
        [node for cluster in shards for node in cluster.nodes],
        topic,
        *(f"holdfast-{number}" for number in range(len(shards))),
    )
