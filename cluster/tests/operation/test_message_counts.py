"""The message counts of each queue and group, in the API, the commands, the metrics and the alarms."""

import json

import confluent_kafka
import pika
import pytest

from holdfast_cluster import remoting, wire
from holdfast_cluster.keys import admin_token
from holdfast_cluster.testing.amqp_client import Client
from holdfast_cluster.testing.api_client import Api
from holdfast_cluster.testing.clusters import (
    delete_checked,
    follower,
    kafka_ports,
    start_all,
    start_cluster,
    wait_applied,
)
from holdfast_cluster.testing.commands import command
from holdfast_cluster.testing.kafka_requests import delete_before
from holdfast_cluster.testing.topics import fill
from holdfast_cluster.waiting import wait_until

# These tests raise alarms, so they share a cluster of their own.
pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("message-counts")]
PARTS = (
    "done",
    "backlog",
    "inFlight",
    "retrying",
    "deadPending",
    "pending",
    "dead",
    "dropped",
    "missed",
    "skipped",
    "unverified",
    "autoAcked",
)


@pytest.fixture(scope="module")
def cluster():
    options = ("--group-rebalance-delay-ms", "0")
    cluster = start_cluster("test-message-counts", serve_options=options)
    yield cluster
    delete_checked(cluster)


def counts(api, kind, name, **expected):
    """Waits until the message counts have these members. They must add up."""
    found = api.until(lambda answer: expected.items() <= answer["counts"].items(), f"/{kind}", name=name)["counts"]
    assert found["stored"] == sum(found[part] for part in PARTS)
    return found


def wait_for_alarms(api, expected):
    """`expected` has the codes of all alarms about some queues and groups, by name."""

    def codes(overview):
        return {name: [one["code"] for one in overview["alarms"] if name in one["text"]] for name in expected}

    api.until(lambda overview: codes(overview) == expected, "/overview")


def series(cluster, name):
    """The value of a series on each node."""
    wait_applied(cluster)
    pages = (node.get("/metrics")[1].decode().splitlines() for node in cluster.nodes)
    return [next(int(line.split()[-1]) for line in page if line.startswith(name + " ")) for page in pages]


def test_losses_are_counted_outlast_the_leader_and_their_alarms_end(new_cluster):
    cluster = new_cluster(serve_options=("--group-rebalance-delay-ms", "0"))
    api = Api(follower(cluster), admin_token(cluster))
    amqp, group = Client(api.node.amqp_port), "billing"
    expired, missed = 'holdfast_queues_drops_total{reason="expired"}', "holdfast_groups_missed_total"
    assert series(cluster, expired) == series(cluster, missed) == [0, 0, 0]
    full, stale = amqp.queue(max_length=5, overflow="reject-publish"), amqp.queue(message_ttl=0)
    (failing, _), (delaying, _) = amqp.queue_with_dead_letters(), amqp.queue_with_dead_letters(message_ttl=0)
    wire.create_topic(kafka_ports(cluster), group, 1)
    fill(cluster, group, 1000)
    command(cluster, "consume", group, "--group", group, "--count", "10")
    for name in (failing, delaying, stale):
        amqp.publish(name, *[b"x"] * 12)
    for _ in range(12):
        amqp.channel.basic_reject(amqp.take(failing).tag, requeue=False)
    amqp.publish(full, *[b"x"] * 5)
    for _ in range(7):
        with pytest.raises(pika.exceptions.NackError):
            amqp.publish(full, b"x")
    with wire.Connection(cluster.leader().kafka_port) as kafka:
        delete_before(kafka, group, 0, 1000)
    counts(api, "queue", failing, dead=12)
    cluster.change("transfer", "--to", api.node.number)

    wait_for_alarms(
        api,
        {
            full: ["queue-refuses"],
            stale: ["queue-drops"],
            failing: ["most-messages-fail"],
            group: ["group-messages-deleted"],
            delaying: [],
        },
    )
    counts(api, "group", group, state="missed", stored=1000, done=10, missed=990)
    assert counts(api, "queue", full, state="refuses", backlog=5, refused=7)["blocker"]["kind"] == "full"
    counts(api, "queue", stale, stored=12, drops={"expired": 12})
    counts(api, "queue", failing, stored=12, dead=12)
    assert (series(cluster, expired), series(cluster, missed)) == ([12] * 3, [990] * 3)
    assert "1,000 stored = 10 done + 990 missed" in command(cluster, "group", "describe", group)
    assert "5 stored = 5 in the backlog; 7 refused" in command(cluster, "queue", "describe", full)
    assert "Refusing publishes" in command(cluster, "queue", "list")
    assert "Refusing publishes" in command(cluster, "status")
    assert json.loads(command(cluster, "group", "describe", group, "--json"))["progress"][0]["lag"] == 0
    assert "  none\n" in command(cluster, "group", "seek", group, "-t", group, "--to", "start", "--dry-run")

    # The checks above could not rely on so short an alarm.
    cluster.kill_all()
    cluster.serve_options += ["--loss-alarm-ms", "1000"]
    start_all(cluster)
    api("/message/send", topic=stale, value="x")
    counts(api, "queue", stale, drops={"expired": 13})
    wait_for_alarms(api, {full: [], stale: [], failing: [], group: []})
    counts(api, "group", group, state="caught-up", missed=990)


def test_a_group_answers_for_all_partitions_and_for_records_after_its_commit(cluster, api, topic):
    name = topic(2)
    with wire.Connection(cluster.leader().kafka_port) as kafka:
        wire.commit(kafka, name, name, 1, 1000)
        assert wire.committed(kafka, name, name, 1) == {0: 1000}
        assert wire.produce_to_leader(kafka_ports(cluster), name, 1, wire.batch([b"x"] * 20))[0] == 0
        counts(api, "group", name, state="no-consumers", stored=20, backlog=20)
        rows = api("/group", name=name)["progress"]
        assert [(row["committed"], row["lag"]) for row in rows] == [(1000, 0), (None, 20)]
        fill(cluster, name, 5)
        counts(api, "group", name, stored=25, backlog=25)
        for partition, end in ((0, 5), (1, 12)):
            delete_before(kafka, name, partition, end)
    counts(api, "group", name, state="missed", done=0, backlog=8, missed=17)
    wait_for_alarms(api, {name: ["group-messages-deleted"]})
    api("/group/delete", name=name)


def test_a_retry_counts_while_it_waits_for_its_delay(cluster, api, topic):
    name = topic()
    with remoting.Connection(api.node.rocketmq_port) as client:
        client.send(name, b"x").ok()
        client.send_back(client.read(name, 1, group=name)[0], name, level=18).ok()
        client.commit(name, name, 0, 1).ok()
    counts(api, "group", name, state="retrying", stored=1, retrying=1)


def test_a_message_counts_once_however_often_it_fails(cluster, api, topic):
    name = topic()
    with remoting.Connection(api.node.rocketmq_port) as client:
        client.send(name, b"x").ok()
        client.send_back(client.read(name, 1, group=name)[0], name, level=1).ok()
        client.commit(name, name, 0, 1).ok()
        api.until(lambda group: group["retries"] == 1, "/group", name=name)
        client.send_back(client.read(f"%RETRY%{name}", 1, group=name)[0], name, level=-1).ok()
        client.commit(name, f"%RETRY%{name}", 0, 1).ok()
    counts(api, "group", name, stored=1, done=0, retrying=0, dead=1)


def test_groups_are_listed_at_once_without_an_admin_port(cluster, topic):
    group = topic()
    fill(cluster, group, 1)
    command(cluster, "consume", group, "--group", group, "--count", "1")
    # A command that retried the admin port would do so for an hour.
    assert group in command(cluster, "group", "list", "--admin", "127.0.0.1:1", "--timeout", "1h")


def test_a_group_behind_an_open_transaction_is_blocked(cluster, api, topic):
    name, servers = topic(), {"bootstrap.servers": cluster.bootstrap}
    producer = confluent_kafka.Producer({**servers, "transactional.id": "cashier-7", "transaction.timeout.ms": 900_000})
    producer.init_transactions(30)
    producer.begin_transaction()
    producer.produce(name, b"open")
    assert producer.flush(30) == 0
    fill(cluster, name, 100)
    consumer = confluent_kafka.Consumer({**servers, "group.id": name, "enable.auto.commit": False})
    try:
        consumer.subscribe([name])
        wait_until(lambda: consumer.poll(0.1) or consumer.assignment(), 30, "the assignment")
        assert counts(api, "group", name, state="blocked")["blocker"]["transaction"] == "cashier-7"
        [row] = api("/groups", search=name)["groups"]
        assert (row["lag"], row["counts"]["state"]) == (None, "blocked")
        assert "cashier-7" in command(cluster, "group", "describe", name)
        producer.abort_transaction(30)
        counts(api, "group", name, state="uncommitted", blocker=None)
    finally:
        consumer.close()
