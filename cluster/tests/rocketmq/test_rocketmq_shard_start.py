"""A node does not start with the number or the broker address of another shard."""

import subprocess

import pytest

from holdfast_cluster.shards import connect, spread_topic
from holdfast_cluster.testing.clusters import first_nodes
from holdfast_cluster.testing.rocketmq_clients import SECONDS, bodies
from holdfast_cluster.waiting import wait_until

pytestmark = pytest.mark.slow
TOPIC = "events"


def failed_start(node, command):
    """Error text of a start that must fail."""
    done = subprocess.run(command, capture_output=True, text=True, timeout=SECONDS, env=node.cluster.environment())
    assert done.returncode != 0
    return done.stderr


@pytest.mark.slow(seconds=3)
def test_a_node_refuses_another_shard_number(new_shards):
    _, second = first_nodes(new_shards(1, 1))
    second.kill()
    second.rocketmq_options = lambda: ["--rocketmq-listen=off"]
    command = second.serve_command()
    renumbered = [word.replace("--shard=1", "--shard=2") for word in command]
    alone = [word for word in command if not word.startswith("--shard")]
    for number, changed in ((2, renumbered), (0, alone)):
        assert f"belongs to shard 1, not to shard {number}" in failed_start(second, changed)
    second.start()
    second.cluster.wait_ready()


def test_a_cluster_that_has_run_without_shards_is_shard_0(new_cluster):
    """One node deletes its file, as a new disk would. It still cannot join the others with another number."""
    cluster = new_cluster()
    for one in cluster.nodes:
        one.rocketmq_options = lambda: ["--rocketmq-listen=off"]
    node, as_second = cluster.node(1), ["--shard=1", "--shards=0=127.0.0.1:1"]
    node.kill()
    assert "belongs to shard 0, not to shard 1" in failed_start(node, node.serve_command() + as_second)
    (node.data / "shard-0").unlink()
    cluster.serve_options += as_second
    node.start()
    wait_until(lambda: "node 1 has shard = 1, but node 2 has shard = 0" in node.log.read_text(), SECONDS, "the refusal")
    for other in cluster.nodes:
        other.kill()
        (other.data / ("shard-1" if other is node else "shard-0")).unlink()
        other.start()
    cluster.wait_ready()


def test_a_node_cannot_take_the_broker_address_of_a_dead_shard(new_shards):
    """Python's consumers name no broker. With their old route, they would use the offsets of shard 0 in shard 1."""
    pair = new_shards(1, 1)
    first, second = first_nodes(pair)
    spread_topic(pair, TOPIC, 1)
    for node in (first, second):
        node.kill()
    command = second.serve_command()
    taken = f"127.0.0.1:{first.broker_port - pair[1].shape.ports.broker_offset}"
    for changed in (
        [taken if word == second.rocketmq else word for word in command],
        [*command, f"--rocketmq-advertise={taken}"],
    ):
        assert f"port {first.broker_port}, but the brokers of shard 1 need" in failed_start(second, changed)
    second.start()
    pair[1].wait_ready()
    with connect(second.rocketmq_broker) as link:
        link.send(TOPIC, b"served alone").ok()
        assert bodies(link.pull(TOPIC).ok().messages()) == [b"served alone"]
