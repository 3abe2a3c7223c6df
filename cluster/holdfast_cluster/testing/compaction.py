"""Writes and reads compacted topics, and predicts what they keep."""

import time

import confluent_kafka

SECONDS = 90
QUICK = ["--rewrite-check-ms", "200"]
EAGER = {
    "cleanup.policy": "compact",
    "min.cleanable.dirty.ratio": "0.01",
    "delete.retention.ms": "0",
    "segment.ms": "1",
}


def read(bootstrap, topic, **options):
    """All records up to the end that the topic has now, as (offset, key, value)."""
    consumer = confluent_kafka.Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": "reader",
            "check.crcs": True,
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            **options,
        }
    )
    partition = confluent_kafka.TopicPartition(topic, 0, 0)
    consumer.assign([partition])
    end = consumer.get_watermark_offsets(partition, SECONDS)[1]
    found, deadline = [], time.monotonic() + SECONDS
    while time.monotonic() < deadline:
        if found and found[-1][0] >= end - 1:
            consumer.close()
            return found
        message = consumer.poll(1)
        if message is None:
            continue
        if message.error():
            if message.error().code() == confluent_kafka.KafkaError._PARTITION_EOF:
                consumer.close()
                return found
            continue
        found.append((message.offset(), message.key(), message.value()))
    raise AssertionError(f"no end of {topic} after {len(found)} records")


def latest(pairs):
    """Records that a compacted topic keeps of the written (key, value) pairs, as (offset, key, value)."""
    last = {key: offset for offset, (key, _) in enumerate(pairs)}
    return [
        (offset, key, value) for offset, (key, value) in enumerate(pairs) if last[key] == offset and value is not None
    ]


def produce_as_one_batch(bootstrap, topic, pairs, codec):
    """Writes all pairs as one batch. Returns the error code of each record, or None."""
    producer = confluent_kafka.Producer(
        {"bootstrap.servers": bootstrap, "linger.ms": 200_000, "compression.type": codec}
    )
    codes = {}
    for number, (key, value) in enumerate(pairs):
        producer.produce(
            topic,
            value,
            key,
            on_delivery=lambda error, _, number=number: codes.update({number: None if error is None else error.code()}),
        )
    # Waits until the partition is known. Before that, records could be sent in several batches.
    producer.list_topics(topic, SECONDS)
    # `flush` sends the batch at once, whatever linger.ms is.
    assert producer.flush(SECONDS) == 0
    return [codes[number] for number in range(len(pairs))]


def overwritten(rounds, keys=50, size=200):
    return [
        (b"key %d" % key, b"round %d of %d " % (number, key) + b"v" * size)
        for number in range(rounds)
        for key in range(keys)
    ]
