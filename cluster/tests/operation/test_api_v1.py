"""/api/v1/ on real data. `Api` checks each answer against the OpenAPI file. Most requests go to a follower."""

import json
import re
import time
import uuid
from pathlib import Path

import confluent_kafka
import pika
import pytest

from holdfast_cluster.keys import admin_token, key_file
from holdfast_cluster.testing.amqp_client import Client, Consumer, bodies
from holdfast_cluster.testing.api_client import Api, values, walk
from holdfast_cluster.testing.clients import SECONDS
from holdfast_cluster.testing.clusters import follower, wait_applied
from holdfast_cluster.testing.commands import holdfast, run
from holdfast_cluster.testing.topics import write_batch
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import Connection, batch


@pytest.fixture
def tool(cluster):
    """Function that runs a command with --json."""

    def ask(*words):
        place = ("--bootstrap", cluster.bootstrap) if words[0] in ("topic", "group") else ("--admin", cluster.admin)
        return json.loads(holdfast(cluster, *words, "--json", *place))

    return ask


def test_the_description_names_exactly_the_routes_and_each_has_a_test(api):
    status, _, body = api.exchange("GET", "/api/v1/nothing")
    served = api.fits(json.loads(body), "Problem")["error"].split("there are ")[1].split()
    assert status == 404 and served == sorted(api.description["paths"])
    own = Path(__file__)
    source = own.read_text() + (own.parents[1] / "rocketmq" / "test_rocketmq_operation.py").read_text()
    for name in (
        "amqp/test_definitions.py",
        "amqp/test_policies.py",
        "operation/test_api_messages.py",
        "operation/test_web_ui_amqp.py",
        "operation/test_share_operation.py",
        "operation/test_nightly_backups.py",
        "operation/test_restore_topic.py",
        "operation/test_retention_and_transactions.py",
        "operation/test_doctor.py",
        "security/test_authentication_and_audit.py",
    ):
        source += (own.parents[1] / name).read_text()
    assert not [path for path in served if not re.search(rf'(api\(|,)\s*"{path}"', source)]


def test_channels_are_listed_and_a_connection_of_another_node_is_closed(api):
    other, name = next(node for node in api.node.cluster.nodes if node is not api.node), uuid.uuid4().hex
    channel = pika.BlockingConnection(
        pika.ConnectionParameters(other.host, other.amqp_port, client_properties={"connection_name": name})
    ).channel()
    channel.queue_declare(name, exclusive=True)
    channel.basic_qos(prefetch_count=7)
    channel.basic_publish("", name, b"held")
    next(channel.consume(name))
    [row] = api("/channels", search=name)["channels"]
    assert {"node": other.number, "prefetch": 7, "unacked": 1, "consumers": 1, "queues": [name]}.items() <= row.items()
    api("/connection/close", 404, connection=row["connection"])
    api("/connection/close", node=other.number, connection=row["connection"], reason="it hangs")
    with pytest.raises(pika.exceptions.ConnectionClosedByBroker, match="it hangs"):
        next(channel.consume(name))


def test_exchanges_are_declared_bound_and_deleted(api):
    name = f"exchange-{uuid.uuid4().hex}"
    api("/queue/declare", name=name)
    api("/exchange/declare", name=name, type="direct")
    api("/exchange/bind", name=name, queue=name, key="k")
    binding = {"source": name, "queue": name, "key": "k", "arguments": {}}
    assert api("/exchange", name=name)["bindings"] == [binding]
    assert binding in api("/queue", name=name, consistent="true")["bindings"]
    assert name in [one["name"] for one in api("/exchanges")["exchanges"]]
    assert [one["name"] for one in api("/queue/list", from_=name, limit=1)["queues"]] == [name]
    assert api("/exchange/delete", 409, name=name, ifUnused=True)["code"] == "conflict"
    api("/exchange/unbind", name=name, queue=name, key="k")
    api("/exchange/delete", name=name, ifUnused=True)
    api("/exchange", 404, name=name)
    api("/queue/delete", name=name)
    assert api("/queue/resume-expiry") == {"wasHeld": False}


@pytest.mark.slow
def test_an_access_key_needs_a_user_and_its_secret_is_never_shown(api, cluster):
    name, secret = f"user-{uuid.uuid4().hex}", uuid.uuid4().hex
    api("/user/set-key", 404, name=name, secret=secret)
    holdfast(cluster, "user", "set", name, "--bootstrap", cluster.leader().bootstrap, given="password\n")
    api("/user/set-key", 400, name=name, secret="")
    assert api("/user/set-key", name=name, secret=secret) == {}
    assert name in api("/user/keys")["users"]
    api("/user/delete-key", name=name)
    api("/user/delete-key", 404, name=name)
    assert name not in api("/user/keys")["users"]
    assert name in cluster.leader().log_tail(100) and secret not in cluster.leader().log_tail(100)
    holdfast(cluster, "user", "delete", name, "--bootstrap", cluster.leader().bootstrap)


def test_a_follower_forwards_changes_of_the_cluster(api, cluster):
    leader = cluster.leader().number
    assert api("/cluster/add", 409, node=leader, peer="elsewhere:1")["code"] == "already-member"
    assert api("/cluster/promote", 404, node=9)["code"] == api("/cluster/remove", 404, node=9)["code"] == "not-a-member"
    assert api("/cluster/upgrade")["leader"] == leader
    api("/cluster/accept-loss", 409, dryRun=True)


def test_limits_show_their_use(api):
    limits = {row["name"]: row for row in api("/limits")["limits"]}
    assert (limits["topics"]["limit"], limits["groups"]["unit"]) == (100_000, "bytes")
    assert all(row["used"] >= sum(owner["used"] for owner in row["largestOwners"]) for row in limits.values())


def test_the_command_line_shows_the_limits(api, cluster):
    address = ("--admin", follower(cluster).admin)
    text = holdfast(cluster, "limits", *address)
    assert re.search(r"^NAME +WHERE +LIMIT +USED +LARGEST USER +HAS +QUOTA$", text, re.M)
    assert re.search(r"^topics +cluster +100,000 ", text, re.M)
    assert re.search(r"^groups +cluster +256\.0 MiB ", text, re.M)
    rows = json.loads(holdfast(cluster, "limits", "--json", *address))
    assert [row["name"] for row in rows] == [row["name"] for row in api("/limits")["limits"]]


def test_a_follower_serves_a_backup(api):
    session, index = str(2**64 - 1), api("/backup/index")
    for path, numbers in (("/backup/begin", {"index": index}), ("/backup/state", {"offset": 0})):
        status, headers, body = api.exchange("POST", "/api/v1" + path, json.dumps({"session": session, **numbers}))
        assert (status, headers["Content-Type"]) == (200, "application/octet-stream") and body
    assert api("/digest")["applied"] >= index
    api("/backup/entries", 400, session=session, first=2, last=1, bytes=1)
    api("/backup/end", session=session)
    assert api("/backup/state", 503, session=session, offset=0)["code"] == "backup-interrupted"
    api("/backup/begin", 400, session=session)


def test_the_paths_without_a_version_are_gone(api):
    for method, path in (("GET", "/digest"), ("GET", "/queue/list"), ("POST", "/cluster/upgrade")):
        status, _, body = api.exchange(method, path, "{}" if method == "POST" else None)
        assert status == 404 and "/api/v1/" in api.fits(json.loads(body), "Problem")["error"]


@pytest.mark.parametrize(
    "wrong",
    [
        {"token": "read"},
        {"token": "root", "messages": True},
        {"token": "read", "messages": 1},
        {"token": "read", "messages": True, "more": 1},
    ],
)
def test_the_check_of_answers_rejects_wrong_ones(api, wrong):
    with pytest.raises(AssertionError):
        api.fits(wrong, "Access")


def test_the_web_ui_has_a_strict_policy_and_is_cached_by_its_tag(api):
    status, headers, body = api.exchange("GET", "/")
    assert status == 200 and headers["Content-Type"] == "text/html; charset=utf-8" and b"<title>" in body
    assert "default-src 'self';" in headers["Content-Security-Policy"]
    assert "unsafe" not in headers["Content-Security-Policy"] and headers["X-Content-Type-Options"] == "nosniff"
    assert api.exchange("GET", "/", **{"If-None-Match": headers["ETag"]})[::2] == (304, b"")
    assert api.exchange("GET", "/api/v1/openapi.json", **{"If-None-Match": headers["ETag"]})[0] == 200


@pytest.mark.slow
def test_the_overview_shows_all_nodes_and_counts_traffic(api, cluster, topic, tool):
    name = topic()
    first = api.until(lambda answer: answer["health"] == "green", "/overview")
    leader = cluster.leader().number
    assert (first["leader"], first["node"], first["servedBy"], first["alarms"]) == (leader, leader, api.node.number, [])
    assert [(node["id"], node["role"] == "leader") for node in first["nodes"]] == [(n, n == leader) for n in (1, 2, 3)]
    assert first["leaderSince"] <= first["time"] and first["counts"]["topics"] >= 1
    write_batch(cluster, name, 0, batch([b"1", b"2", b"3"]))
    with Connection(cluster.leader().kafka_port) as connection:
        connection.fetch(name, 0, 1)
    later = api.until(
        lambda answer: (
            answer["traffic"]["messagesOut"] >= first["traffic"]["messagesOut"] + 2
            and answer["traffic"]["messagesIn"] >= first["traffic"]["messagesIn"] + 3
        ),
        "/overview",
    )
    assert later["commits"]["count"] > first["commits"]["count"]
    size = len(batch([b"1", b"2", b"3"]))
    counts = {"messagesIn": 3, "bytesIn": size, "messagesOut": 2, "bytesOut": size}
    api.until(lambda answer: counts.items() <= answer["traffic"].items(), "/topic", name=name)
    metrics = cluster.leader().get("/metrics")[1].decode()
    for metric, value in (("records", 3), ("bytes", size), ("in_records_total", 3), ("out_records_total", 2)):
        assert f'\nholdfast_topic_{metric}{{topic="{name}"}} {value}\n' in metrics
    for shown, node in zip(tool("status")["nodes"], later["nodes"], strict=True):
        added = set(node) - set(api.fits(shown, "Node", closed=False))
        assert added == {"empty", "voter", "peer", "admin", "adminTLS", "lag", "lagMilliseconds", "inSync", "copy"}


@pytest.mark.slow
def test_topics_are_created_listed_changed_and_deleted(api, tool):
    prefix = f"Api-{uuid.uuid4().hex[:8]}"
    a, b, c = (f"{prefix}-{letter}" for letter in "abc")
    api("/topic/create", name=b, partitions=3, settings={"retention.ms": "60000", "cleanup.policy": "delete"})
    for name in (a, c):
        api("/topic/create", name=name)
    api("/queue/declare", name=prefix + "-queue")
    api("/message/send", topic=c, value="x")
    listed = api("/topics", search=prefix.upper())
    assert [one["name"] for one in listed["topics"]] == [a, b, c] and listed["fromLeader"]
    page = api("/topics", search=prefix, sort="records", start=1, limit=1)
    assert ([one["name"] for one in page["topics"]], page["total"], page["records"]) == ([a], 3, 1)
    assert api("/topics", search=prefix, start=2**63 - 1)["topics"] == []

    api("/topic/configure", name=b, settings={"retention.ms": None, "max.message.bytes": "200"})
    api("/topic/grow", name=b, partitions=4)
    described, shown = api("/topic", name=b), api.fits(tool("topic", "describe", b), "TopicDescription")
    assert described["settings"] == {"cleanup.policy": "delete", "max.message.bytes": "200"} == shown["settings"]
    assert described["id"] == shown["id"]
    assert described["partitions"] == [{**one, "bytes": 0} for one in shown["partitions"]]
    [size] = [one for one in described["allSettings"] if one["name"] == "max.message.bytes"]
    assert (size["value"], size["default"]) == ("200", "1048588")
    assert [one["partition"] for one in api("/topic", name=b, start=3)["partitions"]] == [3]
    [row] = [one for one in tool("topic", "list") if one["name"] == a]
    assert api.fits(row, "TopicListing").items() <= listed["topics"][0].items()

    assert api("/topic/create", 409, name=a)["code"] == "conflict"
    assert "retention.ms" in api("/topic/configure", 400, name=a, settings={"retention.ms": "soon"})["error"]
    api("/topic/create", 400, name="<b>")
    api("/topic/grow", 400, name=b, partitions=2)
    api("/message/send", 400, topic=b, value="x" * 300)
    for name in (a, b, c):
        api("/topic/delete", name=name)
    api("/topic/delete", 404, name=a)
    api("/queue/delete", name=prefix + "-queue")
    assert api("/topics", search=prefix)["total"] == 0


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_a_group_shows_its_members_and_lag_and_is_reset(api, cluster, topic, tool, protocol):
    name, group, now = topic(2), f"<g> {uuid.uuid4().hex[:8]}", int(time.time() * 1000)
    for age in (900_000, 600_000, 300_000):
        write_batch(cluster, name, 0, batch([b"1", b"2"], timestamp=now - age))
    place = {"name": group, "topic": name}
    assert [one["nextOffset"] for one in api("/group/reset-offsets", **place, to="latest", dryRun=True)["offsets"]] == [
        6,
        0,
    ]
    api("/group", 404, name=group)
    api("/group/reset-offsets", 400, **place, to=1)
    reset = api("/group/reset-offsets", **place, time=now - 700_000)["offsets"]
    assert reset == [{"topic": name, "partition": 0, "nextOffset": 2}, {"topic": name, "partition": 1, "nextOffset": 0}]
    [row] = api("/groups", topic=name, sort="lag")["groups"]
    assert {"state": "Empty", "committed": 2, "end": 6, "lag": 4, "topics": [name]}.items() <= row.items()
    assert 600_000 <= row["lagMilliseconds"] < 900_000
    metrics = cluster.leader().get("/metrics")[1].decode()
    assert f'\nholdfast_group_topic_lag{{group="{group}",topic="{name}"}} 4\n' in metrics
    assert re.search(rf'\nholdfast_group_topic_lag_seconds{{group="{group}",topic="{name}"}} [678]\d\d\n', metrics)

    consumer = confluent_kafka.Consumer(
        {
            "bootstrap.servers": cluster.bootstrap,
            "group.id": group,
            "client.id": name,
            "group.protocol": protocol,
            "enable.auto.commit": False,
        }
    )
    try:
        consumer.subscribe([name])
        wait_until(lambda: consumer.poll(0.1), SECONDS, "the first record")
        described = api.until(lambda answer: answer["state"] == "Stable", "/group", name=group)
        shown = api.fits(tool("group", "describe", group), "GroupDescription")
        for ours, theirs in zip(described["progress"], shown.pop("progress"), strict=True):
            assert theirs.items() <= ours.items() and ours["member"] == shown["members"][0]["id"]
        assert shown.items() <= described.items()
        [listed] = [one for one in tool("group", "list") if one["name"] == group]
        assert api.fits(listed, "GroupListing").items() <= api("/groups", search=group)["groups"][0].items()
        clients = api.until(lambda answer: not answer["missing"], "/connections", search=name)["connections"]
        assert any(
            one["node"] == cluster.leader().number
            and one["protocol"] == "kafka"
            and one["client"] == name
            and one["bytesIn"] > 0
            and one["bytesOut"] > 0
            for one in clients
        ), clients
        for is_dry in (True, False):
            assert "has members" in api("/group/reset-offsets", 409, **place, to="earliest", dryRun=is_dry)["error"]
        api("/group/delete", 409, name=group)
    finally:
        consumer.close()
    api.until(lambda answer: answer["state"] == "Empty", "/group", name=group)
    assert (
        tool("group", "reset-offsets", group, "--topic", name, "--to", "earliest")
        == api("/group/reset-offsets", **place, to="earliest")["offsets"]
    )
    api("/group/delete", name=group)
    api("/group/delete", 404, name=group)


@pytest.mark.slow
def test_a_queue_shows_its_messages_and_dead_letters_and_keeps_them(api, amqp, tool):
    name, dead = amqp.queue_with_dead_letters()
    amqp.channel.queue_bind(name, "amq.topic", "order.#")
    amqp.publish("order.new", b"1", b"2", b"3", exchange="amq.topic", content_type="text/plain", headers={"n": 5})
    api("/message/send", topic=name, value="4")
    held, rejected = amqp.take(name), amqp.take(name)
    amqp.channel.basic_reject(rejected.tag, requeue=False)
    answer = api.until(lambda answer: values(answer) == ["4", "3", "1"], "/messages", topic=name)
    assert answer["messages"][1]["amqp"] == {
        "exchange": "amq.topic",
        "routingKey": "order.new",
        "properties": {"contentType": "text/plain", "headers": {"n": 5}},
    }
    [letter] = api.until(values, "/messages", topic=dead)["messages"]
    assert {"queue": name, "reason": "rejected", "exchange": "amq.topic", "count": 1}.items() <= letter["death"].items()
    assert [api("/trace", topic=name, offset=offset)["settled"] for offset in (0, 1)] == [False, True]

    queue, shown = api("/queue", name=name), api.fits(tool("queue", "describe", name), "QueueDescription")
    assert (queue["ready"], queue["unacked"], queue["bindings"]) == (2, 1, shown["bindings"]) and queue["bindings"]
    listed = api("/queues", search=name)
    assert (listed["messages"], [one["ready"] for one in listed["queues"]]) == (3, [2])
    depths = [one["ready"] + one["unacked"] for one in api("/queues", sort="messages", search="test-")["queues"]]
    assert depths == sorted(depths, reverse=True) and len(depths) >= 2
    for one in tool("queue", "list"):
        api.fits(one, "QueueListing")

    assert api("/queue/redrive", name=dead).items() >= {"moved": 1, "left": 0, "next": None}.items()
    amqp.channel.basic_ack(held.tag)
    assert bodies([amqp.take(name), amqp.take(name)]) == [b"3", b"4"]
    assert api("/queue/purge", name=name) == {"messages": 1}


def test_chosen_messages_are_moved_and_deleted(api, amqp):
    source, target = amqp.queue(), amqp.queue()
    amqp.publish(source, b"0", b"1", b"2", b"3")
    assert api("/queue/move", name=source, to=target, offsets=[1, 3]).items() >= {"moved": 2, "left": 2}.items()
    assert api("/queue/delete-messages", name=source, offsets=[0]).items() >= {"moved": 1, "left": 1}.items()
    api("/queue/move", 404, name=source, to=amqp.name())
    assert (bodies(amqp.drain(source)), bodies(amqp.drain(target))) == ([b"2"], [b"1", b"3"])


def test_amqp_clients_are_shown_with_their_node_and_their_exclusive_queues(api):
    label = f"<app> {uuid.uuid4().hex[:8]}"
    with (
        Client(api.node.amqp_port, client_properties={"connection_name": label}) as client,
        Client(api.node.amqp_port, client_properties={"connection_name": label}),
    ):
        name = client.bound_queue("amq.direct", "k", exclusive=True)
        tag = Consumer(client, name).tag
        [row] = api.until(lambda answer: not answer["missing"], "/connections", search=label)["connections"]
        assert {"node": api.node.number, "protocol": "amqp", "client": label, "count": 2}.items() <= row.items()
        [listed], queue = api("/queues", search=name)["queues"], api("/queue", name=name)
        assert (listed["exclusive"], listed["topic"], [one["key"] for one in queue["bindings"]]) == (True, None, ["k"])
        assert [(one["tag"], one["client"]) for one in queue["subscribers"]] == [(tag, label)]


@pytest.mark.slow
def test_bad_requests_are_refused_with_a_reason(api, topic):
    name = topic()
    wait_applied(api.node.cluster)
    for path, operations in api.description["paths"].items():
        wrong, right = ("POST", "GET") if "get" in operations else ("GET", "POST")
        assert api.exchange(wrong, "/api/v1" + path)[0] == 405
        if right == "POST":
            assert api.exchange(right, "/api/v1" + path, "{}", **{"Content-Type": "text/plain"})[0] == 415
            [(kind, content)] = operations["post"]["requestBody"]["content"].items()
            schema, headers = api.resolve(content.get("schema", {})), {"Content-Type": kind}
            bad = ["[", "[]", b"\xff", '{"colour": "red"}'] + (["{}"] if "required" in schema else [])
            assert {api.exchange(right, "/api/v1" + path, body, **headers)[0] for body in bad} == {400}, path
            assert Api(api.node).exchange(right, "/api/v1" + path, "{}")[0] == 401
    for wrong in (
        {"limit": 0},
        {"limit": 201},
        {"maxBytes": 1 << 20},
        {"from_": "1,2"},
        {"before": "-1"},
        {"time": "x"},
        {"from_": 2**63},
        {"order": "any"},
        {"colour": "red"},
    ):
        assert f"'{next(iter(wrong)).rstrip('_')}'" in api("/messages", 400, topic=name, **wrong)["error"]
    assert api("/messages", topic=name, from_=2**63 - 1, time=2**63 - 1)["messages"] == []
    assert api("/trace", topic=name, offset=2**63 - 1)["state"] == "absent"
    api("/messages", 404, topic=name, partition=2**63 - 1)
    api("/message/send", 404, topic=name, partition=1, value="x")
    api("/message/send", 400, topic=name, value="*", encoding="base64")
    api("/topic/delete", 400, name=name, dryRun=True)
    api("/topic", name=name)
    api("/queue", 404, name=name)
    assert api.exchange("GET", "/api/v1/node")[0] == 404


def test_content_needs_a_token_unless_the_caller_could_read_it_as_a_client(cluster, topic):
    name, api = topic(), Api(cluster.leader())
    assert api("/access") == {"token": "none", "messages": True, "listeners": cluster.leader().status()["listeners"]}
    api("/messages", topic=name)
    assert api.exchange("GET", f"/api/v1/messages?topic={name}", **{"X-Forwarded-For": "192.0.2.1"})[0] == 401


@pytest.mark.slow
def test_a_guarded_cluster_with_old_segments_loses_one_node_and_then_its_leader(new_cluster):
    small = ("--segment-bytes", str(1 << 20))
    cluster = new_cluster(
        format_options=small,
        serve_options=(
            *small,
            "--max-request-bytes",
            str(1 << 20),
            "--cache-bytes",
            "0",
            "--authorization",
            "true",
            "--plain-listener=true",
            "--metrics-max-topics",
            "1",
        ),
    )
    target = follower(cluster)
    api, stranger = Api(target, admin_token(cluster)), Api(target)
    reader, monitor = (
        Api(target, run("token", "--key-file", key_file(cluster), scope)[1].strip())
        for scope in ("--read-messages", "--read-only")
    )
    assert [one("/access")["token"] for one in (api, reader, monitor, stranger)] == [
        "admin",
        "messages",
        "read",
        "none",
    ]
    assert Api(target, "admin-0")("/access", 401)["code"] == "wrong-token"
    api("/topic/create", name="old")
    api("/topic/create", name="strict", settings={"min.insync.replicas": "3"})
    api("/queue/declare", name="jobs")
    api("/message/send", topic="jobs", value="job")
    for number in range(40):
        api("/message/send", topic="old", key=str(number), value="x" * 60_000)
    assert not stranger("/access")["messages"] and stranger("/messages", 401, topic="old")["code"] == "no-token"
    assert not monitor("/access")["messages"] and monitor("/messages", 403, topic="old")["code"] == "figures-only"
    assert reader("/topic/delete", 403, name="old")["code"] == "read-only"
    assert [one["key"]["data"] for one in walk(reader, topic="old", limit=7)] == [str(n) for n in range(39, -1, -1)]
    assert monitor("/trace", topic="old", offset=0)["index"] > 0
    api("/group/reset-offsets", name="late", topic="old", to="earliest")
    api.until(lambda answer: answer["lagMilliseconds"], "/group", name="late")
    metrics = cluster.leader().get("/metrics")[1].decode()
    assert re.findall(r'holdfast_topic_bytes{topic="(\w+)"', metrics) == ["old"]

    api("/cluster/transfer", 202, node=target.number)
    api.until(lambda answer: answer["leader"] == target.number and answer["health"] == "green", "/overview")
    first, second = (node for node in cluster.nodes if node is not target)
    first.kill()
    overview = api.until(lambda answer: len(answer["alarms"]) == 2, "/overview")
    assert [(one["level"], one["code"], one["node"]) for one in overview["alarms"]] == [
        ("red", "too-few-copies", None),
        ("yellow", "node-down", first.number),
    ]
    api("/topic/delete", name="strict")
    assert api("/overview")["health"] == "yellow" and api("/connections")["missing"] == [first.number]
    trace = api("/trace", **api("/message/send", topic="old", value="last"))
    assert [node["onDisk"] for node in trace["nodes"]] == [None if node is first else True for node in cluster.nodes]

    second.kill()
    overview = api.until(lambda answer: answer["leader"] is None, "/overview")
    assert (overview["health"], overview["alarms"][0]["code"], overview["fromLeader"]) == ("red", "no-leader", False)
    assert [(one["name"], one["records"]) for one in api("/topics")["topics"]] == [("old", 41)]
    assert (api("/queue", name="jobs")["ready"], api("/queues")["messages"], api("/groups")["groups"][0]["lag"]) == (
        1,
        1,
        41,
    )
    assert values(api("/messages", topic="old", limit=1)) == ["last"]
    assert api("/topic/create", 503, name="new")["code"] == "no-leader"
