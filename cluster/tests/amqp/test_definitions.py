"""RabbitMQ's definitions, password hashes and permissions. Requests go to a follower."""

import json
import re
import shlex
import socket
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pika
import pytest
from pika.exceptions import AMQPConnectionError, ChannelClosedByBroker

from holdfast_cluster.certificates import SASL
from holdfast_cluster.keys import admin_token
from holdfast_cluster.testing.amqp_client import SECONDS, Client, Consumer, bodies, refused
from holdfast_cluster.testing.api_client import Api
from holdfast_cluster.testing.clusters import delete_checked, follower, metric, start_cluster
from holdfast_cluster.testing.commands import allow, holdfast, run, tool
from holdfast_cluster.testing.definitions import application, binding, load, permission, policy, queue, user
from holdfast_cluster.waiting import wait_until

PAGE = Path(__file__).parents[3] / "Sources" / "Handbook" / "Guides" / "MigratingFromRabbitMQ.md"
pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def secured(tmp_path_factory):
    first = tmp_path_factory.mktemp("definitions") / "first.json"
    first.write_text(
        json.dumps(
            {
                "users": [{"name": "first", "password": "secret", "tags": "monitoring, x"}],
                "permissions": [permission("first", "/")],
                "queues": [queue("once", "/")],
            }
        )
    )
    cluster = start_cluster(
        "test-definitions",
        serve_options=(
            "--authorization=true",
            "--super-users=User:ANONYMOUS",
            f"--sasl-port-offset={SASL}",
            f"--definitions-file={first}",
        ),
    )
    yield cluster
    delete_checked(cluster)


@pytest.fixture
def api(secured):
    return Api(follower(secured), admin_token(secured))


def connect(api, name, host, password="secret"):
    return Client(api.node.amqp_port, virtual_host=host, credentials=pika.PlainCredentials(name, password))


def listed(api, name):
    return next((one for one in api("/users")["users"] if one["name"] == name), None)


def test_the_steps_of_the_handbook(secured, api, scratch, monkeypatch):
    definitions = application("shop", "app")
    monkeypatch.chdir(scratch)
    Path("definitions.json").write_text(json.dumps(definitions))
    for line in re.findall(r"^holdfast (.*)", PAGE.read_text(), re.MULTILINE):
        holdfast(secured, *shlex.split(line), "--admin", api.node.admin)
        assert (listed(api, "app") is None) == ("--dry-run" in line)
        if line.startswith("exchange bind"):
            shovel = json.loads(re.search(r"'({.*?})'", PAGE.read_text(), re.DOTALL)[1])
            assert not shovel.keys() & {"dest-queue", "dest-exchange-key"}, "these replace the routing key"
            with connect(api, "app", "shop") as client:
                client.publish("order.paid", b"as a shovel does", exchange=shovel["dest-exchange"], user_id="ann")
    back = json.loads(Path("back.json").read_text())
    assert Path("back.json").stat().st_mode & 0o077 == 0
    assert all(row in back[section] for section in definitions.keys() - {"vhosts"} for row in definitions[section])
    with connect(api, "app", "shop") as client:
        assert load(api, definitions) == load(api, back) == 0
        client.channel.queue_declare("orders", durable=True)
        client.publish("orders", b"switched", exchange="events")
        assert bodies(client.drain("orders")) == [b"as a shovel does", b"switched"]
        client.bound_queue("events", exclusive=True)
        one = api("/definitions/export", vhost="shop")
    api("/vhost/set", name="copy")
    assert "users" not in one and load(api, one, vhost="copy") == 5


@pytest.mark.parametrize("algorithm", ["sha256", "sha512"])
def test_a_hash_becomes_scram_credentials_and_stays_secret(secured, api, algorithm):
    name, account = algorithm, user(algorithm, algorithm=algorithm)
    load(api, {"users": [account], "permissions": [permission(name, "/")]})
    with pytest.raises(AMQPConnectionError, match="403"):
        connect(api, name, "/", "wrong")
    assert listed(api, name)["password"] == "hash"
    with connect(api, name, "/") as client:
        wait_until(lambda: listed(api, name)["password"] == "scram", SECONDS, "SCRAM credentials")
        own = client.queue()
        address = f"127.0.0.1:{api.node.kafka_port + SASL}"
        code, out, error = run("topic", "list", "--bootstrap", address, "--login", name, HOLDFAST_PASSWORD="secret")
        assert code == 0 and own not in out, error
    assert account in api("/definitions/export")["users"]
    seen = json.dumps(api("/users")) + "".join(node.log.read_text() for node in secured.nodes)
    assert account["password_hash"] not in seen and "secret" not in seen
    tool(secured, "user", "set", name, stdin="new\n")
    assert account not in api("/definitions/export")["users"]
    with connect(api, name, "/", "new"), pytest.raises(AMQPConnectionError, match="403"):
        connect(api, name, "/")
    tool(secured, "user", "delete", name)
    load(api, {"users": [account]})
    assert listed(api, name)["permissions"] == []


def test_permissions_work_as_in_rabbitmq_and_a_denial_wins(secured, api):
    load(api, application("fenced", "ann"))
    api("/permission/set", name="ann", vhost="fenced", configure="^orders", write="vent", read="^(orders|late)$")
    api("/user/set-tags", name="ann", tags=["management"])
    with pytest.raises(AMQPConnectionError, match="530.*access to vhost '/' refused"):
        connect(api, "ann", "/")
    with connect(api, "ann", "fenced") as client:
        for forbidden in (
            client.queue,
            lambda: client.publish("orders", b""),
            lambda: client.channel.queue_delete("late"),
            lambda: client.channel.queue_bind("orders", "events"),
        ):
            with refused(403, "ann"):
                forbidden()
        target = {"x-dead-letter-exchange": "amq.topic"}
        with refused(403, "ann"):
            client.channel.queue_declare("orders.2", durable=True, arguments=target)
        load(api, {"queues": [queue("orders.2", "fenced", **target)]})
        client.channel.queue_declare("orders.2", durable=True, arguments=target)
        # The policy's dead letters flow, although the queue's user may not write to the default exchange.
        client.channel.queue_declare("orders", durable=True)
        client.publish("orders", b"1", exchange="events")
        client.channel.basic_reject(client.take("orders").tag, requeue=False)
        client.wait_ready("late", 1)
        assert client.channel.queue_purge("late").method.message_count == 1
        allow(secured, "--user", "ann", "--topic", "fenced/late", "--operation", "read", "--deny")
        holdfast(secured, "user", "set-tags", "ann", "a,b", "--admin", api.node.admin)
        assert listed(api, "ann")["tags"] == ["a", "b"] and listed(api, "ann")["acls"][0]["deny"]
        with refused(403):
            client.get("late")
        consumer = Consumer(client, "orders")
        api("/permission/delete", name="ann", vhost="fenced")
        wait_until(lambda: client.connection.process_data_events() or consumer.channel.is_closed, SECONDS, "the end")
        holdfast(secured, "permission", "set", "ann", "^(a+)+$|!", "", "", "--vhost=fenced", "--admin", api.node.admin)
        client.channel.queue_declare("a!")
        for costly_or_empty in (lambda: client.channel.queue_declare("a" * 200 + "!"), lambda: client.get("a!")):
            with pytest.raises(ChannelClosedByBroker, match="403"):
                costly_or_empty()
    api("/vhost/delete", name="fenced", withQueues=True)
    assert listed(api, "ann")["permissions"] == []


def test_problems_are_listed_before_anything_changes(api):
    load(api, {"queues": [queue("taken", "/")]})
    before, definitions = api("/definitions/export"), application("partly", "bob")
    wrong = {
        "users": [user("old", algorithm="md5"), user("bob", "twice"), user("ANONYMOUS")],
        "permissions": [permission("old", "/"), permission("bob", "/", "(")],
        "queues": [
            queue("taken", "/", **{"x-max-length": 1}),
            queue("q", "missing"),
            queue("q" * 256, "/"),
            7,
            queue("q", "/", **{"x-expires": "soon"}),
        ],
        "exchanges": [{"name": "e", "type": "x-random"}],
        "bindings": [binding("events", "none", "partly")],
        "policies": [policy("/", "", {"federation-upstream": "u"})],
        "topic_permissions": [{"user": "bob"}],
        "parameters": [{"component": "shovel", "name": "s", "value": {"src-uri": "amqp://a:secret@b"}}],
    }
    for section, rows in wrong.items():
        definitions[section] = definitions.get(section, []) + rows
    report = api("/definitions/import", definitions=definitions)
    assert report["refusal"] and len(report["problems"]) == sum(map(len, wrong.values()))
    assert "secret" not in json.dumps(report) and api("/definitions/export") == before
    assert load(api, definitions, skipProblems=True) == 8
    with socket.create_connection((api.node.host, api.node.admin_port), SECONDS) as stranger:
        stranger.sendall(b"POST /api/v1/definitions/import HTTP/1.1\r\nContent-Length: 100000\r\n\r\n")
        assert b" 413 " in stranger.recv(100)


def test_policies_change_together_and_drop_only_with_consent(api):
    load(api, application("limits", "cy"))
    short = policy("limits", "", {"max-length": 1}, "short", 1)
    with connect(api, "cy", "limits") as client:
        client.publish("orders", b"1", b"2", b"3")
        report = api("/definitions/import", definitions={"policies": [short]})
        assert "--yes" in report["refusal"] and report["effect"]["dropped"] == 2
        load(api, {"policies": [short, policy("limits", "", {"max-length": 9}, "long", 2)]})
        assert client.ready("orders") == 3
        load(api, {"policies": [{**short, "priority": 3}]}, removeMessages=True)
        client.wait_ready("orders", 1)


def test_the_next_leader_completes_an_import_and_does_not_load_the_file_again(secured, api):
    assert listed(api, "first")["tags"] == ["monitoring", "x"]
    with connect(api, "first", "/") as client:
        assert client.has_queue("once")
        client.channel.queue_delete("once")
    names, leader = [f"q{number}" for number in range(1000)], secured.leader()
    definitions = {
        "vhosts": [{"name": "many"}],
        "queues": [queue(name, "many") for name in names],
        "bindings": [binding("amq.direct", name, "many") for name in names],
    }
    number = api("/definitions/progress")["number"] + 1
    with ThreadPoolExecutor() as pool:
        pool.submit(api.exchange, "POST", "/api/v1/definitions/import", json.dumps({"definitions": definitions}))
        api.until(lambda progress: progress["number"] == number, "/definitions/progress")
        leader.kill()
    new = secured.wait_ready(60, secured.running())
    wait_until(lambda: metric(new, "holdfast_import_remaining") == 0, 60, "the end of the import")
    assert api("/definitions/progress") == {"number": number, "remaining": 0, "failed": 0, "failure": None}
    assert load(api, definitions) == 0
    api("/queue", 404, name="once")
    leader.start()


def test_an_empty_hash_removes_the_password_but_our_own_export_does_not(secured, api):
    tool(secured, "user", "set", "native", stdin="secret\n")
    load(api, {"users": [user("hashed")], "permissions": [permission(name, "/") for name in ("native", "hashed")]})
    for name, product in (("native", "RabbitMQ"), ("hashed", "Holdfast")):
        export = api("/definitions/export")
        assert load(api, {key: export[key] for key in ("product_name", "users")}) == 0
        assert load(api, {"users": [{"name": name}]}) == 0
        emptied = {"product_name": product, "users": [{"name": name, "password_hash": ""}]}
        with connect(api, name, "/"):
            assert [load(api, emptied), load(api, emptied)] == [1, 0]
        with pytest.raises(AMQPConnectionError, match="403"):
            connect(api, name, "/")
