"""Writes records to a spool, and reads them from the spool or its cluster."""

import time

import confluent_kafka
from confluent_kafka import KafkaError, TopicPartition

SECONDS = 120


class Writer:
    """An idempotent producer. `flush` checks that every record was acknowledged."""

    def __init__(self, target, **settings):
        self.errors = []
        self.client = confluent_kafka.Producer(
            {
                "bootstrap.servers": target.bootstrap,
                "enable.idempotence": True,
                "log_level": 0,
                "linger.ms": 2,
                "reconnect.backoff.max.ms": 200,
                "queue.buffering.max.messages": 200_000,
                **settings,
            }
        )

    def send(self, topic, value, key=None, **fields):
        self.client.produce(
            topic, value, key, **fields, on_delivery=lambda error, _: error and self.errors.append(error)
        )

    def flush(self):
        assert self.client.flush(SECONDS) == 0 and not self.errors, self.errors[:3]


def write(target, topic, values, **settings):
    writer = Writer(target, **settings)
    for value in values:
        writer.send(topic, value, partition=0)
    writer.flush()


def read(source, topic):
    """All committed records of a topic, partition by partition."""
    consumer = confluent_kafka.Consumer(
        {
            "bootstrap.servers": source.bootstrap,
            "group.id": "reader",
            "enable.auto.commit": False,
            "log_level": 0,
            "enable.partition.eof": True,
            "check.crcs": True,
            "fetch.wait.max.ms": 10,
        }
    )
    unread = set(consumer.list_topics(topic, SECONDS).topics[topic].partitions)
    consumer.assign([TopicPartition(topic, number, confluent_kafka.OFFSET_BEGINNING) for number in unread])
    found, deadline = [], time.monotonic() + SECONDS
    while unread:
        assert time.monotonic() < deadline
        for message in consumer.consume(10_000, 0.02):
            if message.error() is None:
                found.append(message)
            elif message.error().code() == KafkaError._PARTITION_EOF:
                unread.discard(message.partition())
    consumer.close()
    return sorted(found, key=lambda message: message.partition())


def values(source, topic):
    return [message.value() for message in read(source, topic)]


def numbered(first, count):
    return [b"%d" % number for number in range(first, first + count)]


def restart(one, *options, to=None):
    one.kill()
    one.options += map(str, options)
    one.to = to or one.to
    one.start()
