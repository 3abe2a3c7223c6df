"""A node that stalls, and a node that is stopped as planned."""

import signal
import socket
import time

import pytest

from holdfast_cluster.remoting import ONEWAY, SEND, UPDATE_OFFSET, Connection, send_fields
from holdfast_cluster.testing.clusters import leader_and_followers
from holdfast_cluster.testing.rocketmq_clients import SECONDS, bodies, stored
from holdfast_cluster.waiting import wait_until

pytestmark = pytest.mark.slow

# Length of a stall after which a node takes all pending requests for old, also offsets
STALL_SECONDS = 6


def late_requests(node):
    page = wait_until(lambda: node.get("/metrics"), SECONDS, "the metrics")[1].decode()
    return next(int(line.split()[1]) for line in page.splitlines() if line.startswith("holdfast_late_requests_total"))


@pytest.mark.long
def test_a_node_that_wakes_carries_out_no_old_request(new_cluster):
    leader, node, _ = leader_and_followers(new_cluster())
    with Connection(node.rocketmq_port) as old, Connection(leader.rocketmq_port) as other:
        old.send("orders", b"created").ok()
        before = late_requests(node)
        node.signal(signal.SIGSTOP)
        try:
            end = time.monotonic() + STALL_SECONDS
            wait_until(lambda: node.get("/health/live", seconds=0.5) is None, SECONDS, "the stall")
            paid = old.begin(SEND, send_fields("orders"), b"paid")
            offset = {"consumerGroup": "shipping", "topic": "orders", "queueId": 0, "commitOffset": 1}
            old.begin(UPDATE_OFFSET, offset, flag=ONEWAY)
            old.begin(SEND, send_fields("orders"), b"oneway", flag=ONEWAY)
            # These two connections wait in the accept queues.
            with Connection(node.rocketmq_port) as queued:
                queued.begin(SEND, send_fields("orders"), b"paid")
            with socket.create_connection((node.host, node.management_port)) as http:
                http.sendall(b"DELETE /api/queues/%2F/jobs HTTP/1.1\r\nHost: localhost\r\n\r\n")
            for step in (b"paid", b"shipped"):
                other.send("orders", step).ok()
            other.commit("shipping", "orders", 0, 3).ok()
            wait_until(lambda: time.monotonic() > end, SECONDS, "the end of the stall")
        finally:
            node.signal(signal.SIGCONT)
        assert old.response(paid).code == 14
        # The probe that has noticed the stall counts, too.
        wait_until(lambda: late_requests(node) >= before + 4, SECONDS, "the old requests to be counted")
        wait_until(lambda: other.end_offset("orders") >= 4, SECONDS, "the oneway send")
        wait_until(lambda: old.offset("shipping", "orders").code == 0, SECONDS, "the node to reach its leader")
        assert other.offset("shipping", "orders").ok().number("offset") == 3
    assert bodies(stored(leader, "orders")) == [b"created", b"paid", b"shipped", b"oneway"]


@pytest.mark.parametrize("ending", ["the client moves", "a second signal"])
def test_a_planned_stop_leaves_the_routes_and_serves_on(new_cluster, ending):
    cluster = new_cluster(serve_options=("--rocketmq-drain-ms", "600000"))
    _, node, _ = leader_and_followers(cluster)

    def brokers(name_server):
        with Connection(name_server.rocketmq_port) as connection:
            return connection.brokers("TBW102")

    own = node.rocketmq_broker
    wait_until(lambda: own in brokers(node).values(), SECONDS, "a route with the node")
    with Connection(node.rocketmq_port) as client:
        client.send("orders", b"before").ok()
        node.signal(signal.SIGTERM)
        wait_until(lambda: all(own not in brokers(one).values() for one in cluster.nodes), SECONDS, "new routes")
        assert not node.ready()
        assert node.get("/health/ready?draining=404")[0] == 404
        client.send("orders", b"meanwhile").ok()
        if ending == "a second signal":
            node.signal(signal.SIGTERM)
            node.wait_gone(SECONDS)
    node.wait_gone(SECONDS)
    assert node.child.returncode == 0
