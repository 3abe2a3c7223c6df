"""Named listeners: each has its own addresses, certificate and authentication."""

import ssl
from types import SimpleNamespace

import pika
import pytest
from confluent_kafka import Consumer, Producer
from kafka.protocol.admin import DescribeClusterRequest, DescribeQuorumRequest
from kafka.protocol.metadata import FindCoordinatorRequest
from pika.exceptions import ProbableAuthenticationError

from holdfast_cluster import remoting
from holdfast_cluster.certificates import make_certificates
from holdfast_cluster.nodes import Node
from holdfast_cluster.testing import kafka_requests
from holdfast_cluster.testing.amqp_client import Client
from holdfast_cluster.testing.clusters import follower, kafka_ports, wait_applied
from holdfast_cluster.testing.commands import holdfast, run, tool
from holdfast_cluster.testing.grpc_clients import Calls
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import NO_ERROR, Connection, create_topic

CLUSTER_INFO, TOPIC_AUTHORIZATION_FAILED = 106, 29


@pytest.mark.slow
def test_a_client_is_told_only_the_addresses_of_its_listener(new_cluster):
    class Outside(Node):
        def serve_command(self):
            return [
                *super().serve_command(),
                "--listeners",
                f"""
                kafka:out=0.0.0.0:{self.kafka_port + 10} advertise=out{self.number}:1,
                kafka:only-{self.number}=127.0.0.1:{self.kafka_port + 20},
                rocketmq:out=0.0.0.0:{self.rocketmq_port + 10} advertise=192.0.2.{self.number}:2""",
            ]

    cluster = new_cluster(node_type=Outside)
    node = follower(cluster)
    # The leader lacks this listener, and still serves the forwarded request.
    with Connection(node.kafka_port + 20) as alone:
        assert alone.create_topic("orders", 1) == NO_ERROR
    wait_applied(cluster)
    with Connection(node.kafka_port) as inside, Connection(node.kafka_port + 10) as outside:
        wait_until(lambda: len(inside.metadata()["addresses"]) == 3, 30, "all nodes to be online")
        assert inside.metadata()["addresses"] == {one.number: one.bootstrap for one in cluster.nodes}
        assert outside.metadata()["addresses"] == {1: "out1:1", 2: "out2:1", 3: "out3:1"}
        for request in (
            FindCoordinatorRequest(version=0, key="group"),
            DescribeClusterRequest(version=0),
            DescribeQuorumRequest(version=2, topics=[("__cluster_metadata", [(0,)])]),
        ):
            kafka_requests.send(outside, request)
            answer = outside.receive().data
            assert b"out%d" % cluster.leader().number in answer and b"127.0.0.1" not in answer, request.name
    with remoting.Connection(node.rocketmq_port) as inside, remoting.Connection(node.rocketmq_port + 10) as outside:
        assert set(inside.brokers("orders").values()) < {one.rocketmq_broker for one in cluster.nodes}
        assert set(outside.brokers("orders").values()) < {f"192.0.2.{number}:1037" for number in (1, 2, 3)}
        answer = outside.call(CLUSTER_INFO).ok().body
        assert b"192.0.2." in answer and b"127.0.0.1" not in answer
        assert outside.send("orders", b"one").ok().fields["msgId"].startswith(f"C000020{node.number}0000040D")
    calls = Calls(SimpleNamespace(rocketmq=f"127.0.0.1:{node.rocketmq_port + 10}"))
    route = calls.call("QueryRoute", topic={"name": "orders"}, endpoints={"addresses": [{"host": "out", "port": 2}]})
    calls.shutdown()
    assert {one.host for queue in route.message_queues for one in queue.broker.endpoints.addresses} == {"out"}
    assert {
        "name": "kafka:out",
        "protocol": "kafka",
        "address": f"0.0.0.0:{node.kafka_port + 10}",
        "advertised": f"out{node.number}:1",
        "tls": False,
        "authentication": False,
    } in node.status()["listeners"]


@pytest.mark.slow
def test_a_listener_has_its_own_certificate_and_authentication(new_cluster, scratch):
    make_certificates(scratch)
    tls = f"tls=true certificate={scratch}/server.crt key={scratch}/server.key"

    class Outside(Node):
        def serve_command(self):
            return [
                *super().serve_command(),
                "--listeners",
                f"""
                kafka:out=127.0.0.1:{self.kafka_port + 10} {tls},
                kafka:guests=127.0.0.1:{self.kafka_port + 20} {tls} authentication=false,
                amqp:out=127.0.0.1:{self.amqp_port + 10} {tls} authentication=true,
                rocketmq:out=127.0.0.1:{self.rocketmq_port + 10} {tls}""",
            ]

    cluster = new_cluster(
        node_type=Outside,
        serve_options=(
            "--authorization=true",
            "--super-users=User:ANONYMOUS;User:ann",
            "--amqp-authentication=false",
            "--group-rebalance-delay-ms=0",
        ),
    )
    create_topic(kafka_ports(cluster), "orders", 1)
    tool(cluster, "user", "set", "ann", stdin="password\n")
    holdfast(cluster, "user", "set-key", "ann", "--admin", cluster.admin, given="secret-of-ann\n")
    wait_applied(cluster)
    node, context = follower(cluster), ssl.create_default_context(cafile=scratch / "ca.crt")
    login = {
        "bootstrap.servers": f"127.0.0.1:{node.kafka_port + 10}",
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": str(scratch / "ca.crt"),
        "sasl.mechanism": "SCRAM-SHA-512",
        "sasl.username": "ann",
        "sasl.password": "password",
    }
    producer, consumer = Producer(login), Consumer({**login, "group.id": "g", "auto.offset.reset": "earliest"})
    producer.produce("orders", b"one")
    assert producer.flush(30) == 0
    consumer.subscribe(["orders"])
    assert consumer.poll(30).value() == b"one"
    consumer.close()
    # A stranger with TLS is no super user, also when its request is forwarded.
    with Connection(node.kafka_port + 20) as guest:
        guest.socket = context.wrap_socket(guest.socket, server_hostname="localhost")
        assert guest.create_topic("forbidden", 1) == TOPIC_AUTHORIZATION_FAILED
    secure = {"port": node.amqp_port + 10, "ssl_options": pika.SSLOptions(context)}
    with pytest.raises(ProbableAuthenticationError):
        Client(**secure)
    secure["credentials"] = pika.PlainCredentials("ann", "password")
    with Client(node.amqp_port) as inside, Client(**secure) as ann:
        inside.channel.queue_declare("jobs")
        ann.channel.basic_publish("", "jobs", b"two", mandatory=True)
    for credentials, code in ((None, remoting.NO_PERMISSION), (("ann", "secret-of-ann"), remoting.SUCCESS)):
        with remoting.Connection(node.rocketmq_port + 10, credentials=credentials, tls=context) as connection:
            assert connection.send("orders", b"three").code == code


@pytest.mark.parametrize(
    "listeners, problem",
    [
        ("out=a:1", "expected PROTOCOL:NAME=HOST:PORT"),
        ("=", "expected"),
        ("mqtt:out=a:1", "kafka, amqp, rocketmq"),
        ("kafka:O:t=a:1", "a-z"),
        ("kafka:out=0.0.0.0:1", "set advertise="),
        ("amqp:a=a:1,amqp:a=a:2", "given twice"),
        ("rocketmq:out=0.0.0.0:1", "set advertise="),
        ("rocketmq:out=a:65000", "no port 65000"),
        ("amqp:a=a:1 authentication=true authentication=false", "given twice"),
        ("amqp:a=a:1 tls", "not OPTION=VALUE"),
        ("amqp:a=a:1 authentication=yes", "neither true nor false"),
        ("amqp:a=a:1 client-ca=c", "needs tls=true"),
        ("amqp:a=a:1 tls=true", "tls-certificate"),
        ("amqp:a=a:1 tls=true key=k", "both certificate and key"),
        pytest.param(",".join(f"amqp:{number}=a:1" for number in range(33)), "more than 32", id="many"),
    ],
)
def test_a_wrong_listener_is_explained(listeners, problem):
    code, _, errors = run("serve", "--data=none", "--node-id=1", "--peers=1=a:1", "--listeners", listeners)
    assert code == 2 and problem in errors
