"""kill -9 of the leader, of all nodes, and of a majority: acknowledged records stay, once and in order."""

import confluent_kafka
import pytest
from kafka.record import MemoryRecords

from holdfast_cluster.history import Writer, judge, read_all
from holdfast_cluster.testing.clusters import kafka_ports
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import (
    NO_ERROR,
    PRODUCE,
    RETRIABLE,
    Connection,
    WireError,
    batch,
    leader_port,
    produce_body,
    read_produce,
)

PARTITIONS = 3


def wait_acknowledged(writer, count, seconds=60):
    wait_until(lambda: len(writer.acknowledged) >= count or writer.fatal, seconds, f"{count} acknowledgements")
    assert writer.fatal is None


def finish_and_judge(cluster, writer):
    """Waits until all allowed records are acknowledged. Checks that they are stored once and in order."""
    writer.finish(90)
    assert not writer.refused, list(writer.refused.items())[:3]
    assert len(writer.acknowledged) == writer.allowed
    verdict = judge(
        writer.acknowledged, writer.allowed, writer.size, read_all(cluster.bootstrap, writer.topic, PARTITIONS)
    )
    assert verdict.good, str(verdict)


def start_writer(cluster, topic, allowed, rate=8000):
    writer = Writer(cluster.bootstrap, topic, PARTITIONS, rate=rate)
    writer.allowed = allowed
    writer.start()
    return writer


@pytest.mark.slow
@pytest.mark.essential
def test_nothing_is_lost_when_the_leader_is_killed(cluster, topic):
    writer = start_writer(cluster, topic(PARTITIONS), 40_000)
    for enough in (8_000, 20_000):
        wait_acknowledged(writer, enough)
        leader = wait_until(cluster.leader, 60, "a leader")
        writer.watch()
        leader.kill()
        # After a slow restart, the writer may have sent all its records already.
        writer.allowed += 1_000
        wait_until(lambda: writer.writable_at or writer.fatal, 30, "the cluster to be writable again")
        leader.start()
        cluster.wait_ready(60)
    finish_and_judge(cluster, writer)


def test_a_client_that_knows_one_node_finds_the_others(cluster, topic):
    """The nodes have no setting for the client addresses of the others. They learn them from the log."""
    name, delivered = topic(), []
    first = cluster.nodes[0]
    producer = confluent_kafka.Producer({"bootstrap.servers": first.bootstrap, "message.timeout.ms": 60_000})
    for value in b"before", b"after":
        producer.produce(name, value, on_delivery=lambda error, _: delivered.append(error))
        assert producer.flush(60) == 0 and delivered[-1] is None
        first.kill()


@pytest.mark.slow
def test_nothing_is_lost_when_a_follower_is_killed(cluster, topic):
    writer = start_writer(cluster, topic(PARTITIONS), 24_000)
    wait_acknowledged(writer, 6_000)
    follower = next(node for node in cluster.nodes if node is not cluster.leader())
    follower.kill()
    wait_acknowledged(writer, 16_000)
    follower.start()
    cluster.wait_ready(60)
    finish_and_judge(cluster, writer)


@pytest.mark.slow
@pytest.mark.essential
def test_nothing_is_lost_when_all_nodes_are_killed_at_once(cluster, topic):
    writer = start_writer(cluster, topic(PARTITIONS), 40_000)
    for enough in (8_000, 24_000):
        wait_acknowledged(writer, enough)
        cluster.kill_all()
        for node in cluster.nodes:
            node.start()
        cluster.wait_ready(60)
    finish_and_judge(cluster, writer)


@pytest.mark.slow
def test_nothing_is_lost_when_the_leader_is_stopped_cleanly(cluster, topic):
    writer = start_writer(cluster, topic(PARTITIONS), 24_000)
    wait_acknowledged(writer, 8_000)
    leader = wait_until(cluster.leader, 60, "a leader")
    assert leader.stop() == 0
    wait_acknowledged(writer, 16_000)
    leader.start()
    cluster.wait_ready(60)
    finish_and_judge(cluster, writer)


def produce_raw(port, topic):
    """Error code with which a node answers a produce request, or None without an answer."""
    try:
        with Connection(port) as connection:
            connection.send(connection.frame(PRODUCE, 7, produce_body(topic, 0, batch([b"lonely"]), timeout_ms=1000)))
            return read_produce(connection.receive())[0]
    except (OSError, WireError):
        return None


@pytest.mark.slow
def test_without_a_quorum_clients_get_only_retriable_errors(cluster, topic):
    name = topic(PARTITIONS)
    leader = wait_until(cluster.leader, 60, "a leader")
    for node in cluster.nodes:
        if node is not leader:
            node.kill()
    answers = [produce_raw(leader.kafka_port, name)]
    # Once the leader has stepped down, it must answer.
    wait_until(lambda: cluster.leader() is None, 30, "the lonely leader to step down")
    answers += [produce_raw(leader.kafka_port, name) for _ in range(3)]
    assert answers[-1] is not None, "a node without a quorum still answers"
    assert all(answer is None or answer in RETRIABLE for answer in answers), answers
    assert not leader.ready(), "a node without a leader is not ready"
    assert leader.get("/health/live")[0] == 200

    # A producer gets over the gap by its own retries.
    writer = Writer(leader.bootstrap, name, PARTITIONS, rate=5000)
    writer.allowed = 2000
    writer.start()
    wait_until(lambda: len(writer.sent_at) == 2000, 30, "the records to be queued")
    assert not writer.acknowledged
    for node in cluster.nodes:
        node.start()
    cluster.wait_ready(60)
    writer.finish(60)
    assert len(writer.acknowledged) == 2000 and not writer.refused, list(writer.refused.items())[:3]
    found = read_all(cluster.bootstrap, name, PARTITIONS)
    # The requests above may have been stored, although they were not acknowledged.
    mine = {p: [entry for entry in entries if entry[2] != b"lonely"] for p, entries in found.items()}
    verdict = judge(writer.acknowledged, 2000, writer.size, mine)
    assert verdict.good, str(verdict)


@pytest.mark.parametrize("acks", [1, -1])
@pytest.mark.slow
def test_acknowledged_is_readable_at_once_and_survives(cluster, topic, acks):
    """acks=1 is upgraded to a quorum, so an acknowledged record survives a kill -9 of all nodes."""
    name = topic()
    with Connection(leader_port(kafka_ports(cluster), name)) as connection:
        for number in range(20):
            assert connection.produce(name, 0, batch([b"%d" % number]), acks=acks) == (NO_ERROR, number)
            error, high_watermark, data = connection.fetch(name, 0, number)
            assert (error, high_watermark) == (NO_ERROR, number + 1) and data.endswith(b"%d\0" % number)
    cluster.kill_all()
    for node in cluster.nodes:
        node.start()
    cluster.wait_ready(60)
    with Connection(leader_port(kafka_ports(cluster), name)) as connection:
        assert connection.list_offset(name, 0, -1) == (NO_ERROR, -1, 20)


@pytest.mark.slow
def test_acks_0_gets_no_answer_and_is_stored(cluster, topic):
    name = topic()
    with Connection(leader_port(kafka_ports(cluster), name)) as connection:
        connection.send(connection.frame(PRODUCE, 7, produce_body(name, 0, batch([b"quiet"]), acks=0)))
        # If the produce request had an answer, this would read it and find the wrong correlation id.
        assert connection.api_versions()
        wait_until(lambda: connection.list_offset(name, 0, -1)[2] == 1, 60, "the record")


@pytest.mark.slow
def test_the_leader_epoch_grows_with_every_election(cluster, topic):
    name = topic()
    epochs = []
    for _ in range(2):
        with Connection(leader_port(kafka_ports(cluster), name)) as connection:
            connection.produce(name, 0, batch([b"x"]))
            data = connection.fetch(name, 0, len(epochs))[2]
        epochs.append(next(MemoryRecords(data)).leader_epoch)
        leader = wait_until(cluster.leader, 60, "a leader")
        leader.kill()
        wait_until(cluster.leader, 60, "a new leader")
        leader.start()
        cluster.wait_ready(60)
    assert epochs[0] < epochs[1]
    with Connection(leader_port(kafka_ports(cluster), name)) as connection:
        # A client with records of the first epoch learns here where that epoch ends.
        assert connection.offset_for_leader_epoch(name, 0, epochs[0])[::2] == (NO_ERROR, 1)
        assert connection.offset_for_leader_epoch(name, 0, epochs[1])[::2] == (NO_ERROR, 2)
