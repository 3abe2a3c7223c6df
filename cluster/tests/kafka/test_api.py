"""Topics, configurations, offsets, producer ids and long polling, with kafka-python and with handmade requests."""

import re
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from kafka import KafkaAdminClient
from kafka import errors as kafka_errors
from kafka.admin import ConfigResource, ConfigResourceType

from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.testing.clusters import kafka_ports, wait_applied
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import (
    NO_ERROR,
    OFFSET_OUT_OF_RANGE,
    OUT_OF_ORDER_SEQUENCE,
    TOPIC_ALREADY_EXISTS,
    Connection,
    batch,
    batches,
    leader_port,
    produce_to_leader,
)

# A fetch that waits so long runs into the timeout of its connection.
HOUR_MS = 3_600_000


@pytest.fixture
def admin(cluster):
    client = KafkaAdminClient(bootstrap_servers=cluster.bootstrap)
    yield client
    client.close()


@pytest.fixture
def leader(cluster, topic):
    """Name of a new topic, and a connection to its leader."""
    name = topic()
    with Connection(leader_port(kafka_ports(cluster), name)) as connection:
        yield name, connection


@pytest.mark.slow
def test_topics_are_created_described_and_deleted(admin):
    admin.create_topics(
        {"made": {"num_partitions": 4, "replication_factor": 3}, "defaults": {}}, wait_for_metadata=True
    )
    wait_until(lambda: {"made", "defaults"} <= set(admin.list_topics()), 60, "the topics to be listed")

    def in_sync():
        """A node that an earlier test has stopped may still be catching up."""
        described = admin.describe_topics(["made"])[0]
        return all(len(partition["isr_nodes"]) == 3 for partition in described["partitions"]) and described

    described = wait_until(in_sync, 60, "all nodes to be in sync")
    assert sorted(p["partition_index"] for p in described["partitions"]) == [0, 1, 2, 3]
    for partition in described["partitions"]:
        assert sorted(partition["replica_nodes"]) == sorted(partition["isr_nodes"]) == [1, 2, 3]
        assert partition["leader_id"] in (1, 2, 3)
    with pytest.raises(kafka_errors.TopicAlreadyExistsError):
        admin.create_topics({"made": {"num_partitions": 1}})
    admin.delete_topics(["made", "defaults"])
    wait_until(lambda: not {"made", "defaults"} & set(admin.list_topics()), 60, "the topics to be listed no more")
    with pytest.raises(kafka_errors.UnknownTopicOrPartitionError):
        admin.delete_topics(["made"])


def test_a_deleted_topic_comes_back_empty(cluster, admin, leader):
    name, connection = leader
    connection.produce(name, 0, batch([b"old"]))
    admin.delete_topics([name])
    admin.create_topics({name: {"num_partitions": 1}}, wait_for_metadata=True)
    assert connection.list_offset(name, 0, -1)[::2] == (NO_ERROR, 0)
    assert connection.produce(name, 0, batch([b"new"])) == (NO_ERROR, 0)


@pytest.mark.parametrize("replication", [1, 2, 3, -1])
def test_replication_factors_up_to_the_number_of_nodes_are_accepted(admin, replication):
    name = f"replication{replication}"
    admin.create_topics({name: {"num_partitions": 1, "replication_factor": replication}}, wait_for_metadata=True)
    assert len(admin.describe_topics([name])[0]["partitions"][0]["replica_nodes"]) == 3
    admin.delete_topics([name])


def test_invalid_topics_are_refused(admin):
    with pytest.raises(kafka_errors.InvalidReplicationFactorError):
        admin.create_topics({"too-many-replicas": {"num_partitions": 1, "replication_factor": 4}})
    with pytest.raises(kafka_errors.InvalidPartitionsError):
        admin.create_topics({"no-partitions": {"num_partitions": 0, "replication_factor": 3}})
    with pytest.raises(kafka_errors.InvalidTopicError):
        admin.create_topics({"not/a/name": {"num_partitions": 1}})
    with pytest.raises(kafka_errors.InvalidConfigurationError):
        admin.create_topics({"bad-config": {"num_partitions": 1, "configs": {"no.such.setting": "1"}}})
    assert not {"too-many-replicas", "no-partitions", "not/a/name", "bad-config"} & set(admin.list_topics())


def test_validate_only_creates_nothing(admin):
    admin.create_topics({"only-checked": {"num_partitions": 1, "replication_factor": 3}}, validate_only=True)
    assert "only-checked" not in admin.list_topics()


def test_partitions_can_be_added_but_not_removed(cluster, admin, leader):
    name, connection = leader
    admin.create_partitions({name: 3})
    wait_applied(cluster)
    assert len(admin.describe_topics([name])[0]["partitions"]) == 3
    assert connection.produce(name, 2, batch([b"x"])) == (NO_ERROR, 0)
    with pytest.raises(kafka_errors.InvalidPartitionsError):
        admin.create_partitions({name: 2})


def test_described_configs_have_the_given_and_the_default_values(admin):
    admin.create_topics(
        {"configured": {"num_partitions": 1, "configs": {"retention.ms": "3600000"}}}, wait_for_metadata=True
    )
    resource = ConfigResource(ConfigResourceType.TOPIC, "configured")
    every = admin.describe_configs([resource], config_filter="all")["topic"]["configured"]
    assert every["retention.ms"]["value"] == "3600000"
    assert every["max.message.bytes"]["value"] == "1048588"
    changed = admin.describe_configs([resource])["topic"]["configured"]
    assert list(changed) == ["retention.ms"]


@pytest.mark.slow
def test_the_described_cluster_has_all_nodes(cluster, admin):
    def with_three_nodes():
        return len((described := admin.describe_cluster())["brokers"]) == 3 and described

    described = wait_until(with_three_nodes, 60, "three nodes")
    assert sorted(broker["node_id" if "node_id" in broker else "broker_id"] for broker in described["brokers"]) == [
        1,
        2,
        3,
    ]
    assert described["controller_id"] in (1, 2, 3)
    assert described["cluster_id"]


def test_every_node_answers_metadata(cluster, leader):
    """All answers are the same once every follower has applied the creation of the topic."""
    name, _ = leader

    def agree():
        seen = []
        for node in cluster.nodes:
            with Connection(node.kafka_port) as connection:
                seen.append(connection.metadata([name]))
        return seen[0] == seen[1] == seen[2] and len(seen[0]["brokers"]) == 3 and seen[0]

    answer = wait_until(agree, 60, "the same answer from every node")
    assert answer["brokers"] == {node.number: node.kafka_port for node in cluster.nodes}
    assert answer["topics"][name][0] == NO_ERROR


def test_documentation_lists_the_api_versions_that_are_served(cluster):
    page = REPOSITORY / "Sources" / "Handbook" / "Reference" / "Kafka.md"
    # Columns: key, API, versions as "2–7" or "0", node, notes.
    rows = re.findall(r"^\| (\d+) \| \w+ \| (\d+)(?:–(\d+))? \| (.*)", page.read_text(), re.MULTILINE)
    promised = {}
    for key, low, high, rest in rows:
        advertised = re.search(r"advertised from (\d+)", rest)
        promised[int(key)] = (int(advertised[1] if advertised else low), int(high or low))
    with Connection(cluster.nodes[0].kafka_port) as connection:
        assert connection.api_versions() == promised


def test_a_topic_cannot_be_created_twice(leader):
    name, connection = leader
    assert connection.create_topic(name, 1) == TOPIC_ALREADY_EXISTS


def test_offsets_are_found_by_time(leader):
    name, connection = leader
    begin = int(time.time() * 1000) - 1_000_000
    for step in range(10):
        assert connection.produce(name, 0, batch([b"a", b"b"], timestamp=begin + 1000 * step))[0] == NO_ERROR
    assert connection.list_offset(name, 0, -2) == (NO_ERROR, -1, 0)
    assert connection.list_offset(name, 0, -1) == (NO_ERROR, -1, 20)
    for step in range(10):
        assert connection.list_offset(name, 0, begin + 1000 * step) == (NO_ERROR, begin + 1000 * step, 2 * step)
        assert connection.list_offset(name, 0, begin + 1000 * step - 999)[2] == 2 * step
    assert connection.list_offset(name, 0, begin - 5) == (NO_ERROR, begin, 0)
    assert connection.list_offset(name, 0, begin + 9001) == (NO_ERROR, -1, -1)


def test_the_end_of_a_leader_epoch_is_found(leader):
    name, connection = leader
    connection.produce(name, 0, batch([b"a", b"b", b"c"]))
    epoch = batches(connection.fetch(name, 0, 0)[2])[0][1]
    assert epoch > 0
    assert connection.offset_for_leader_epoch(name, 0, epoch) == (NO_ERROR, epoch, 3)
    assert connection.offset_for_leader_epoch(name, 0, epoch + 1000)[::2] == (NO_ERROR, -1)


def test_producer_ids_are_unique(cluster):
    ids = []
    for node in cluster.nodes:
        with Connection(node.kafka_port) as connection:
            for _ in range(3):
                error, producer_id, epoch = connection.init_producer_id()
                if error == NO_ERROR:
                    assert epoch == 0 and producer_id >= 0
                    ids.append(producer_id)
    assert len(ids) >= 3 and len(set(ids)) == len(ids)


def test_a_retried_batch_is_stored_once(leader):
    """A batch sent again is acknowledged with its first offset and stored once; a gap is refused."""
    name, connection = leader
    error, producer_id, epoch = connection.init_producer_id()
    assert error == NO_ERROR

    def send(sequence, count=2):
        records = batch([b"r"] * count, producer_id, epoch, sequence)
        return connection.produce(name, 0, records)

    assert send(0) == (NO_ERROR, 0)
    assert send(2) == (NO_ERROR, 2)
    assert send(2) == (NO_ERROR, 2)
    assert send(0) == (NO_ERROR, 0)
    assert send(6)[0] == OUT_OF_ORDER_SEQUENCE
    assert send(4) == (NO_ERROR, 4)
    assert connection.list_offset(name, 0, -1)[2] == 6


def test_idempotence_survives_a_failover(cluster, topic):
    name = topic()
    with Connection(leader_port(kafka_ports(cluster), name)) as connection:
        _, producer_id, epoch = connection.init_producer_id()
        records = batch([b"once", b"only"], producer_id, epoch, 0)
        assert connection.produce(name, 0, records) == (NO_ERROR, 0)
    cluster.leader().kill()
    assert produce_to_leader(kafka_ports(cluster), name, 0, records) == (NO_ERROR, 0)
    with Connection(leader_port(kafka_ports(cluster), name)) as connection:
        assert connection.list_offset(name, 0, -1)[2] == 2


@pytest.mark.slow
def test_fetch_waits_when_there_is_nothing(leader):
    name, connection = leader
    began = time.monotonic()
    error, high_watermark, data = connection.fetch(name, 0, 0, max_wait_ms=600)
    elapsed = time.monotonic() - began
    assert (error, high_watermark, data) == (NO_ERROR, 0, b"")
    # The server's clock is coarse, so it may answer a little early. A busy machine may answer late.
    assert elapsed >= 0.55


def test_fetch_is_answered_as_soon_as_a_record_is_there(cluster, leader):
    name, connection = leader
    with ThreadPoolExecutor(1) as pool, Connection(leader_port(kafka_ports(cluster), name)) as other:
        fetch = pool.submit(connection.fetch, name, 0, 0, max_wait_ms=HOUR_MS)
        # These round trips give the fetch time to reach the broker before the record does.
        for _ in range(50):
            other.api_versions()
        assert other.produce(name, 0, batch([b"awaited"])) == (NO_ERROR, 0)
    error, high_watermark, data = fetch.result()
    assert (error, high_watermark) == (NO_ERROR, 1) and b"awaited" in data


@pytest.mark.slow
def test_fetch_waits_for_its_minimum(leader):
    name, connection = leader
    connection.produce(name, 0, batch([b"small"]))
    began = time.monotonic()
    error, _, data = connection.fetch(name, 0, 0, max_wait_ms=600, min_bytes=100_000)
    assert error == NO_ERROR and b"small" in data
    assert time.monotonic() - began >= 0.55


@pytest.mark.slow
def test_fetch_keeps_its_limits_but_for_the_first_batch(leader):
    """If the first batch were held back, too, the consumer could never read on."""
    name, connection = leader
    for _ in range(10):
        connection.produce(name, 0, batch([b"x" * 10_000]))
    assert [base for base, _, _ in batches(connection.fetch(name, 0, 0, max_bytes=25_000)[2])] in ([0], [0, 1])
    assert [base for base, _, _ in batches(connection.fetch(name, 0, 4, max_bytes=1)[2])] == [4]
    assert [base for base, _, _ in batches(connection.fetch(name, 0, 0)[2])] == list(range(10))


@pytest.mark.slow
def test_fetch_out_of_range_fails_at_once(leader):
    name, connection = leader
    connection.produce(name, 0, batch([b"only"]))
    for offset in (5, -1, 2**62):
        assert connection.fetch(name, 0, offset, max_wait_ms=HOUR_MS)[0] == OFFSET_OUT_OF_RANGE


def test_fetch_from_the_middle_of_a_batch_returns_it_whole(leader):
    name, connection = leader
    connection.produce(name, 0, batch([b"a", b"b", b"c"]))
    assert batches(connection.fetch(name, 0, 2)[2])[0][0] == 0, "a batch is served whole, as it is stored"
