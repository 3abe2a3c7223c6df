"""Features of the command line."""

from __future__ import annotations

import json
import tempfile
import time
from collections.abc import Callable
from functools import partial
from typing import Any

from pamqp.commands import Queue

from holdfast_cluster.bench.features.amqp import messages, new_exchange, with_dead_letters
from holdfast_cluster.bench.features.feature import (
    BODY,
    CONSUME,
    FETCH,
    LISTING,
    PRODUCE,
    PUBLISH,
    Feature,
    Operations,
    repeated,
)
from holdfast_cluster.bench.features.kafka import filled, groups
from holdfast_cluster.bench.features.rocketmq import call_all
from holdfast_cluster.bench.features.rocketmq import filled as filled_by_rocketmq
from holdfast_cluster.bench.features.testbed import Testbed
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.remoting import SEND_BACK
from holdfast_cluster.waiting import wait_until


def expect_lines(output: bytes, count: int) -> None:
    if (found := output.count(b"\n")) != count:
        raise ClusterError(f"the command has printed {found} lines instead of {count}")


def produce(bed: Testbed, size: int, partitions: int = 1) -> Operations:
    lines = b"".join(b"key-%d:%s\n" % (number, BODY) for number in range(size))
    return repeated(size, partial(bed.command, "produce", bed.topic(partitions), "--key-separator=:", given=lines))


def consume(bed: Testbed, size: int, in_group: bool = False) -> Operations:
    topic = filled(bed, size)
    return repeated(size, lambda: expect_lines(bed.command("consume", topic, *["-g", bed.name()] * in_group), size))


def find(bed: Testbed, size: int) -> Operations:
    return repeated(size, partial(bed.command, "find", filled(bed, size), "--contains=missing", codes=(1,)))


def publish(bed: Testbed, size: int, keys: int) -> Operations:
    link = bed.amqp()
    exchange = new_exchange(bed, link, "fanout")
    link.call(Queue.Bind(0, link.declare(bed.name()), exchange))
    lines = "".join(json.dumps({"key": f"key-{n % keys}", "value": BODY.decode()}) + "\n" for n in range(size))
    return repeated(size, partial(bed.command, "publish", exchange, "--json", given=lines.encode()))


def empty_queue(bed: Testbed, size: int, empty: Callable[[Testbed, str, str], object]) -> Operations:
    """`empty` gets the name of a filled queue, and that of another queue."""
    link = bed.amqp().with_confirms()
    queue, other = link.declare(bed.name()), link.declare(bed.name())
    while True:
        link.publish(messages(queue, size))
        yield size, partial(empty, bed, queue, other)
        if left := link.ready(queue):
            raise ClusterError(f"{left} of {size} messages are still in the queue")


def queue_command(name: str, size: int, *flags: str) -> Feature:
    """A command that empties a queue. {} in a flag stands for another queue."""

    def empty(bed: Testbed, queue: str, other: str) -> None:
        bed.command("queue", name.split()[0], queue, *(flag.format(other) for flag in flags))

    return Feature(f"CLI: queue {name}", CONSUME, partial(empty_queue, empty=empty), size)


def peek(bed: Testbed, size: int) -> Operations:
    link = bed.amqp().with_confirms()
    link.publish(messages(queue := link.declare(bed.name()), size))
    return repeated(size, partial(bed.command, "queue", "peek", queue, "--contains=missing", codes=(0, 1)))


def redrive_queue(bed: Testbed, size: int) -> Operations:
    link, reader = bed.amqp().with_confirms(), bed.amqp()
    queue, dead = with_dead_letters(bed, link)
    link.publish(messages(queue, size))
    while True:
        reader.consume(queue, size, rejects=True)
        wait_until(lambda: link.ready(dead) == size, 30, "the dead letters")
        yield size, partial(bed.command, "queue", "redrive", dead)


def redrive_group(bed: Testbed, size: int) -> Operations:
    link, topic = filled_by_rocketmq(bed, size)
    found = link.read(topic, size)
    while True:
        group = bed.name()
        link.heartbeat(consumer_group=group, topic=topic).ok()
        fields = ({"group": group, "offset": message.locator, "delayLevel": -1} for message in found)
        call_all(link, [link.frame(SEND_BACK, one) for one in fields])
        yield size, partial(bed.command, "group", "redrive", group)


def definitions(bed: Testbed, size: int) -> dict[str, Any]:
    """New queues with a binding each."""
    names, common = [bed.name() for _ in range(size)], {"vhost": "/", "arguments": {}}
    binding = {"source": "amq.direct", "destination_type": "queue", **common}
    return {
        "queues": [{"name": name, "durable": True, "auto_delete": False, **common} for name in names],
        "bindings": [{"destination": name, "routing_key": name, **binding} for name in names],
    }


def import_definitions(bed: Testbed, size: int) -> Operations:
    while True:
        given = json.dumps(definitions(bed, size)).encode()
        yield 2 * size, partial(bed.command, "definitions", "import", "-", given=given)


def backup(bed: Testbed, size: int) -> Operations:
    """A full backup. It includes the records of the smaller size, and the publisher's."""
    filled(bed, size)
    while True:
        with tempfile.TemporaryDirectory(dir=bed.cluster.directory) as folder:
            yield size, partial(bed.command, "backup", "--to", f"{folder}/backup")


def report(
    bed: Testbed, size: int, fill: Callable[[Testbed, int], object], ask: Callable[[Testbed], object], is_cached: bool
) -> Operations:
    """`ask` reads about all of the `size` things that `fill` creates."""
    fill(bed, size)
    while True:
        if is_cached:
            time.sleep(CACHE_SECONDS)
        yield size, partial(ask, bed)


def listing(words: str, things: str) -> Feature:
    def ask(bed: Testbed) -> None:
        # `doctor` exits with 1 if it has findings.
        bed.command(*words.split(), codes=(0, 1) if words == "doctor" else (0,))

    fill, size = FILLS[things]
    scenario = partial(report, fill=fill, ask=ask, is_cached=False)
    return Feature(f"CLI: {words} with N {things}", LISTING, scenario, size, things)


# The admin API repeats a response for half a second.
CACHE_SECONDS = 0.51
# The function that creates the things of a listing, and their usual number
FILLS = {"topics": (Testbed.topics, 200), "queues": (Testbed.queues, 200), "groups": (groups, 100)}
FEATURES = [
    Feature("CLI: produce", PRODUCE, produce, 1000),
    Feature("CLI: produce to 100 partitions", PRODUCE, partial(produce, partitions=100), 1000),
    Feature("CLI: consume", FETCH, consume, 1000),
    Feature("CLI: consume in a group", FETCH, partial(consume, in_group=True), 1000),
    Feature("CLI: find", FETCH, find, 1000),
    Feature("CLI: publish", PUBLISH, partial(publish, keys=1), 300),
    Feature("CLI: publish with changing keys", PUBLISH, partial(publish, keys=10), 100),
    queue_command("take", 20, "--count=all"),
    queue_command("move", 300, "--to={}"),
    queue_command("purge", 300, "--yes"),
    queue_command("purge by content", 300, "--yes", "--contains=0123"),
    Feature("CLI: queue peek", CONSUME, peek, 300),
    Feature("CLI: queue redrive", CONSUME, redrive_queue, 200),
    Feature("CLI: group redrive", CONSUME, redrive_group, 50),
    Feature("CLI: definitions import", PUBLISH, import_definitions, 20, "definitions"),
    Feature("CLI: backup", FETCH, backup, 2000, "backup"),
    listing("topic list", "topics"),
    listing("queue list", "queues"),
    listing("definitions export -", "queues"),
    listing("group list", "groups"),
    listing("status", "groups"),
    listing("doctor", "queues"),
]
