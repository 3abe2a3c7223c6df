"""Unsafe: the offset is committed before the work, so a crash during the work loses the record."""

import os

from confluent_kafka import Consumer

settings = {
    "bootstrap.servers": os.environ["KAFKA_BROKERS"],
    "group.id": "shipping",
    "enable.auto.commit": False,
    "auto.offset.reset": "earliest",
    "session.timeout.ms": 10_000,  # A crashed member keeps its partitions for this long.
}
consumer = Consumer(settings)
consumer.subscribe([os.environ["TOPIC"]])

while True:
    record = consumer.poll(1)
    if record is None or record.error():
        continue
    consumer.commit(record, asynchronous=False)
    print(record.value().decode())  # The work.
