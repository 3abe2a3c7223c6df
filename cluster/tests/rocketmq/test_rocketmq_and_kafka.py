"""Kafka clients and RocketMQ clients use the same topics."""

import time

import confluent_kafka
import pytest

from holdfast_cluster.history import QUIET
from holdfast_cluster.testing.clusters import follower
from holdfast_cluster.testing.rocketmq_clients import PACKAGES, SECONDS, numbered
from holdfast_cluster.waiting import wait_until

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("package", PACKAGES)
def test_body_key_headers_and_time_are_the_same_in_both_protocols(package, cluster, topic, rocketmq):
    node, name = follower(cluster), topic(1)
    consumer = rocketmq.consumer(package, node, name, name, tags="paid", properties=["colour"])
    large = " ".join(numbered(1000))
    rocketmq.producer(package, node).send(name, large, keys="order-1", tags="paid", properties={"colour": "grün"})
    created_ms = int(time.time() * 1000) - 60_000
    writer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "compression.type": "zstd", **QUIET})
    for tag in ("unpaid", "paid"):
        writer.produce(
            name, f"from Kafka, {tag}" * 20, "order-2", timestamp=created_ms, headers={"TAGS": tag, "colour": "blau"}
        )
    assert writer.flush(SECONDS) == 0

    first, second = sorted(consumer.wait(2), key=lambda one: one.offset)
    assert (second.body, second.keys, second.offset) == ("from Kafka, paid" * 20, "order-2", 2)
    assert (second.properties, second.born_ms, second.stored_ms) == ({"colour": "blau"}, created_ms, created_ms)

    reader = confluent_kafka.Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "reader", **QUIET})
    reader.assign([confluent_kafka.TopicPartition(name, 0, 0)])
    record = wait_until(lambda: reader.poll(1), SECONDS, "the record")
    reader.close()
    assert (record.value(), record.key(), record.timestamp()[1]) == (large.encode(), b"order-1", first.stored_ms)
    assert {"TAGS": b"paid", "colour": "grün".encode()}.items() <= dict(record.headers()).items()


@pytest.mark.parametrize("package", PACKAGES)
def test_a_trace_header_survives_the_way_through_all_protocols(package, cluster, topic, rocketmq, amqp):
    """RocketMQ sends to a queue, AMQP rejects, and a Kafka client copies the dead letter to RocketMQ's topic."""
    node, name, trace = cluster.leader(), topic(1), {"traceparent": "00-1"}
    queue, dead = amqp.queue_with_dead_letters()
    consumer = rocketmq.consumer(package, node, name, name, properties=list(trace))
    rocketmq.producer(package, node).send(queue, "order", properties=trace)
    message = amqp.take(queue)
    assert trace.items() <= message.headers.items()
    amqp.channel.basic_reject(message.tag, requeue=False)
    reader = confluent_kafka.Consumer({"bootstrap.servers": node.bootstrap, "group.id": "reader", **QUIET})
    reader.assign([confluent_kafka.TopicPartition(dead, 0, 0)])
    record = wait_until(lambda: reader.poll(1), SECONDS, "the dead letter")
    reader.close()
    writer = confluent_kafka.Producer({"bootstrap.servers": node.bootstrap, **QUIET})
    writer.produce(name, record.value(), headers=record.headers())
    assert writer.flush(SECONDS) == 0
    assert consumer.wait(1)[0].properties == trace
