"""A message for many queues is stored once."""

from contextlib import suppress

import pytest
from pika.exceptions import NackError

from holdfast_cluster.testing.amqp_client import bodies, refused
from holdfast_cluster.testing.clusters import kafka_ports, metric
from holdfast_cluster.testing.topics import read_first
from holdfast_cluster.wire import leader_port


@pytest.mark.parametrize("count, exclusive, size", [(3, False, 12 << 20), (40, False, 1 << 20), (400, True, 100_000)])
@pytest.mark.slow
def test_the_size_limit_is_for_the_message_not_for_its_copies(amqp, cluster, count, exclusive, size):
    exchange = amqp.exchange("fanout")
    queues = [amqp.bound_queue(exchange, exclusive=exclusive) for _ in range(count)]
    before = metric(cluster.leader(), "holdfast_shared_bytes_total")
    amqp.publish("", bytes(size), exchange=exchange)
    assert metric(cluster.leader(), "holdfast_shared_bytes_total") - before >= (count - 1) * size
    for queue in (queues[0], queues[-1]):
        assert bodies(amqp.drain(queue)) == [bytes(size)]


@pytest.mark.slow(seconds=15)
def test_byte_limits_count_messages_that_the_queues_have_not_read_yet(amqp):
    exchange = amqp.exchange("fanout")
    queues = [
        amqp.bound_queue(exchange, exclusive=True, max_length_bytes=2_500_000, overflow="reject-publish")
        for _ in range(250)
    ]
    for _ in range(8):
        with suppress(NackError):
            amqp.publish("", bytes(1_000_000), exchange=exchange)
    assert set(map(amqp.ready, queues)) == {2}


@pytest.mark.slow
def test_the_leaders_own_work_for_a_message_is_limited(amqp):
    exchange = amqp.exchange("fanout")
    for _ in range(40):
        amqp.bound_queue(exchange, exclusive=True, dead_letter_exchange="")
    amqp.publish("", bytes(1 << 20), exchange=exchange)
    with refused(406, "dead-letter exchange take"):
        amqp.publish("", bytes(8 << 20), exchange=exchange)


@pytest.mark.slow
def test_kafka_clients_see_the_offsets_of_each_queue(amqp, cluster):
    exchange = amqp.exchange("fanout")
    first, second = amqp.bound_queue(exchange), amqp.bound_queue(exchange)
    amqp.publish(second, b"own")
    amqp.publish("", b"a", b"b", exchange=exchange)
    for queue, values in ((first, [b"a", b"b"]), (second, [b"own", b"a", b"b"])):
        for port in kafka_ports(cluster):
            leader_port([port], queue)
        assert [(one.offset(), one.value()) for one in read_first(cluster, queue, len(values))] == list(
            enumerate(values)
        )
