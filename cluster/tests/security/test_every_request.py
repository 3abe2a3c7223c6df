"""Each request of both HTTP ports: without the permission, with another user's ids, and after a denial.

The user shop is the victim. Eve has all permissions on the names that begin with "eve". A request that has no entry
in the tables fails the tests. The other protocols have such tables in Swift: see their `ForeignIDTests`.
"""

import json
import re
from types import SimpleNamespace
from urllib.parse import quote, urlencode

import confluent_kafka
import pika
import pytest

from holdfast_cluster import remoting
from holdfast_cluster.keys import admin_token
from holdfast_cluster.management import Management, message, permission, take
from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.testing.amqp_client import SECONDS, Client
from holdfast_cluster.testing.api_client import Api
from holdfast_cluster.testing.clusters import QUICK_PARKING, delete_checked, follower, start_cluster, wait_applied
from holdfast_cluster.testing.commands import allow

pytestmark = [pytest.mark.slow(seconds=10), pytest.mark.xdist_group("every-request")]
PASSWORD = "top-secret"
# An exclusive queue of shop. Eve has all permissions on its name, so only its owner protects it.
LOCKED = "eve-locked"

# Outcomes of a request about the victim's things
REFUSED = "refused"
FILTERED = "the response leaves them out"
OPEN = "the response has nothing of any user"
BY_TAG = "the user's tag allows it, whatever the rules say"
NO_ID = None

# Routes of the management port that carry no id, and are refused both without the permission and after a denial
ALWAYS_REFUSED = {
    "GET queues/V/*": "queues/%2F/shop-q",
    "GET exchanges/V/*": "exchanges/%2F/shop-x",
    "PUT exchanges/V/*": "exchanges/%2F/shop-new",
    "DELETE exchanges/V/*": "exchanges/%2F/shop-x",
    "GET exchanges/V/*/bindings/*": "exchanges/%2F/shop-x/bindings/source",
    "GET bindings/V/e/*/*/*/*": "bindings/%2F/e/shop-x/q/shop-q/k",
    "GET vhosts/V": "vhosts/shop-host",
    "PUT vhosts/*": "vhosts/shop-new",
    "DELETE vhosts/V": "vhosts/shop-host",
    "GET policies/V": "policies/shop-host",
    "GET policies/V/*": "policies/shop-host/p",
    "DELETE policies/V/*": "policies/shop-host/p",
    "GET users": "users",
    "GET users/*": "users/shop",
    "DELETE users/*": "users/shop",
    "GET permissions": "permissions",
    "GET permissions/V/*": "permissions/shop-host/shop",
    "GET users/*/permissions": "users/shop/permissions",
    "GET vhosts/V/permissions": "vhosts/shop-host/permissions",
    "DELETE permissions/V/*": "permissions/shop-host/shop",
    "GET definitions": "definitions",
    "GET definitions/V": "definitions/shop-host",
    "POST definitions": "definitions",
    "POST definitions/V": "definitions/shop-host",
}

# Rows of: routes without ids, the outcome without the permission, and that after a denial
FURTHER_ROUTES = [
    (
        [
            "GET version auth extensions operator-policies vhost-limits healthchecks/node/* connections/*/sessions",
            "GET stream/connections stream/consumers stream/publishers health/checks/*/*/with-data",
            "GET health/checks/certificate-expiration/*/* health/checks/port-listener/*",
            "GET health/checks/protocol-listener/*",
            "GET health/checks/below-node-connection-limit health/checks/*/all-vhosts",
            "GET health/checks/*/all-vhosts/pattern/*",
        ],
        OPEN,
        OPEN,
    ),
    (
        [
            "GET global-parameters global-parameters/* parameters parameters/* shovels federation-links",
            "GET federation-links/state/down auth/attempts/* auth/attempts/*/source connections/username/*",
            "GET nodes/*/memory nodes/*/memory/* nodes/*/memory/ets/* nodes/*/memory/ets/*/relative",
        ],
        REFUSED,
        BY_TAG,
    ),
    (
        [
            "GET deprecated-features deprecated-features/used auth/hash_password/* config/effective all-configuration",
            "GET users/without-permissions topic-permissions vhosts/V/topic-permissions user-limits user-limits/*",
            "GET users/*/topic-permissions operator-policies/V vhost-limits/V stream/connections/V stream/consumers/V",
            "GET stream/publishers/V stream/publishers/V/* parameters/*/V shovels/V federation-links/V",
            "GET federation-links/V/state/down queues/quorum/V/*/status health/checks/*/vhost/V",
            "GET health/checks/*/vhost/V/pattern/*",
            "PUT feature-flags/*/enable",
            "POST all-configuration",
            "DELETE connections/username/*",
        ],
        REFUSED,
        REFUSED,
    ),
]
NO_LEADER = "health/checks/quorum-queues-without-elected-leaders/"
EXAMPLES = {
    "health/checks/*/*/with-data": "health/checks/metadata-store/initialized/with-data",
    "health/checks/certificate-expiration/*/*": "health/checks/certificate-expiration/1/days",
    "health/checks/protocol-listener/*": "health/checks/protocol-listener/amqp",
    "health/checks/*/all-vhosts": NO_LEADER + "all-vhosts",
    "global-parameters/*": "global-parameters/cluster_name",
    "health/checks/*/all-vhosts/pattern/*": NO_LEADER + "all-vhosts/pattern/q",
    "health/checks/*/vhost/V": NO_LEADER + "vhost/shop-host",
    "health/checks/*/vhost/V/pattern/*": NO_LEADER + "vhost/shop-host/pattern/q",
    "queues/quorum/V/*/status": "queues/quorum/%2F/shop-q/status",
}


def admin_table(ids):
    """Rows of: paths, outcome without permission, outcome after a denial, and (parameters, status) with foreign ids."""
    backup = [({"session": ids.backup, "index": 1, "offset": 0}, 403)]
    locked = [({"name": LOCKED}, 403)]
    own = {"topic": "eve", "partition": 0}
    producer = {"producer-id": ids.producer, "epoch": 0, "sequence": 0}
    return [
        ("/access /login /logout", OPEN, OPEN, NO_ID),
        ("/topics /groups /queues /queue/list /exchanges /vhosts /policies", FILTERED, FILTERED, NO_ID),
        (
            "/overview /digest /limits /connections /channels /history /history/named /half-messages /muted /mute "
            "/unmute /doctor /events /topic /topic/create /topic/configure /topic/grow /topic/delete /trace "
            "/group /group/reset-offsets /group/configure /group/delete /group/redrive /queue /queue/history "
            "/exchange /exchange/route /exchange/declare /exchange/delete /policy/set /policy/delete /vhost/set "
            "/vhost/delete /definitions/import /definitions/export /definitions/progress /users /user/keys "
            "/user/set-tags /user/set-key /user/delete-key /permission/set /permission/delete /cluster/add "
            "/cluster/promote /cluster/remove /cluster/transfer /cluster/upgrade /cluster/accept-loss /backup/index "
            "/backup/done /restore/begin /restore/records /restore/attach /restore/end",
            REFUSED,
            REFUSED,
            NO_ID,
        ),
        (
            "/messages",
            REFUSED,
            REFUSED,
            [
                ({"id": ids.message}, 400),
                ({"id": ids.message, **own}, 200),
                ({"id": ids.message, "topic": "shop"}, 403),
                ({"topic": LOCKED}, 404),
            ],
        ),
        ("/message/send", REFUSED, REFUSED, [({"topic": LOCKED, "value": "forged"}, 404)]),
        (
            "/outcome",
            REFUSED,
            REFUSED,
            [
                ({**own, **producer}, 200),
                ({**own, **producer, "topic": "shop"}, 403),
                ({"topic": "eve", "message-id": ids.message}, 200),
                ({"topic": "shop", "message-id": ids.message}, 403),
            ],
        ),
        ("/half-message/commit /half-message/rollback", REFUSED, REFUSED, [(ids.half, 403)]),
        ("/transactions", REFUSED, REFUSED, NO_ID),
        ("/transaction/abort", REFUSED, REFUSED, [({"name": "shop", "number": 1}, 403)]),
        ("/connection/close", REFUSED, REFUSED, [({"connection": ids.connection.split()[0]}, 403)]),
        ("/queue/declare /queue/purge /queue/delete /queue/redrive /queue/resume-expiry", REFUSED, REFUSED, locked),
        ("/queue/move /queue/delete-messages", REFUSED, REFUSED, locked),
        ("/exchange/bind /exchange/unbind", REFUSED, REFUSED, [({"name": "eve-x", "queue": LOCKED}, 403)]),
        ("/backup/begin /backup/state /backup/entries /backup/end", REFUSED, REFUSED, backup),
    ]


def management_table(ids):
    """Rows of: a route as `ManagementRoute` has it, a request about the victim's things, and the three outcomes.

    A request with foreign ids is (line, body, status).
    """
    connection, channel = quote(ids.connection), quote(ids.connection + " (1)")
    queue, binding = f"queues/%2F/{LOCKED}", f"bindings/%2F/e/eve-x/q/{LOCKED}"
    user = {"password": "taken", "tags": ""}
    shovel = {"src-uri": "amqp://", "src-queue": "shop-q", "src-delete-after": "queue-length"}
    shovel |= {"dest-uri": "amqp://", "dest-queue": "eve-q"}
    rows = [
        ("GET overview", "overview", OPEN, OPEN, NO_ID),
        ("GET whoami", "whoami", OPEN, OPEN, NO_ID),
        ("GET cluster-name", "cluster-name", OPEN, OPEN, NO_ID),
        ("GET feature-flags", "feature-flags", OPEN, OPEN, NO_ID),
        ("GET health/checks/*", "health/checks/alarms", OPEN, OPEN, NO_ID),
        ("GET health/checks/*/*", "health/checks/metadata-store/initialized", OPEN, OPEN, NO_ID),
        ("GET healthchecks/node", "healthchecks/node", OPEN, OPEN, NO_ID),
        ("GET aliveness-test/V", "aliveness-test/shop-host", REFUSED, REFUSED, NO_ID),
        ("GET nodes", "nodes", REFUSED, BY_TAG, NO_ID),
        ("GET nodes/*", "nodes/" + quote(ids.node), REFUSED, BY_TAG, NO_ID),
        ("GET vhosts", "vhosts", FILTERED, BY_TAG, NO_ID),
        ("GET connections", "connections", FILTERED, BY_TAG, NO_ID),
        ("GET channels", "channels", FILTERED, BY_TAG, NO_ID),
        ("GET consumers", "consumers", FILTERED, BY_TAG, NO_ID),
        ("GET vhosts/V/connections", "vhosts/%2F/connections", FILTERED, BY_TAG, NO_ID),
        ("GET vhosts/V/channels", "vhosts/%2F/channels", FILTERED, BY_TAG, NO_ID),
        ("GET consumers/V", "consumers/%2F", FILTERED, REFUSED, NO_ID),
        ("PUT queues/V/*", "queues/%2F/shop-new", REFUSED, REFUSED, [("PUT " + queue, {}, 400)]),
        ("DELETE queues/V/*", "queues/%2F/shop-q", REFUSED, REFUSED, [("DELETE " + queue, None, 400)]),
        (
            "DELETE queues/V/*/contents",
            "queues/%2F/shop-q/contents",
            REFUSED,
            REFUSED,
            [(f"DELETE {queue}/contents", None, 400)],
        ),
        (
            "POST queues/V/*/get",
            ("queues/%2F/shop-q/get", take()),
            REFUSED,
            REFUSED,
            [(f"POST {queue}/get", take(), 400)],
        ),
        (
            "POST exchanges/V/*/publish",
            ("exchanges/%2F/shop-x/publish", message("k")),
            REFUSED,
            REFUSED,
            [
                ("POST exchanges/%2F/eve-x/publish", message("k", user_id="shop"), 400),
                ("POST exchanges/%2F//publish", message(ids.reply_queue), 200),
            ],
        ),
        ("POST bindings/V/e/*/*/*", "bindings/%2F/e/shop-x/q/shop-q", REFUSED, REFUSED, [("POST " + binding, {}, 400)]),
        (
            "DELETE bindings/V/e/*/*/*/*",
            "bindings/%2F/e/shop-x/q/shop-q/k",
            REFUSED,
            REFUSED,
            [(f"DELETE {binding}/k", None, 400)],
        ),
        (
            "PUT policies/V/*",
            ("policies/shop-host/p", {"pattern": "", "definition": {"max-length": 0}}),
            REFUSED,
            REFUSED,
            NO_ID,
        ),
        ("PUT parameters/shovel/V/*", ("parameters/shovel/%2F/move", {"value": shovel}), REFUSED, REFUSED, NO_ID),
        ("PUT users/*", ("users/shop", user), REFUSED, REFUSED, NO_ID),
        ("POST users/bulk-delete", ("users/bulk-delete", {"users": ["shop"]}), REFUSED, REFUSED, NO_ID),
        ("PUT permissions/*/*", ("permissions/shop-host/eve", permission(".*")), REFUSED, REFUSED, NO_ID),
    ]
    # These name nothing but an id.
    for route, path, denied in (
        ("GET connections/*", f"connections/{connection}", BY_TAG),
        ("GET connections/*/channels", f"connections/{connection}/channels", BY_TAG),
        ("GET channels/*", f"channels/{channel}", BY_TAG),
        ("DELETE connections/*", f"connections/{connection}", REFUSED),
    ):
        rows.append((route, path, REFUSED, denied, [(f"{route.split()[0]} {path}", None, 401)]))
    for path in ("queues", "queues/detailed", "exchanges", "bindings", "policies"):
        rows.append(("GET " + path, path, FILTERED, FILTERED, NO_ID))
    for path in ("queues", "exchanges", "bindings"):
        rows.append((f"GET {path}/V", path + "/%2F", FILTERED, REFUSED, NO_ID))
    rows.append(("GET queues/V/*/bindings", "queues/%2F/shop-q/bindings", FILTERED, REFUSED, NO_ID))
    rows.append(("GET bindings/V/e/*/*/*", "bindings/%2F/e/shop-x/q/shop-q", FILTERED, REFUSED, NO_ID))
    for routes, outcome, denied in FURTHER_ROUTES:
        for method, *paths in map(str.split, routes):
            for path in paths:
                request = path.replace("V", "shop-host").replace("nodes/*", "nodes/" + quote(ids.node))
                request = request.replace("port-listener/*", f"port-listener/{ids.connection.split(':')[-1]}")
                request = EXAMPLES.get(path, request.replace("*", "shop"))
                rows.append((f"{method} {path}", request, outcome, denied, NO_ID))
    return rows + [(route, path, REFUSED, REFUSED, NO_ID) for route, path in ALWAYS_REFUSED.items()]


@pytest.fixture(scope="module")
def scene():
    options = (
        "--authorization",
        "true",
        "--super-users",
        "User:ANONYMOUS;User:root",
        "--admin-open-reads",
        "false",
        "--sasl-port-offset",
        "10",
        *QUICK_PARKING,
    )
    cluster = start_cluster("test-every-request", serve_options=options)
    try:
        node = follower(cluster)
        root = Api(node, admin_token(cluster))
        define(cluster, root)
        with Client(node.amqp_port, credentials=pika.PlainCredentials("shop", PASSWORD)) as shop:
            manager = Management(node.management_port, "root", PASSWORD)
            ids = SimpleNamespace(**use_amqp(shop, manager), **use_topic(cluster, node, root))
            scene = SimpleNamespace(cluster=cluster, node=node, root=root, manager=manager, shop=shop, ids=ids)
            scene.before = state(scene)
            yield scene
    finally:
        delete_checked(cluster)


def define(cluster, root):
    """Makes the users, and the things that outlast a connection."""
    tags = {"root": "administrator", "shop": "", "eve": "management"}
    root(
        "/definitions/import",
        definitions={
            "users": [{"name": name, "password": PASSWORD, "tags": tag} for name, tag in tags.items()],
            "vhosts": [{"name": "shop-host"}],
            "permissions": [{"user": "shop", "vhost": "shop-host", **permission(".*")}],
            "policies": [{"name": "p", "vhost": "shop-host", "pattern": "^shop", "definition": {"max-length": 9}}],
            "queues": [{"name": name, "vhost": "/"} for name in ("shop-q", "shop-idle")],
            "exchanges": [{"name": name, "vhost": "/", "type": "direct"} for name in ("shop-x", "eve-x")],
            "bindings": [
                {
                    "source": "shop-x",
                    "vhost": "/",
                    "destination": "shop-q",
                    "destination_type": "queue",
                    "routing_key": "k",
                }
            ],
        },
    )
    allow(cluster, "--user", "shop", "--topic", "*", "--operation", "all")
    for kind in ("--topic", "--group"):
        allow(cluster, "--user", "eve", kind, "eve", "--prefix", "--operation", "all")
    root("/user/set-key", name="shop", secret=PASSWORD)
    for name in ("shop", "eve"):
        root("/topic/create", name=name, partitions=1)
    root("/group/reset-offsets", name="shop", topic="shop", to="earliest")
    wait_applied(cluster)


def use_amqp(shop, manager):
    shop.channel.queue_declare(LOCKED, exclusive=True)
    shop.channel.queue_bind(LOCKED, "eve-x", "k")
    shop.replies = []
    shop.channel.basic_consume("amq.rabbitmq.reply-to", lambda *parts: shop.replies.append(parts), auto_ack=True)
    shop.channel.basic_consume("shop-idle", print)
    for queue in ("shop-q", LOCKED):
        shop.publish(queue, b"shop's secret")
    [connection] = manager("GET connections")
    [reply_queue] = [one["name"] for one in manager("GET queues") if one["name"].startswith("amq.rabbitmq.reply-to")]
    return {"connection": connection["name"], "node": connection["node"], "reply_queue": reply_queue}


def use_topic(cluster, node, root):
    producer = confluent_kafka.Producer(
        {
            "bootstrap.servers": f"127.0.0.1:{node.kafka_port + 10}",
            "security.protocol": "SASL_PLAINTEXT",
            "sasl.mechanism": "PLAIN",
            "sasl.username": "shop",
            "sasl.password": PASSWORD,
            "enable.idempotence": True,
        }
    )
    producer.produce("shop", b"shop's secret")
    assert producer.flush(SECONDS) == 0
    with remoting.Connection(node.rocketmq_port, credentials=("shop", PASSWORD)) as connection:
        sent = connection.send("shop", b"shop's secret").ok()
        connection.send_half("shop", b"shop's secret", "producers")
        [half] = root.until(lambda found: found["messages"], "/half-messages", state="parked")["messages"]
    wait_applied(cluster)
    [first] = root("/messages", topic="shop", partition=0, from_=0, before=1)["messages"]
    assert root.exchange("POST", "/api/v1/backup/begin", json.dumps({"session": 7, "index": 1}))[0] == 200
    return {
        "producer": first["producer"]["id"],
        "message": sent.fields["msgId"],
        "backup": 7,
        "half": {"offset": half["offset"], "transactionId": half["transactionId"]},
    }


def state(scene):
    """Returns the victim's state. Its connection must still work, and must have got no reply."""
    root, shop = scene.root, scene.shop
    wait_applied(scene.cluster)
    definitions = scene.manager("GET definitions")
    definitions["users"] = [one for one in definitions["users"] if one["name"] == "shop"]
    ready = [shop.channel.queue_declare(name, passive=True).method.message_count for name in ("shop-q", LOCKED)]
    shop.connection.process_data_events()
    backup = root.exchange("POST", "/api/v1/backup/state", json.dumps({"session": scene.ids.backup, "offset": 0}))[0]
    assert (ready, shop.replies, backup) == ([1, 1], [], 200)
    return (
        definitions,
        scene.manager(f"GET queues/%2F/{LOCKED}/bindings"),
        root("/messages", topic="shop")["messages"],
        root("/half-messages", state="parked")["messages"],
        [group["name"] for group in root("/groups")["groups"]],
    )


def make_administrator(scene, name):
    """Makes a user with all permissions. Returns a function that denies them all."""
    scene.manager(f"PUT users/{name}", {"password": PASSWORD, "tags": "administrator"})

    def add_rules(*words):
        for resource in (("--topic", "*"), ("--group", "*"), ("--cluster",)):
            allow(scene.cluster, "--user", name, "--operation", "all", *resource, *words)

    add_rules()
    return lambda: add_rules("--deny")


def check(outcome, is_refused, status, text, what):
    assert is_refused == (outcome == REFUSED), (what, status, text)
    if outcome != REFUSED:
        assert status == 200 and (outcome == BY_TAG or "shop" not in text), (what, status, text)


# The admin port


def admin_entries(scene):
    return [(path, *columns) for paths, *columns in admin_table(scene.ids) for path in paths.split()]


def ask_admin(api, path, parameters):
    if "get" in api.description["paths"][path]:
        status, _, body = api.exchange("GET", f"/api/v1{path}?{urlencode(parameters)}")
    else:
        kind = "octet-stream" if path in ("/restore/begin", "/restore/records", "/restore/attach") else "json"
        status, _, body = api.exchange(
            "POST", "/api/v1" + path, json.dumps(parameters), **{"Content-Type": "application/" + kind}
        )
    return status, body.decode()


def about_shop(path, outcome):
    """Parameters that name the victim's things. Permissions are checked before a route refuses the unknown ones."""
    if outcome != REFUSED:
        return {}
    name = "shop-q" if path.startswith("/queue") else "shop-x" if path.startswith("/exchange") else "shop"
    return {"name": name, "topic": "shop", "queue": "shop-q"}


def check_admin(api, path, outcome):
    if path == "/logout":
        api = Api(api.node, api("/login")["session"])
    status, text = ask_admin(api, path, about_shop(path, outcome))
    check(outcome, status == 403 and "lacks the permission" in text, status, text, path)


def test_each_admin_route_has_an_entry(scene):
    assert sorted(path for path, *_ in admin_entries(scene)) == sorted(scene.root.description["paths"])


def test_the_admin_port_without_the_permission(scene):
    eve = Api(scene.node, login="eve:" + PASSWORD)
    for path, outcome, _, _ in admin_entries(scene):
        check_admin(eve, path, outcome)
    assert state(scene) == scene.before


def test_the_admin_port_with_the_ids_of_another_user(scene):
    eve = Api(scene.node, login="eve:" + PASSWORD)
    for path, _, _, attacks in admin_entries(scene):
        for parameters, expected in attacks or []:
            status, text = ask_admin(eve, path, parameters)
            assert status == expected and ("shop" in parameters.values() or "shop" not in text), (path, status, text)
            assert "secret" not in text and "committed" not in text, (path, text)
    assert state(scene) == scene.before


def test_the_admin_port_after_a_denial(scene):
    deny = make_administrator(scene, "former-admin")
    by_password = Api(scene.node, login="former-admin:" + PASSWORD)
    api = Api(scene.node, by_password("/login")["session"])
    # The session stays, and the node may cache these decisions and responses.
    for path, _, outcome, _ in admin_entries(scene):
        if "get" in api.description["paths"][path]:
            status, text = ask_admin(api, path, about_shop(path, outcome))
            assert status != 403 and (outcome != FILTERED or "shop" in text), (path, status, text)
    deny()
    for path, _, outcome, _ in admin_entries(scene):
        check_admin(by_password if path in ("/login", "/logout") else api, path, outcome)
    assert state(scene) == scene.before


# The management port


def ask_management(api, route, request):
    path, body = request if isinstance(request, tuple) else (request, None if route.startswith(("GET", "DEL")) else {})
    status, document = api.request(f"{route.split()[0]} {path}", body)
    return status, json.dumps(document)


def check_management(api, route, request, outcome):
    status, text = ask_management(api, route, request)
    # As in RabbitMQ, a refused publish is a bad request.
    check(outcome, status == 401 or status == 400 and "ACCESS_REFUSED" in text, status, text, route)


def test_each_management_route_has_an_entry(scene):
    source = (REPOSITORY / "Sources/Programs/ManagementAPI/ManagementRoute.swift").read_text()
    # These handlers have no access to any state. test_management_features.py asks each of their routes.
    found = re.findall(r'\bSelf\(\s*"([^"]+)"[^{]*\{\s*(\S+)', source)
    stateless = ("$0.findNothing", "$0.changeNothing", "$0.refuse(")
    texts = [text.split() for text, handler in found if not handler.startswith(stateless)]
    routes = [f"{method} {path}" for method, *paths in texts for path in paths if method != "PEER"]
    assert sorted(route for route, *_ in management_table(scene.ids)) == sorted(routes)


def test_the_management_port_without_the_permission(scene):
    eve = Management(scene.node.management_port, "eve", PASSWORD)
    for route, request, outcome, _, _ in management_table(scene.ids):
        check_management(eve, route, request, outcome)
    assert state(scene) == scene.before


def test_the_management_port_with_the_ids_of_another_user(scene):
    eve = Management(scene.node.management_port, "eve", PASSWORD)
    for *_, attacks in management_table(scene.ids):
        for line, body, status in attacks or []:
            assert "secret" not in json.dumps(eve(line, body, status))
    assert state(scene) == scene.before


def test_the_management_port_after_a_denial(scene):
    deny = make_administrator(scene, "former-manager")
    api = Management(scene.node.management_port, "former-manager", PASSWORD)
    for route, request, outcome, _, _ in management_table(scene.ids):
        if route.startswith("GET"):
            status, text = ask_management(api, route, request)
            assert status == 200 and (outcome != FILTERED or "shop" in text), (route, status, text)
    deny()
    for route, request, _, outcome, _ in management_table(scene.ids):
        check_management(api, route, request, outcome)
    assert state(scene) == scene.before
