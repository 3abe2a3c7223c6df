"""Client quotas, set with the messages of kafka-python, and how they slow down unmodified clients."""

import time

import confluent_kafka
import kafka
import pytest
from kafka.protocol.admin.client_quotas import DescribeClientQuotasRequest

from holdfast_cluster.testing.clusters import kafka_ports, total_metric, wait_applied
from holdfast_cluster.testing.commands import run
from holdfast_cluster.testing.kafka_requests import ask
from holdfast_cluster.testing.quotas import alter
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import Connection, leader_port

SECONDS = 60


def described(port):
    """All quotas, as {((type, name), …): {key: value}}"""
    request = DescribeClientQuotasRequest(version=0, components=[], strict=False)
    with Connection(port, seconds=SECONDS) as connection:
        response = ask(connection, request)
    assert response.error_code == 0
    return {
        tuple((part.entity_type, part.entity_name) for part in entry.entity): {
            value.key: value.value for value in entry.values
        }
        for entry in response.entries
    }


@pytest.fixture
def quota(cluster):
    """Function that sets quotas and waits until every node knows them. All are removed at the end of the test."""
    entities = []

    def make(entity, **values):
        entities.append((entity, dict.fromkeys(values)))
        assert alter(cluster.nodes[0].kafka_port, entity, **values) == 0
        wait_applied(cluster)
        for node in cluster.nodes:
            assert described(node.kafka_port).get(tuple(entity.items())) == values

    yield make
    for entity, values in entities:
        assert alter(cluster.nodes[0].kafka_port, entity, **values) == 0


def write(cluster, topic, client, *sizes):
    """Writes records of these sizes, one by one. Returns the seconds that it took, and the longest throttle time."""
    waits = []
    producer = confluent_kafka.Producer(
        {
            "bootstrap.servers": cluster.bootstrap,
            "client.id": client,
            "linger.ms": 0,
            "throttle_cb": lambda event: waits.append(event.throttle_time),
        }
    )
    began = time.monotonic()
    for size in sizes:
        producer.produce(topic, b"x" * size, partition=0)
        assert producer.flush(SECONDS) == 0
    return time.monotonic() - began, max(waits, default=0)


@pytest.mark.slow
def test_quotas_are_on_every_node_and_survive_a_failover(cluster, quota):
    quota({"client-id": "slow"}, producer_byte_rate=1000.0, consumer_byte_rate=2000.0)
    quota({"user": None, "client-id": None}, request_percentage=12.5)
    before = described(cluster.nodes[0].kafka_port)
    cluster.leader().kill()
    wait_until(lambda: cluster.leader() is not None, SECONDS, "a leader")
    for node in cluster.running():
        assert described(node.kafka_port) == before
    for node in cluster.nodes:
        node.start()
    cluster.wait_ready(SECONDS)


def test_wrong_quotas_are_refused(cluster):
    port = cluster.nodes[0].kafka_port
    for entity, values in [
        ({"ip": "127.0.0.1"}, {"connection_creation_rate": 1.0}),
        ({"client-id": "c"}, {"producer_byte_rate": -1.0}),
        ({"client-id": "c"}, {"nonsense": 1.0}),
        ({}, {"producer_byte_rate": 1.0}),
    ]:
        assert alter(port, entity, **values) == 42
    assert described(port) == {}


def test_quota_commands_set_list_and_delete(cluster):
    bootstrap, both = ["--bootstrap", cluster.bootstrap], ["--any-user", "--client", "reports"]

    def listed():
        code, out, err = run("quota", "list", *bootstrap)
        assert code == 0, err
        return [line.split() for line in out.splitlines()[1:]]

    code, out, err = run(
        "quota", "set", *bootstrap, "--client", "reports", "consumer_byte_rate=1048576", "producer_byte_rate=1000"
    )
    assert code == 0 and "2 quotas" in out, err
    assert run("quota", "set", *bootstrap, *both, "request_percentage=12.5")[0] == 0
    assert listed() == [
        ["-", "reports", "consumer_byte_rate", "1048576"],
        ["-", "reports", "producer_byte_rate", "1000"],
        ["(any", "other)", "reports", "request_percentage", "12.5"],
    ]
    code, _, err = run("quota", "set", *bootstrap, "--client", "reports", "nonsense=1")
    assert code == 1 and "nonsense" in err
    assert (
        run(
            "quota",
            "set",
            *bootstrap,
            "--client",
            "reports",
            "--delete",
            "consumer_byte_rate",
            "--delete",
            "producer_byte_rate",
        )[0]
        == 0
    )
    assert run("quota", "set", *bootstrap, *both, "--delete", "request_percentage")[0] == 0
    assert listed() == []


@pytest.mark.slow
def test_a_producer_is_slowed_down(cluster, topic, quota):
    """As in Kafka, the bytes of 10 s are free. The other 40,000 bytes of the first record delay the second by 2 s."""
    name = topic()
    quota({"client-id": "slow"}, producer_byte_rate=20_000.0)
    seconds, wait = write(cluster, name, "slow", 240_000, 1)
    assert seconds >= 1.5 and wait > 0
    assert total_metric(cluster, "holdfast_kafka_throttled_requests_total") > 0
    assert total_metric(cluster, "holdfast_rate_quotas") == 3
    seconds, wait = write(cluster, name, "quick", 240_000, 1)
    assert wait == 0


@pytest.mark.slow(seconds=10)
def test_a_consumer_is_slowed_down(cluster, topic, quota):
    name = topic()
    write(cluster, name, "writer", *[10_000] * 60)
    quota({"client-id": None}, consumer_byte_rate=30_000.0)

    def read(client):
        consumer = kafka.KafkaConsumer(
            bootstrap_servers=cluster.bootstrap,
            client_id=client,
            group_id=None,
            max_partition_fetch_bytes=20_000,
            consumer_timeout_ms=SECONDS * 1000,
        )
        partition = kafka.TopicPartition(name, 0)
        consumer.assign([partition])
        consumer.seek_to_beginning(partition)
        began = time.monotonic()
        found = [next(consumer) for _ in range(60)]
        consumer.close()
        assert [record.offset for record in found] == list(range(60))
        return time.monotonic() - began

    # 300,000 of the 600,000 bytes are free. The throttle time of the last response delays nothing.
    assert read("reader") >= 4


@pytest.mark.slow
def test_request_time_is_limited(cluster, topic, quota):
    name = topic()
    quota({"user": "ANONYMOUS"}, request_percentage=0.001)
    with Connection(leader_port(kafka_ports(cluster), name), seconds=SECONDS) as connection:
        before = total_metric(cluster, "holdfast_kafka_throttled_requests_total")
        deadline = time.monotonic() + SECONDS
        # 100 µs of 10 s are free.
        while (
            total_metric(cluster, "holdfast_kafka_throttled_requests_total") == before and time.monotonic() < deadline
        ):
            for _ in range(10):
                connection.metadata([name])
        assert total_metric(cluster, "holdfast_kafka_throttled_requests_total") > before
