"""Unmodified clients write with every codec that they have, and read back what they wrote."""

import itertools
import logging
import time

import confluent_kafka
import pytest
from confluent_kafka.admin import AdminClient, NewTopic
from kafka.record import MemoryRecords

from holdfast_cluster.testing.clients import CLIENTS, CODECS, records
from holdfast_cluster.testing.clusters import kafka_ports
from holdfast_cluster.wire import Connection, leader_port

PARTITIONS = 3
COUNT = 10_000


def check(found, pairs):
    """Checks that every record was read once, and that each partition has its records in order and without gaps."""
    assert sorted((key, value) for _, _, key, value in found) == sorted(pairs)
    for partition in range(PARTITIONS):
        mine = sorted(entry for entry in found if entry[0] == partition)
        assert [offset for _, offset, _, _ in mine] == list(range(len(mine)))
        numbers = [int(value.split(b" ")[0]) for _, _, _, value in mine]
        assert numbers == sorted(numbers)
    assert len({partition for partition, _, _, _ in found}) == PARTITIONS


def stored_codec(cluster, topic):
    """Codec of the first compressed batch that the broker has stored. Clients may leave a small batch uncompressed."""
    for partition in range(PARTITIONS):
        with Connection(leader_port(kafka_ports(cluster), topic, partition)) as connection:
            error, _, data = connection.fetch(topic, partition, 0, max_wait_ms=100)
        assert error == 0
        for stored in MemoryRecords(data):
            if stored.compression_type:
                return CODECS[stored.compression_type]
    return "none"


@pytest.mark.slow
@pytest.mark.parametrize("codec", CODECS)
@pytest.mark.parametrize("client", CLIENTS, ids=lambda client: client.name)
def test_clients_read_what_they_wrote(cluster, topic, client, codec):
    name, pairs = topic(PARTITIONS), records(COUNT)
    client.write(cluster.bootstrap, name, pairs, codec)
    check(client.read(cluster.bootstrap, name, PARTITIONS, COUNT), pairs)
    assert stored_codec(cluster, name) == codec


@pytest.mark.parametrize("client", CLIENTS, ids=lambda client: client.name)
@pytest.mark.slow
@pytest.mark.essential
def test_idempotent_producers_store_each_record_once(cluster, topic, client):
    name, pairs = topic(PARTITIONS), records(2000)
    client.write(cluster.bootstrap, name, pairs, idempotent=True)
    check(client.read(cluster.bootstrap, name, PARTITIONS, len(pairs)), pairs)


@pytest.mark.parametrize("writer, reader", list(itertools.permutations(CLIENTS, 2)), ids=lambda client: client.name)
@pytest.mark.slow
def test_clients_read_records_of_each_other(cluster, topic, writer, reader):
    name, pairs = topic(PARTITIONS), records(500)
    writer.write(cluster.bootstrap, name, pairs, "gzip")
    check(reader.read(cluster.bootstrap, name, PARTITIONS, len(pairs)), pairs)


@pytest.mark.slow
def test_a_topic_is_created_by_the_first_record(cluster):
    pairs = records(200)
    CLIENTS[0].write(cluster.bootstrap, "made-by-its-first-record", pairs)
    with Connection(kafka_ports(cluster)[0]) as connection:
        error, partitions = connection.metadata(["made-by-its-first-record"])["topics"]["made-by-its-first-record"]
    assert error == 0
    found = CLIENTS[0].read(cluster.bootstrap, "made-by-its-first-record", len(partitions), len(pairs))
    assert sorted((key, value) for _, _, key, value in found) == sorted(pairs)


class RequestLog(logging.Handler):
    """Collects the lines in which a librdkafka client logs the requests that it sends."""

    def __init__(self):
        super().__init__()
        self.requests = []
        self.logger = logging.Logger("librdkafka")
        self.logger.addHandler(self)

    def emit(self, record):
        if "Sent" in record.getMessage():
            self.requests.append(record.getMessage())


def test_a_consumer_that_fetches_by_id_follows_a_new_topic(cluster):
    """librdkafka fetches by the id of a topic. It must find the new id of the name, and see no old record again."""
    name, bootstrap, log = "deleted-under-its-reader", {"bootstrap.servers": cluster.bootstrap}, RequestLog()
    admin = AdminClient(bootstrap)

    def make(word, count):
        admin.create_topics([NewTopic(name, 1, 3)])[name].result()
        CLIENTS[1].write(cluster.bootstrap, name, [(b"k", b"%s %d" % (word, number)) for number in range(count)])

    make(b"old", 5)
    reader = confluent_kafka.Consumer(
        {**bootstrap, "group.id": name, "enable.auto.commit": False, "debug": "protocol"}, logger=log.logger
    )
    reader.assign([confluent_kafka.TopicPartition(name, 0, 0)])

    def read(count):
        found, deadline = [], time.monotonic() + 60
        while len(found) < count and time.monotonic() < deadline:
            message = reader.poll(0.2)
            if message is not None and not message.error():
                found.append((message.offset(), message.value()))
        return found

    assert read(5) == [(number, b"old %d" % number) for number in range(5)]
    # A fetch from the new topic would reset the offset as long as that topic is still empty.
    reader.pause(reader.assignment())
    admin.delete_topics([name])[name].result()
    make(b"new", 9)
    reader.resume(reader.assignment())
    assert read(4) == [(number, b"new %d" % number) for number in range(5, 9)]
    reader.close()
    assert any("FetchRequest (v16" in line for line in log.requests), log.requests[:20]


def test_a_consumer_with_a_small_receive_buffer_reads_everything(cluster, topic):
    """librdkafka closes the connection if a response is larger than it asked for, and then begins again."""
    name, partitions, count, size = topic(3), 3, 4, 900 * 1024
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap})
    for number in range(partitions * count):
        producer.produce(name, b"x" * size, partition=number % partitions)
        assert producer.flush(60) == 0
    consumer = confluent_kafka.Consumer(
        {
            "bootstrap.servers": cluster.bootstrap,
            "group.id": name,
            "enable.auto.commit": False,
            "fetch.max.bytes": 1_000_000,
            "receive.message.max.bytes": 1_000_512,
            "max.partition.fetch.bytes": 20_000_000,
        }
    )
    consumer.assign([confluent_kafka.TopicPartition(name, number, 0) for number in range(partitions)])
    found, deadline = [], time.monotonic() + 60
    while len(found) < partitions * count and time.monotonic() < deadline:
        found += [
            (message.partition(), message.offset()) for message in consumer.consume(1, 0.5) if not message.error()
        ]
    consumer.close()
    assert sorted(found) == [(number, offset) for number in range(partitions) for offset in range(count)]
