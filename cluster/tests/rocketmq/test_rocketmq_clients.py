"""RocketMQ's two Python packages, unmodified, at a follower."""

import time
from collections import Counter

import pytest

from holdfast_cluster.remoting import Connection
from holdfast_cluster.testing.clusters import follower, kafka_ports, leader_and_followers, wait_applied
from holdfast_cluster.testing.rocketmq_clients import (
    CHECKS,
    NEW,
    OLD,
    PACKAGES,
    QUICK_TIMERS,
    SECONDS,
    bodies,
    committed,
    numbered,
    stored,
    wait_division,
    wait_route,
)
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import create_topic

pytestmark = pytest.mark.slow
PARKED = "TRANS_CHECK_MAX_TIME_TOPIC"


@pytest.mark.parametrize("package", PACKAGES)
@pytest.mark.essential
def test_a_package_sends_and_consumes_at_a_follower(package, cluster, rocketmq):
    """The first send makes the topic. The group gets old and new messages, and continues at its offsets."""
    node, topic, group = follower(cluster), f"first-{package}", f"first-readers-{package}"
    texts, began_ms = [f"message {number} ü" for number in range(30)], int(time.time() * 1000)
    details = {"tags": "paid", "keys": "order-7 shop-2", "properties": {"colour": "grün"}}
    producer = rocketmq.producer(package, node)
    offsets = producer.send(topic, *texts[:10], **details)
    consumer = rocketmq.consumer(package, node, group, topic, properties=["colour"])
    consumer.wait(10)
    offsets += producer.send(topic, *texts[10:20], **details)
    got = consumer.wait(20)
    assert sorted((one.body, one.offset) for one in got) == sorted(zip(texts, offsets))
    assert {one.partition for one in got} == {0, 1, 2, 3} and len({one.id for one in got}) == 20
    for one in got:
        assert (one.topic, one.retries) == (topic, 0) and details.items() <= vars(one).items()
        assert began_ms <= one.born_ms <= one.stored_ms <= one.seen_ms

    consumer.call("shutdown")
    wait_until(lambda: committed(node, group, topic, 4) == 20, SECONDS, "the group's offsets")
    producer.send(topic, *texts[20:])
    assert sorted(bodies(rocketmq.consumer(package, node, group, topic).wait(10))) == texts[20:]


@pytest.mark.parametrize("package", PACKAGES)
def test_oneway_compressed_and_delayed_messages_arrive(package, cluster, topic, rocketmq):
    node, name = follower(cluster), topic(2)
    producer = rocketmq.producer(package, node, max_message_size=1 << 20)
    consumer = rocketmq.consumer(package, node, name, name)
    # The packages compress bodies from 4 KiB on.
    large = " ".join(numbered(50_000))
    producer.send(name, "delayed", level=2, tags="late", keys="k")
    producer.send(name, large)
    # The C++ library drops a oneway message while another of its threads looks up a connection, as at its start.
    consumer.wait(2)
    producer.send(name, "oneway", method="send_oneway")
    got = {one.body: one for one in consumer.wait(3)}
    assert set(got) == {"delayed", "oneway", large}
    delayed = got["delayed"]
    assert (delayed.topic, delayed.tags, delayed.keys) == (name, "late", "k")
    assert delayed.seen_ms - delayed.born_ms >= 2000


def test_async_and_batch_sends_reach_a_pull_consumer(cluster, topic, rocketmq):
    node, name = follower(cluster), topic(2)
    producer, consumer = rocketmq.producer(OLD, node), rocketmq.pull_consumer(node, name)
    batch, singles = numbered(40, "batch"), numbered(40, "async")
    assert producer.call("send_batch", name, batch, tags="many")[::2] == [0, 0]
    # These pulls do not wait, and the follower serves them from its own log.
    wait_applied(cluster)
    got = consumer.call("pull", name, "many")
    assert [(one["body"], one["offset"]) for one in got] == list(zip(batch, range(40)))
    assert len({one["partition"] for one in got}) == 1 and len({one["id"] for one in got}) == 40
    producer.call("send_async", name, singles)
    assert [one.outcome for one in producer.wait(40)] == [0] * 40, "each callback gets SEND_OK"
    wait_applied(cluster)
    assert sorted(one["body"] for one in consumer.call("pull", name)) == singles


@pytest.mark.parametrize("package", PACKAGES)
def test_an_orderly_consumer_gets_each_key_in_order(package, cluster, topic, rocketmq):
    node, name = follower(cluster), topic(4)
    texts = {key: numbered(10, f"key {key}") for key in range(8)}
    stubborn = texts[3][4]
    consumer = rocketmq.consumer(package, node, name, name, orderly=True, failures={stubborn: 1})
    producer = rocketmq.producer(package, node, **({"orderly": True} if package == NEW else {}))
    for key, some in texts.items():
        if package == NEW:
            producer.send(name, *some, method="send_orderly_with_sharding_key", argument=str(key))
        else:
            producer.send(name, *some, method="send_oneway_orderly" if key % 2 else "send_orderly", argument=key)
    if package == NEW:
        texts[3].insert(4, stubborn)
    got = consumer.wait_for(*sum(texts.values(), []))
    for key, some in texts.items():
        own = [one for one in got if one.body.startswith(f"key {key}")]
        assert bodies(own) == some and len({one.partition for one in own}) == 1
        assert package == NEW or own[0].partition == key % 4


@pytest.mark.parametrize("package", PACKAGES)
def test_each_broadcasting_consumer_gets_all_messages_with_its_tags(package, cluster, topic, rocketmq):
    """A broadcasting consumer starts at the end of each partition, so probes show when it has started."""
    (_, first, second), name = leader_and_followers(cluster), topic(1)
    consumers = [
        rocketmq.consumer(package, node, name, name, broadcasting=True, tags="red || blue") for node in (first, second)
    ]
    with Connection(first.rocketmq_port) as raw:
        wait_until(
            lambda: raw.send(name, b"probe ", 0, {"TAGS": "red"}).ok() and all(one.events for one in consumers),
            SECONDS,
            "both consumers",
        )
        for tag in ("red", "green", None, "redder", "blue"):
            raw.send(name, str(tag).encode(), 0, tag and {"TAGS": tag}).ok()
    for consumer in consumers:
        assert sorted(bodies(consumer.wait_for("red", "blue"))) == ["blue", "red"]


def test_consumers_at_two_nodes_divide_the_partitions_and_take_them_over(cluster, topic, rocketmq):
    (leader, first, second), name = leader_and_followers(cluster), topic(4)
    staying = rocketmq.consumer(NEW, first, name, name)
    wait_division(leader, name, 4, staying)
    leaving = rocketmq.consumer(OLD, second, name, name)
    assert sorted(wait_division(leader, name, 4, staying, leaving)) == [[0, 1], [2, 3]]
    leaving.kill()
    assert wait_division(leader, name, 4, staying) == [[0, 1, 2, 3]]


@pytest.mark.slow(seconds=25)
def test_a_failed_message_returns_16_times_and_then_is_a_dead_letter(cluster, topic, rocketmq):
    """The package returns all messages of a pull if one fails. So there is one message, and three groups."""
    node, name = follower(cluster), topic(2)
    consumers = {
        count: rocketmq.consumer(NEW, node, group, name, failures={"poison": failures}, properties=["colour"])
        for group, failures, count in ((name, 99, 17), (f"{name}-twice", 2, 3), (f"{name}-never", 0, 1))
    }
    details = {"tags": "t", "keys": "k", "properties": {"colour": "red"}}
    rocketmq.producer(NEW, node).send(name, "poison", **details)
    for count, consumer in consumers.items():
        for so_far in range(1, count + 1):
            got = consumer.wait(so_far)
        assert [one.retries for one in got] == list(range(count))
        assert all(later.seen_ms - earlier.seen_ms >= 999 for earlier, later in zip(got, got[1:]))
        assert all(one.topic == name and details.items() <= vars(one).items() for one in got)
    wait_route(node, f"%DLQ%{name}")
    [dead] = rocketmq.consumer(OLD, node, f"{name}-operators", f"%DLQ%{name}", properties=["RETRY_TOPIC"]).wait(1)
    assert (dead.body, dead.properties) == ("poison", {"RETRY_TOPIC": name})
    assert all(len(consumer.events) == count for count, consumer in consumers.items())


def test_transactions_end_by_the_producer_by_a_check_or_are_parked(new_cluster, rocketmq):
    """A parked message raises an alarm, so the test has a cluster of its own."""
    cluster, name = new_cluster(serve_options=QUICK_TIMERS), "orders"
    create_topic(kafka_ports(cluster), name, 1)
    node = follower(cluster)
    checks = {"checked commit": ["UNKNOWN", "COMMIT"], "checked rollback": ["ROLLBACK"]}
    producer, never = rocketmq.producer(NEW, node, name, checks=checks), "never known"
    for body in (never, *checks):
        producer.call("send_in_transaction", name, body, "UNKNOWN", tags="t")
    for outcome in ("ROLLBACK", "COMMIT"):
        producer.call("send_in_transaction", name, outcome, outcome, tags="t")
    wait_route(node, PARKED)
    wait_until(lambda: never.encode() in bodies(stored(node, PARKED)), SECONDS, "the parked message")
    assert sorted((one.body, one.properties["TAGS"]) for one in stored(node, name)) == [
        (b"COMMIT", "t"),
        (b"checked commit", "t"),
    ]
    # A busy machine can delay an end until a further check has begun.
    wait_until(lambda: bodies(producer.events).count(never) >= CHECKS, SECONDS, "the last check")
    checked = Counter(bodies(producer.events))
    assert checked[never] == CHECKS and checked["checked commit"] >= 2 and checked["checked rollback"] >= 1
    assert {(one.topic, one.tags) for one in producer.events} == {(name, "t")}
