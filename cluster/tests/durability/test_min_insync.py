"""min.insync.replicas above the majority, with unmodified clients and with nodes that are paused or down."""

import json
import signal
from contextlib import suppress

import confluent_kafka
import kafka
import pika
import pytest
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic
from kafka import errors as kafka_errors

from holdfast_cluster.testing.clusters import followers, kafka_ports, leader_and_followers, metric, set_election_timeout
from holdfast_cluster.testing.commands import run
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import Connection, batch, leader_port

SECONDS = 60
NOT_ENOUGH_REPLICAS, NOT_ENOUGH_REPLICAS_AFTER_APPEND = 19, 20


def create(cluster, name, minimum):
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    (future,) = admin.create_topics([NewTopic(name, 1, config={"min.insync.replicas": str(minimum)})]).values()
    future.result(SECONDS)
    (described,) = admin.describe_configs([ConfigResource(ConfigResource.Type.TOPIC, name)]).values()
    assert described.result(SECONDS)["min.insync.replicas"].value == str(minimum)


def await_reachable(cluster, count):
    wait_until(lambda: metric(cluster.leader(), "holdfast_reachable_voters") == count, SECONDS, f"{count} reachable")


def send(cluster, topic, value, **options):
    """Sends a record with kafka-python. Returns its offset, or the name of the error."""
    producer = kafka.KafkaProducer(
        bootstrap_servers=cluster.bootstrap, acks="all", enable_idempotence=False, retries=0, **options
    )
    try:
        return producer.send(topic, value, partition=0).get(SECONDS).offset
    except kafka_errors.KafkaError as error:
        return type(error).__name__
    finally:
        producer.close(SECONDS)


@pytest.mark.slow
@pytest.mark.essential
def test_three_replicas_need_three_nodes(new_cluster):
    cluster = new_cluster()
    create(cluster, "three", 3)
    create(cluster, "two", 2)
    await_reachable(cluster, 3)
    with Connection(leader_port(kafka_ports(cluster), "three")) as connection:
        _, producer_id, epoch = connection.init_producer_id()
        for sequence in range(20):
            assert connection.produce("three", 0, batch([b"r"], producer_id, epoch, sequence)) == (0, sequence)
            # The record is on all nodes by now, and the leader knows that.
            code, out, err = run(
                "outcome",
                "--admin",
                cluster.leader().admin,
                "--producer-id",
                producer_id,
                "--epoch",
                epoch,
                "--sequence",
                sequence,
                "--topic",
                "three",
                "--partition",
                0,
                "--json",
            )
            assert code == 0, err
            status = cluster.leader().status()
            assert [one["matched"] >= json.loads(out)["index"] for one in status["followers"]] == [True, True]
    lost = followers(cluster)[0]
    lost.kill()
    await_reachable(cluster, 2)
    assert send(cluster, "three", b"x") == "NotEnoughReplicasError"
    assert send(cluster, "two", b"x") == 0
    assert metric(cluster.leader(), "holdfast_topics_under_min_isr") == 1
    assert metric(cluster.leader(), "holdfast_kafka_not_enough_replicas_total") >= 1
    code, out, _ = run("status", "--admin", cluster.admin)
    assert code == 0 and "3, ack after 3 (only 2 reachable)" in out and "3, ack after 2\n" in out
    code, out, _ = run("topic", "describe", "--bootstrap", cluster.bootstrap, "--topic", "three")
    assert code == 0 and "3 of 3 nodes must have a record on disk" in out and "min.insync.replicas" in out
    # librdkafka retries by itself until the node is back.
    told = []
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True})
    producer.produce(
        "three", b"y", partition=0, on_delivery=lambda error, message: told.append((error, message.offset()))
    )
    assert producer.flush(2) == 1 and not told
    lost.start()
    assert producer.flush(SECONDS) == 0 and told == [(None, 20)]


@pytest.mark.slow
def test_an_outcome_is_pending_while_copies_are_missing(new_cluster):
    cluster = new_cluster()
    create(cluster, "three", 3)
    leader, lost = cluster.leader(), followers(cluster)[0]
    lost.kill()
    await_reachable(cluster, 2)
    with Connection(leader.kafka_port) as connection:
        _, producer_id, epoch = connection.init_producer_id()
        assert connection.produce("three", 0, batch([b"r"], producer_id, epoch, 0), acks=1) == (0, 0)

    def outcome():
        code, out, err = run(
            "outcome",
            "--admin",
            leader.admin,
            "--producer-id",
            producer_id,
            "--epoch",
            epoch,
            "--sequence",
            0,
            "--topic",
            "three",
            "--partition",
            0,
            "--json",
        )
        assert code == 0, err
        return json.loads(out)

    assert outcome().items() >= {"outcome": "pending", "reason": "too-few-copies"}.items()
    lost.start()
    wait_until(lambda: outcome()["outcome"] == "committed", SECONDS, "the third copy")


@pytest.mark.slow
def test_a_paused_node_delays_acknowledgements(new_cluster):
    """The leader waits for the missing copy, then returns an error. The record stays, and a later retry succeeds."""
    cluster = new_cluster()
    # The first record must arrive while the paused node still counts as reachable, which is for two election timeouts.
    set_election_timeout(cluster, 5000)
    create(cluster, "three", 3)
    await_reachable(cluster, 3)
    leader, slow, _ = leader_and_followers(cluster)
    with Connection(leader.kafka_port) as connection:
        _, producer_id, epoch = connection.init_producer_id()
        records = batch([b"r"], producer_id, epoch, 0)
        slow.signal(signal.SIGSTOP)
        try:
            assert connection.produce("three", 0, records)[0] == NOT_ENOUGH_REPLICAS_AFTER_APPEND
            assert connection.list_offset("three", 0, -1)[2] == 1
            wait_until(lambda: metric(leader, "holdfast_reachable_voters") == 2, SECONDS, "2 reachable")
            assert connection.produce("three", 0, records)[0] == NOT_ENOUGH_REPLICAS
        finally:
            slow.signal(signal.SIGCONT)
        await_reachable(cluster, 3)
        assert connection.produce("three", 0, records) == (0, 0)
        assert connection.list_offset("three", 0, -1)[2] == 1


@pytest.mark.parametrize("minimum", [1, 2])
@pytest.mark.slow
def test_lower_values_need_a_majority(new_cluster, minimum):
    cluster = new_cluster()
    create(cluster, "floor", minimum)
    followers(cluster)[0].kill()
    assert send(cluster, "floor", b"x") == 0


@pytest.mark.slow
def test_queues_follow_a_policy_and_the_clusters_setting(new_cluster):
    cluster = new_cluster()
    leader = cluster.leader()

    def alarms():
        return [alarm["text"] for alarm in json.loads(leader.get("/api/v1/overview")[1])["alarms"]]

    def is_confirmed(queue):
        with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", leader.amqp_port)) as connection:
            channel = connection.channel()
            channel.queue_declare(queue, durable=True)
            channel.confirm_delivery()
            with suppress(pika.exceptions.NackError):
                channel.basic_publish("", queue, b"m")
                return True
        return False

    code, _, words = run("policy", "set", "safe", "^strict", '{"min-insync-replicas": 3}', "--admin", cluster.admin)
    assert code == 0, words
    wait_until(lambda: is_confirmed("strict"), SECONDS, "a confirm with three copies")
    assert "3 of 3 nodes must have" in run("topic", "describe", "strict", "--bootstrap", cluster.bootstrap)[1]
    assert run("policy", "set", "unused", "^none", '{"min-insync-replicas": 4}', "--admin", cluster.admin)[0] == 0
    assert not any("refuse" in text for text in alarms())
    followers(cluster)[0].kill()
    await_reachable(cluster, 2)
    assert not is_confirmed("strict") and is_confirmed("usual")
    assert send(cluster, "strict", b"x") == "NotEnoughReplicasError"
    wait_until(
        lambda: "from the policy 'safe' are refusing confirmed publishes" in "".join(alarms()), SECONDS, "the alarm"
    )
    change = ConfigEntry("min.insync.replicas", "3", incremental_operation=AlterConfigOpType.SET)
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    # The change applies to all brokers, whichever it names.
    brokers = ConfigResource("broker", str(leader.number), incremental_configs=[change])
    (future,) = admin.incremental_alter_configs([brokers]).values()
    future.result(SECONDS)
    assert not is_confirmed("usual") and send(cluster, "usual", b"x") == "NotEnoughReplicasError"
    wait_until(lambda: "cluster's min.insync.replicas of 3" in "".join(alarms()), SECONDS, "the alarm")


@pytest.mark.slow
def test_a_new_leader_waits_for_a_node_that_has_not_replied_yet(new_cluster):
    """A majority makes the leader ready. It must not take the third node for lost at once."""
    cluster = new_cluster()
    set_election_timeout(cluster, 30_000)
    heir, slow = followers(cluster)
    assert run("policy", "set", "safe", "", '{"min-insync-replicas": 3}', "--admin", cluster.admin)[0] == 0
    with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", heir.amqp_port)) as connection:
        channel = connection.channel()
        channel.queue_declare("strict", durable=True)
        channel.confirm_delivery()
        slow.signal(signal.SIGSTOP)
        try:
            cluster.change("transfer", "--to", heir.number, via=[heir])
            # The copy is missing, so the answer is a nack. But the leader has stored the message and waited.
            with pytest.raises(pika.exceptions.NackError):
                channel.basic_publish("", "strict", b"m")
        finally:
            slow.signal(signal.SIGCONT)
        assert channel.queue_declare("strict", passive=True).method.message_count == 1


@pytest.mark.slow
def test_the_voters_cap_the_minimum_and_doctor_says_so(new_cluster):
    def capped():
        return run("doctor", "--admin", cluster.leader().admin)[1].count("capped-copies")

    cluster = new_cluster()
    create(cluster, "three", 3)
    create(cluster, "four", 4)
    await_reachable(cluster, 3)
    assert send(cluster, "four", b"x") == 0 and capped() == 1
    cluster.shrink(followers(cluster)[0])
    wait_until(lambda: capped() == 2, SECONDS, "a finding for each topic")
    assert send(cluster, "three", b"x") == 0
