"""The RocketMQ ports: TLS, signatures, permissions and quotas."""

import ssl
import time

import pytest

from holdfast_cluster.certificates import TLSNode, make_certificates
from holdfast_cluster.remoting import NO_PERMISSION, SEND, Connection, send_fields
from holdfast_cluster.testing.clusters import follower, kafka_ports, wait_applied
from holdfast_cluster.testing.commands import allow, holdfast, tool
from holdfast_cluster.testing.rocketmq_clients import NEW, OLD, PACKAGES, QUICK_TIMERS, SECONDS, ClientError, bodies
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import Closed, WireError, create_topic

pytestmark = pytest.mark.slow
ALICE, BOB = ("alice", "secret-of-alice"), ("bob", "secret-of-bob")


def start_secured(new_cluster, *options, **details):
    """A cluster with authentication. Alice may write `orders`. Bob may read it, in groups that begin with `bob`."""
    options = (*QUICK_TIMERS, "--authorization", "true", "--super-users", "User:ANONYMOUS", *options)
    cluster = new_cluster(serve_options=options, **details)
    create_topic(kafka_ports(cluster), "orders", 1)
    for user, secret in (ALICE, BOB):
        tool(cluster, "user", "set", user, stdin="password\n")
        holdfast(cluster, "user", "set-key", user, "--admin", cluster.admin, given=secret + "\n")
    allow(cluster, "--user", "alice", "--operation", "write", "--topic", "orders")
    allow(cluster, "--user", "bob", "--operation", "read", "--topic", "orders")
    allow(cluster, "--user", "bob", "--operation", "read", "--prefix", "--group", "bob")
    wait_applied(cluster)
    return cluster


@pytest.mark.essential
def test_both_packages_sign_their_requests(new_cluster, rocketmq):
    node = follower(start_secured(new_cluster))
    consumers = [
        rocketmq.consumer(package, node, f"bob-{package}", "orders", credentials=BOB, failures={OLD: 1})
        for package in PACKAGES
    ]
    orderly = rocketmq.consumer(NEW, node, "bob-orderly", "orders", credentials=BOB, orderly=True)
    producers = [rocketmq.producer(package, node, credentials=ALICE) for package in PACKAGES]
    transactional = rocketmq.producer(NEW, node, credentials=ALICE, checks={"checked": ["COMMIT"]})
    strangers = [
        rocketmq.producer(package, node, credentials=wrong)
        for package, wrong in zip(PACKAGES, (("alice", "guess"), BOB))
    ]
    transactional.call("send_in_transaction", "orders", "checked", "UNKNOWN")
    for producer in producers:
        producer.send("orders", producer.package, keys="schlüssel")
    producers[1].call("send_batch", "orders", ["batch"])
    for stranger in strangers:
        with pytest.raises(ClientError):
            stranger.send("orders", "forbidden")
    sent = sorted([*PACKAGES, "batch", "checked"])
    for consumer in (*consumers, orderly):
        assert sorted(set(bodies(consumer.wait_for(*sent)))) == sent
    wait_until(lambda: any(one.retries for one in consumers[0].events), SECONDS, "the failed message to return")


def test_tls_permissions_and_quotas_hold_at_a_follower(new_cluster, scratch):
    make_certificates(scratch)
    secured = start_secured(
        new_cluster,
        "--tls-certificate",
        str(scratch / "server.crt"),
        "--tls-key",
        str(scratch / "server.key"),
        node_type=TLSNode,
    )
    node = follower(secured)
    context = ssl.create_default_context(cafile=scratch / "ca.crt")
    for wrong in (None, ("alice", "guess"), ("alice", "password"), ("nobody", ALICE[1])):
        with Connection(node.rocketmq_port, credentials=wrong) as raw:
            assert raw.send("orders", b"forbidden").code == NO_PERMISSION
    with Connection(node.rocketmq_port, credentials=ALICE) as raw:
        raw.route("orders").ok()
        opaque, frame = raw.frame(SEND, send_fields("orders"), b"10 euros")
        raw.socket.sendall(frame.replace(b"10 euros", b"99 euros"))
        assert raw.response(opaque).code == NO_PERMISSION
    with Connection(node.rocketmq_tls_port) as plain, pytest.raises(Closed):
        plain.route("orders")

    with (
        Connection(node.rocketmq_tls_port, credentials=ALICE, tls=context) as alice,
        Connection(node.rocketmq_port, credentials=BOB) as bob,
    ):
        [port] = {int(address.rpartition(":")[2]) for address in alice.brokers("orders").values()}
        assert port in {one.broker_port + 10 for one in secured.nodes}
        with Connection(port) as plain, pytest.raises(Closed):
            plain.route("orders")
        alice.send("orders", b"allowed").ok()
        [message] = bob.read("orders", 1, group="bob")
        assert message.body == b"allowed"
        refused = [
            alice.pull("orders", group="bob"),
            alice.send("other", b"x"),
            alice.send("%DLQ%bob", b"x"),
            alice.send_back(message, "bob"),
            bob.send("orders", b"x"),
            bob.pull("orders", group="carol"),
            bob.send("orders", b"x", 0, {"DELAY": 1}),
            bob.commit("carol", "orders", 0, 1),
            bob.send_back(message, "carol"),
        ]
        [popped] = bob.pop("orders", "bob").messages()
        refused += [
            alice.pop("orders", "bob"),
            bob.pop("orders", "carol"),
            bob.pop("other", "bob"),
            alice.ack(popped, "bob"),
            alice.ack(popped, "bob", 0),
        ]
        assert [one.code for one in refused] == [NO_PERMISSION] * len(refused)

        holdfast(secured, "quota", "set", "--user", "alice", "producer_byte_rate=20000", "--bootstrap", node.bootstrap)
        wait_applied(secured)
        began = time.monotonic()
        for _ in range(26):
            alice.send("orders", bytes(10_000)).ok()
        assert time.monotonic() - began > 1.5, "the bytes of 10 s are free, and the other 60 kB take 3 s"

        holdfast(secured, "user", "delete-key", "bob", "--admin", secured.admin)
        wait_applied(secured)
        with pytest.raises(WireError, match="code 16|closed|reset"):
            bob.pull("orders", group="bob").ok()
