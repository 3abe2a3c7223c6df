"""Compacted topics, and the removal of old log files that hold few live records, with unmodified clients."""

import threading
import time

import confluent_kafka
import kafka
import pytest
from confluent_kafka.admin import AdminClient

from holdfast_cluster.keys import admin_token
from holdfast_cluster.testing.api_client import Api
from holdfast_cluster.testing.clients import Confluent
from holdfast_cluster.testing.compaction import EAGER, QUICK, latest, overwritten, produce_as_one_batch, read
from holdfast_cluster.testing.small_disks import on_small_disks
from holdfast_cluster.testing.topics import configure, create, produce
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import Connection, commit

SECONDS = 90
INVALID_RECORD = 87
INVALID_BESIDE_IT = confluent_kafka.KafkaError._INVALID_DIFFERENT_RECORD


def read_by_kafka_python(bootstrap, topic):
    consumer = kafka.KafkaConsumer(bootstrap_servers=bootstrap, auto_offset_reset="earliest", enable_auto_commit=False)
    partition = kafka.TopicPartition(topic, 0)
    consumer.assign([partition])
    end, found, deadline = consumer.end_offsets([partition])[partition], [], time.monotonic() + SECONDS
    while consumer.position(partition) < end and time.monotonic() < deadline:
        for records in consumer.poll(500).values():
            found += [(record.offset, record.key, record.value) for record in records]
    assert consumer.position(partition) >= end
    consumer.close()
    return found


def write(bootstrap, topic, pairs, codec="none"):
    for first in range(0, len(pairs), 100):
        Confluent().write(bootstrap, topic, pairs[first : first + 100], codec=codec)


@pytest.mark.slow
def test_the_last_value_of_each_key_is_kept_at_its_offset(new_cluster):
    cluster = new_cluster(serve_options=QUICK)
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    create(admin, "table", config=EAGER)
    create(admin, "plain")
    pairs = overwritten(20)
    # Delete markers for some keys, one of which is written again.
    pairs += [(b"key %d" % key, None) for key in range(0, 10)] + [(b"key 3", b"again")]
    write(cluster.bootstrap, "table", pairs)
    write(cluster.bootstrap, "plain", pairs)
    kept = latest(pairs)

    def compacted():
        return read(cluster.bootstrap, "table") == kept

    wait_until(compacted, SECONDS, "the topic to be compacted")
    assert read_by_kafka_python(cluster.bootstrap, "table") == kept
    assert len(read(cluster.bootstrap, "plain")) == len(pairs)
    # Other leaders serve the same records, and later ones follow them.
    for _ in range(2):
        cluster.leader().kill()
        assert produce(cluster, "table", b"later", key=b"new") is None
        pairs.append((b"new", b"later"))
        wait_until(lambda: read(cluster.bootstrap, "table") == latest(pairs), SECONDS, "the same at another leader")
        for node in cluster.nodes:
            node.start()
        cluster.wait_ready(60)


def read_to_the_end(bootstrap, topic, isolation="read_committed"):
    """Reads with librdkafka. Returns when its position is the end offset."""
    consumer = confluent_kafka.Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": "restore",
            "isolation.level": isolation,
            "enable.auto.commit": False,
            "auto.offset.reset": "earliest",
        }
    )
    partition = confluent_kafka.TopicPartition(topic, 0, confluent_kafka.OFFSET_BEGINNING)
    consumer.assign([partition])
    end = consumer.get_watermark_offsets(partition, SECONDS)[1]

    def is_there():
        assert (message := consumer.poll(0.2)) is None or message.error() is None
        return consumer.position([partition])[0].offset == end

    try:
        wait_until(is_there, SECONDS, f"the position to reach the end with {isolation}")
    finally:
        consumer.close()


@pytest.mark.slow
@pytest.mark.parametrize("last", ["commit", "abort", "delete marker"])
def test_consumers_reach_the_end_of_a_compacted_topic(new_cluster, last):
    """Applications that restore their state from the topic wait until their position is the end offset."""
    cluster = new_cluster(nodes=1, serve_options=QUICK)
    create(AdminClient({"bootstrap.servers": cluster.bootstrap}), "table", config=EAGER)
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "transactional.id": "writer"})
    producer.init_transactions(SECONDS)
    for value in (b"old", b"new"):
        producer.begin_transaction()
        for key in (b"a", b"b", b"c"):
            producer.produce("table", value, key)
        producer.commit_transaction(SECONDS)
    if last == "abort":
        producer.begin_transaction()
        producer.produce("table", b"never", b"a")
        producer.flush(SECONDS)
        producer.abort_transaction(SECONDS)
    elif last == "delete marker":
        assert produce(cluster, "table", None, key=b"d") is None
    wait_until(
        lambda: [value for _, _, value in read(cluster.bootstrap, "table") if value] == [b"new"] * 3,
        SECONDS,
        "the topic to be compacted",
    )
    for isolation in "read_committed", "read_uncommitted":
        read_to_the_end(cluster.bootstrap, "table", isolation)


@pytest.mark.slow
def test_records_without_a_key_are_refused(new_cluster):
    cluster = new_cluster(nodes=1, serve_options=QUICK)
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    create(admin, "table", config={"cleanup.policy": "compact"})
    assert produce(cluster, "table", b"value") == INVALID_RECORD
    assert produce(cluster, "table", b"value", key=b"") is None
    configure(admin, "table", cleanup_policy="delete")
    assert produce(cluster, "table", b"value") is None


@pytest.mark.parametrize("codec", ["none", "zstd"])
@pytest.mark.slow
def test_only_records_without_a_key_are_reported_as_invalid(new_cluster, codec):
    """The whole batch is refused, but the response says which of its records are invalid (KIP-467)."""
    cluster = new_cluster(nodes=1, serve_options=QUICK)
    create(AdminClient({"bootstrap.servers": cluster.bootstrap}), "table", config={"cleanup.policy": "compact"})
    pairs = [(None if number % 10 == 0 else b"key", b"value") for number in range(100)]
    assert produce_as_one_batch(cluster.bootstrap, "table", pairs, codec) == [
        INVALID_RECORD if key is None else INVALID_BESIDE_IT for key, _ in pairs
    ]


@pytest.mark.slow
def test_compressed_batches_are_compacted_and_checked(new_cluster):
    cluster = new_cluster(nodes=1, serve_options=QUICK)
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    pairs = overwritten(12, keys=30)
    for codec in "gzip", "snappy", "lz4", "zstd":
        create(admin, codec, config=EAGER)
        write(cluster.bootstrap, codec, pairs, codec=codec)
        # If only one record is invalid, librdkafka reports the error for the whole batch.
        assert produce_as_one_batch(cluster.bootstrap, codec, [(b"key", b"value"), (None, b"value")], codec) == [
            INVALID_RECORD,
            INVALID_RECORD,
        ]
    for codec in "gzip", "snappy", "lz4", "zstd":
        wait_until(lambda: read(cluster.bootstrap, codec) == latest(pairs), SECONDS, f"{codec} to be compacted")
        assert read_by_kafka_python(cluster.bootstrap, codec) == latest(pairs)


@pytest.mark.slow
def test_compaction_keeps_last_values_while_leaders_are_killed(new_cluster):
    """A reader that begins at the start always finds the last acknowledged value of each key, or a later one."""
    cluster = new_cluster(serve_options=QUICK)
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    create(admin, "table", config=EAGER)
    acknowledged, stop = {}, threading.Event()

    def work():
        producer = confluent_kafka.Producer(
            {
                "bootstrap.servers": cluster.bootstrap,
                "enable.idempotence": True,
                "linger.ms": 2,
                "delivery.timeout.ms": 120_000,
            }
        )

        def note(error, message):
            assert error is None, error
            acknowledged[message.key()] = max(
                acknowledged.get(message.key(), (-1, b"")), (message.offset(), message.value())
            )

        number = 0
        while not stop.is_set():
            producer.produce("table", b"%d" % number + b"v" * 100, b"key %d" % (number % 40), on_delivery=note)
            producer.poll(0.005)
            number += 1
        assert producer.flush(SECONDS) == 0

    writer = threading.Thread(target=work)
    writer.start()
    try:
        for _ in range(3):
            written = sum(offset for offset, _ in list(acknowledged.values()))
            wait_until(
                lambda: sum(offset for offset, _ in list(acknowledged.values())) > written + 40 * 500,
                SECONDS,
                "more to be written",
            )
            before = dict(acknowledged)
            seen = {}
            for offset, key, value in read(cluster.bootstrap, "table"):
                assert seen.get(key, (-1,))[0] < offset
                seen[key] = (offset, value)
            assert all(seen[key] >= last for key, last in before.items())
            victim = cluster.leader()
            victim.kill()
            wait_until(cluster.leader, SECONDS, "another leader")
            victim.start()
            cluster.wait_ready(60)
    finally:
        stop.set()
        writer.join()
    expected = sorted((offset, key, value) for key, (offset, value) in acknowledged.items())
    wait_until(lambda: sorted(read(cluster.bootstrap, "table")) == expected, SECONDS, "all of it to be compacted")


@pytest.mark.slow
def test_a_few_live_records_do_not_keep_old_files(new_cluster):
    segments = ("--segment-bytes", str(1 << 20))
    cluster = new_cluster(
        format_options=segments,
        serve_options=(
            *segments,
            "--max-request-bytes",
            str(1 << 20),
            "--retention-check-ms",
            "200",
            "--snapshot-bytes",
            str(1 << 20),
            *QUICK,
        ),
    )
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    create(admin, "long")
    create(admin, "short", config={"retention.bytes": "100000"})
    kept = []
    for number in range(12):
        kept.append((None, b"%d" % number))
        write(cluster.bootstrap, "long", kept[-1:])
        write(cluster.bootstrap, "short", [(None, b"v" * 5000)] * 400)

    def files():
        return [sorted(path.name for path in (node.data / "group-0").glob("*.log")) for node in cluster.nodes]

    # 24 MB were written, and 100 kB of them have to be kept.
    wait_until(lambda: all(len(names) <= 5 for names in files()), SECONDS, "old files to go")
    assert [value for _, _, value in read(cluster.bootstrap, "long")] == [value for _, value in kept]
    for node in cluster.nodes:
        node.kill()
    for node in cluster.nodes:
        node.start()
    cluster.wait_ready(60)
    assert [(offset, value) for offset, _, value in read(cluster.bootstrap, "long")] == [
        (number, value) for number, (_, value) in enumerate(kept)
    ]


@pytest.mark.slow(seconds=15)
def test_a_small_disk_takes_endless_updates_and_names_the_group_that_misses_some(new_cluster, small_disk):
    cluster, _ = on_small_disks(new_cluster, small_disk, 64, segment_bytes=2 << 20)
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    for name in ("table", "changes"):
        create(admin, name, config={"cleanup.policy": "compact"})
    with Connection(cluster.leader().kafka_port) as connection:
        commit(connection, "stopped", "table", 1, 0)
        commit(connection, "spared", "changes", 1, 0)
    write(cluster.bootstrap, "changes", [(b"row", b"insert"), (b"row", b"delete"), (b"row", None)])
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True})
    for number in range(200):
        for key in range(100):
            producer.produce("table", b"%10000d" % number, b"%d" % key)
        assert producer.flush(SECONDS) == 0
    assert [int(value) for _, _, value in read(cluster.bootstrap, "table")[-100:]] == [199] * 100
    assert len(read(cluster.bootstrap, "changes")) == 3
    api = Api(cluster.leader(), admin_token(cluster))
    for found, code in ((api("/overview")["notices"], "compacted-early"), (api("/doctor")["findings"], "compacted")):
        assert [one["subject"]["name"] for one in found if one["code"] == code] == ["stopped"]
