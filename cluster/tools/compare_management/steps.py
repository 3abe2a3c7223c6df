"""The requests that both brokers get."""

from urllib.parse import quote

import pika

from management import Management, message, permission, take
from nodes import wait_until

QUEUE = ("name vhost type durable auto_delete exclusive arguments policy effective_policy_definition consumers ?node "
         "messages messages_ready messages_unacknowledged ?message_bytes")
BINDING = "source vhost destination destination_type routing_key arguments properties_key"
EXCHANGE = "name vhost type durable auto_delete internal arguments"
MESSAGE = "payload payload_bytes payload_encoding redelivered exchange routing_key message_count properties"
PAGE = "page page_count page_size item_count filtered_count total_count items.name"
POLICY = {"pattern": "^quorum$", "definition": {"delivery-limit": -1}, "apply-to": "quorum_queues", "priority": 3}
TAGS = ("none", "management", "policymaker", "monitoring")


def pick(value, path):
    if isinstance(value, list) and path:
        return [pick(one, path) for one in value]
    return pick(value.get(path[0]), path[1:]) if path and isinstance(value, dict) else value


def kind(value):
    return sorted(set(map(kind, value))) if isinstance(value, list) else type(value).__name__


class Recording:
    """Runs all steps on one broker. `results` has each request with its status and fields."""

    def __init__(self, node):
        self.port, self.results = node.management_port, []
        self.declare()
        self.exchange_messages()
        self.watch_client(node.amqp_port)
        self.use_tags()
        self.refuse_and_delete()

    def ask(self, line, body=None, fields="", user="guest"):
        """A field that begins with "?" is recorded only by its type."""
        status, document = Management(self.port, user).request(line, body)
        if "bindings" in line and isinstance(document, list):  # Their order is not defined.
            document.sort(key=lambda one: (one["source"], one["destination"]))
        values = {field: pick(document, field.lstrip("?").split(".")) for field in fields.split()}
        self.results.append((f"{user}: {line}", {
            "HTTP status": status, **{name: kind(one) if name[0] == "?" else one for name, one in values.items()}}))
        return document

    def declare(self):
        for path, body in 2 * [
                ("vhosts/v", {"description": "shop"}), ("queues/v/q", {"durable": True}), ("policies/v/p", POLICY),
                ("queues/v/quorum", {"durable": True, "arguments": {"x-queue-type": "quorum"}}), ("queues/v/z", {}),
                ("exchanges/v/x", {"type": "topic"}), ("exchanges/v/y", {"type": "fanout", "durable": True})]:
            self.ask("PUT " + path, body)
        for tag in TAGS:
            self.ask(f"PUT users/{tag}", {"password": "guest", "tags": tag})
            self.ask(f"PUT permissions/v/{tag}", permission("^own"))
        self.ask("POST bindings/v/e/x/q/q", {"routing_key": "a.#"})
        self.ask("POST bindings/v/e/x/e/y", {})
        for path in ("queues/v/q/bindings", "exchanges/v/y/bindings/destination", "exchanges/v/x/bindings/source",
                     "bindings/v", "bindings/v/e/x/q/q", "bindings/v/e/x/q/q/a.%2523", "bindings/v/e/x/e/y/~"):
            self.ask("GET " + path, fields=BINDING)
        for path, fields in {
                "exchanges/v/x": EXCHANGE, "exchanges/v/amq.default": EXCHANGE, "whoami": "name tags",
                "vhosts/v": "name description default_queue_type", "vhosts": "name", "cluster-name": "?name",
                "policies/v/p": "name vhost pattern apply-to definition priority", "feature-flags": "?name ?state",
                "users/monitoring": "name tags hashing_algorithm ?password_hash", "aliveness-test/v": "status",
                "permissions/v/guest": "user vhost configure write read", "users/none/permissions": "vhost read",
                "queues/v?page=1&use_regex=true&pagination=false&name=%5EQ&page_size=1": PAGE,
                "queues/v/?page=2&page_size=2": PAGE, "queues/v?page=1&name=nothing": PAGE,
                "queues/v?name=z": "name durable",
                "queues/v?sort=name&sort_reverse=true&columns=name": "name vhost"}.items():
            self.ask("GET " + path, fields=fields)
        for check in ("alarms", "local-alarms", "virtual-hosts", "node-is-quorum-critical", "is-in-service",
                      "ready-to-serve-clients", "port-listener/1", "protocol-listener/amqp", "protocol-listener/mqtt"):
            self.ask("GET health/checks/" + check, fields="status")
        self.ask("POST definitions/v", self.ask("GET definitions/v", fields="policies.name"))

    def exchange_messages(self):
        for key in 5 * ["a.b"] + ["nowhere"]:
            body = message(key, delivery_mode=2, timestamp=5, headers={"n": 1})
            self.ask("POST exchanges/v/x/publish", body, "routed")
        self.ask("POST queues/v/q/get", take("ack_requeue_true", 2), MESSAGE)
        self.ask("POST queues/v/q/get", take(count=1, truncate=2, encoding="base64"), MESSAGE)

    def watch_client(self, port):
        channel = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", port, "v")).channel()
        channel.basic_qos(prefetch_count=2)
        channel.basic_consume("q", lambda *_: None, consumer_tag="worker")
        # RabbitMQ updates its statistics every few seconds.
        for path, field in (("queues/v/q", "messages_unacknowledged"), ("channels", "messages_unacknowledged"),
                            ("connections", "channels"), ("queues/v/quorum", "policy"), ("nodes", "uptime"),
                            ("queues/v/q", "message_stats.deliver_get")):
            wait_until(lambda: pick(Management(self.port)("GET " + path), field.split("."))
                       not in (None, 0, [], [0], [None]), 60, f"{field} of {path}")
        self.ask("GET queues/v/q", fields=QUEUE + " ?message_stats.publish_details.rate ?message_stats.ack "
                 "?message_stats.deliver_get_details.rate ?head_message_timestamp consumer_details.consumer_tag "
                 "consumer_details.prefetch_count")
        self.ask("GET queues/v/quorum", fields=QUEUE + " delivery_limit")
        self.ask("GET overview", fields="?rabbitmq_version ?cluster_name object_totals.queues object_totals.consumers "
                 "?object_totals.connections ?queue_totals.messages ?message_stats.publish ?listeners.port")
        self.ask("GET nodes", fields="?name running ?mem_used mem_alarm ?disk_free disk_free_alarm partitions ?uptime")
        self.ask("GET consumers/v", fields="consumer_tag queue ack_required prefetch_count channel_details.number")
        self.ask("GET channels", fields="?name number user vhost prefetch_count messages_unacknowledged consumer_count")
        name = self.ask("GET connections", fields="?name ?peer_port vhost user client_properties channels")[0]["name"]
        self.ask(f"GET connections/{quote(name)}/channels", fields="number")
        self.ask(f"GET channels/{quote(name + ' (1)')}", fields="number")
        self.ask("GET connections", fields="name", user="management")
        for user in ("management", "monitoring", "guest"):
            for method in ("GET", "DELETE"):
                self.ask(f"{method} connections/{quote(name)}", user=user)

    def use_tags(self):
        for user in (*TAGS, "unknown"):
            for path in ("overview", "nodes", "vhosts", "vhosts/v", "users", "permissions", "definitions", "policies/v",
                         "queues/v/q", "queues/%2F", "feature-flags", "health/checks/alarms", "policies/v/p"):
                self.ask("GET " + path, user=user)
            for line, body in (("PUT queues/v/own", {"durable": True}), ("PUT queues/v/other", {"durable": True}),
                               ("PUT policies/v/p", POLICY), ("PUT vhosts/w", {}), ("POST queues/v/q/get", take()),
                               ("POST exchanges/v/x/publish", message("k")), ("DELETE queues/v/q/contents", None),
                               ("POST bindings/v/e/x/q/q", {}), ("DELETE queues/v/q", None)):
                self.ask(line, body, user=user)

    def refuse_and_delete(self):
        for path in ("nothing", "queues/no", "queues/v/no", "exchanges/v/no", "users/no", "connections/no", "nodes/no",
                     "policies/v/no", "queues/v?page=9", "queues/v?page=0", "queues/v?page=1&page_size=501",
                     "bindings/v/e/x/q/no", "queues/v/no/bindings"):
            self.ask("GET " + path)
        for line, body in (
                ("PUT queues/v/q", {"durable": False}), ("PUT queues/v/q", "{"), ("PUT queues/no/q", {}),
                ("PUT queues/v/amq.q", {}), ("PUT exchanges/v/n", {"type": "odd"}), ("PUT exchanges/v/n", {}),
                ("PUT policies/v/n", {"pattern": "", "definition": {"odd": 1}}), ("PUT users/n", {"password": "x"}),
                ("PUT permissions/v/no", permission("")), ("PUT permissions/v/none", permission("(")),
                ("POST bindings/v/e/x/q/no", {}), ("POST exchanges/v/no/publish", message("k")), ("PUT overview", {}),
                ("POST exchanges/v/x/publish", {}), ("POST queues/v/no/get", take()), ("POST queues/v/q/get", {}),
                ("POST users/bulk-delete", {"users": ["monitoring", "no"]})):
            self.ask(line, body)
        for path in ("queues/v/q?if-empty=true", "exchanges/v/x?if-unused=true", "exchanges/v/amq.topic",
                     "bindings/v/e/x/q/q/a.%2523", "queues/v/q/contents", "queues/v/q", "exchanges/v/x", "policies/v/p",
                     "permissions/v/none", "users/none", "vhosts/v"):
            for _ in range(2):
                self.ask("DELETE " + path)
