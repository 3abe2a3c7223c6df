"""The addresses in routes, and the two ports of a node."""

import socket

import pytest

from holdfast_cluster.nodes import Node
from holdfast_cluster.remoting import Connection
from holdfast_cluster.testing.clusters import follower
from holdfast_cluster.testing.rocketmq_clients import SECONDS, wait_route
from holdfast_cluster.waiting import wait_until


def test_routes_name_only_the_broker_port_and_both_ports_serve(cluster, topic):
    node, name = follower(cluster), topic(1)
    wait_route(node, name)
    for offset, port in enumerate((node.rocketmq_port, node.broker_port)):
        with Connection(port) as raw:
            wait_until(lambda: raw.brokers(name) == {"holdfast-0": node.rocketmq_broker}, SECONDS, "the route")
            assert raw.send(name, b"x").ok().number("queueOffset") == offset


@pytest.mark.slow
def test_route_and_message_have_the_same_address_for_a_host_name(new_cluster):
    class Named(Node):
        def rocketmq_options(self):
            return [*super().rocketmq_options(), "--rocketmq-advertise", f"localhost:{self.rocketmq_port}"]

    node = new_cluster(nodes=1, node_type=Named).nodes[0]
    with Connection(node.rocketmq_port) as raw:
        sent = raw.send("orders", b"x").ok().fields["msgId"]
        address = f"{socket.inet_ntoa(bytes.fromhex(sent[:8]))}:{int(sent[8:16], 16)}"
        assert raw.brokers("orders") == {"holdfast-0": address} and address == node.rocketmq_broker
