"""Lookup of records by their timestamps, with unmodified clients."""

import confluent_kafka
import kafka
import pytest
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient, OffsetSpec

from holdfast_cluster.testing.clients import CODECS

SECONDS = 60
# Timestamps of the records, batch by batch.
TIMES = [[5, 2, 9, 4], [20, 30, 10], [30, 7]]
ALL = [time for batch in TIMES for time in batch]


def write(bootstrap, topic, codec):
    producer = confluent_kafka.Producer(
        {"bootstrap.servers": bootstrap, "compression.type": codec, "linger.ms": 200_000}
    )
    for batch in TIMES:
        for time in batch:
            producer.produce(topic, b"value" * 40, timestamp=time, partition=0)
        # Waits until the partition is known, so that the records form one batch. `flush` then sends it at once.
        producer.list_topics(topic, SECONDS)
        assert producer.flush(SECONDS) == 0


def first_since(time):
    """Offset of the first record with this timestamp or a later one, or None."""
    return next((offset for offset, other in enumerate(ALL) if other >= time), None)


@pytest.mark.slow
@pytest.mark.parametrize("codec", CODECS)
def test_the_first_record_since_a_time_is_found(cluster, topic, codec):
    name = topic()
    write(cluster.bootstrap, name, codec)
    consumer = confluent_kafka.Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "times"})
    other = kafka.KafkaConsumer(bootstrap_servers=cluster.bootstrap)
    for time in range(1, 32):
        expected = first_since(time)
        found = consumer.offsets_for_times([TopicPartition(name, 0, time)], SECONDS)[0].offset
        assert found == (confluent_kafka.OFFSET_END if expected is None else expected), time
        partition = kafka.TopicPartition(name, 0)
        found = other.offsets_for_times({partition: time})[partition]
        assert (found and (found.offset, found.timestamp)) == (
            None if expected is None else (expected, ALL[expected])
        ), time
    consumer.close()
    other.close()
    partition = TopicPartition(name, 0)
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    newest = admin.list_offsets({partition: OffsetSpec.max_timestamp()})[partition].result(SECONDS)
    assert (newest.offset, newest.timestamp) == (5, 30)
