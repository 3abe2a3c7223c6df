"""holdfast queue and holdfast exchange, and queues in status and metrics. All requests go to a follower."""

import json
import re

import pika
import pytest

from holdfast_cluster.testing.amqp_client import SECONDS, Client, bodies
from holdfast_cluster.testing.clusters import follower
from holdfast_cluster.testing.commands import holdfast, run
from holdfast_cluster.waiting import wait_until


@pytest.fixture
def tool(cluster):
    admin = follower(cluster).admin

    def ask(*words, code=0):
        output = holdfast(cluster, *words, "--admin", admin, code=code)
        return json.loads(output) if "--json" in words else output

    return ask


@pytest.mark.slow
def test_a_modulus_hash_exchange_is_declared_and_exported(amqp, tool):
    queues = [amqp.queue(), amqp.queue()]
    name = f"{queues[0]}-shards"
    tool("exchange", "declare", name, "--type", "x-modulus-hash")
    for queue in queues:
        amqp.channel.queue_bind(queue, name, "")
    for _ in range(3):
        amqp.channel.basic_publish(name, "key", b"x")
    assert sorted(amqp.ready(queue) for queue in queues) == [0, 3]
    exported = json.loads(tool("definitions", "export", "-"))["exchanges"]
    assert [one["type"] for one in exported if one["name"] == name] == ["x-modulus-hash"]
    amqp.channel.exchange_delete(name)


@pytest.mark.slow
def test_a_queue_is_shown_purged_and_deleted(amqp, cluster, tool):
    name = amqp.queue(message_ttl=3_600_000)
    amqp.channel.queue_bind(name, "amq.topic", "order.#")
    amqp.publish(name, b"1", b"2", b"3", b"4")
    amqp.channel.basic_ack(amqp.take(name).tag)
    amqp.channel.basic_nack(amqp.take(name).tag)
    assert amqp.take(name).method.redelivered

    queue = tool("queue", "describe", name, "--json")
    assert {
        "ready": 2,
        "unacked": 1,
        "consumers": 0,
        "published": 4,
        "delivered": 3,
        "acked": 1,
        "redelivered": 1,
        "vhost": "/",
        "topic": name,
        "arguments": {"x-message-ttl": 3_600_000},
    }.items() <= queue.items()
    assert queue["bindings"] == [{"source": "amq.topic", "queue": name, "key": "order.#", "arguments": {}}]
    assert queue["oldestMilliseconds"] >= 0
    assert re.search(r"unacked +1\n.*x-message-ttl +3600000.*order\.#", tool("queue", "describe", name), re.DOTALL)
    assert re.search(rf"^{name} +/ +2 +1 +0 ", tool("queue", "list"), re.MULTILINE)

    status = json.loads(holdfast(cluster, "status", "--json", "--admin", cluster.admin))
    assert status["queues"]["unacked"] >= 1 and name not in [topic["name"] for topic in status["topics"]]
    assert "UNACKED" in holdfast(cluster, "status", "--admin", cluster.admin)
    metrics = cluster.leader().get("/metrics")[1].decode()
    for metric, value in (("ready", 2), ("unacked", 1), ("published_total", 4), ("redelivered_total", 1)):
        assert f'\nholdfast_queue_{metric}{{vhost="/",queue="{name}"}} {value}\n' in metrics
    assert "\nholdfast_amqp_detached_sessions 0\n" in follower(cluster).get("/metrics")[1].decode()

    assert "not empty" in tool("queue", "delete", name, "--if-empty", code=1)
    assert "deleted 2 messages" in tool("queue", "purge", name, "--yes")
    tool("queue", "delete", name, "--yes")
    assert not amqp.has_queue(name)
    for command in ("describe", "purge", "delete", "redrive"):
        assert f"no queue '{name}'" in tool("queue", command, name, code=1)


@pytest.mark.slow
def test_exchanges_and_bindings_are_made_and_removed(amqp, tool):
    exchange, queue = amqp.name(), amqp.name()
    tool("exchange", "declare", exchange, "--type", "headers")
    tool("queue", "declare", queue, "--argument", "x-max-length=5")
    amqp.channel.queue_declare(queue, durable=True, arguments={"x-max-length": 5})
    assert "inequivalent" in tool("exchange", "declare", exchange, "--type", "fanout", code=1)
    binding = (exchange, "--queue", queue, "--argument", "size=7", "--argument", 'code="7"')
    tool("exchange", "bind", *binding)
    assert amqp.is_routed("", exchange, headers={"size": 7, "code": "7"})
    assert not amqp.is_routed("", exchange, headers={"size": 7, "code": 7})
    assert re.search(rf"^{exchange} +headers +1$", tool("exchange", "list"), re.MULTILINE)
    assert f"queue {queue}" in tool("exchange", "describe", exchange)
    assert "in use" in tool("exchange", "delete", exchange, "--if-unused", code=1)
    tool("exchange", "unbind", *binding)
    assert tool("exchange", "describe", exchange, "--json")["bindings"] == []
    tool("exchange", "delete", exchange)
    assert exchange not in tool("exchange", "list")
    tool("exchange", "delete", "amq.direct", code=1)


def test_dead_letters_are_moved_back(amqp, tool):
    name, dead = amqp.queue_with_dead_letters()
    amqp.publish(name, b"1", b"2", b"3")

    def reject_all(count):
        for _ in range(count):
            amqp.channel.basic_reject(amqp.take(name).tag, requeue=False)
        amqp.wait_ready(dead, count)

    reject_all(3)
    assert tool("queue", "describe", name, "--json")["deadLettered"] == 3
    first = tool("queue", "redrive", dead, "--limit", 1, "--json")
    assert first == {"moved": 1, "left": 2, "held": 0, "obstacle": None}
    assert "moved 2 messages; 0 left" in tool("queue", "redrive", dead)
    assert bodies(amqp.drain(name)) == [b"1", b"2", b"3"] and amqp.ready(dead) == 0

    amqp.publish(name, b"orphan")
    reject_all(1)
    amqp.channel.queue_delete(name)
    assert "moved 0 messages; 1 left" in tool("queue", "redrive", dead, code=1)
    assert bodies(amqp.drain(dead)) == [b"orphan"]


@pytest.mark.slow
def test_drops_are_counted_by_reason_and_logged(amqp, cluster, tool):
    name = amqp.queue(max_length=1)
    amqp.publish(name, b"1", b"2", b"3")
    amqp.take(name)
    amqp.publish(name, b"late", expiration="0")
    amqp.channel.basic_publish("", amqp.name(), b"for nobody", pika.BasicProperties(delivery_mode=1))
    assert tool("queue", "describe", name, "--json")["drops"] == {"expired": 1, "maxlen": 2}
    assert "3 (expired 1, maxlen 2)" in tool("queue", "describe", name)
    page = cluster.leader().get("/metrics")[1].decode()
    assert f'holdfast_queue_drops_total{{vhost="/",queue="{name}",reason="maxlen"}} 2' in page
    assert re.search(r'holdfast_queues_drops_total{reason="unroutable"} [1-9]', page)
    assert re.search(
        "messages dropped.* reason=",
        wait_until(
            lambda: "messages dropped" in (log := cluster.leader().log.read_text()) and log, SECONDS, "the log line"
        ),
    )


@pytest.mark.slow
def test_a_message_that_keeps_failing_raises_an_alarm(amqp, cluster, tool):
    def alarms():
        overview = json.loads(cluster.leader().get("/api/v1/overview")[1])
        return [alarm["code"] for alarm in overview["alarms"] if name in alarm["text"]]

    name = amqp.queue()
    amqp.publish(name, b"poison")
    for _ in range(21):
        amqp.channel.basic_reject(amqp.take(name).tag, requeue=True)
    held = amqp.take(name)
    assert "ALARM: This queue has a message at offset 0" in tool("queue", "describe", name)
    assert f"ALARM {name}:" in tool("queue", "list")
    assert f"ALARM: Queue '{name}'" in holdfast(cluster, "status", "--admin", cluster.leader().admin)
    assert wait_until(alarms, SECONDS, "the alarm") == ["message-keeps-failing"]
    amqp.channel.basic_ack(held.tag)
    wait_until(lambda: not alarms(), SECONDS, "the end of the alarm")


@pytest.mark.slow
def test_odd_names_are_listed_in_pages(amqp_port, cluster, tool):
    names = ["a b&c=d", 'quote"\\', "é/%41", "escape\x1b[2J"]
    node = follower(cluster)
    with Client(amqp_port, virtual_host="odd host") as client:
        for number, name in enumerate(names):
            client.channel.queue_declare(name, exclusive=number == 1)
        listed, start = [], ""
        while start is not None:
            query = f"vhost=odd+host&limit=1&from={start.replace('%', '%25')}"
            page = json.loads(node.get(f"/api/v1/queue/list?{query}", 30)[1])
            listed += [queue["name"] for queue in page["queues"]]
            start = page["next"]
        assert sorted(listed) == sorted(names)
        assert r"escape\x1B[2J" in tool("queue", "list", "--vhost", "odd host")
        topic = tool("queue", "describe", names[2], "--vhost", "odd host", "--json")["topic"]
        assert topic in holdfast(cluster, "topic", "describe", topic, "--bootstrap", cluster.bootstrap)
        assert 'vhost="odd host",queue="a b&c=d"' in cluster.leader().get("/metrics")[1].decode()
        for name in names:
            tool("queue", "delete", name, "--vhost", "odd host")
    assert tool("queue", "list", "--vhost", "odd host", "--json") == []


def test_changes_need_the_token_and_post(amqp, cluster):
    name, node = amqp.queue(), follower(cluster)
    amqp.publish(name, b"stays")
    code, _, errors = run("queue", "purge", name, "--yes", "--admin", node.admin, CLUSTER_ROOT="/nonexistent")
    assert code == 1 and "needs a token" in errors
    assert node.get(f"/api/v1/queue/purge?name={name}", SECONDS)[0] == 405
    for query in ("", "/list?limit=0", "/list?colour=red", f"?name={'x' * 256}"):
        assert node.get(f"/api/v1/queue{query}", SECONDS)[0] == 400, query
    assert amqp.ready(name) == 1
    wait_until(
        lambda: name in run("completion", "bash", "--", "queue", "purge", "--admin", node.admin, "")[1],
        SECONDS,
        "the name among the completions",
    )
