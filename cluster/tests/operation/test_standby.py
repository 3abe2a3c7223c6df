"""A learner at a second site, behind a link with delay, as the handbook's page Standby.md describes it."""

import re

import pytest

from holdfast_cluster.faults.proxied import ProxyNetwork
from holdfast_cluster.history import read_all
from holdfast_cluster.nodes import Node
from holdfast_cluster.testing.amqp_client import Client, bodies
from holdfast_cluster.testing.clusters import wait_applied
from holdfast_cluster.testing.commands import holdfast
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import NO_ERROR, Connection, batch, commit, committed, create_topic, leader_port

STANDBY = 4
PAIRS = [pair for n in (1, 2, 3) for pair in ((f"n{n}", f"n{STANDBY}"), (f"n{STANDBY}", f"n{n}"))]
# Delay in each direction, in seconds
DELAY = 0.05


@pytest.fixture
def network():
    made = ProxyNetwork(nodes=STANDBY, sites=0)
    yield made
    made.close()


def add_standby(cluster, network):
    """Starts the learner. Its connections go through the proxy in both directions."""

    class Standby(Node):
        def serve_command(self):
            command = super().serve_command()
            command[command.index("--peers") + 1] = ",".join(
                f"{one.number}={network.peer_address(STANDBY, one.number, one.peer_port)}" for one in [*voters, self]
            )
            return command

    voters = list(cluster.nodes)
    network.bind(cluster.shape.ports)
    network.delay(DELAY, DELAY * 1.2, PAIRS)
    standby = Standby(cluster, STANDBY)
    cluster.shape.added.append(STANDBY)
    cluster.nodes.append(standby)
    standby.format()
    standby.start()
    cluster.change("add", "--node", STANDBY, "--learner", "--peer", network.peer_address(1, STANDBY, None), via=voters)
    return standby


def produce(nodes, values):
    with Connection(leader_port([node.kafka_port for node in nodes], "t")) as connection:
        for value in values:
            assert connection.produce("t", 0, batch([value]))[0] == NO_ERROR


@pytest.mark.long
@pytest.mark.slow(seconds=15)
def test_a_standby_behind_a_slow_link_keeps_records_offsets_and_queues(new_cluster, network):
    cluster = new_cluster()
    voters, values = list(cluster.nodes), [b"record %d" % number for number in range(200)]
    create_topic([node.kafka_port for node in voters], "t", 1)
    produce(voters, values[:100])
    standby = add_standby(cluster, network)
    produce(voters, values[100:])
    with Connection(cluster.leader().kafka_port) as connection:
        commit(connection, "billing", "t", 1, 150)
    with Client(voters[0].amqp_port) as client:
        queue = client.queue()
        client.publish(queue, b"done", b"first", b"second")
        client.channel.basic_ack(client.take(queue).tag)
        client.wait_ready(queue, 2)
    wait_applied(cluster)
    assert network.fired() > 0 and cluster.leader().status()["learners"] == [STANDBY]

    # The first site does not wait for the standby. So these acknowledged records are the loss.
    network.cut(*PAIRS)
    produce(voters, [b"lost"] * 10)
    for node in voters:
        node.kill()
    wait_until(lambda: not standby.ready(), 30, "the standby to miss its leader")
    assert standby.status()["role"] != "leader"
    standby.stop()
    recover = ("recover", "--data", standby.data, "--admin", ",".join(node.admin for node in voters))
    assert re.search(r"t +0 +0 to 199 +from 200 onwards", holdfast(cluster, *recover, code=1))
    holdfast(cluster, *recover, "--accept-loss")
    standby.start()
    assert cluster.wait_ready(60, [standby]) is standby

    produce([standby], [b"new"])
    assert [value for _, _, value in read_all(standby.bootstrap, "t", 1)[0]] == [*values, b"new"]
    with Connection(standby.kafka_port) as connection:
        assert committed(connection, "billing", "t", 1) == {0: 150}
    with Client(standby.amqp_port) as client:
        client.wait_ready(queue, 2)
        assert bodies(client.drain(queue)) == [b"first", b"second"]
