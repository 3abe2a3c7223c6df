"""RocketMQ's two Python packages, unmodified, at a follower."""

import time

import pytest

from clusters import follower
from nodes import wait_until
from remoting import Connection
from rocketmq_clients import PACKAGES, SECONDS, bodies

pytestmark = pytest.mark.slow


def committed(node, group, topic, partitions=4):
    """Sum of a group's offsets."""
    with Connection(node.rocketmq_port) as raw:
        return sum(raw.offset(group, topic, partition).ok().number("offset") for partition in range(partitions))


@pytest.mark.parametrize("package", PACKAGES)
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
    wait_until(lambda: committed(node, group, topic) == 20, SECONDS, "the group's offsets")
    producer.send(topic, *texts[20:])
    assert sorted(bodies(rocketmq.consumer(package, node, group, topic).wait(10))) == texts[20:]
