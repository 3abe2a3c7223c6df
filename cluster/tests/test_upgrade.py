"""A running cluster changes its build node by node. `--max-cluster-level 1` stands for the older build."""

import subprocess

import pytest

from conftest import kafka_ports
from nodes import ClusterError, wait_until
from test_membership import PARTITIONS, finish_and_judge, start_writer, wait_more
from wire import create_topic

NEW = ("--snapshot-bytes", str(1 << 20))
OLD = (*NEW, "--max-cluster-level", "1")


def restart(node, build):
    node.stop()
    node.cluster.serve_options = build
    node.start()


def holdfast(cluster, *words):
    done = subprocess.run([cluster.binary, *words], capture_output=True, text=True, timeout=60)
    return done.returncode, done.stdout + done.stderr


def set_quota(cluster):
    return holdfast(cluster, "quota", "set", "--user", "ann", "producer_byte_rate=1000",
                    "--bootstrap", cluster.bootstrap)


def test_a_cluster_is_upgraded_under_load_and_can_go_back_before(new_cluster):
    cluster = new_cluster(serve_options=OLD)
    create_topic(kafka_ports(cluster), "t", PARTITIONS)
    writer = start_writer(cluster)

    def roll(nodes, build):
        for node in nodes:
            restart(node, build)
            cluster.wait_ready(60)
            wait_more(writer, 500)

    roll(cluster.nodes, NEW)
    code, words = set_quota(cluster)
    assert code == 1 and "needs cluster level 2" in words, words
    # The old build must read snapshots that the new build has written.
    last = cluster.leader().status()["last"]
    wait_until(lambda: all(node.status()["snapshot"] > last for node in cluster.nodes), 60, "new snapshots")
    roll(cluster.nodes, OLD)

    roll(cluster.nodes[:2], NEW)
    assert "cluster level 1; nodes with an older build: 3" in holdfast(cluster, "status", "--admin", cluster.admin)[1]
    with pytest.raises(ClusterError, match="node 3 supports only level 1"):
        cluster.change("upgrade")
    roll(cluster.nodes[2:], NEW)
    cluster.change("upgrade")
    wait_until(lambda: all(node.status()["level"] == 2 for node in cluster.nodes), 20, "level 2")
    assert set_quota(cluster)[0] == 0

    late = cluster.nodes[0]
    restart(late, OLD)
    late.wait_gone(30)
    assert "the cluster is at level 2, but this node supports only level 1" in late.log_tail(3)
    roll([late], NEW)
    finish_and_judge(cluster, writer)
    wait_until(lambda: len({str(node.digest()) for node in cluster.nodes}) == 1, 30, "equal states")
