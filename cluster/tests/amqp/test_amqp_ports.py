"""The AMQP ports: the way to the leader, stops, TLS and authentication."""

import socket
import ssl
from contextlib import suppress

import pika
import pytest
from pika.exceptions import AMQPConnectionError, ConnectionClosedByBroker

from holdfast_cluster.certificates import TLSNode, make_certificates
from holdfast_cluster.testing.amqp_client import SECONDS, Client, Consumer, bodies, refused
from holdfast_cluster.testing.clusters import follower
from holdfast_cluster.testing.commands import tool
from holdfast_cluster.waiting import wait_until


def wait_closed(client, error=ConnectionClosedByBroker):
    with pytest.raises(error) as caught:
        wait_until(lambda: client.connection.process_data_events(0.05), SECONDS, "the end of the connection")
    return caught.value


@pytest.mark.slow
def test_messages_larger_than_the_window_reach_the_leader(amqp):
    name = amqp.queue()
    sent = [bytes([number]) * (3 << 20) for number in range(3)]
    amqp.publish(name, *sent)
    assert bodies(Consumer(amqp, name, auto_ack=True).wait(3)) == sent


@pytest.mark.slow
def test_clients_are_told_of_stops_and_get_their_messages_again(new_cluster):
    cluster = new_cluster()
    leader, stopping = cluster.leader(), follower(cluster)
    other = next(node for node in cluster.nodes if node not in (leader, stopping))
    with Client(stopping.amqp_port) as first, Client(leader.amqp_port) as second, Client(other.amqp_port) as third:
        name = first.queue()
        first.publish(name, b"held")
        assert not first.take(name).method.redelivered
        assert stopping.stop() == 0
        assert wait_closed(first).reply_code == 320
        assert third.take(name).method.redelivered

        stopping.start()
        cluster.wait_ready(60)
        assert leader.stop() == 0
        assert wait_closed(second).reply_code == 320
        assert third.get(name) is None
    with Client(other.amqp_port) as client:
        assert bodies(client.drain(name)) == [b"held"]


@pytest.mark.slow
def test_only_an_address_that_was_set_must_be_free(new_cluster):
    cluster = new_cluster(nodes=1)
    node = cluster.nodes[0]
    with Client(node.amqp_port) as client:
        assert node.stop() == 0
        assert wait_closed(client).reply_code == 320
    with socket.create_server(("127.0.0.1", node.amqp_port)), socket.socket() as default, socket.socket() as http:
        node.check_ports = lambda: None
        node.start()
        node.wait_gone(SECONDS)
        assert node.child.returncode == 1 and str(node.amqp_port) in node.log_tail(1)

        for taken, port in ((default, 5672), (http, 15672)):
            taken.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            with suppress(OSError):  # Another program has the port, which serves as well.
                taken.bind(("127.0.0.1", port))
                taken.listen()
        node.amqp_options = node.management_options = lambda: []
        node.start()
        cluster.wait_ready(60)
        assert node.status()["amqp"] is None and "this node has no AMQP port" in node.log.read_text()
        assert "this node has no management port" in node.log.read_text()


@pytest.mark.slow
def test_tls_authentication_and_permissions_hold_through_a_follower(new_cluster, scratch):
    make_certificates(scratch)
    cluster = new_cluster(
        node_type=TLSNode,
        serve_options=(
            "--authorization",
            "true",
            "--super-users",
            "User:ANONYMOUS",
            "--tls-client-ca",
            str(scratch / "ca.crt"),
            "--tls-certificate",
            str(scratch / "server.crt"),
            "--tls-key",
            str(scratch / "server.key"),
        ),
    )
    tool(cluster, "user", "set", "alice", stdin="secret\n")
    for user, operation in (("alice", "create"), ("alice", "write"), ("CN=client", "read")):
        tool(cluster, "acl", "add", "--user", user, "--operation", operation, "--topic", "jobs")
    node = follower(cluster)
    context = ssl.create_default_context(cafile=scratch / "ca.crt")
    context.load_cert_chain(scratch / "client.crt", scratch / "client.key")
    tls = {"ssl_options": pika.SSLOptions(context, "localhost")}
    alice, external = pika.PlainCredentials("alice", "secret"), pika.credentials.ExternalCredentials()

    # The guest would be a super user if it were let in.
    for wrong in (pika.PlainCredentials("guest", "guest"), pika.PlainCredentials("alice", "guess"), external):
        with pytest.raises(AMQPConnectionError, match="EXTERNAL" if wrong is external else "403"):
            Client(node.amqp_port, credentials=wrong)
    for port, options in ((node.amqp_port, {}), (node.tls_port, tls)):
        with Client(port, credentials=alice, **options) as client:
            client.channel.queue_declare("jobs")
            client.publish("jobs", b"work", user_id="alice")
            with refused(403, "alice"):
                client.get("jobs")
    with Client(node.tls_port, credentials=external, **tls) as client:
        assert bodies(client.drain("jobs")) == [b"work", b"work"]
        with refused(403, "CN=client"):
            client.publish("jobs", b"forbidden")

    with Client(node.amqp_port, credentials=alice) as client:
        tool(cluster, "user", "delete", "alice")
        wait_closed(client, AMQPConnectionError)
