"""Features of the admin API and of RabbitMQ's management API."""

from __future__ import annotations

import itertools
from collections.abc import Callable
from functools import partial

from holdfast_cluster import management
from holdfast_cluster.bench.features.commands import FILLS, definitions, empty_queue, report
from holdfast_cluster.bench.features.feature import (
    BODY,
    CONNECTION,
    CONSUME,
    LISTING,
    PRODUCE_ONE,
    PUBLISH,
    PUBLISH_ONE,
    Feature,
    Operations,
    one_by_one,
)
from holdfast_cluster.bench.features.kafka import filled
from holdfast_cluster.bench.features.testbed import Testbed

ADMINISTRATOR = ("--management-guest-tags=administrator",)


def requests(bed: Testbed, size: int, ask: Callable[[Testbed, str], object], needs_queue: bool = False) -> Operations:
    """`ask` gets the name of a topic with 100 records, or of a queue. Each request has a connection of its own."""
    name = bed.amqp().declare(bed.name()) if needs_queue else filled(bed, 100)
    return one_by_one(size, lambda _: ask(bed, name))


def admin(name: str, plain: str, ask: Callable[[Testbed, str], object]) -> Feature:
    return Feature(f"Admin API: {name}", plain, partial(requests, ask=ask), 3)


def managed(name: str, plain: str, ask: Callable[[Testbed, str], object]) -> Feature:
    return Feature(f"Management API: {name}", plain, partial(requests, ask=ask, needs_queue=True), 2)


def listing(interface: str, path: str, things: str, plain: str = LISTING, is_cached: bool = False) -> Feature:
    def ask(bed: Testbed) -> bytes:
        return bed.admin(path) if interface == "Admin API" else bed.management(f"GET {path}")

    fill, size = FILLS[things]
    scenario = partial(report, fill=fill, ask=ask, is_cached=is_cached)
    return Feature(f"{interface}: {path} with N {things}", plain, scenario, size, things)


def send(bed: Testbed, topic: str) -> None:
    bed.admin("/api/v1/message/send", {"topic": topic, "value": BODY.decode()})


def cycle_by_admin(bed: Testbed, _: str) -> None:
    queue = {"name": bed.name()}
    bed.admin("/api/v1/queue/declare", queue)
    bed.admin("/api/v1/queue/delete", queue)


def publish(bed: Testbed, queue: str) -> None:
    bed.management("POST exchanges/%2F/amq.default/publish", management.message(queue, BODY.decode()))


def cycle_by_management(bed: Testbed, _: str) -> None:
    path = f"queues/%2F/{bed.name()}"
    bed.management(f"PUT {path}", {"durable": True})
    bed.management(f"DELETE {path}")


def get(bed: Testbed, queue: str, _: str) -> None:
    bed.management(f"POST queues/%2F/{queue}/get", management.take(count=1000))


def shovel(bed: Testbed, queue: str, other: str) -> None:
    ends = {"src-uri": "amqp://", "src-queue": queue, "dest-uri": "amqp://", "dest-queue": other}
    bed.management("PUT parameters/shovel/%2F/move", {"value": {**ends, "src-delete-after": "queue-length"}})


def change_policy(bed: Testbed, size: int) -> Operations:
    bed.queues(size)
    for limit in itertools.count(size):
        policy = {"pattern": "^queue-", "definition": {"max-length": limit}, "apply-to": "queues"}
        yield size, partial(bed.management, "PUT policies/%2F/limit", policy)


def import_definitions(bed: Testbed, size: int) -> Operations:
    while True:
        yield 2 * size, partial(bed.management, "POST definitions", definitions(bed, size))


FEATURES = [
    admin("send a message", PRODUCE_ONE, send),
    admin("newest messages", CONNECTION, lambda bed, topic: bed.admin(f"/api/v1/messages?topic={topic}&limit=10")),
    admin("trace", CONNECTION, lambda bed, topic: bed.admin(f"/api/v1/trace?topic={topic}&partition=0&offset=1")),
    admin("declare and delete a queue", PUBLISH_ONE, cycle_by_admin),
    listing("Admin API", "/status", "groups"),
    listing("Admin API", "/metrics", "groups"),
    listing("Admin API", "/metrics", "queues"),
    listing("Admin API", "/api/v1/overview", "groups", is_cached=True),
    listing("Admin API", "/api/v1/queues", "queues", is_cached=True),
    managed("publish", PUBLISH_ONE, publish),
    managed("one queue", CONNECTION, lambda bed, queue: bed.management(f"GET queues/%2F/{queue}")),
    managed("declare and delete a queue", PUBLISH_ONE, cycle_by_management),
    Feature("Management API: get", CONSUME, partial(empty_queue, empty=get), 20),
    Feature("Management API: move messages", CONSUME, partial(empty_queue, empty=shovel), 300),
    Feature("Management API: a policy for N queues", PUBLISH, change_policy, 200, "policy"),
    Feature("Management API: import definitions", PUBLISH, import_definitions, 20, options=ADMINISTRATOR),
    listing("Management API", "queues", "queues"),
    listing("Management API", "queues?columns=name,messages", "queues"),
    listing("Management API", "bindings", "queues"),
    listing("Management API", "overview", "queues"),
]
