"""Looks at a running cluster: its addresses, its metrics, and whether its other clients are disturbed."""

import signal
from contextlib import contextmanager

import pytest

from holdfast_cluster.nodes import Cluster, ephemeral_cluster
from holdfast_cluster.paths import require_binary
from holdfast_cluster.testing.port_blocks import next_offset
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import NO_ERROR, Connection, batch, leader_port

# Options of a cluster that parks a half message after one check.
QUICK_PARKING = ("--rocketmq-first-check-ms=100", "--rocketmq-check-interval-ms=100", "--rocketmq-max-checks=1")


def start_cluster(name, offset=None, **options):
    """Starts a cluster for tests, which tolerates a busy machine. `options` are those of `ephemeral_cluster`."""
    offset = next_offset() if offset is None else offset
    return ephemeral_cluster(name, offset, require_binary(), tolerates_stalls=True, **options)


def find_cluster(directory):
    """The cluster that a script has started in `directory`. Requests to its nodes tolerate a busy machine."""
    cluster = Cluster.find(directory)
    assert cluster, f"there is no cluster in {directory}"
    cluster.tolerates_stalls = True
    return cluster


def fail_if_crashed(cluster):
    """The other nodes hide a crash from clients, so a test could pass in spite of it."""
    for node in cluster.nodes:
        code = node.child and node.child.poll()
        if code and -code in (signal.SIGILL, signal.SIGTRAP, signal.SIGABRT, signal.SIGBUS, signal.SIGSEGV):
            pytest.fail(f"{node} has crashed with {signal.Signals(-code).name}; its log ends:\n{node.log_tail(60)}")


def delete_checked(*clusters):
    """Deletes the clusters, and fails if one of their nodes has crashed."""
    try:
        for cluster in clusters:
            fail_if_crashed(cluster)
    finally:
        for cluster in clusters:
            cluster.delete()


def kafka_ports(cluster):
    return [node.kafka_port for node in cluster.running()]


def follower(cluster):
    leader = cluster.wait_ready(60, cluster.running())
    return next(node for node in cluster.running() if node is not leader)


def leader_and_followers(cluster):
    leader = cluster.wait_ready(60, cluster.running())
    return [leader, *(node for node in cluster.running() if node is not leader)]


def wait_applied(cluster):
    """Waits until all running nodes have applied the entries that the leader has now."""
    last = cluster.leader().status()["last"]
    wait_until(lambda: all(node.status()["applied"] >= last for node in cluster.running()), 60, "the followers")


def addresses(cluster, offset):
    return ",".join(f"{node.host}:{node.kafka_port + offset}" for node in cluster.nodes)


def metric(node, name):
    lines = node.get("/metrics")[1].decode().splitlines()
    return next((float(line.split()[1]) for line in lines if line.startswith(name + " ")), None)


def total_metric(cluster, name):
    """Sum of a metric over all nodes, because the leader may change."""
    lines = [line for node in cluster.nodes for line in node.get("/metrics")[1].decode().splitlines()]
    return sum(float(line.split()[1]) for line in lines if line.startswith(name + " "))


@contextmanager
def neighbour(cluster, topic):
    """Yields the leader's Kafka port, and checks afterwards that other clients have noticed nothing.

    An old connection and a new one work, nothing else was stored in `topic`, and there was no election.
    """
    port = leader_port(kafka_ports(cluster), topic)
    term = cluster.leader().status()["term"]
    with Connection(port) as old:
        error, base = old.produce(topic, 0, batch([b"before"]))
        assert error == NO_ERROR
        yield port
        assert old.produce(topic, 0, batch([b"after"])) == (NO_ERROR, base + 1)
        with Connection(port) as fresh:
            assert fresh.produce(topic, 0, batch([b"fresh"])) == (NO_ERROR, base + 2)
    assert len(cluster.running()) == len(cluster.nodes), "a node exited"
    assert cluster.leader().status()["term"] == term, "an election took place"


def followers(cluster):
    leader = cluster.leader()
    return [node for node in cluster.nodes if node.number != leader.number]


def set_election_timeout(cluster, milliseconds):
    """Restarts each node with this timeout. The leader is last and hands over, so no election waits for it."""
    cluster.serve_options += ["--election-ms", str(milliseconds)]
    for node in (*followers(cluster), cluster.leader()):
        node.stop()
        node.start()
        cluster.wait_ready(90)


def start_all(cluster):
    for node in cluster.nodes:
        node.start()
    return cluster.wait_ready(60)


def amqp_addresses(cluster):
    return ",".join(node.amqp for node in cluster.nodes)


def first_nodes(shards):
    return [cluster.nodes[0] for cluster in shards]
