"""A message for many queues is stored once."""

import pytest

from amqp_client import bodies
from clusters import kafka_ports, metric
from test_amqp_and_kafka import read
from wire import leader_port


@pytest.mark.parametrize("count, exclusive, size", [(3, False, 12 << 20), (40, False, 1 << 20), (400, True, 100_000)])
def test_the_size_limit_is_for_the_message_not_for_its_copies(amqp, cluster, count, exclusive, size):
    exchange = amqp.exchange("fanout")
    queues = [amqp.bound_queue(exchange, exclusive=exclusive) for _ in range(count)]
    before = metric(cluster.leader(), "holdfast_shared_bytes_total")
    amqp.publish("", bytes(size), exchange=exchange)
    assert metric(cluster.leader(), "holdfast_shared_bytes_total") - before >= (count - 1) * size
    for queue in (queues[0], queues[-1]):
        assert bodies(amqp.drain(queue)) == [bytes(size)]


def test_kafka_clients_see_the_offsets_of_each_queue(amqp, cluster):
    exchange = amqp.exchange("fanout")
    first, second = amqp.bound_queue(exchange), amqp.bound_queue(exchange)
    amqp.publish(second, b"own")
    amqp.publish("", b"a", b"b", exchange=exchange)
    for queue, values in ((first, [b"a", b"b"]), (second, [b"own", b"a", b"b"])):
        for port in kafka_ports(cluster):
            leader_port([port], queue)
        assert [(one.offset(), one.value()) for one in read(cluster, queue, len(values))] == list(enumerate(values))
