"""Remoting's POP requests, as Java's push consumer sends them, at a follower."""

import json

import pytest

from holdfast_cluster import remoting
from holdfast_cluster.remoting import NO_MESSAGE, POLLING_TIMEOUT, SYSTEM_ERROR, Connection, pop_fields
from holdfast_cluster.testing.clusters import follower, wait_applied


@pytest.fixture
def client(cluster):
    with Connection(follower(cluster).rocketmq_port) as connection:
        yield connection


@pytest.fixture
def name(cluster, topic):
    """Name of a topic with two partitions, and of a group."""
    made = topic(2)
    wait_applied(cluster)
    return made


def test_each_member_pops_all_partitions_and_the_first_pulls_old_retries(client, name):
    def assigned(topic, member):
        body = json.dumps({"topic": topic, "consumerGroup": name, "clientId": member}).encode()
        found = client.call(remoting.QUERY_ASSIGNMENT, body=body).json()["messageQueueAssignments"]
        return [(one["mode"], one["messageQueue"]["queueId"]) for one in found]

    client.route("%RETRY%" + name).ok()
    client.heartbeat(consumer_group=name, topic=name).ok()
    client.members(name).ok()
    assert assigned(name, "other") == [("POP", -1)]
    assert [assigned("%RETRY%" + name, one) for one in (client.client_id, "other")] == [[("PULL", 0)], []]
    client.call(remoting.SET_REQUEST_MODE, body=b'{"mode":"POP"}').ok()
    assert "clientRebalance" in client.call(remoting.SET_REQUEST_MODE, body=b'{"mode":"PULL"}').remark


def test_only_the_newest_receipt_counts_at_any_node(cluster, client, name):
    waiting = client.begin(remoting.POP, pop_fields(name, name, invisible_ms=10))
    client.send(name, bytes(100_000), 1, {"POP_CK": "forged"}).ok()
    response = client.response(waiting).ok()
    assert {"popTime", "invisibleTime", "reviveQid", "restNum", "startOffsetInfo"} <= set(response.fields)
    [first], [second] = response.messages(), client.pop(name, name).messages()
    assert (first.retries, second.retries, second.body) == (0, 1, bytes(100_000))
    receipt = second.properties["POP_CK"].split(" ")
    assert receipt[2:4] + receipt[5:] == ["600000", "0", "holdfast-0", "1", "0"]
    assert client.pop(name, name, wait_ms=0).code == POLLING_TIMEOUT
    refused = [
        client.ack(first, name),
        client.ack(first, name, 0),
        client.ack(second, "other"),
        client.ack(second._replace(properties={"POP_CK": "x 0 0 0 0 b 1 0"}), name),
    ]
    assert [one.code for one in refused] == [NO_MESSAGE] * 4
    with Connection(cluster.leader().rocketmq_port) as other:
        changed = other.ack(second, name, 5000).ok().fields
        # Java derives its next receipt from these three fields, so they name the delivery.
        assert f"{changed['invisibleTime']}-{changed['popTime']}" == receipt[4]
        derived = [receipt[0], changed["popTime"], changed["invisibleTime"], changed["reviveQid"], "0", *receipt[5:]]
        other.ack(second._replace(properties={"POP_CK": " ".join(derived)}), name).ok()
    assert client.ack(second, name, 0).code == NO_MESSAGE


def test_a_failing_message_becomes_a_dead_letter_before_java_would_drop_it(client, name):
    client.send("%DLQ%" + name, b"earlier").ok()
    client.send(name, b"bad").ok()
    for retries in [*range(16), 15]:
        [message] = client.pop(name, name).messages()
        assert message.retries == retries
        client.ack(message, name, 0).ok()
    assert client.read("%DLQ%" + name, 1, offset=1)[0].body == b"bad"


def test_a_group_begins_at_its_offsets_and_filters(client, name):
    for number in range(4):
        client.send(name, b"x", number // 3, {"n": number}).ok()
    client.commit(name, name, 0, 1).ok()
    popped = client.pop(name, name, queueId=0, expType="SQL92", exp="n <> 1")
    assert [message.properties["n"] for message in popped.messages()] == ["2"]


def test_wrong_requests_are_refused(client, name):
    for wrong in ({"invisible_ms": 0}, {"invisible_ms": 2**63 - 1}, {"queueId": 2}):
        assert client.pop(name, name, **wrong).code == SYSTEM_ERROR, wrong
    assert client.pop(name, name, expType="SQL92", exp="n >").code == remoting.BAD_FILTER
    assert client.pop("missing-" + name, name).code == remoting.NO_TOPIC
    for _ in range(1024):
        client.begin(remoting.POP, pop_fields(name, name, wait_ms=2**63 - 1, count=2**31 - 1))
    assert "too many pending" in client.pop(name, name).remark
