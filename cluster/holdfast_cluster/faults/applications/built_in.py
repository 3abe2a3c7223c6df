"""The built-in producer and consumer. Kafka's protocol reaches RocketMQ's topics and AMQP's queues, too."""

import itertools
import os
import sys
import threading
import time
from contextlib import suppress

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from holdfast_cluster.faults.applications.contract import QUEUE, TOPIC, id_pattern

SEND_INTERVAL, MAX_IN_FLIGHT = 0.1, 10


def watch_partitions(settings: dict, partitions: set[tuple[str, int]]) -> None:
    """Keeps adding the cluster's partitions, because the application may declare its queue at any time."""
    admin = AdminClient(settings)
    while True:
        with suppress(KafkaException):  # The cluster may be down.
            for name, topic in admin.list_topics(timeout=5).topics.items():
                partitions.update([(name, number) for number in topic.partitions])
        time.sleep(0.5)


def report_delivery(error: KafkaError | None, record: Message) -> None:
    if error is None and (value := record.value()):
        print(value.decode())


def produce(settings: dict, partitions: set[tuple[str, int]]) -> None:
    """Sends at least once, without idempotence. A lost ack therefore gives the consumer a duplicate."""
    # A topic that is created in place of a deleted queue would keep the consumer from declaring the queue again.
    producer = Producer({**settings, "acks": "all", "message.timeout.ms": 0, "allow.auto.create.topics": False})
    for number in itertools.count():
        if len(producer) < MAX_IN_FLIGHT:
            producer.produce(
                QUEUE if (QUEUE, 0) in partitions else TOPIC,
                f"{os.environ['ID_PREFIX']}{number}",
                on_delivery=report_delivery,
            )
        time.sleep(SEND_INTERVAL)
        producer.poll(0)


def consume(settings: dict, partitions: set[tuple[str, int]]) -> None:
    consumer = Consumer(
        {**settings, "group.id": "built-in", "enable.auto.commit": False, "auto.offset.reset": "earliest"}
    )
    assigned: set[tuple[str, int]] = set()
    while True:
        if added := partitions - assigned:
            consumer.incremental_assign([TopicPartition(name, number, OFFSET_BEGINNING) for name, number in added])
            assigned |= added
        if (record := consumer.poll(0.2)) is not None and not record.error():
            parts = [
                record.key(),
                record.value(),
                *(value for name, value in record.headers() or [] if not name.startswith("hf.")),
            ]
            for found in set(id_pattern().findall(b" ".join(part for part in parts if isinstance(part, bytes)))):
                print(found.decode())


def main(role: str) -> None:
    settings = {
        "bootstrap.servers": os.environ["KAFKA_BROKERS"],
        "socket.timeout.ms": 5000,
        "reconnect.backoff.max.ms": 500,
        "log_level": 2,
    }
    partitions: set[tuple[str, int]] = set()
    threading.Thread(target=watch_partitions, args=(settings, partitions), daemon=True).start()
    {"producer": produce, "consumer": consume}[role](settings, partitions)


if __name__ == "__main__":
    main(sys.argv[1])
