"""A spool with topics that its cluster does not take: another shard has or may have them, or they are full queues."""

import pytest
from confluent_kafka import Producer

from holdfast_cluster.history import QUIET
from holdfast_cluster.paths import require_binary
from holdfast_cluster.shards import broker_names, connect, ephemeral_shards, states, update_topic, wait_names
from holdfast_cluster.spools import Spool
from holdfast_cluster.testing.amqp_client import Client
from holdfast_cluster.testing.clusters import fail_if_crashed
from holdfast_cluster.testing.port_blocks import SHARD_BROKERS, next_offset
from holdfast_cluster.testing.rocketmq_clients import SECONDS, bodies
from holdfast_cluster.waiting import wait_until

pytestmark = pytest.mark.slow
TOPIC = "events"


@pytest.fixture
def pair():
    """Two shards with one node each."""
    offsets = [next_offset(), next_offset()]
    with ephemeral_shards(
        "spool-shard", offsets, require_binary(), [1, 1], brokers=SHARD_BROKERS, tolerates_stalls=True
    ) as shards:
        yield shards
        for shard in shards:
            fail_if_crashed(shard)


def test_a_spool_does_not_spread_a_topic(pair):
    first, second = (shard.nodes[0] for shard in pair)
    update_topic(first.rocketmq_broker, TOPIC, 1).ok()
    wait_names([second], TOPIC, "holdfast-0")
    spool = Spool(pair[1], "--max-bytes", 128 << 20)
    try:
        producer = Producer({"bootstrap.servers": spool.start().bootstrap, **QUIET})
        for name in (TOPIC, "new"):
            producer.produce(name, b"spooled")
        assert producer.flush(SECONDS) == 0
        wait_names([first, second], "new", "holdfast-1")
        spool.wait_for(lambda figures: figures["refused"]["records"] == 1, "the dead letter")
        assert f"shard 0 has a topic or queue '{TOPIC}'" in spool.log.read_text()
    finally:
        spool.delete()
    assert broker_names(second, TOPIC) == ["holdfast-0"]


@pytest.mark.slow(seconds=8)
def test_a_spool_holds_only_its_new_topics_while_a_shard_is_unreachable(pair):
    """Shard 1 restarts, so it does not know that shard 0 has the topic. The spool has never delivered before."""
    first, second = (shard.nodes[0] for shard in pair)
    update_topic(second.rocketmq_broker, "known", 1).ok()
    update_topic(first.rocketmq_broker, TOPIC, 1).ok()
    for node in (first, second):
        node.kill()
    second.start()
    wait_until(lambda: states(second) == ["unreachable", "up"], SECONDS, "shard 0 to be unreachable")
    spool, values = Spool(pair[1], "--max-bytes", 128 << 20), [b"first", b"second"]

    def delivered(topic):
        with connect(second.rocketmq_broker) as link:
            return bodies(link.read(topic, len(values)))

    try:
        producer = Producer({"bootstrap.servers": spool.start().bootstrap, **QUIET})
        for value in values:
            for name in (TOPIC, "new", "known"):
                producer.produce(name, value, partition=0)
            assert producer.flush(SECONDS) == 0
        spool.wait_for(lambda figures: figures["backlog"]["records"] <= 4, "the records of the known topic")
        assert broker_names(second, TOPIC) == [] and delivered("known") == values
        wait_until(lambda: "shard 0 is not responding" in spool.command()[1], SECONDS, "the reason in the status")
        direct = Producer({"bootstrap.servers": second.bootstrap, **QUIET})
        assert direct.list_topics(TOPIC, SECONDS).topics[TOPIC].error.name() == "LEADER_NOT_AVAILABLE"
        first.start()
        spool.wait_for(lambda figures: figures["refused"]["records"] == 2, "the dead letters")
        spool.wait_empty()
    finally:
        spool.delete()
    assert delivered("new") == values and broker_names(second, TOPIC) == ["holdfast-0"]


@pytest.mark.slow(seconds=10)
@pytest.mark.parametrize("obstacle", ["unreachable shard", "full queue"])
def test_a_waiting_topic_does_not_end_write_through_for_the_others(pair, obstacle):
    first, second = (shard.nodes[0] for shard in pair)
    update_topic(second.rocketmq_broker, "known", 1).ok()
    if obstacle == "unreachable shard":
        first.kill()
        wait_until(lambda: states(second) == ["unreachable", "up"], SECONDS, "shard 0 to be unreachable")
    else:
        with Client(second.amqp_port) as client:
            client.channel.queue_declare(
                TOPIC, durable=True, arguments={"x-max-length": 1, "x-overflow": "reject-publish"}
            )
            client.publish(TOPIC, b"fills it")
    spool = Spool(pair[1], "--max-bytes", 128 << 20, "--through")

    def send(topic):
        producer.produce(topic, b"spooled", partition=0)
        assert producer.flush(SECONDS) == 0

    def are_stored_when_acknowledged():
        """On a busy machine, a delivery may be overdue. The local disk then acknowledges all topics for a moment."""
        spool.wait_for(lambda figures: figures["acknowledgedBy"] == "mixed", "the cluster to acknowledge", SECONDS)
        with connect(second.rocketmq_broker) as link:
            start = link.end_offset("known")
            for _ in range(20):
                send("known")
            # Each record has a transaction of its own, and the marker takes an offset.
            return link.end_offset("known") == start + 40

    try:
        producer = Producer({"bootstrap.servers": spool.start().bootstrap, "linger.ms": 0, **QUIET})
        send(TOPIC)
        wait_until(are_stored_when_acknowledged, SECONDS, "acknowledgements by the cluster")
        assert "for the blocked partitions" in spool.command()[1]
        with Client(second.amqp_port) as client:
            if obstacle == "unreachable shard":
                client.channel.queue_declare(TOPIC, durable=True)
            else:
                client.channel.queue_purge(TOPIC)
        assert spool.wait_empty()["refused"]["records"] == 0
        spool.wait_for(lambda figures: figures["acknowledgedBy"] == "cluster", "the cluster to acknowledge all topics")
    finally:
        spool.delete()
