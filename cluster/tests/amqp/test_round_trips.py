"""An export and its import, and a backup and its restore, give the same definitions and messages."""

import datetime
import decimal
from itertools import combinations

import pytest

from holdfast_cluster.keys import admin_token
from holdfast_cluster.management import Management
from holdfast_cluster.testing.amqp_client import Client, bodies
from holdfast_cluster.testing.api_client import Api
from holdfast_cluster.testing.commands import holdfast, tool
from holdfast_cluster.testing.definitions import application, load

pytestmark = pytest.mark.slow

NEEDS = {
    "vhosts": set(),
    "users": set(),
    "permissions": {"vhosts", "users"},
    "policies": {"vhosts"},
    "queues": {"vhosts"},
    "exchanges": {"vhosts"},
    "bindings": {"vhosts", "queues", "exchanges"},
}


def stop_deduplication(cluster, queue):
    holdfast(cluster, "topic", "configure", queue, "holdfast.dedup.window.ms=0", "--bootstrap", cluster.bootstrap)


def rows_of(export, name):
    """The definitions of the virtual host and the user `name`, without empty sections."""
    rows = {section: [row for row in export[section] if row.get("vhost", row.get("name")) == name] for section in NEEDS}
    return {section: found for section, found in rows.items() if found}


@pytest.mark.long
def test_export_equals_import_for_every_subset_of_sections(new_cluster):
    cluster = new_cluster(nodes=1)
    api = Api(cluster.leader(), admin_token(cluster))
    for subset in (subset for size in range(len(NEEDS)) for subset in combinations(NEEDS, size + 1)):
        name = "-".join(["subset", *subset])
        whole = application(name, name)
        whole["vhosts"][0]["metadata"] = {"description": "d", "tags": [], "default_queue_type": "quorum"}
        whole["queues"].sort(key=lambda queue: queue["name"])
        needed = set().union(*(NEEDS[section] for section in subset)) - set(subset)
        needed = needed.union(*(NEEDS[section] for section in needed))
        for sections in filter(None, (needed, subset)):
            load(api, {section: whole[section] for section in sections})
        exported = rows_of(api("/definitions/export"), name)
        assert exported == {section: whole[section] for section in needed.union(subset)}
        assert load(api, exported) == 0


def test_an_export_keeps_types_settings_and_passwords(new_cluster):
    cluster = new_cluster(nodes=1, serve_options=("--management-guest-tags", "administrator"))
    api, management = Api(cluster.leader(), admin_token(cluster)), Management(cluster.leader().management_port)
    headers = {"price": decimal.Decimal("1.50"), "day": datetime.datetime(2020, 1, 1, tzinfo=datetime.timezone.utc)}
    with Client(cluster.leader().amqp_port) as client:
        client.channel.queue_declare("q", durable=True, arguments={"x-dedup-window-ms": 600_000})
        client.channel.queue_bind("q", "amq.headers", "", headers)
        stop_deduplication(cluster, "q")
        tool(cluster, "user", "set", "native", stdin="secret\n")
        export = api("/definitions/export")
        client.channel.queue_delete("q")
        assert load(api, {section: export[section] for section in NEEDS}) == 2
        client.publish("", b"1", b"2", exchange="amq.headers", headers=headers, message_id="same")
        assert bodies(client.drain("q")) == [b"1", b"2"]
    management("PUT users/native", management("GET users/native") | {"tags": ["monitoring"]})
    assert [(user["tags"], user["password"]) for user in api("/users")["users"]] == [(["monitoring"], "scram")]


def test_a_restored_queue_has_its_messages_and_settings(new_cluster, scratch):
    cluster = new_cluster(nodes=1)
    api = Api(cluster.leader(), admin_token(cluster))

    def restore(*flags):
        return holdfast(cluster, "restore-topic", "jobs", "--from", scratch, "--admin", cluster.admin, *flags)

    with Client(cluster.leader().amqp_port) as client:
        dead = {"dead-letter-exchange": "", "dead-letter-routing-key": client.queue()}
        load(api, {"policies": [{"name": "p", "pattern": "^jobs", "definition": dead}]})
        client.channel.queue_declare("jobs", durable=True, arguments={"x-max-length": 1, "x-dedup-window-ms": 600_000})
        stop_deduplication(cluster, "jobs")
        client.publish("jobs", b"held")
        client.take("jobs")
        client.publish("jobs", b"ready")
        holdfast(cluster, "backup", "--to", scratch, "--admin", cluster.admin)
        client.channel.queue_delete("jobs")
        assert "warning" not in restore()
        assert bodies(client.drain("jobs")) == [b"held", b"ready"]
        for body in (b"1", b"2"):
            client.publish("jobs", body, message_id="same")
            assert bodies(client.drain("jobs")) == [body]

        assert "had the policy 'p'" in restore("--as", "other")
        assert "restored.other" in holdfast(cluster, "policy", "list", "--admin", cluster.admin)
        restore("--as", "jobs-copy")
        client.channel.basic_reject(client.take("jobs-copy").tag, requeue=False)
        api.until(lambda found: "dlq.jobs-copy" in str(found), "/queue/list")
        client.wait_ready("dlq.jobs-copy", 1)
        assert client.ready(dead["dead-letter-routing-key"]) == 0


def test_a_restored_queue_has_the_messages_of_its_pending_list(new_cluster, scratch):
    cluster = new_cluster(nodes=1)
    api = Api(cluster.leader(), admin_token(cluster))
    with Client(cluster.leader().amqp_port) as client:
        channel = client.channel
        channel.exchange_declare("later", "x-delayed-message", arguments={"x-delayed-type": "fanout"})
        channel.queue_declare("jobs", durable=True, arguments={"x-max-length": 1, "x-overflow": "reject-publish"})
        channel.queue_bind("jobs", "later")
        client.publish("", b"1", b"2", b"3", exchange="later", headers={"x-delay": 10})
        api.until(lambda found: "'pending': 2" in str(found), "/queue/list")
        holdfast(cluster, "backup", "--to", scratch, "--admin", cluster.admin)
        holdfast(cluster, "restore-topic", "jobs", "--as", "copy", "--from", scratch, "--admin", cluster.admin)
        assert bodies(client.drain("copy")) == [b"1", b"2", b"3"]
