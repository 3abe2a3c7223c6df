"""RocketMQ's gRPC clients. Numbers with # are issues of apache/rocketmq."""

import gzip
import random
import time
import zlib
from contextlib import closing
from types import SimpleNamespace

import confluent_kafka
import pytest

from holdfast_cluster.history import QUIET
from holdfast_cluster.remoting import Connection
from holdfast_cluster.testing import http2
from holdfast_cluster.testing.clusters import follower, kafka_ports, leader_and_followers, metric, wait_applied
from holdfast_cluster.testing.commands import allow, holdfast, tool
from holdfast_cluster.testing.grpc_clients import (
    SECONDS,
    Code,
    GRPCClients,
    Listener,
    collect,
    configure,
    grpc,
    message,
    service_pb2,
)
from holdfast_cluster.testing.rocketmq_clients import bodies, stored
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import create_topic

pytestmark = pytest.mark.slow
COMMIT, ROLLBACK, SQL, GZIP, TRANSACTION = 1, 2, 2, 2, 4


@pytest.fixture
def clients():
    with closing(GRPCClients()) as made:
        yield made


@pytest.fixture
def name(cluster, topic):
    """A topic with one partition, which all nodes know."""
    made = topic(1)
    wait_applied(cluster)
    return made


def receipts(messages):
    return [one.system_properties.receipt_handle for one in messages]


def test_messages_of_each_type_reach_a_simple_consumer(new_cluster, clients):
    # The client sometimes reads a check 5 s after it has arrived. The shared cluster has parked the message by then.
    cluster = new_cluster(
        serve_options=(
            "--rocketmq-first-check-ms=1500",
            "--rocketmq-check-interval-ms=1000",
            "--rocketmq-max-checks=100",
        )
    )
    nodes, name = [follower(cluster)], "made-by-its-route"
    checker = SimpleNamespace(check=lambda half: COMMIT if half.body == b"checked" else 0)
    producer, consumer = clients.producer(nodes, name, checker=checker), clients.simple(nodes, name, name)
    due, large, transactions = int(time.time()) + 2, bytes(4 << 20), {}
    producer.send(message(name, b"delayed", delivery_timestamp=due))
    for body in (b"rolled back", b"committed", b"checked"):
        transactions[body] = producer.begin_transaction()
        producer.send(message(name, body), transactions[body])
    transactions[b"rolled back"].rollback()
    transactions[b"committed"].commit()
    sent = producer.send(message(name, b"normal", {"colour": "grün"}, tag="paid", keys="order-1"))
    with pytest.raises(Exception, match="not a FIFO topic"):
        producer.send(message(name, b"refused", message_group="customer"))
    producer.send_async(message(name, large)).result(SECONDS)

    got = {one.body: one for one in collect(lambda: consumer.receive(32, 600), 5)}
    assert {body: one.message_type for body, one in got.items()} == {
        b"normal": 1,
        large: 1,
        b"delayed": 3,
        b"committed": 4,
        b"checked": 4,
    }
    assert not any(one.corrupted for one in got.values())
    normal = got[b"normal"]
    assert (normal.message_id, normal.tag, normal.keys) == (sent.message_id, "paid", {"order-1"})
    assert (normal.properties, normal.delivery_attempt) == ({"colour": "grün"}, 1)
    assert time.time() * 1000 >= got[b"delayed"].delivery_timestamp == due * 1000
    with pytest.raises(Exception, match="a check may have ended it"):
        transactions[b"checked"].rollback()

    consumer.change_invisible_duration(normal, 0)
    [again] = collect(lambda: consumer.receive_async(32, 600).result(SECONDS), 1)
    assert (again.message_id, again.delivery_attempt) == (sent.message_id, 2)
    with pytest.raises(Exception, match="latest delivery"):
        consumer.ack(normal)
    consumer.ack(again)
    with pytest.raises(grpc.RpcError, match="UNIMPLEMENTED"):
        producer.recall_message(name, "handle")


def test_push_consumers_retry_and_keep_the_order_of_a_fifo_topic(cluster, name, topic, clients):
    """#8154, #7999: only the topic is marked as FIFO."""
    nodes, fifo, plain, ordered = leader_and_followers(cluster), topic(3), Listener(), Listener()
    configure(cluster, "topic", fifo, {"holdfast.message.type": "fifo"})
    for group in (name, fifo):
        configure(cluster, "group", group, {"holdfast.delivery.limit": "3", "holdfast.retry.delays": "0s"})
    clients.push(nodes[1:2], name, name, plain)
    for node in nodes[:2]:
        clients.push([node], fifo, fifo, ordered)
    calls, numbers = clients.calls(nodes[2]), [b"%d" % number for number in range(40)]
    calls.send(name, b"bad", b"good")
    for part in (numbers[:20], [b"bad"], numbers[20:]):
        for key in "abcd":
            assert calls.send(fifo, *part, message_group=key).status.code == Code.OK
    wait_until(lambda: len(ordered.seen) >= 4 * 43, SECONDS, "the ordered messages")
    for key in "abcd":
        assert [one.body for one in ordered.seen if one.message_group == key] == [
            *numbers[:20],
            *[b"bad"] * 3,
            *numbers[20:],
        ]
    with Connection(nodes[2].rocketmq_port) as raw:
        for group, count in ((name, 1), (fifo, 4)):
            wait_until(lambda: raw.route(f"%DLQ%{group}").code == 0, SECONDS, "the dead letters")
            assert bodies(collect(lambda: calls.receive("operator", f"%DLQ%{group}"), count)) == [b"bad"] * count
        raw.heartbeat(consumer_group=name, topic=name)
        wait_until(lambda: raw.members(name).code == 0, SECONDS, "the list")
        assert len(raw.members(name).json()["consumerIdList"]) == 1, "only pulling members are listed"
    assert sorted((one.body, one.delivery_attempt) for one in plain.seen) == [
        (b"bad", 1),
        (b"bad", 2),
        (b"bad", 3),
        (b"good", 1),
    ]
    wait_until(lambda: metric(nodes[1], "holdfast_rocketmq_grpc_renewing") == 0, SECONDS, "the renewals to end")


def test_three_protocols_read_each_other_and_filters_apply(cluster, name, clients):
    node = follower(cluster)
    clients.producer([node], name).send(message(name, b"gRPC", {"size": "1"}, tag="a", keys="one"))
    with Connection(node.rocketmq_port) as raw:
        raw.send(name, b"remoting", 0, {"TAGS": "b", "KEYS": "two three", "size": "2"}).ok()
    writer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "compression.type": "zstd", **QUIET})
    writer.produce(name, b"Kafka" * 50, b"\xff", headers={"TAGS": "c", "size": "3"})
    assert writer.flush(SECONDS) == 0

    by_tag = clients.simple([node], f"{name}-tag", name, "a || c")
    assert bodies(collect(lambda: by_tag.receive(32, 600), 2)) == [b"gRPC", b"Kafka" * 50]
    by_sql = clients.simple([node], f"{name}-sql", name, "size BETWEEN 2 AND 3", SQL)
    second, third = collect(lambda: by_sql.receive(32, 600), 2)
    assert (second.body, second.tag, second.keys) == (b"remoting", "b", {"two", "three"})
    assert third.message_id and third.properties == {"KEYS.base64": "/w==", "size": "3"}
    first = stored(node, name)[0]
    assert first.body == b"gRPC" and {"TAGS": "a", "KEYS": "one", "size": "1"}.items() <= first.properties.items()
    with closing(confluent_kafka.Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "x", **QUIET})) as kafka:
        kafka.assign([confluent_kafka.TopicPartition(name, 0, 0)])
        record = wait_until(lambda: kafka.poll(1), SECONDS, "the record")
    assert (record.value(), record.key(), dict(record.headers())["TAGS"]) == (b"gRPC", b"one", b"a")
    assert dict(record.headers())["size"] == b"1"


def test_lost_answers_changed_times_and_cancelled_calls_hide_nothing(cluster, name, clients):
    _, node, other = leader_and_followers(cluster)
    first, second = clients.calls(node), clients.calls(other)
    configure(cluster, "topic", name, {"holdfast.message.type": "fifo"})
    waiting = first.begin_receive(name, name, wait=50)
    wait_until(lambda: metric(node, "holdfast_rocketmq_grpc_receives"), SECONDS, "the call to wait")
    waiting.cancel()
    wait_until(lambda: metric(node, "holdfast_rocketmq_grpc_receives") == 0, 30, "the call to end")
    first.send(name, b"1", b"2", b"3")
    # apache/rocketmq-clients #708: the answer is lost, and the client retries its attempt.
    lost = first.receive(name, name, 2, wait=30, attempt_id="A")
    assert bodies(lost) == [b"1", b"2"] and second.receive(name, name, 2, wait=30, attempt_id="A") == lost
    # #9583: both the first receipt and the returned one acknowledge.
    changed = [second.postpone(name, name, receipt, 0) for receipt in receipts(lost)]
    assert [one.status.code for one in changed] == [Code.OK] * 2
    response = second.ack(name, name, receipts(lost)[0], "1-2-3", changed[1].receipt_handle)
    assert [one.status.code for one in (response, *response.entries)] == [
        Code.MULTIPLE_RESULTS,
        Code.OK,
        Code.INVALID_RECEIPT_HANDLE,
        Code.OK,
    ]
    assert bodies(first.receive(name, name, wait=30)) == [b"3"]


# The messages must stay invisible until the test has acknowledged half of them, also on a busy machine.
@pytest.mark.parametrize("count, invisible", ((1000, 20), pytest.param(10_000, 50, marks=pytest.mark.long)))
def test_clients_go_on_when_the_leader_is_killed_and_leave_a_node_without_a_leader(
    new_cluster, clients, count, invisible
):
    """#7914, #7724, #3787: exactly the unacknowledged messages return. #8714, #9128: any node takes the calls."""
    cluster, listener = new_cluster(), Listener()
    leader, node, other = leader_and_followers(cluster)
    producer, roaming = clients.producer([node], "pushed"), clients.producer(cluster.nodes, "pushed")
    consumer = clients.push([node], "pushed", "pushed", listener)
    create_topic(kafka_ports(cluster), "jobs", 4)
    old, new = clients.calls(leader), clients.calls(node)
    for start in range(0, count, 1000):
        assert old.send("jobs", *(b"%d" % n for n in range(start, start + 1000))).status.code == Code.OK
    producer.send(message("pushed", b"before"))
    wait_until(lambda: listener.seen, SECONDS, "the push consumer")
    due = time.time() + invisible
    taken = collect(lambda: old.receive("workers", "jobs", 1000, invisible=invisible), count)
    random.Random(1).shuffle(taken)
    half, step = count // 2, count // 20
    for start in range(0, half, step):
        if start == half // 2:
            leader.kill()
        some = receipts(taken[start : start + step])
        wait_until(lambda: new.ack("workers", "jobs", *some).status.code == Code.OK, SECONDS, "the acknowledgement")
    for one in (producer, roaming):
        one.send(message("pushed", b"after"))
    wait_until(lambda: bodies(listener.seen) == [b"before", b"after", b"after"], SECONDS, "the push consumer")
    again = collect(lambda: new.receive("workers", "jobs", wait=30), 1)
    assert time.time() >= due
    again += collect(lambda: new.receive("workers", "jobs", 1000), half - len(again)) + new.receive("workers", "jobs")
    assert sorted(bodies(again)) == sorted(bodies(taken[half:]))
    assert {one.system_properties.delivery_attempt for one in again} == {2}

    consumer.shutdown()
    other.kill()
    assert new.send("jobs", b"no majority").status.code == Code.HA_NOT_AVAILABLE
    wait_until(lambda: metric(node, "holdfast_rocketmq_grpc_connections") == 0, SECONDS, "the connections to end")
    with pytest.raises(grpc.RpcError, match="UNAVAILABLE"):
        clients.calls(node).call("Heartbeat")


def test_a_client_that_does_not_read_uses_up_no_deliveries(new_cluster, clients):
    cluster = new_cluster(nodes=1)
    node, calls = cluster.leader(), clients.calls(cluster.leader())
    calls.call("QueryRoute", topic={"name": "t"}, endpoints={"addresses": [{"host": "h", "port": 1}]})
    assert calls.receive("g", "t") == []
    request = service_pb2.ReceiveMessageRequest(
        group={"name": "g"}, message_queue={"topic": {"name": "t"}}, batch_size=1, invisible_duration={"seconds": 600}
    )
    stalled = http2.Client(node.rocketmq_port, window=0)
    for _ in range(40):
        stalled.start("ReceiveMessage", http2.prefixed(request.SerializeToString()))
    stalled.ping()
    for body in [bytes(4_000_000)] * 9 + [b"small"] * 3:
        assert calls.send("t", body).status.code == Code.OK
    wait_until(lambda: metric(node, "holdfast_subscriptions_delivered_total") >= 12, SECONDS, "all deliveries")
    assert calls.receive("g", "t") == [] and metric(node, "holdfast_subscriptions_redelivered_total") == 0


def test_bad_requests_get_clear_errors_and_the_connection_goes_on(cluster, name, clients):
    calls = clients.calls(follower(cluster))
    whole = service_pb2.SendMessageRequest(
        messages=[{"topic": {"name": name}, "body": b"x", "system_properties": {"message_id": "1"}}]
    ).SerializeToString()
    # Field 1 in field 1, 20,000 deep; each length takes three bytes.
    nested = b"".join(bytes([10, n & 127 | 128, n >> 7 & 127 | 128, n >> 14]) for n in range(80_000, -1, -4))
    cut = [whole[:size] for size in range(len(whole))]
    for data in (*cut, b"\x0b" * 100_000, b"\x08\x00" * 100_000, b"\x0a" + b"\xff" * 9 + b"\x01"):
        assert calls.call("SendMessage", data).status.code == Code.BAD_REQUEST
    for method in ("SendMessage", "QueryRoute", "ReceiveMessage", "AckMessage", "EndTransaction"):
        assert calls.call(method, nested).status.code // 100 == 400
    too_long = calls.postpone(name, name, "receipt", 1 << 62)
    for response, code in [
        (calls.send("a|b", b"x"), Code.ILLEGAL_TOPIC),
        (calls.send("missing", b"x"), Code.TOPIC_NOT_FOUND),
        (calls.send(name, bytes((4 << 20) + 1)), Code.MESSAGE_BODY_TOO_LARGE),
        (calls.send(name, gzip.compress(bytes(5 << 20)), body_encoding=GZIP), Code.BAD_REQUEST),
        (calls.send(name, b"x", properties={"TRAN_MSG": "true"}), Code.ILLEGAL_MESSAGE_PROPERTY_KEY),
        (calls.send(name, b"x", tag="a\x02DELAY\x011"), Code.ILLEGAL_MESSAGE_PROPERTY_KEY),
        (calls.send(name, b"x", properties={"hf.rocketmq": "x"}), Code.BAD_REQUEST),
        (calls.send(name, b"x", b"y", message_type=TRANSACTION), Code.BAD_REQUEST),
        (calls.send(name, b"x", priority=1), Code.UNSUPPORTED),
        (calls.send(name, b"x", delivery_timestamp={"seconds": 1 << 62}), Code.ILLEGAL_DELIVERY_TIME),
        (calls.call("Heartbeat", bytes(1 << 20)), Code.PAYLOAD_TOO_LARGE),
        (
            calls.call("EndTransaction", topic={"name": name}, transaction_id=f"{2**63 - 1}:0", resolution=ROLLBACK),
            Code.INVALID_TRANSACTION_ID,
        ),
        (
            next(calls.begin_receive(name, name, filter_expression={"type": SQL, "expression": "(" * 4000})),
            Code.ILLEGAL_FILTER_EXPRESSION,
        ),
        (too_long, Code.ILLEGAL_INVISIBLE_TIME),
    ]:
        assert response.status.code == code, response
    assert too_long.receipt_handle == "receipt"
    for codec in (gzip, zlib):
        calls.send(name, codec.compress(bytes(100_000)), body_encoding=GZIP)
    calls.send(name, bytes(100_000), bytes(100_000))
    assert bodies(collect(lambda: calls.receive(name, name), 4)) == [bytes(100_000)] * 4


def test_authentication_permissions_and_quotas_hold(new_cluster, clients):
    cluster = new_cluster(nodes=1, serve_options=("--authorization", "true", "--super-users", "User:ANONYMOUS"))
    node, keys = cluster.node(1), {user: (user, f"secret-of-{user}") for user in ("alice", "bob")}
    create_topic(kafka_ports(cluster), "orders", 1)
    for user, secret in keys.values():
        tool(cluster, "user", "set", user, stdin="password\n")
        holdfast(cluster, "user", "set-key", user, "--admin", cluster.admin, given=secret + "\n")
    allow(cluster, "--user", "alice", "--operation", "write", "--topic", "orders")
    allow(cluster, "--user", "bob", "--operation", "read", "--topic", "orders")
    allow(cluster, "--user", "bob", "--operation", "read", "--group", "bob")
    for wrong in (
        (),
        (("alice", "guess"),),
        (("nobody", "no such user"),),
        (keys["alice"], "aliceorders12345"),
        (keys["alice"], "20200101T000000Z"),
    ):
        assert clients.calls(node, *wrong).send("orders", b"forbidden").status.code == Code.UNAUTHORIZED
    clients.producer([node], "orders", credentials=keys["alice"]).send(message("orders", b"allowed"))
    consumer = clients.simple([node], "bob", "orders", credentials=keys["bob"])
    [got] = collect(lambda: consumer.receive(32, 600), 1)
    alice, bob = (clients.calls(node, key) for key in keys.values())
    refused = [
        bob.send("orders", b"x"),
        next(bob.begin_receive("carol", "orders")),
        alice.send("%DLQ%bob", b"x"),
        next(bob.begin_receive("bob", "other")),
        alice.ack("bob", "orders", got.receipt_handle),
        alice.postpone("bob", "orders", got.receipt_handle, 0),
        alice.call("QueryRoute", topic={"name": "new"}),
        bob.call("EndTransaction", topic={"name": "orders"}),
        alice.call("Heartbeat", group={"name": "bob"}),
    ]
    assert [one.status.code for one in refused] == [Code.FORBIDDEN] * len(refused)

    for user, quota in (("alice", "producer_byte_rate=20000"), ("bob", "consumer_byte_rate=20000")):
        holdfast(cluster, "quota", "set", "--user", user, quota, "--bootstrap", node.bootstrap)
    alice.send("orders", bytes(205_000))
    assert len(bob.receive("bob", "orders", wait=30)) == 1
    assert metric(node, "holdfast_kafka_throttled_requests_total") == 2
    waiting = bob.begin_receive("bob", "orders", wait=50)
    wait_until(lambda: metric(node, "holdfast_rocketmq_grpc_receives"), SECONDS, "the call to wait")
    holdfast(cluster, "user", "delete-key", "bob", "--admin", cluster.admin)
    with pytest.raises(grpc.RpcError):
        next(waiting)
