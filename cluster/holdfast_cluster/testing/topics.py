"""Creates, configures, writes and reads Kafka topics."""

import confluent_kafka
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic

from holdfast_cluster.testing.clusters import kafka_ports, wait_applied
from holdfast_cluster.wire import NO_ERROR, batch, produce_to_leader

SECONDS = 60


def create(admin, name, partitions=1, **options):
    (future,) = admin.create_topics([NewTopic(name, partitions, **options)]).values()
    future.result(SECONDS)


def configure(admin, name, **settings):
    resource = ConfigResource(
        ConfigResource.Type.TOPIC,
        name,
        incremental_configs=[
            ConfigEntry(key.replace("_", "."), value, incremental_operation=AlterConfigOpType.SET)
            for key, value in settings.items()
        ],
    )
    (future,) = admin.incremental_alter_configs([resource]).values()
    future.result(SECONDS)


def produce(cluster, topic, value, **options):
    """Writes a record. Returns the error code, or None."""
    outcome = []
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "message.max.bytes": 8_000_000})
    producer.produce(topic, value, on_delivery=lambda error, _: outcome.append(error and error.code()), **options)
    assert producer.flush(SECONDS) == 0
    return outcome[0]


def read_first(cluster, topic, count):
    reader = confluent_kafka.Consumer(
        {
            "bootstrap.servers": cluster.leader().bootstrap,
            "group.id": "reader",
            "check.crcs": True,
            "enable.auto.commit": False,
            "fetch.wait.max.ms": 10,
        }
    )
    reader.assign([TopicPartition(topic, 0, confluent_kafka.OFFSET_BEGINNING)])
    found = reader.consume(count, SECONDS)
    reader.close()
    assert [record.error() for record in found] == [None] * count
    return found


def write_batch(cluster, topic, partition, records):
    assert produce_to_leader(kafka_ports(cluster), topic, partition, records)[0] == NO_ERROR


def fill(cluster, topic, count, partition=0, size=1, **options):
    """Writes one batch of `count` values of `size` bytes, and waits until all running nodes have applied it."""
    write_batch(cluster, topic, partition, batch([b"x" * size] * count, **options))
    wait_applied(cluster)
