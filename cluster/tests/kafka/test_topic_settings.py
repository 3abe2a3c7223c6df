"""Effects of topic settings on unmodified clients, and creation of topics with settings."""

import asyncio
import os
import time

import aiokafka
import confluent_kafka
import kafka
import pytest
from confluent_kafka.admin import AdminClient
from kafka import errors as kafka_errors
from kafka.record import MemoryRecords

from holdfast_cluster.testing.clients import Confluent
from holdfast_cluster.testing.clusters import kafka_ports
from holdfast_cluster.testing.topics import configure, create, produce
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import Connection, leader_port

SECONDS = 60
MESSAGE_TOO_LARGE, INVALID_TIMESTAMP, INVALID_REPLICA_ASSIGNMENT, INVALID_CONFIG = 10, 32, 39, 40


@pytest.fixture
def admin(cluster):
    return AdminClient({"bootstrap.servers": cluster.bootstrap})


def refusal(admin, name, partitions=1, **options):
    with pytest.raises(confluent_kafka.KafkaException) as caught:
        create(admin, name, partitions, **options)
    return caught.value.args[0].code()


def records(cluster, topic, count):
    consumer = confluent_kafka.Consumer(
        {"bootstrap.servers": cluster.bootstrap, "group.id": "reader", "enable.auto.commit": False, "check.crcs": True}
    )
    consumer.assign([confluent_kafka.TopicPartition(topic, 0, 0)])
    found, deadline = [], time.monotonic() + SECONDS
    while len(found) < count and time.monotonic() < deadline:
        found += consumer.consume(count, 0.5)
    consumer.close()
    assert len(found) == count and all(message.error() is None for message in found)
    return found


@pytest.mark.slow
def test_records_above_max_message_bytes_are_refused(cluster, admin):
    create(admin, "sized", config={"max.message.bytes": "1000"})
    large = os.urandom(3_000_000)
    assert produce(cluster, "sized", large[:2000]) == MESSAGE_TOO_LARGE
    assert produce(cluster, "sized", large[:900]) is None
    configure(admin, "sized", max_message_bytes="4000000")
    assert produce(cluster, "sized", large) is None
    assert [len(message.value()) for message in records(cluster, "sized", 2)] == [900, 3_000_000]
    configure(admin, "sized", max_message_bytes="2000")
    producer = kafka.KafkaProducer(bootstrap_servers=cluster.bootstrap, max_request_size=8_000_000)
    with pytest.raises(kafka_errors.MessageSizeTooLargeError):
        producer.send("sized", large).get(SECONDS)
    producer.close(SECONDS)
    # The large record was stored before the limit changed, and can still be read.
    assert len(records(cluster, "sized", 2)[1].value()) == 3_000_000


def test_records_above_the_default_limit_are_refused(cluster, topic):
    name = topic()
    assert produce(cluster, name, os.urandom(1_100_000)) == MESSAGE_TOO_LARGE
    assert produce(cluster, name, os.urandom(1_000_000)) is None


def test_records_have_the_time_of_the_producer_or_of_the_leader(cluster, admin):
    create(admin, "stamped", config={"message.timestamp.type": "LogAppendTime"})
    began = int(time.time() * 1000)
    assert produce(cluster, "stamped", b"a", timestamp=1000) is None
    ended = time.time() * 1000
    configure(admin, "stamped", message_timestamp_type="CreateTime")
    assert produce(cluster, "stamped", b"b", timestamp=2000) is None
    first, second = (message.timestamp() for message in records(cluster, "stamped", 2))
    assert first[0] == confluent_kafka.TIMESTAMP_LOG_APPEND_TIME and began - 1000 <= first[1] <= ended + 1000
    assert second == (confluent_kafka.TIMESTAMP_CREATE_TIME, 2000)
    consumer = kafka.KafkaConsumer(
        "stamped", bootstrap_servers=cluster.bootstrap, auto_offset_reset="earliest", consumer_timeout_ms=SECONDS * 1000
    )
    seen = [next(consumer) for _ in range(2)]
    consumer.close()
    assert [(record.timestamp_type, record.timestamp) for record in seen] == [(1, first[1]), (0, 2000)]


def test_timestamps_too_far_away_are_refused(cluster, admin):
    hour = 3_600_000
    create(
        admin,
        "timely",
        config={"message.timestamp.after.max.ms": str(hour), "message.timestamp.before.max.ms": str(hour)},
    )
    now = int(time.time() * 1000)
    assert produce(cluster, "timely", b"late", timestamp=now - 2 * hour) == INVALID_TIMESTAMP
    assert produce(cluster, "timely", b"early", timestamp=now + 2 * hour) == INVALID_TIMESTAMP
    assert produce(cluster, "timely", b"good", timestamp=now - hour // 2) is None


def test_timestamps_in_microseconds_are_refused(cluster, topic):
    """KIP-1030: by default a timestamp may be one hour ahead."""
    name, now = topic(), time.time()
    assert produce(cluster, name, b"x", timestamp=int(now * 1_000_000)) == INVALID_TIMESTAMP
    assert produce(cluster, name, b"x", timestamp=int(now + 1800) * 1000) is None


async def send(bootstrap, topic, values):
    """Writes with an idempotent producer of aiokafka. Returns the name of the error of each record, or None."""
    outcomes = []
    async with aiokafka.AIOKafkaProducer(bootstrap_servers=bootstrap, enable_idempotence=True) as producer:
        for value in values:
            try:
                await asyncio.wait_for(producer.send_and_wait(topic, value), SECONDS)
                outcomes.append(None)
            except aiokafka.errors.KafkaError as error:
                outcomes.append(type(error).__name__)
    return outcomes


def test_an_idempotent_producer_goes_on_after_a_refused_first_record(cluster, admin):
    """KIP-360: the partition accepts the next record, although it has none of this producer yet."""
    create(admin, "small", config={"max.message.bytes": "1000"})
    outcomes = asyncio.run(send(cluster.bootstrap, "small", [b"x" * 2000, b"first", b"second"]))
    assert outcomes == ["MessageSizeTooLargeError", None, None]
    assert [message.value() for message in records(cluster, "small", 2)] == [b"first", b"second"]


def test_batches_stay_compressed_as_they_were_sent(cluster, admin):
    create(admin, "packed", config={"compression.type": "gzip"})
    Confluent().write(cluster.bootstrap, "packed", [(b"k", b"v" * 1000)] * 50, codec="lz4")
    with Connection(leader_port(kafka_ports(cluster), "packed")) as connection:
        data = connection.fetch("packed", 0, 0)[2]
    stored = next(MemoryRecords(data))
    assert stored.compression_type == stored.CODEC_LZ4


def test_chosen_replicas_have_no_effect(admin):
    """Every node has every partition, and one node leads all of them."""
    create(admin, "placed", 2, replica_assignment=[[3, 1], [2]])
    partitions = admin.list_topics("placed", timeout=SECONDS).topics["placed"].partitions
    assert len(partitions) == 2 and all(found.replicas == [1, 2, 3] for found in partitions.values())
    for assignment in [[1, 2, 7]], [[1, 1]]:
        assert refusal(admin, "misplaced", len(assignment), replica_assignment=assignment) == INVALID_REPLICA_ASSIGNMENT


def test_topics_with_wrong_settings_are_refused(admin):
    for config in {"no.such.setting": "1"}, {"retention.ms": "soon"}, {"max.message.bytes": "-1"}:
        assert refusal(admin, "misconfigured", config=config) == INVALID_CONFIG


def log_start(bootstrap, topic):
    consumer = confluent_kafka.Consumer({"bootstrap.servers": bootstrap, "group.id": "start"})
    try:
        return consumer.get_watermark_offsets(confluent_kafka.TopicPartition(topic, 0), SECONDS)[0]
    finally:
        consumer.close()


@pytest.mark.slow
def test_retention_deletes_old_and_surplus_records(new_cluster):
    cluster = new_cluster(serve_options=["--retention-check-ms", "200"])
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    create(admin, "brief", config={"retention.ms": "1500"})
    create(admin, "small", config={"retention.bytes": "100000"})
    create(admin, "kept")
    pairs = [(None, b"%4d " % number + b"v" * 1000) for number in range(1000)]
    # "brief" is last, so that the check that empties it sees all records of the others.
    for name in ("small", "kept", "brief"):
        for first in range(0, 1000, 100):
            Confluent().write(cluster.bootstrap, name, pairs[first : first + 100])
    wait_until(lambda: log_start(cluster.bootstrap, "brief") == 1000, SECONDS, "old records to be deleted")
    wait_until(lambda: log_start(cluster.bootstrap, "small") > 0, SECONDS, "surplus records to be deleted")
    cluster.leader().kill()
    assert produce(cluster, "brief", b"new") is None
    assert log_start(cluster.bootstrap, "kept") == 0 and len(records(cluster, "kept", 1000)) == 1000
    left = 1000 - log_start(cluster.bootstrap, "small")
    assert left >= 90
    newest = kafka.KafkaConsumer(
        "small", bootstrap_servers=cluster.bootstrap, auto_offset_reset="earliest", consumer_timeout_ms=SECONDS * 1000
    )
    assert [next(newest).value for _ in range(left)] == [value for _, value in pairs[-left:]]
    newest.close()
