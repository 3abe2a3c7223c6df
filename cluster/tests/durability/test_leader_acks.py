"""`holdfast.acks.leader=allow` with unmodified clients: the leader alone answers acks=1, and nothing else."""

import json
import signal

import confluent_kafka
import kafka
import pytest
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic

from holdfast_cluster.history import read_all
from holdfast_cluster.testing.clusters import followers, metric, set_election_timeout, wait_applied
from holdfast_cluster.testing.commands import run
from holdfast_cluster.waiting import wait_until

SECONDS = 60


@pytest.fixture
def cluster(new_cluster):
    made = new_cluster()
    # A leader without a majority steps down after an election timeout. The tests must be done before that.
    set_election_timeout(made, 30_000)
    admin = AdminClient({"bootstrap.servers": made.bootstrap})
    topics = [NewTopic("alone", 1, config={"holdfast.acks.leader": "allow"}), NewTopic("plain", 1)]
    for future in admin.create_topics(topics).values():
        future.result(SECONDS)
    return made


class Confluent:
    """A producer. `told` has (error, offset) of each record."""

    def __init__(self, cluster, acks, **settings):
        self.told = []
        self.producer = confluent_kafka.Producer(
            {
                "bootstrap.servers": cluster.bootstrap,
                "acks": acks,
                "enable.idempotence": False,
                "linger.ms": 0,
                **settings,
            }
        )

    def send(self, topic, value):
        self.producer.produce(
            topic, value, partition=0, on_delivery=lambda error, message: self.told.append((error, message.offset()))
        )

    def wait(self, seconds=SECONDS):
        return self.producer.flush(seconds)


def stopped(nodes, is_stopped):
    for node in nodes:
        node.signal(signal.SIGSTOP if is_stopped else signal.SIGCONT)


@pytest.mark.slow
def test_only_acks_1_is_answered_while_followers_stand_still(cluster):
    leader = cluster.leader()
    alone, plain, safe = Confluent(cluster, 1), Confluent(cluster, 1), Confluent(cluster, "all")
    idempotent = Confluent(cluster, "all", **{"enable.idempotence": True})
    python = kafka.KafkaProducer(bootstrap_servers=cluster.bootstrap, acks=1, enable_idempotence=False)
    # After these records, all clients know the leader.
    for client, topic in ((alone, "alone"), (plain, "plain"), (safe, "alone"), (idempotent, "alone")):
        client.send(topic, b"first")
        assert client.wait() == 0
        client.told.clear()
    python.send("alone", b"first", partition=0).get(SECONDS)
    # The leader has acknowledged some of them before their commit.
    wait_applied(cluster)
    before, upgraded = (metric(leader, f"holdfast_kafka_{name}_acks_total") for name in ("leader", "upgraded"))
    still = followers(cluster)
    stopped(still, True)
    try:
        for number in range(10):
            alone.send("alone", b"alone %d" % number)
            assert alone.wait() == 0 and alone.told.pop()[0] is None
        python.send("alone", b"python", partition=0).get(SECONDS)
        for client, topic in ((plain, "plain"), (safe, "alone"), (idempotent, "alone")):
            client.send(topic, b"later")
            assert client.wait(0.5) == 1 and not client.told
        assert metric(leader, "holdfast_kafka_leader_acks_total") == before + 11
        wait_until(lambda: metric(leader, "holdfast_kafka_upgraded_acks_total") == upgraded + 1, SECONDS, "the upgrade")
        # Consumers do not see records that only the leader has.
        assert {one["name"]: one["records"] for one in leader.status()["topics"]} == {"alone": 4, "plain": 1}
        assert leader.status()["role"] == "leader", "the leader has changed, so the test took too long"
    finally:
        stopped(still, False)
        python.close(SECONDS)
    for client in (plain, safe, idempotent):
        assert client.wait() == 0 and client.told[0][0] is None
    values = [value for _, _, value in read_all(cluster.bootstrap, "alone", 1)[0]]
    assert values[4:15] == [b"alone %d" % number for number in range(10)] + [b"python"]
    assert values[15:] == [b"later"] * 2


@pytest.mark.slow
def test_the_setting_is_reported_and_can_be_removed(cluster):
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    for topic, value in (("alone", "allow"), ("plain", "deny")):
        (described,) = admin.describe_configs([ConfigResource(ConfigResource.Type.TOPIC, topic)]).values()
        assert described.result(SECONDS)["holdfast.acks.leader"].value == value
    code, out, _ = run("topic", "describe", "--bootstrap", cluster.bootstrap, "--topic", "alone")
    assert code == 0 and "acks=1: only the leader" in out and "holdfast.acks.leader" in out
    code, out, _ = run("status", "--admin", cluster.admin)
    assert code == 0 and out.count("acks=1: leader") == 1
    code, out, _ = run("status", "--admin", cluster.admin, "--json")
    assert {one["name"]: one["leaderAcks"] for one in json.loads(out)["topics"]} == {"alone": True, "plain": False}
    # The setting can be removed while the topic is in use. After that, acks=1 waits for the majority.
    client = Confluent(cluster, 1)
    client.send("alone", b"first")
    assert client.wait() == 0
    leader = cluster.leader()
    before = metric(leader, "holdfast_kafka_leader_acks_total")
    code, _, words = run(
        "topic", "configure", "alone", "--bootstrap", cluster.bootstrap, "--delete", "holdfast.acks.leader"
    )
    assert code == 0, words
    client.send("alone", b"second")
    assert client.wait() == 0
    assert metric(leader, "holdfast_kafka_leader_acks_total") == before
    assert metric(leader, "holdfast_kafka_upgraded_acks_total") >= 1
