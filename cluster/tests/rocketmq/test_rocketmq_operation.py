"""Monitoring and administration of RocketMQ clients. All requests go to a follower, while a node is down."""

import json

import pytest
from kafka.protocol.consumer import OffsetDeleteRequest

from holdfast_cluster import remoting, wire
from holdfast_cluster.keys import admin_token
from holdfast_cluster.testing.api_client import Api
from holdfast_cluster.testing.clusters import QUICK_PARKING, delete_checked, follower, start_cluster, wait_applied
from holdfast_cluster.testing.commands import holdfast
from holdfast_cluster.testing.kafka_requests import ask
from holdfast_cluster.waiting import wait_until

# One worker runs all of these tests, so that they share a cluster.
pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("rocketmq-operation")]
NON_EMPTY_GROUP = 68
# Properties of a half message that stays open. The cluster parks any other within a second.
NO_CHECK = {"CHECK_IMMUNITY_TIME_IN_SECONDS": 600}


@pytest.fixture(scope="module")
def api():
    cluster = start_cluster("test-operation", serve_options=QUICK_PARKING)
    try:
        serving = follower(cluster)
        next(node for node in cluster.nodes if node not in (serving, cluster.leader())).kill()
        yield Api(serving, admin_token(cluster))
    finally:
        delete_checked(cluster)


@pytest.fixture
def client(api):
    with remoting.Connection(api.node.rocketmq_port) as connection:
        yield connection


def tool(api, *words, code=0):
    return holdfast(api.node.cluster, *words, "--admin", api.node.admin, code=code)


def status(api):
    return holdfast(api.node.cluster, "status", "--admin", api.node.cluster.admin)


def await_status(api, text):
    """The command may ask another node than `api` does, whose reports may be a second old."""
    wait_until(lambda: text in status(api), 60, f"'{text}' in the status")


def metrics(api):
    return api.node.cluster.leader().get("/metrics")[1].decode()


def alarms(overview):
    return {alarm["code"] for alarm in overview["alarms"]} - {"node-down"}


def test_messages_are_found_by_each_key_and_by_both_ids(api, client):
    client.send("found", b"other", 0, {"KEYS": "order-12", "UNIQ_KEY": "ID10", "note": "ID1"}).ok()
    sent = client.send("found", b"wanted", 2, {"KEYS": "order-1 ann", "TAGS": "paid", "UNIQ_KEY": "ID1"}).ok()
    client.read("found", 1, partition=2)
    offset_id = sent.fields["msgId"]
    for query in ({"key": "order-1"}, {"key": "ann"}, {"id": "ID1"}, {"id": offset_id}):
        [message] = api("/messages", topic="found", **query)["messages"]
        assert message["value"]["data"] == "wanted" and message["headers"] == []
        assert {"id": "ID1", "tags": "paid", "keys": ["order-1", "ann"]}.items() <= message["rocketmq"].items()
    [message] = json.loads(tool(api, "find", "--id", offset_id, "--json"))
    assert (message["topic"], message["partition"], message["offset"]) == ("found", 2, 0)
    assert "wanted" in tool(api, "find", "found", "--key", "ann")
    tool(api, "find", "found", "--key", "order", code=1)
    tool(api, "find", "--key", "ann", code=2)
    api("/messages", 404, id="ID1")


def test_traffic_at_a_follower_counts_for_its_topic_and_for_the_cluster(api, client):
    for name in ("counted-a", "counted-b", "counted-b"):
        client.send(name, b"x", 0).ok()
    client.read("counted-a", 1)

    def counts(traffic):
        return traffic["messagesIn"], traffic["messagesOut"]

    api.until(
        lambda listed: [counts(row["traffic"]) for row in listed["topics"]] == [(1, 1), (2, 0)],
        "/topics",
        search="counted-",
    )
    traffic = api.until(lambda topic: counts(topic["traffic"]) == (1, 1), "/topic", name="counted-a")["traffic"]
    assert traffic["nodes"] == sorted([api.node.number, api.node.cluster.leader().number])
    api.until(lambda overview: overview["traffic"]["messagesIn"] >= 3, "/overview")
    assert 'holdfast_topic_in_records_total{topic="counted-b"} 2\n' in api.node.get("/metrics")[1].decode()


def test_a_group_shows_members_locks_and_dead_letters_and_gets_them_again(api, client):
    for body in (b"a", b"b", b"c"):
        client.send("billed", body, 1, {"UNIQ_KEY": "ID-" + body.decode()}).ok()
    client.heartbeat(consumer_group="billing", topic="billed", tags="x || y").ok()
    api.until(lambda listed: [group["members"] for group in listed["groups"]] == [1], "/groups", search="billing")
    client.lock("billing", "billed", [1]).ok()
    for message in client.read("billed", 3, partition=1, group="billing")[:2]:
        client.send_back(message, "billing", level=-1).ok()
    client.commit("billing", "billed", 1, 2).ok()
    group = api.until(lambda group: group["deadLetters"] == 2 and group["lag"] == 1, "/group", name="billing")
    [member] = group["members"]
    assert (group["protocol"], group["state"], member["id"]) == ("rocketmq", "Stable", client.client_id)
    assert member["subscriptions"] == [{"topic": "billed", "filter": "x || y"}]
    assert member["partitions"] == [{"topic": "billed", "partition": 1}]
    text = tool(api, "group", "status", "billing")
    assert "dead letters: 2" in text and "billed (x || y)" in text and text.count(client.client_id) == 2
    assert "DEAD LETTERS" in status(api)
    assert "billing Stable rocketmq 1" in " ".join(tool(api, "group", "list").split())
    for line in ('members{group="billing"} 1', 'dead_letters{group="billing"} 2'):
        assert f"holdfast_group_{line}\n" in metrics(api)
    wait_applied(api.node.cluster)
    [dead] = api("/messages", topic=group["deadLetterTopic"], id="ID-b")["messages"]
    assert dead["rocketmq"]["originalTopic"] == "billed"
    assert "ID-b" in tool(api, "find", "%DLQ%billing", "--id", "ID-b")
    reset = ("group", "reset-offsets", "billing", "--topic", "billed", "--to", "earliest")
    holdfast(api.node.cluster, *reset, "--bootstrap", api.node.cluster.bootstrap, code=1)
    holdfast(api.node.cluster, "group", "delete", "billing", "--bootstrap", api.node.cluster.bootstrap, code=1)
    with wire.Connection(api.node.cluster.leader().kafka_port) as kafka:
        assert ask(kafka, OffsetDeleteRequest(version=0, group_id="billing", topics=[])).error_code == NON_EMPTY_GROUP

    assert api("/group/redrive", name="billing", limit=1) == {"moved": 1, "left": 1}
    assert json.loads(tool(api, "group", "redrive", "billing", "--json")) == {"moved": 1, "left": 0}
    assert [message.body for message in client.read("%RETRY%billing", 2, group="billing")] == [b"a", b"b"]
    api.until(lambda group: (group["retries"], group["deadLetters"]) == (2, 0), "/group", name="billing")
    api("/group/redrive", 404, name="nobody")


def test_a_redrive_says_that_kafka_offsets_keep_the_dead_letters(api, client):
    for topic in ("read-by-kafka", "read-by-rocketmq"):
        client.send(topic, b"a", 0).ok()
    client.send_back(client.read("read-by-rocketmq", 1, group="mixed")[0], "mixed", level=-1).ok()
    with wire.Connection(api.node.cluster.leader().kafka_port) as kafka:
        wire.commit(kafka, "mixed", "read-by-kafka", 1, 1)
        assert "Kafka consumers use or have used" in api("/group/redrive", 409, name="mixed")["error"]
        assert "--delete-offsets" in tool(api, "group", "redrive", "mixed", code=1)
        request = OffsetDeleteRequest(version=0, group_id="mixed", topics=[("read-by-kafka", [(0,)])])
        assert ask(kafka, request).error_code == wire.NO_ERROR
    client.commit("mixed", "read-by-rocketmq", 0, 1).ok()
    assert api("/group/redrive", name="mixed") == {"moved": 1, "left": 0}


def test_parked_half_messages_raise_an_alarm_until_an_operator_ends_them(api, client):
    unchecked = [client.send_half("paid", b"open", "payers", properties=NO_CHECK) for _ in range(2)]
    page = api("/half-messages", limit=1)
    rows = page["messages"] + api("/half-messages", from_=page["next"])["messages"]
    assert [row["transactionId"] for row in rows] == [half["transactionId"] for half in unchecked]
    for half in unchecked:
        client.end(half, "payers", remoting.ROLLBACK).ok()

    ids = [client.send_half("paid", body, "payers")["transactionId"] for body in (b"no", b"yes")]
    # Checks count only while a producer of the group is connected.
    client.heartbeat(producer_group="payers").ok()
    overview = api.until(lambda overview: overview["pending"]["parked"] == 2, "/overview")
    assert alarms(overview) == {"half-messages-parked"}
    await_status(api, "ALARM: 2 half messages are parked")
    assert "holdfast_half_messages_parked 2\n" in metrics(api)
    assert all(one in tool(api, "half", "list", "--parked") for one in ids)
    offsets = {row["transactionId"]: row["offset"] for row in api("/half-messages", state="parked")["messages"]}
    api("/half-message/commit", 409, offset=offsets[ids[0]], transactionId=ids[1])
    api("/half-message/rollback", offset=offsets[ids[0]], transactionId=ids[0])
    api("/half-message/commit", 404, offset=offsets[ids[0]], transactionId=ids[0])
    tool(api, "half", "commit", offsets[ids[1]], "--transaction", ids[1])
    assert [message.body for message in client.read("paid", 1)] == [b"yes"]
    api.until(lambda overview: not alarms(overview), "/overview")


def test_a_topic_that_refuses_a_pending_message_raises_an_alarm(api, client):
    half = client.send_half("narrowed", b"x" * 5000, "absent", properties=NO_CHECK)
    api("/topic/configure", name="narrowed", settings={"max.message.bytes": "2000"})
    client.end(half, "absent", remoting.COMMIT).ok()
    overview = api.until(lambda overview: "pending-message-refused" in alarms(overview), "/overview")
    assert overview["pending"]["delayed"] == 1
    await_status(api, "Topic 'narrowed' is refusing")
    assert "holdfast_pending_refusing_topics 1\n" in metrics(api)
    api("/topic/configure", name="narrowed", settings={"max.message.bytes": None})
    client.read("narrowed", 1)
    api.until(lambda overview: not alarms(overview), "/overview")
