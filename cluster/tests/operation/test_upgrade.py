"""A running cluster changes its build node by node. `--max-cluster-level 2` stands for the older build."""

import subprocess

import pytest
from pika.exceptions import AMQPConnectionError

from amqp_client import Client, bodies
from clusters import kafka_ports
from nodes import ClusterError, wait_until
from remoting import SUCCESS, Connection
from rocketmq_clients import PACKAGES, QUICK_TIMERS
from test_membership import PARTITIONS, finish_and_judge, start_writer, wait_more
from wire import create_topic

NEW = ("--snapshot-bytes", str(1 << 20))
OLD = (*NEW, "--max-cluster-level", "2")


def restart(node, build):
    node.stop()
    node.cluster.serve_options = build
    node.start()


def holdfast(cluster, *words):
    done = subprocess.run([cluster.binary, *words], capture_output=True, text=True, timeout=60)
    return done.returncode, done.stdout + done.stderr


@pytest.mark.slow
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
    code, words = holdfast(cluster, "queue", "list", "--admin", cluster.admin)
    assert code == 1 and "need cluster level 3" in words, words
    for node in cluster.nodes:
        with pytest.raises(AMQPConnectionError, match="holdfast cluster upgrade"):
            Client(node.amqp_port)
    # The old build must read snapshots that the new build has written.
    last = cluster.leader().status()["last"]
    wait_until(lambda: all(node.status()["snapshot"] > last for node in cluster.nodes), 60, "new snapshots")
    roll(cluster.nodes, OLD)

    roll(cluster.nodes[:2], NEW)
    assert "cluster level 2; nodes with an older build: 3" in holdfast(cluster, "status", "--admin", cluster.admin)[1]
    with pytest.raises(ClusterError, match="node 3 supports only levels 1 to 2"):
        cluster.change("upgrade")
    roll(cluster.nodes[2:], NEW)
    cluster.change("upgrade")
    wait_until(lambda: all(node.status()["level"] == 9 for node in cluster.nodes), 20, "level 9")
    for node in cluster.nodes:
        with Client(node.amqp_port) as client:
            client.channel.queue_declare("jobs")
            client.publish("jobs", b"%d" % node.number)

    late = cluster.nodes[0]
    restart(late, OLD)
    late.wait_gone(30)
    assert "the cluster is at level 9, but this node supports only levels 1 to 2" in late.log_tail(3)
    roll([late], NEW)
    finish_and_judge(cluster, writer)
    with Client(late.amqp_port) as client:
        assert bodies(client.drain("jobs")) == [b"1", b"2", b"3"]
    wait_until(lambda: len({str(node.digest()) for node in cluster.nodes}) == 1, 30, "equal states")


@pytest.mark.slow
def test_a_cluster_of_level_4_takes_rocketmq_clients_after_its_upgrade(new_cluster, rocketmq):
    cluster = new_cluster(serve_options=("--max-cluster-level", "4"))
    create_topic(kafka_ports(cluster), "t", PARTITIONS)
    create_topic(kafka_ports(cluster), "orders", 1)
    writer = start_writer(cluster, rate=2000)
    for node in cluster.nodes:
        restart(node, QUICK_TIMERS)
        cluster.wait_ready(60)
        wait_more(writer, 200)
    for node in cluster.nodes:
        with Connection(node.rocketmq_port) as raw:
            for response in (raw.route("orders"), raw.send("orders", b"too early")):
                assert response.code != SUCCESS and "level 5" in response.remark
    cluster.change("upgrade")
    wait_until(lambda: all(node.status()["level"] == 9 for node in cluster.nodes), 20, "level 9")
    consumer = rocketmq.consumer(PACKAGES[0], cluster.nodes[0], "readers", "orders")
    rocketmq.producer(PACKAGES[1], cluster.nodes[1]).send("orders", "delayed", level=1)
    assert bodies(consumer.wait(1)) == ["delayed"]
    consumer.kill()
    finish_and_judge(cluster, writer)
    wait_until(lambda: len({str(node.digest()) for node in cluster.nodes}) == 1, 30, "equal states")
