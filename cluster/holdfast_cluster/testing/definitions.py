"""Builds and imports definitions in RabbitMQ's format."""

import base64
import hashlib


def user(name, password="secret", algorithm="sha256", tags=()):
    digest = b"salt" + hashlib.new(algorithm, b"salt" + password.encode()).digest()
    return {
        "name": name,
        "password_hash": base64.b64encode(digest).decode(),
        "tags": list(tags),
        "limits": {},
        "hashing_algorithm": "rabbit_password_hashing_" + algorithm,
    }


def permission(name, host, configure=".*", write=".*", read=".*"):
    return {"user": name, "vhost": host, "configure": configure, "write": write, "read": read}


def queue(name, host, **arguments):
    return {
        "name": name,
        "vhost": host,
        "durable": True,
        "auto_delete": False,
        "arguments": {"x-queue-type": "classic", **arguments},
    }


def binding(source, destination, host):
    return {
        "source": source,
        "vhost": host,
        "destination": destination,
        "destination_type": "queue",
        "routing_key": destination,
        "arguments": {},
    }


def policy(host, pattern, definition, name="p", priority=0):
    return {
        "vhost": host,
        "name": name,
        "pattern": pattern,
        "apply-to": "queues",
        "definition": definition,
        "priority": priority,
    }


def application(host, name):
    return {
        "vhosts": [{"name": host}],
        "users": [user(name)],
        "permissions": [permission(name, host)],
        "queues": [queue("orders", host), queue("late", host)],
        "bindings": [binding("events", "orders", host)],
        "exchanges": [
            {
                "name": "events",
                "vhost": host,
                "type": "topic",
                "durable": True,
                "auto_delete": False,
                "internal": False,
                "arguments": {},
            }
        ],
        "policies": [policy(host, "^orders", {"dead-letter-exchange": "", "dead-letter-routing-key": "late"})],
    }


def load(api, definitions, **options):
    report = api("/definitions/import", definitions=definitions, **options)
    assert report["refusal"] is None and report["progress"]["failed"] == 0
    return sum(section["changed"] for section in report["sections"])
