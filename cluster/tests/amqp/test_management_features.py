"""The management API as monitors, Ansible and Terraform use it. The administrator is imported, and has no ACL."""

import base64
import json
import re
from urllib.parse import quote

import pika
import pytest

from holdfast_cluster.management import Management, message, permission, take
from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.testing.amqp_client import SECONDS, Client, refused
from holdfast_cluster.testing.clusters import delete_checked, follower, start_cluster
from holdfast_cluster.testing.commands import holdfast
from holdfast_cluster.waiting import wait_until

PATH = r"C:\build\x64\x86"
pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    first = tmp_path_factory.mktemp("management") / "first.json"
    first.write_text(
        json.dumps(
            {
                "users": [{"name": "root", "password": "secret", "tags": "administrator"}],
                "permissions": [{"user": "root", "vhost": "/", **permission(".*")}],
            }
        )
    )
    cluster = start_cluster(
        "test-management",
        serve_options=("--authorization=true", f"--definitions-file={first}"),
    )
    yield follower(cluster)
    delete_checked(cluster)


@pytest.fixture
def api(node):
    return Management(node.management_port, "root", "secret")


def connect(node, user="root"):
    return Client(node.amqp_port, credentials=pika.PlainCredentials(user, "secret"))


def test_a_missing_feature_reads_as_empty_and_refuses_writes(api):
    """Terraform's provider takes a 404 for a deleted virtual host, and Ansible's user module crashes on it."""
    api("PUT vhosts/v", {}, 201)
    source = (REPOSITORY / "Sources/Programs/ManagementAPI/ManagementRoute.swift").read_text()
    statuses = {"listNothing": 200, "findNothing": 404, "changeNothing": 204, "refuse": 400}
    routes = re.findall(rf'Self\(\s*"([^"]+)"[^{{]*\{{\s*\$0\.({"|".join(statuses)})', source)
    assert len(routes) > 30
    for text, handler in routes:
        method, *paths = text.split()
        for path in paths:
            answer = api(f"{method} {path.replace('V', 'v').replace('*', 'root')}", status=statuses[handler])
            assert handler != "listNothing" or answer == []
            assert handler != "refuse" or "Holdfast does not support" in answer["reason"]
    for path in ("vhost-limits/no", "users/no/topic-permissions"):
        api("GET " + path, status=404)
    assert "tracing" in api("PUT vhosts/v", {"tracing": True}, 400)["reason"]
    for tags in ("live", ["live"]):
        assert "tags" in api("PUT vhosts/v", {"tags": tags}, 400)["reason"]
    api("PUT vhosts/v", {"tags": ""}, 204)


def test_fields_that_monitors_read(api, node):
    """An exporter shows a missing counter as 0, and a typed client refuses a list in which a field is missing."""
    with connect(node) as client:
        client.channel.basic_qos(prefetch_count=2)
        for kind, arguments in (("quorum", {"x-priority": 3}), ("stream", {"x-stream-offset": "first"})):
            client.channel.queue_declare(kind, durable=True, arguments={"x-queue-type": kind})
            client.publish(kind, b"1", b"2", b"3")
            client.channel.basic_consume(kind, lambda *_: None, arguments=arguments)
            wait_until(lambda kind=kind: api(f"GET queues/%2F/{kind}")["message_stats"]["deliver"] == 2, SECONDS, kind)
            assert api(f"GET queues/%2F/{kind}")["messages"] == 3
        api("POST queues/%2F/quorum/get", take(count=1))
        stats = api("GET queues/%2F/quorum")["message_stats"]
        assert (stats["deliver"], stats["get"], stats["deliver_get"]) == (2, 1, 3)
        consumer = next(one for one in api("GET consumers") if one["queue"]["name"] == "quorum")
        assert (consumer["active"], consumer["arguments"], consumer["consumer_timeout"]) == (True, {"x-priority": 3}, 0)
        open_channel = client.connection.channel()
        open_channel.tx_select()
        open_channel.basic_publish("", "quorum", b"")
        open_channel.basic_qos(prefetch_count=1)
        assert [
            sum(one[name] for one in api("GET channels")) for name in ("messages_unconfirmed", "messages_uncommitted")
        ] == [0, 1]
        assert len(api("GET connections/username/root")) == 1
    row = api(f"GET nodes/rabbit@node-{node.number}")
    assert row["os_pid"] == str(node.pid) and 0 < row["fd_used"] < row["fd_total"]
    assert 0 < row["mem_used"] < row["mem_limit"]
    _, headers, _ = api.exchange("GET overview", Authorization="")
    assert headers["WWW-Authenticate"] == 'Basic realm="RabbitMQ Management"'
    api("PUT vhosts/brief")
    status, headers, _ = api.exchange("DELETE vhosts/brief")
    assert (status, headers["Content-Type"]) == (204, None)


def test_a_backslash_is_an_ordinary_character(api, node):
    """A Windows path passes unchanged from HTTP to AMQP, and back."""
    api("PUT queues/%2F/builds", {"durable": True})
    api("POST bindings/%2F/e/amq.direct/q/builds", {"routing_key": PATH})
    assert PATH in [one["routing_key"] for one in api("GET definitions")["bindings"]]
    properties = {"headers": {PATH: [PATH]}, "message_id": PATH}
    with connect(node) as client:
        api("POST exchanges/%2F/amq.direct/publish", message(PATH, **properties))
        method, got, _ = client.channel.basic_get("builds", auto_ack=True)
        assert (method.routing_key, got.headers, got.message_id) == (PATH, {PATH: [PATH]}, PATH)
        client.channel.basic_publish("amq.direct", PATH, b"", pika.BasicProperties(**properties))
        client.wait_ready("builds", 1)
    [read] = api("POST queues/%2F/builds/get", take())
    assert (read["routing_key"], read["properties"]) == (PATH, properties)


def encoded(name):
    return "Not UTF-8, base64 is: " + base64.b64encode(name).decode()


@pytest.mark.parametrize("name", [PATH.encode(), b"odd\xff", encoded(b"root").encode()])
def test_an_export_and_an_import_keep_each_name(api, name):
    shown = PATH if name == PATH.encode() else encoded(name)
    path = quote(shown, safe="")
    api(f"PUT users/{path}", {"password": "secret", "tags": [shown]}, 201)
    api(f"PUT permissions/%2F/{path}", permission(".*"), 201)
    api(f"PUT queues/%2F/{path}", {"durable": True}, 201)
    export = api("GET definitions")
    rows = {
        section: [row for row in export[section] if shown in row.values()]
        for section in ("users", "permissions", "queues")
    }
    for kind in ("users", "queues/%2F"):
        api(f"DELETE {kind}/{path}", status=204)
    api("POST definitions", rows, 204)
    assert api(f"GET users/{path}")["tags"] == [shown]
    assert api(f"GET permissions/%2F/{path}")["user"] == api(f"GET queues/%2F/{path}")["name"] == shown


def test_definitions_are_judged_by_their_effect(api):
    """An unsupported entry is accepted if it changes nothing, and refused otherwise."""
    topic = {"user": "root", "vhost": "/", "exchange": "amq.topic", "write": ".*", "read": ".*"}
    limits = {"component": "vhost-limits", "vhost": "/", "name": "limits"}
    for section, harmless, effective in (
        ("topic_permissions", topic, {**topic, "read": "^a"}),
        ("global_parameters", {"name": "site", "value": "north"}, None),
        ("parameters", {**limits, "value": {"max-queues": -1}}, {**limits, "value": {"max-queues": 1}}),
        ("vhosts", {"name": "w", "tags": ["live"]}, {"name": "w", "metadata": {"protected_from_deletion": True}}),
    ):
        api("POST definitions", {"queues": [{"name": section}], section: [harmless]}, 204)
        api("GET queues/%2F/" + section)
        if effective:
            api("POST definitions", {section: [effective]}, 400)


def test_a_policy_may_tune_the_filters_of_streams(api):
    api("PUT policies/%2F/p", {"pattern": "^log", "definition": {"stream-filter-size-bytes": 32}}, 201)


def test_only_an_impersonator_publishes_for_others(api, node):
    """Without the tag, the user-id of a message must be that of its publisher."""
    api("PUT users/gateway", {"password": "secret", "tags": "impersonator"})
    api("PUT permissions/%2F/gateway", permission(".*"))
    with connect(node, "gateway") as client:
        client.publish("", b"", exchange="amq.fanout", user_id="sender")
    with connect(node) as client, refused(406):
        client.publish("", b"", exchange="amq.fanout", user_id="sender")


def test_a_get_hands_over_its_messages_before_a_quota_makes_it_time_out():
    cluster = start_cluster("test-management-quota", nodes=1)
    try:
        guest = Management(cluster.leader().management_port)
        guest("PUT queues/%2F/slow", {"durable": True})
        for digit in "01":
            guest("POST exchanges/%2F/amq.default/publish", message("slow", digit * 60_000))
        holdfast(cluster, "quota", "set", "--any-user", "consumer_byte_rate=1000", "--bootstrap", cluster.bootstrap)
        assert [row["payload"] for row in guest("POST queues/%2F/slow/get", take(truncate=1))] == ["0"]
    finally:
        delete_checked(cluster)
