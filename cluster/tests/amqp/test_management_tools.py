"""RabbitMQ's tools on the management API. They ask a follower, and their AMQP clients use another node."""

import json
import re
import subprocess
import sys
from contextlib import suppress
from urllib.parse import quote

import pytest
import requests
from amqpstorm.management import ApiError, ManagementApi
from pika.exceptions import ConnectionClosedByBroker

from holdfast_cluster.management import Management, message, take
from holdfast_cluster.testing.amqp_client import SECONDS, Client, Consumer, bodies
from holdfast_cluster.testing.clusters import follower, leader_and_followers
from holdfast_cluster.testing.commands import holdfast
from holdfast_cluster.waiting import wait_until


@pytest.fixture
def api(cluster):
    return Management(follower(cluster).management_port)


@pytest.mark.slow
def test_flower_shows_the_lengths_of_queues(api, amqp, scratch):
    name, port = amqp.queue(), api.port + 10
    amqp.publish(name, b"1", b"2", b"3")
    amqp.take(name)
    (scratch / "shop.py").write_text(
        f"import celery\napp = celery.Celery(broker='amqp://127.0.0.1:{amqp.port}//', task_default_queue='{name}',\n"
        f"    control_exchange='{amqp.name()}', event_exchange='{amqp.name()}')\n"
    )

    def page():
        with suppress(requests.ConnectionError):  # Flower is still starting.
            text = requests.get(f"http://127.0.0.1:{port}/broker", timeout=SECONDS).text
            return name in text and text

    with subprocess.Popen(
        [
            sys.executable,
            "-m",
            "celery",
            "-A",
            "shop",
            "flower",
            "--address=127.0.0.1",
            f"--port={port}",
            f"--broker-api=http://guest:guest@127.0.0.1:{api.port}/api/",
        ],
        cwd=scratch,
    ) as flower:
        try:
            cells = re.findall(r"<td[^>]*>\s*(.*?)\s*</td>", wait_until(page, 60, "Flower's page"), re.DOTALL)
        finally:
            flower.kill()
    assert cells[:4] == [name, "3", "1", "2"]


def test_requests_of_keda(api, amqp):
    first, second = amqp.queue(), amqp.queue()
    amqp.publish(first, b"1", b"2")
    amqp.take(first)
    queue = api(f"GET queues/%2F/{first}")
    assert (queue["messages"], queue["messages_ready"], queue["messages_unacknowledged"]) == (2, 1, 1)
    assert {type(queue["message_stats"][name + "_details"]["rate"]) for name in ("publish", "deliver_get")} == {float}
    search = f"GET queues/%2F?page=1&use_regex=true&pagination=false&name={quote(f'^({first}|{second})$')}&page_size="
    found = api(search + "100")
    assert found["page_count"] == 1
    assert {one["name"]: one["messages"] for one in found["items"]} == {first: 2, second: 0}
    assert api(search + "1")["page_count"] == 2


def test_requests_of_nservicebus(api, amqp):
    assert int(api("GET overview")["rabbitmq_version"].split(".")[0]) >= 4
    assert {flag["name"]: flag["state"] for flag in api("GET feature-flags")}["stream_queue"] == "enabled"
    source, exchange = amqp.exchange("fanout"), amqp.exchange("fanout")
    name = amqp.bound_queue(exchange, queue_type="quorum")
    queue = api(f"GET queues/%2F/{name}")
    assert (queue["type"], queue["delivery_limit"], queue["effective_policy_definition"]) == ("quorum", 20, {})
    policy = {"pattern": name, "apply-to": "quorum_queues", "definition": {"delivery-limit": -1}, "priority": 0}
    # .NET sends JSON in chunks.
    api(f"PUT policies/%2F/{name}", iter(re.findall(b".{1,20}", json.dumps(policy).encode())), 201)
    queue = api(f"GET queues/%2F/{name}")
    assert (queue["policy"], queue["delivery_limit"], queue["message_stats"]["ack"]) == (name, "unlimited", 0)
    assert queue["effective_policy_definition"] == policy["definition"]
    assert api(f"GET policies/%2F/{name}") == {**policy, "name": name, "vhost": "/"}
    api(f"DELETE policies/%2F/{name}", status=204)
    amqp.channel.exchange_bind(exchange, source)
    assert api("GET queues/%2F/?page=1&page_size=500")["items"]
    assert [one["source"] for one in api(f"GET queues/%2F/{name}/bindings")] == ["", exchange]
    [binding] = api(f"GET exchanges/%2F/{exchange}/bindings/destination")
    assert (binding["source"], binding["destination_type"], binding["properties_key"]) == (source, "exchange", "~")


@pytest.mark.slow
def test_messages_leave_a_queue_only_as_the_caller_asks(api, amqp):
    name, dead = amqp.queue_with_dead_letters()
    publish, get = "POST exchanges/%2F/amq.default/publish", f"POST queues/%2F/{name}/get"
    properties = {"headers": {"list": [1, "x"]}, "delivery_mode": 2, "message_id": "m", "user_id": "guest"}
    assert api(publish, message(name, "x" * 300_000, **properties)) == {"routed": True}
    assert api(publish, message(amqp.name())) == {"routed": False}
    api(publish, message(name, user_id="other"), 400)
    api(publish, message(amqp.queue(max_length=0, overflow="reject-publish")), 400)
    amqp.publish(name, b"\xff", b"")
    large, binary, empty = api(get, take("ack_requeue_true", truncate=2))
    assert (large["payload"], large["payload_bytes"], large["properties"]) == ("xx", 300_000, properties)
    assert (binary["payload"], binary["payload_encoding"], empty["payload"]) == ("/w==", "base64", "")
    assert api(get, take(count=1))[0]["redelivered"]
    api(get, take("reject_requeue_false", 1))
    assert amqp.take(dead).body == b"\xff" and bodies(amqp.drain(name)) == [b""]
    api(f"POST queues/%2F/{amqp.queue(exclusive=True)}/get", take(), 400)


@pytest.mark.slow
def test_amqpstorm_uses_each_endpoint(new_cluster):
    cluster = new_cluster(serve_options=("--management-guest-tags", "administrator"))
    leader, node, other = leader_and_followers(cluster)
    api = Management(node.management_port)
    with ManagementApi(f"http://127.0.0.1:{api.port}", "guest", "guest", timeout=SECONDS) as storm:
        assert storm.aliveness_test() == storm.healthchecks.get() == {"status": "ok"}
        assert storm.whoami()["tags"] == ["administrator"]
        assert storm.cluster_name()["name"] == storm.overview()["cluster_name"]
        assert [storm.node(one["name"])["running"] for one in storm.nodes()] == [True] * 3
        storm.virtual_host.create("a/b")
        assert storm.virtual_host.get("a/b") in storm.virtual_host.list()
        check_users(storm)
        check_topology(storm)
        check_clients(storm, api, other)
        check_long_lists(storm, api)
        storm.virtual_host.delete("a/b")
        with pytest.raises(ApiError, match="NOT-FOUND"):
            storm.queue.list("a/b")
    api("GET health/checks/node-is-quorum-critical")
    other.stop()
    assert sorted(one["running"] for one in api("GET nodes")) == [False, True, True]
    api("GET health/checks/node-is-quorum-critical", status=503)
    wait_until(lambda: api.request("PUT queues/%2F/late", {})[0] < 300, SECONDS, "a change with two nodes")
    leader.kill()
    api("GET queues", status=503)


def check_users(storm):
    for name in "abc":
        storm.user.create(name, "secret", "monitoring")
    storm.user.set_permission("a", "a/b", read_regex="^r")
    given = storm.user.get_permission("a", "a/b")
    assert given["read"] == "^r" and [given] == storm.user.get_permissions("a")
    assert [given] == storm.virtual_host.get_permissions("a/b") and storm.user.get("a")["tags"] == ["monitoring"]
    storm.user.delete_permission("a", "a/b")
    assert storm.user.get_permissions("a") == []
    storm.user.delete("a")
    storm.user.delete(["b", "c"])
    assert storm.user.list() == []


def check_topology(storm):
    storm.queue.declare("q", durable=True, arguments={"x-max-length": 5})
    storm.exchange.declare("x", "topic")
    assert storm.exchange.get("x") in storm.exchange.list(page_size=3)
    storm.exchange.bind("x", "amq.direct", "k")
    storm.queue.bind("q", "x", "#", arguments={"b": 1, "a": 2})
    assert [storm.basic.publish(body, "k", "amq.direct") for body in "12"] == [{"routed": True}] * 2
    assert storm.basic.get("q")[0].body == "1" and storm.queue.get("q")["messages"] == 1
    storm.queue.purge("q")
    assert [one["messages"] for one in storm.queue.list(show_all=True)] == [0]
    storm.queue.unbind("q", "x", properties_key=quote(storm.queue.bindings("q")[1]["properties_key"]))
    storm.exchange.unbind("x", "amq.direct", "k")
    assert storm.exchange.bindings("x") == storm.exchange.bindings("amq.direct") == []
    storm.exchange.delete("x")
    storm.queue.delete("q")
    assert storm.queue.list() == storm.exchange.list(name="x") == []


def check_clients(storm, api, node):
    for close in (
        lambda name: storm.connection.close(name, "closed by an operator"),
        lambda name: holdfast(
            node.cluster, "connection", "close", name.split()[0], "--node", node.number, "--admin", node.admin
        ),
    ):
        with Client(node.amqp_port, client_properties={"connection_name": "worker"}) as client:
            consumer = Consumer(client, client.queue(), prefetch=4)
            [connection], [row] = storm.connection.list(), api("GET consumers")
            assert storm.connection.get(connection["name"])["client_properties"]["connection_name"] == "worker"
            channel = storm.channel.get(row["channel_details"]["name"])
            assert channel in storm.channel.list() and channel["prefetch_count"] == 4
            assert storm.queue.get(consumer.queue)["consumer_details"][0]["consumer_tag"] == row["consumer_tag"]
            assert "worker" in holdfast(node.cluster, "channel", "list", "--admin", node.admin)
            close(connection["name"])
            with pytest.raises(ConnectionClosedByBroker, match="closed by an operator"):
                consumer.wait(1)


def check_long_lists(storm, api):
    names = [f"q{number:03}" for number in range(400)]
    api("POST definitions/a%2Fb", {"queues": [{"name": name, "durable": True} for name in names]}, 204)
    wait_until(
        lambda: api("GET queues/a%2Fb?columns=name") == [{"name": name} for name in names], SECONDS, "the import"
    )
    assert [one["name"] for one in storm.queue.list("a/b", page_size=250)] == names
    assert len(api("GET definitions/a%2Fb")["queues"]) == len(api("GET bindings/a%2Fb")) == 400
    storm.basic.publish("1", "q333", virtual_host="a/b")
    page = api("GET queues/a%2Fb?sort=messages&sort_reverse=true&page=1&page_size=1&name=Q3")
    assert (page["items"][0]["name"], page["filtered_count"], page["total_count"]) == ("q333", 100, 400)
