"""Real consumers with fetch sessions (KIP-227), and in the rack of a follower (KIP-392)."""

from contextlib import closing

import confluent_kafka
import kafka
import pytest

from holdfast_cluster.testing.clusters import kafka_ports, leader_and_followers, metric, total_metric
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import NO_ERROR, batch, create_topic, produce_to_leader


def pass_record(cluster, name, partition, poll):
    """Writes a record, and checks that `poll` returns just its partition and offset."""
    error, offset = produce_to_leader(kafka_ports(cluster), name, partition, batch([b"a"]))
    assert error == NO_ERROR
    assert wait_until(poll, 60, "the record") == [(partition, offset)]


@pytest.mark.slow
def test_a_session_follows_the_assignment(cluster, topic):
    name = topic(20)
    parts = [kafka.TopicPartition(name, number) for number in range(20)]
    before = total_metric(cluster, "holdfast_kafka_incremental_fetches_total")
    with closing(
        kafka.KafkaConsumer(bootstrap_servers=cluster.bootstrap, auto_offset_reset="earliest", fetch_max_wait_ms=50)
    ) as consumer:

        def poll():
            return [(one.partition, one.offset) for some in consumer.poll(100).values() for one in some]

        for assigned, written in ((parts[:10], (3, 7, 3)), (parts[8:], (19, 8, 19))):
            consumer.assign(assigned)
            for partition in written:
                pass_record(cluster, name, partition, poll)
    assert total_metric(cluster, "holdfast_kafka_incremental_fetches_total") >= before + 4


def give_racks(cluster):
    for node in cluster.nodes:
        node.serve_command = [*node.serve_command(), f"--rack=zone-{node.number}"].copy


@pytest.mark.slow
def test_a_consumer_reads_in_its_rack_while_that_node_runs(new_cluster):
    cluster = new_cluster(prepare=give_racks)
    create_topic(kafka_ports(cluster), "t", 1)
    near = leader_and_followers(cluster)[1]
    with closing(
        confluent_kafka.Consumer(
            {
                "bootstrap.servers": cluster.bootstrap,
                "group.id": "g",
                "client.rack": f"zone-{near.number}",
                "enable.auto.commit": False,
                "auto.offset.reset": "error",
                "fetch.wait.max.ms": 50,
            }
        )
    ) as consumer:
        consumer.assign([confluent_kafka.TopicPartition("t", 0, 0)])

        def poll():
            return [one.error() or (one.partition(), one.offset()) for one in consumer.consume(10, 0.1)]

        def follower_has_served():
            pass_record(cluster, "t", 0, poll)
            return metric(near, "holdfast_kafka_follower_fetched_bytes_total")

        wait_until(follower_has_served, 60, "a fetch from the follower")
        near.kill()
        pass_record(cluster, "t", 0, poll)
