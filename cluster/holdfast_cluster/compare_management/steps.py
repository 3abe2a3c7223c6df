"""The requests that both brokers get."""

from urllib.parse import quote

import pika

from holdfast_cluster.management import Management, message, permission, take
from holdfast_cluster.nodes import Node
from holdfast_cluster.waiting import wait_until

POLICY = {"pattern": "^quorum$", "definition": {"delivery-limit": -1}, "apply-to": "quorum_queues", "priority": 3}
# Reads of features that Holdfast lacks, and that RabbitMQ has not been told to use
MISSING = (
    "parameters",
    "parameters/shovel/v",
    "parameters/shovel/v/n",
    "operator-policies/v",
    "vhost-limits/v",
    "user-limits",
    "user-limits/guest",
    "topic-permissions",
    "topic-permissions/v/guest",
    "shovels",
    "users/guest/topic-permissions",
    "vhosts/v/topic-permissions",
    "shovels/v",
    "federation-links",
    "global-parameters/no",
)
TAGS = ("none", "management", "policymaker", "monitoring")


def pick(value, path):
    if isinstance(value, list) and path:
        return [pick(one, path) for one in value]
    return pick(value.get(path[0]), path[1:]) if path and isinstance(value, dict) else value


def flatten(value, path):
    """Yields the path and the value of each leaf. The rows of a list count together, with a list for each leaf."""
    if isinstance(value, dict) and value:
        for name, member in value.items():
            yield from flatten(member, f"{path}.{name}")
    elif isinstance(value, list) and value and all(isinstance(row, dict) for row in value):
        columns = {}
        for row in value:
            for name, leaf in flatten(row, path):
                columns.setdefault(name, []).append(leaf)
        yield from columns.items()
    else:
        yield path, value


class Recording:
    """Runs all steps on one broker. `results` has each request with its status and fields."""

    def __init__(self, node: Node) -> None:
        self.port, self.results = node.management_port, []
        self.declare()
        self.exchange_messages()
        self.watch_client(node.amqp_port)
        self.use_tags()
        self.refuse_and_delete()

    def ask(self, line, body=None, user="guest"):
        status, headers, document = Management(self.port, user).exchange(line, body)
        lists = document.values() if isinstance(document, dict) else [] if "sort=" in line else [document]
        for rows in (one for one in lists if isinstance(one, list)):  # The order is not defined.
            rows.sort(key=lambda row: str([pick(row, [key]) for key in ("vhost", "name", "source", "destination")]))
        self.results.append(
            (
                f"{user}: {line}",
                {
                    "status": status,
                    **{"header." + name.lower(): value for name, value in headers.items()},
                    **dict(flatten(document, "body")),
                },
            )
        )
        return document

    def declare(self):
        for path, body in 2 * [
            ("vhosts/v", {"description": "shop"}),
            ("queues/v/q", {"durable": True}),
            ("policies/v/p", POLICY),
            ("queues/v/quorum", {"durable": True, "arguments": {"x-queue-type": "quorum"}}),
            ("queues/v/z", {}),
            ("exchanges/v/x", {"type": "topic"}),
            ("exchanges/v/y", {"type": "fanout", "durable": True}),
        ]:
            self.ask("PUT " + path, body)
        for tag in TAGS:
            self.ask(f"PUT users/{tag}", {"password": "guest", "tags": tag})
            self.ask(f"PUT permissions/v/{tag}", permission("^own"))
        self.ask("POST bindings/v/e/x/q/q", {"routing_key": "a.#"})
        self.ask("POST bindings/v/e/x/e/y", {})
        for path in (
            "queues/v/q/bindings",
            "exchanges/v/y/bindings/destination",
            "exchanges/v/x/bindings/source",
            "bindings/v",
            "bindings/v/e/x/q/q",
            "bindings/v/e/x/q/q/a.%2523",
            "bindings/v/e/x/e/y/~",
        ):
            self.ask("GET " + path)
        for path in (
            "exchanges/v/x",
            "exchanges/v/amq.default",
            "whoami",
            "vhosts/v",
            "vhosts",
            "cluster-name",
            "policies/v/p",
            "feature-flags",
            "users/monitoring",
            "aliveness-test/v",
            "permissions/v/guest",
            "users/none/permissions",
            "queues/v?page=1&use_regex=true&pagination=false&name=%5EQ&page_size=1",
            "queues/v/?page=2&page_size=2",
            "queues/v?page=1&name=nothing",
            "queues/v?name=z",
            "queues/v?sort=name&sort_reverse=true&columns=name",
            *MISSING,
        ):
            self.ask("GET " + path)
        for check in (
            "alarms",
            "local-alarms",
            "virtual-hosts",
            "node-is-quorum-critical",
            "is-in-service",
            "ready-to-serve-clients",
            "port-listener/1",
            "protocol-listener/amqp",
            "protocol-listener/mqtt",
        ):
            self.ask("GET health/checks/" + check)
        self.ask("POST definitions/v", self.ask("GET definitions/v"))

    def exchange_messages(self):
        for key in 5 * ["a.b"] + ["nowhere"]:
            body = message(key, delivery_mode=2, timestamp=5, headers={"n": 1, "path": r"C:\x64"})
            self.ask("POST exchanges/v/x/publish", body)
        self.ask("POST queues/v/q/get", take("ack_requeue_true", 2))
        self.ask("POST queues/v/q/get", take(count=1, truncate=2, encoding="base64"))

    def watch_client(self, port):
        channel = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", port, "v")).channel()
        channel.basic_qos(prefetch_count=2)
        channel.basic_consume("q", lambda *_: None, consumer_tag="worker")
        # RabbitMQ updates its statistics every few seconds.
        for path, field in (
            ("queues/v/q", "messages_unacknowledged"),
            ("channels", "messages_unacknowledged"),
            ("connections", "channels"),
            ("queues/v/quorum", "policy"),
            ("nodes", "uptime"),
            ("queues/v/q", "message_stats.deliver_get"),
        ):
            wait_until(
                lambda: pick(Management(self.port)("GET " + path), field.split(".")) not in (None, 0, [], [0], [None]),
                60,
                f"{field} of {path}",
            )
        for path in ("queues/v/q", "queues/v/quorum", "overview", "nodes", "consumers/v", "channels"):
            self.ask("GET " + path)
        name = self.ask("GET connections")[0]["name"]
        self.ask(f"GET connections/{quote(name)}/channels")
        self.ask(f"GET channels/{quote(name + ' (1)')}")
        self.ask("GET connections/username/guest")
        self.ask("GET connections", user="management")
        for user in ("management", "monitoring", "guest"):
            for method in ("GET", "DELETE"):
                self.ask(f"{method} connections/{quote(name)}", user=user)
        api = Management(self.port)
        wait_until(
            lambda: (
                api("GET queues/v/q")["consumers"]
                == api("GET overview")["object_totals"]["connections"]
                == api("GET overview")["queue_totals"]["messages_unacknowledged"]
                == 0
            ),
            60,
            "the statistics",
        )

    def use_tags(self):
        for user in (*TAGS, "unknown"):
            for path in (
                "overview",
                "nodes",
                "vhosts",
                "vhosts/v",
                "users",
                "permissions",
                "definitions",
                "policies/v",
                "queues/v/q",
                "queues/%2F",
                "feature-flags",
                "health/checks/alarms",
                "policies/v/p",
                *MISSING,
            ):
                self.ask("GET " + path, user=user)
            for line, body in (
                ("PUT queues/v/own", {"durable": True}),
                ("PUT queues/v/other", {"durable": True}),
                ("PUT policies/v/p", POLICY),
                ("PUT vhosts/w", {}),
                ("POST queues/v/q/get", take()),
                ("POST exchanges/v/x/publish", message("k")),
                ("DELETE queues/v/q/contents", None),
                ("POST bindings/v/e/x/q/q", {}),
                ("DELETE queues/v/q", None),
            ):
                self.ask(line, body, user=user)

    def refuse_and_delete(self):
        for path in (
            "nothing",
            "queues/no",
            "queues/v/no",
            "exchanges/v/no",
            "users/no",
            "connections/no",
            "nodes/no",
            "policies/v/no",
            "queues/v?page=9",
            "queues/v?page=0",
            "queues/v?page=1&page_size=501",
            "bindings/v/e/x/q/no",
            "queues/v/no/bindings",
        ):
            self.ask("GET " + path)
        for line, body in (
            ("PUT queues/v/q", {"durable": False}),
            ("PUT queues/v/q", "{"),
            ("PUT queues/no/q", {}),
            ("PUT queues/v/amq.q", {}),
            ("PUT exchanges/v/n", {"type": "odd"}),
            ("PUT exchanges/v/n", {}),
            ("PUT policies/v/n", {"pattern": "", "definition": {"odd": 1}}),
            ("PUT users/n", {"password": "x"}),
            ("PUT permissions/v/no", permission("")),
            ("PUT permissions/v/none", permission("(")),
            ("POST bindings/v/e/x/q/no", {}),
            ("POST exchanges/v/no/publish", message("k")),
            ("PUT overview", {}),
            ("POST exchanges/v/x/publish", {}),
            ("POST queues/v/no/get", take()),
            ("POST queues/v/q/get", {}),
            ("POST users/bulk-delete", {"users": ["monitoring", "no"]}),
        ):
            self.ask(line, body)
        for path in (
            "queues/v/q?if-empty=true",
            "exchanges/v/x?if-unused=true",
            "exchanges/v/amq.topic",
            "bindings/v/e/x/q/q/a.%2523",
            "queues/v/q/contents",
            "queues/v/q",
            "exchanges/v/x",
            "policies/v/p",
            "permissions/v/none",
            "users/none",
            "vhosts/v",
        ):
            for _ in range(2):
                self.ask("DELETE " + path)
