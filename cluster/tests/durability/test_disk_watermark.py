"""Disks low on space (`min-free-bytes`), with unmodified clients: only writes of records have to wait."""

import asyncio
import json
import threading

import aiokafka
import confluent_kafka
import kafka
import pytest
from confluent_kafka.admin import AdminClient, NewTopic

from holdfast_cluster.history import Writer, judge, read_all
from holdfast_cluster.keys import admin_token
from holdfast_cluster.testing.api_client import Api
from holdfast_cluster.testing.clusters import kafka_ports, metric, total_metric, wait_applied
from holdfast_cluster.testing.commands import run
from holdfast_cluster.testing.small_disks import leave_room, on_small_disks
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import Connection, batch, create_topic, leader_port

SECONDS = 120
KAFKA_STORAGE_ERROR = 56
# Free space below and above the watermark, and size of the disks, in MiB. The watermark is three segments of 8 MiB.
LOW, ROOM, DISK = 12, 100, 400


def leader_says(cluster, is_stopped):
    """Waits until the leader refuses records or accepts them again, and returns it."""

    def found():
        leader = cluster.leader()
        status = leader.status() if leader else None
        return leader if status and status["role"] == "leader" and status["intakeStopped"] == is_stopped else None

    return wait_until(found, SECONDS, "writes to be " + ("blocked" if is_stopped else "accepted"))


def confluent_writes(bootstrap, topic):
    told = []
    producer = confluent_kafka.Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True})
    producer.produce(topic, b"confluent", partition=0, on_delivery=lambda error, _: told.append(error))
    assert producer.flush(SECONDS) == 0 and told == [None], told


def kafka_python_writes(bootstrap, topic):
    producer = kafka.KafkaProducer(bootstrap_servers=bootstrap, enable_idempotence=True)
    producer.send(topic, b"kafka-python", partition=0).get(SECONDS)
    producer.close(SECONDS)


def aiokafka_writes(bootstrap, topic):
    async def write():
        async with aiokafka.AIOKafkaProducer(bootstrap_servers=bootstrap, enable_idempotence=True) as producer:
            await asyncio.wait_for(producer.send_and_wait(topic, b"aiokafka", partition=0), SECONDS)

    asyncio.run(write())


class Waiting(threading.Thread):
    """Thread of a client that is refused at first. It must succeed later by its own retries."""

    def __init__(self, write, *arguments):
        super().__init__(daemon=True)
        self.call, self.error = lambda: write(*arguments), None

    def run(self):
        try:
            self.call()
        except BaseException as error:  # The test reports every error.
            self.error = error


def refused(leader):
    return metric(leader, "holdfast_kafka_refused_for_space_total")


def assert_all_else_works(cluster):
    """Checks reads, commits of offsets and commands that free space. The topic `t` has 20 records."""
    group = {
        "bootstrap.servers": cluster.bootstrap,
        "group.id": "g",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
    }
    consumer = confluent_kafka.Consumer(group)
    consumer.subscribe(["t"])
    found = []
    wait_until(lambda: found.extend(consumer.consume(20, 0.1)) or len(found) == 20, SECONDS, "20 records")
    consumer.commit(found[9], asynchronous=False)
    (committed,) = consumer.committed([confluent_kafka.TopicPartition("t", 0)], SECONDS)
    assert committed.offset == 10
    consumer.close()
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    for future in admin.create_topics([NewTopic("small", 1)]).values():
        future.result(SECONDS)
    for future in admin.delete_topics(["small"], operation_timeout=SECONDS).values():
        future.result(SECONDS)
    cut = confluent_kafka.TopicPartition("t", 0, 5)
    for future in admin.delete_records([cut]).values():
        assert future.result(SECONDS).low_watermark == 5


@pytest.mark.slow
def test_writes_wait_while_no_node_has_space(small_disk, new_cluster):
    cluster, disks = on_small_disks(new_cluster, small_disk, DISK)
    create_topic(kafka_ports(cluster), "t", 1)
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap})
    for number in range(20):
        producer.produce("t", b"%d" % number, partition=0)
    assert producer.flush(SECONDS) == 0
    for disk in disks.values():
        leave_room(disk, LOW)
    # The leader hands over as long as another node seems to have space.
    wait_until(lambda: total_metric(cluster, "holdfast_disk_low") == 3, SECONDS, "the alarms of all nodes")
    leader = leader_says(cluster, True)
    wait_applied(cluster)
    # The alarm must show in the metrics, the health check, the log and the status.
    for node in cluster.nodes:
        assert 0 < metric(node, "holdfast_disk_free_bytes") <= LOW << 20 < metric(node, "holdfast_disk_total_bytes")
        code, words = node.get("/health/ready")
        assert code == 200 and b"disk low" in words
        assert "disk is low on space" in node.log_tail(100)
    assert b"records are refused" in leader.get("/health/ready")[1]
    assert "records are refused" in leader.log_tail(100) and metric(leader, "holdfast_intake_stopped") == 1
    code, out, _ = run("status", "--admin", cluster.admin)
    assert code == 0 and out.count("(low)") == 3 and "ALARM: Messages are being refused" in out
    code, out, _ = run("status", "--admin", cluster.admin, "--json")
    assert all(node["disk"]["low"] and node["disk"]["free"] <= LOW << 20 for node in json.loads(out)["nodes"])

    with Connection(leader.kafka_port) as connection:
        for acks in (-1, 1):
            assert connection.produce("t", 0, batch([b"no"]), acks=acks)[0] == KAFKA_STORAGE_ERROR
    waiting = []
    for write in (confluent_writes, kafka_python_writes, aiokafka_writes):
        before = refused(leader)
        waiting.append(Waiting(write, cluster.bootstrap, "t"))
        waiting[-1].start()
        wait_until(lambda: refused(leader) > before, SECONDS, f"{write.__name__} to be refused")
    assert_all_else_works(cluster)
    assert all(client.is_alive() for client in waiting)
    # The leader may change now, because it hands over to a node that has space before it does.
    for disk in disks.values():
        leave_room(disk, ROOM)
    leader = leader_says(cluster, False)
    for client in waiting:
        client.join(SECONDS)
        assert not client.is_alive() and client.error is None, client.error
    found = [value for _, _, value in read_all(cluster.bootstrap, "t", 1)[0]]
    assert found[:15] == [b"%d" % number for number in range(5, 20)]
    assert sorted(found[15:]) == [b"aiokafka", b"confluent", b"kafka-python"]
    wait_until(lambda: b"disk" not in leader.get("/health/ready")[1], SECONDS, "the alarm to end")
    assert all(node.pid is not None for node in cluster.nodes)


@pytest.mark.slow
def test_a_leader_low_on_space_hands_over(small_disk, new_cluster):
    """Producers notice nothing. The node cannot lead again before it has space."""
    cluster, disks = on_small_disks(new_cluster, small_disk, DISK)
    create_topic(kafka_ports(cluster), "t", 3)
    old = cluster.leader()
    writer = Writer(cluster.bootstrap, "t", 3, rate=500, size=200)
    writer.allowed = 3_000
    writer.start()
    wait_until(lambda: len(writer.acknowledged) > 200, SECONDS, "acknowledgements")
    leave_room(disks[old.number], LOW)
    new = wait_until(
        lambda: next((n for n in cluster.nodes if n is not old and n.status()["role"] == "leader"), None),
        SECONDS,
        "another leader",
    )
    writer.finish(SECONDS)
    assert not writer.refused
    verdict = judge(writer.acknowledged, writer.allowed, writer.size, read_all(cluster.bootstrap, "t", 3))
    assert verdict.good and verdict.acknowledged == writer.allowed, str(verdict)
    assert "moving leadership to a node with free space" in old.log_tail(100) and old.pid is not None
    code, _, words = run("cluster", "transfer", "--to", old.number, "--admin", new.admin)
    assert code != 0 and "low on disk space" in words
    leave_room(disks[old.number], ROOM)
    wait_until(lambda: metric(old, "holdfast_disk_low") == 0, SECONDS, "the disk to have room")

    def leads_again():
        if cluster.leader() is not old:
            run("cluster", "transfer", "--to", old.number, "--admin", cluster.admin)
        return cluster.leader() is old

    wait_until(leads_again, SECONDS, "leadership to go back")


@pytest.mark.slow
def test_deleting_a_topic_frees_space(small_disk, new_cluster):
    """The disks do not grow. The files of the deleted topic go, and records are accepted again."""
    cluster, disks = on_small_disks(new_cluster, small_disk, DISK)
    ports = kafka_ports(cluster)
    create_topic(ports, "old", 1)
    writer = Writer(cluster.bootstrap, "old", 1, size=10_000)
    writer.allowed = 6_000
    writer.start()
    writer.finish(SECONDS)
    create_topic(ports, "new", 1)
    for disk in disks.values():
        leave_room(disk, LOW)
    leader_says(cluster, True)
    client = Waiting(confluent_writes, cluster.bootstrap, "new")
    client.start()
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    for future in admin.delete_topics(["old"], operation_timeout=SECONDS).values():
        future.result(SECONDS)
    leader_says(cluster, False)
    client.join(SECONDS)
    assert not client.is_alive() and client.error is None, client.error
    with Connection(leader_port(ports, "new")) as connection:
        assert connection.list_offset("new", 0, -1)[2] == 1


@pytest.mark.slow
def test_a_used_up_disk_quota_is_shown(small_disk, new_cluster):
    options = ("--authorization", "true", "--super-users", "User:ANONYMOUS")
    cluster, disks = on_small_disks(new_cluster, small_disk, DISK, *options)
    create_topic(kafka_ports(cluster), "t", 1)
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap})
    for _ in range(320):
        producer.produce("t", bytes(500_000), partition=0)
    assert producer.flush(SECONDS) == 0
    api = Api(cluster.leader(), admin_token(cluster))

    def expect(is_used_up):
        api.until(lambda answer: ("disk quota" in str(answer["alarms"])) == is_used_up, "/overview")
        gauge = b'holdfast_resource_quota_used_up{resource="disk"} %d' % is_used_up
        wait_until(lambda: gauge in api.exchange("GET", "/metrics")[2], SECONDS, "the metric")
        return api.until(lambda answer: (answer["limits"][-1]["name"] == "disk") == is_used_up, "/limits")["limits"]

    expect(False)
    for disk in disks.values():
        leave_room(disk, 40)
    [owner] = expect(True)[-1]["largestOwners"]
    assert owner["owner"] == "User:ANONYMOUS" and owner["used"] >= 160_000_000
    for disk in disks.values():
        leave_room(disk, 200)
    expect(False)
