"""Features of the AMQP port."""

from __future__ import annotations

import uuid
from collections.abc import Callable
from functools import partial
from typing import Any

from pamqp.commands import Basic, Channel, Exchange, Queue, Tx

from holdfast_cluster.bench.features.amqp_link import Link, arguments_of, message
from holdfast_cluster.bench.features.feature import (
    BODY,
    CONNECTION,
    CONSUME,
    FETCH,
    PRODUCE,
    PRODUCE_ONE,
    PUBLISH,
    PUBLISH_ONE,
    REQUEST,
    Feature,
    Operations,
    one_by_one,
    repeated,
)
from holdfast_cluster.bench.features.kafka import LOGINS, RECORD
from holdfast_cluster.bench.features.kafka_link import batch
from holdfast_cluster.bench.features.testbed import Testbed
from holdfast_cluster.testing.amqp_wire import method

# The properties of a message, by its number
Properties = Callable[[int], dict[str, Any]]

HOUR_MS = 3_600_000
# Messages that pass an exchange in one operation
ROUTED = 100
REPLY_QUEUE = "amq.rabbitmq.reply-to"


def no_properties(_: int) -> dict[str, Any]:
    return {}


def priority(number: int) -> dict[str, Any]:
    return {"priority": number % 10}


def many_headers(_: int) -> dict[str, Any]:
    return {"headers": {f"header-{number}": "value" for number in range(100)}}


def messages(queue: str, count: int, properties: Properties = no_properties, exchange: str = "") -> list[bytes]:
    """The values repeat after ten, because encoding takes longer than sending."""
    first = [message(queue, BODY, exchange, **properties(number)) for number in range(10)]
    return [first[number % 10] for number in range(count)]


def new_exchange(bed: Testbed, link: Link, kind: str, arguments: dict[str, Any] | None = None) -> str:
    name = bed.name()
    link.call(Exchange.Declare(exchange=name, exchange_type=kind, durable=True, arguments=arguments))
    return name


def publish(bed: Testbed, size: int, properties: Properties = no_properties, **arguments: Any) -> Operations:
    link = bed.amqp().with_confirms()
    return repeated(size, partial(link.publish, messages(link.declare(bed.name(), **arguments), size, properties)))


def publish_one(bed: Testbed, size: int) -> Operations:
    link = bed.amqp().with_confirms()
    one = messages(link.declare(bed.name()), 1)
    return one_by_one(size, lambda _: link.publish(one))


def publish_deduplicated(bed: Testbed, size: int) -> Operations:
    link, placeholder = bed.amqp().with_confirms(), uuid.uuid4().hex
    model = message(link.declare(bed.name(), dedup_window_ms=HOUR_MS), BODY, message_id=placeholder)
    while True:
        unique = [model.replace(placeholder.encode(), uuid.uuid4().hex.encode()) for _ in range(size)]
        yield size, partial(link.publish, unique)


def transactions(bed: Testbed, size: int, is_single: bool) -> Operations:
    """`size` transactions of one message, or one of `size` messages."""
    link = bed.amqp()
    content = messages(link.declare(bed.name()), 1 if is_single else size)
    link.call(Tx.Select())

    def transact() -> None:
        for _ in range(size // len(content)):
            link.send(*content)
            link.call(Tx.Commit())

    return repeated(size, transact)


def route(
    bed: Testbed,
    size: int,
    kind: str,
    binding: Callable[[int], tuple[str, dict[str, Any]]],
    sent: Callable[[int], tuple[str, dict[str, Any]]] | None = None,
    most_queues: int = 10,
) -> Operations:
    """Publishes to an exchange with `size` bindings. The functions make a key and headers of a binding's number."""
    link, queues = bed.amqp().with_confirms(), bed.queues(min(size, most_queues))
    exchange = new_exchange(bed, link, kind)
    bed.in_parallel(
        Queue.Bind(0, queues[number % len(queues)], exchange, key, True, headers)
        for number, (key, headers) in enumerate(map(binding, range(size)))
    )
    targets = map(sent or binding, (number * 7919 % size for number in range(ROUTED)))
    return repeated(ROUTED, partial(link.publish, [message(key, BODY, exchange, headers=one) for key, one in targets]))


def own_key(number: int) -> tuple[str, dict[str, Any]]:
    return f"order.{number}.paid", {}


def few_values(number: int) -> tuple[str, dict[str, Any]]:
    """Each combination is unique, but each header has only ten values."""
    return "", dict(zip(("colour", "region", "size", "tier"), reversed(f"{number:04}")))


def fan_out(bed: Testbed, size: int) -> Operations:
    """A unit is one copy."""
    link = bed.amqp().with_confirms()
    exchange = new_exchange(bed, link, "fanout")
    bed.in_parallel(Queue.Bind(0, queue, exchange, "", True) for queue in bed.queues(size))
    return repeated(100 * size, partial(link.publish, messages("", 100, exchange=exchange)))


def forward(bed: Testbed, size: int, is_alternate: bool) -> Operations:
    """The messages pass two exchanges."""
    link = bed.amqp().with_confirms()
    second = new_exchange(bed, link, "fanout")
    first = new_exchange(bed, link, "direct", {"alternate-exchange": second} if is_alternate else None)
    link.call(Queue.Bind(0, link.declare(bed.name()), second))
    if not is_alternate:
        link.call(Exchange.Bind(0, second, first, "key"))
    return repeated(size, partial(link.publish, messages("key", size, exchange=first)))


def delay(bed: Testbed, size: int, milliseconds: int) -> Operations:
    """With a short delay, the operation includes the delivery."""
    link, reader = bed.amqp().with_confirms(), bed.amqp()
    exchange, queue = new_exchange(bed, link, "x-delayed-message", arguments_of(delayed_type="fanout")), bed.name()
    link.call(Queue.Bind(0, link.declare(queue), exchange))
    delayed = messages("", size, lambda _: {"headers": {"x-delay": milliseconds}}, exchange)
    return repeated(size, lambda: (link.publish(delayed), milliseconds < HOUR_MS and reader.consume(queue, size)))


def with_dead_letters(bed: Testbed, link: Link, **arguments: Any) -> tuple[str, str]:
    """Declares a queue, and another one for its dead letters."""
    dead = link.declare(bed.name())
    return link.declare(bed.name(), dead_letter_exchange="", dead_letter_routing_key=dead, **arguments), dead


def expire(bed: Testbed, size: int) -> Operations:
    link, reader = bed.amqp().with_confirms(), bed.amqp()
    queue, dead = with_dead_letters(bed, link, message_ttl=1)
    content = messages(queue, size)
    return repeated(size, lambda: (link.publish(content), reader.consume(dead, size)))


def reject(bed: Testbed, size: int) -> Operations:
    link, reader = bed.amqp().with_confirms(), bed.amqp()
    queue, dead = with_dead_letters(bed, link)
    while True:
        link.publish(messages(queue, size))
        yield size, lambda: (reader.consume(queue, size, rejects=True), reader.consume(dead, size))


def consume(bed: Testbed, size: int, properties: Properties = no_properties, **arguments: Any) -> Operations:
    link, reader = bed.amqp().with_confirms(), bed.amqp()
    content = messages(queue := link.declare(bed.name(), **arguments), size, properties)
    while True:
        link.publish(content)
        yield size, partial(reader.consume, queue, size)


def consume_records(bed: Testbed, size: int) -> Operations:
    producer, reader = bed.kafka(), bed.amqp()
    queue = reader.declare(bed.name())
    while True:
        producer.fill(queue, [batch([RECORD] * 10, is_compressed=True)] * (size // 10))
        yield size, partial(reader.consume, queue, size)


def read_stream(bed: Testbed, size: int, is_filtered: bool = False) -> Operations:
    """The filter passes every tenth message. A unit is a message of the stream."""
    link, reader = bed.amqp().with_confirms(), bed.amqp()
    stream = link.declare(bed.name(), queue_type="stream")
    link.publish(messages(stream, size, lambda number: {"headers": {"x-stream-filter-value": str(number)}}))
    count, arguments = (size // 10, {"stream_filter": "9"}) if is_filtered else (size, {})
    return repeated(size, partial(reader.consume, stream, count, stream_offset="first", **arguments))


def work_one_by_one(bed: Testbed, size: int, polls: bool, acks: bool = True, requeues: bool = False) -> Operations:
    """A worker that holds one message at a time. If it `requeues`, it does so once for each message."""
    link, worker = bed.amqp().with_confirms(), bed.amqp()
    queue = link.declare(bed.name(), queue_type="quorum")
    worker.call(Basic.Qos(prefetch_count=1))

    def work() -> None:
        if not polls:
            worker.call(Basic.Consume(queue=queue, consumer_tag="worker"))
        for number in range(size * (1 + requeues)):
            if polls:
                worker.send(method(Basic.Get(queue=queue, no_ack=not acks)))
            worker.take(1)
            if acks:
                tag = worker.delivered
                worker.send(method(Basic.Reject(tag, requeue=True) if requeues and number % 2 == 0 else Basic.Ack(tag)))
        if not polls:
            worker.call(Basic.Cancel("worker"))

    while True:
        link.publish(messages(queue, size))
        yield size, work


def redeclare(bed: Testbed, size: int, kind: str) -> Operations:
    link = bed.amqp()
    queue, exchange = link.declare(bed.name()), new_exchange(bed, link, "direct")
    request = {
        "queue": Queue.Declare(queue=queue, durable=True),
        "passive": Queue.Declare(queue=queue, passive=True),
        "exchange": Exchange.Declare(exchange=exchange, exchange_type="direct", durable=True),
        "binding": Queue.Bind(0, queue, exchange, "key"),
    }[kind]
    return one_by_one(size, lambda _: link.call(request))


def declare_and_delete(bed: Testbed, size: int) -> Operations:
    link = bed.amqp()
    return one_by_one(size, lambda _: link.call(Queue.Delete(queue=link.declare(bed.name()))))


def bind_without_waits(bed: Testbed, size: int) -> Operations:
    link = bed.amqp()
    queue = link.declare(bed.name())
    while True:
        exchange = new_exchange(bed, link, "topic")
        bindings = [Queue.Bind(0, queue, exchange, f"key.{number}", True) for number in range(size)]
        yield size, partial(link.send_without_waits, bindings)


def channels(bed: Testbed, size: int) -> Operations:
    link = bed.amqp()
    return one_by_one(size, lambda _: (link.call(Channel.Open(), 2), link.call(Channel.Close(200, "", 0, 0), 2)))


def connections(bed: Testbed, size: int, subscribes: bool = False) -> Operations:
    def connect(_: int) -> None:
        with Link(bed.leader.amqp_port) as link:
            link.open()
            if subscribes:
                link.call(Exchange.Declare(exchange="events", exchange_type="topic", durable=True))
                queue = link.call(Queue.Declare(exclusive=True)).queue
                link.call(Queue.Bind(0, queue, "events", "order.#"))
                link.call(Basic.Consume(queue=queue, no_ack=True))
            link.say_goodbye()

    return one_by_one(size, connect)


def direct_reply(bed: Testbed, size: int) -> Operations:
    client, server = bed.amqp(), bed.amqp()
    request = message(queue := server.declare(bed.name()), BODY, reply_to=REPLY_QUEUE)
    server.call(Basic.Consume(queue=queue))
    client.call(Basic.Consume(queue=REPLY_QUEUE, no_ack=True))

    def ask(_: int) -> None:
        client.send(request)
        deliver, header, _ = server.expect(Basic.Deliver), server.receive(), server.receive()
        server.send(message(header.properties.reply_to, BODY), method(Basic.Ack(deliver.delivery_tag)))
        client.take(1)

    return one_by_one(size, ask)


def routing(name: str, size: int, plain: str = PUBLISH, **options: Any) -> Feature:
    return Feature(
        f"AMQP: {name}", plain, partial(route, **options), size, "spread" if "most_queues" in options else ""
    )


SPREAD, PREFETCH_ONE = "direct exchange to N queues", "AMQP: consume with a prefetch of 1"
HASHED: dict[str, Any] = {"plain": f"AMQP: {SPREAD}", "sent": own_key, "most_queues": 1000}
FEATURES = [
    Feature(PUBLISH, PRODUCE, publish, 300),
    Feature(PUBLISH_ONE, PRODUCE_ONE, publish_one, 5),
    Feature(CONSUME, FETCH, consume, 300),
    Feature("AMQP: publish with 100 headers", PUBLISH, partial(publish, properties=many_headers), 100),
    Feature("AMQP: publish with priorities", PUBLISH, partial(publish, properties=priority, max_priority=9), 300),
    Feature("AMQP: publish with a TTL", PUBLISH, partial(publish, message_ttl=HOUR_MS), 300),
    Feature("AMQP: publish to a full queue", PUBLISH, partial(publish, max_length=100), 300),
    Feature("AMQP: publish to a stream", PUBLISH, partial(publish, queue_type="stream"), 300),
    Feature("AMQP: publish delayed messages", PUBLISH, partial(delay, milliseconds=HOUR_MS), 300),
    Feature("AMQP: deduplication", PUBLISH, publish_deduplicated, 300),
    Feature("AMQP: transactions of one message", PUBLISH_ONE, partial(transactions, is_single=True), 5),
    Feature("AMQP: one large transaction", PUBLISH, partial(transactions, is_single=False), 300),
    routing("direct exchange with N bindings", 100, kind="direct", binding=own_key),
    routing("topic exchange with N bindings", 100, kind="topic", binding=lambda n: (f"*.{n}.#", {}), sent=own_key),
    routing("headers exchange with N bindings on few values", 1000, kind="headers", binding=few_values),
    routing(SPREAD, 100, kind="direct", binding=own_key, most_queues=1000),
    routing("consistent hashing over N queues", 100, kind="x-consistent-hash", binding=lambda _: ("10", {}), **HASHED),
    routing("modulus hashing over N queues", 100, kind="x-modulus-hash", binding=own_key, **HASHED),
    Feature("AMQP: fanout to N queues", PUBLISH, fan_out, 10),
    Feature("AMQP: exchange to exchange", PUBLISH, partial(forward, is_alternate=False), 300),
    Feature("AMQP: alternate exchange", PUBLISH, partial(forward, is_alternate=True), 300),
    Feature("AMQP: publish, delay and consume", PUBLISH, partial(delay, milliseconds=1), 300, is_timed=True),
    Feature("AMQP: publish, expire and consume dead letters", PUBLISH, expire, 300, is_timed=True),
    Feature("AMQP: reject and consume dead letters", CONSUME, reject, 200),
    Feature("AMQP: consume with priorities", CONSUME, partial(consume, properties=priority, max_priority=9), 300),
    Feature("AMQP: consume with 100 headers", CONSUME, partial(consume, properties=many_headers), 100),
    Feature("AMQP: single active consumer", CONSUME, partial(consume, single_active_consumer=True), 300),
    Feature("AMQP: consume compressed Kafka records", CONSUME, consume_records, 300),
    Feature("AMQP: read a stream", CONSUME, read_stream, 300),
    Feature("AMQP: read a stream with a filter", CONSUME, partial(read_stream, is_filtered=True), 300),
    Feature(PREFETCH_ONE, REQUEST, partial(work_one_by_one, polls=False), 10),
    Feature("AMQP: requeue once", PREFETCH_ONE, partial(work_one_by_one, polls=False, requeues=True), 10),
    Feature("AMQP: basic.get with acks", PREFETCH_ONE, partial(work_one_by_one, polls=True), 10),
    Feature("AMQP: basic.get without acks", PREFETCH_ONE, partial(work_one_by_one, polls=True, acks=False), 10),
    Feature("AMQP: redeclare a queue", REQUEST, partial(redeclare, kind="queue"), 10),
    Feature("AMQP: redeclare a queue passively", REQUEST, partial(redeclare, kind="passive"), 10),
    Feature("AMQP: redeclare an exchange", REQUEST, partial(redeclare, kind="exchange"), 10),
    Feature("AMQP: redeclare a binding", REQUEST, partial(redeclare, kind="binding"), 10),
    Feature("AMQP: declare and delete a queue", PUBLISH_ONE, declare_and_delete, 2),
    Feature("AMQP: bindings with no-wait", PUBLISH, bind_without_waits, 10),
    Feature("AMQP: open and close a channel", REQUEST, channels, 10),
    Feature("AMQP: empty connection", CONNECTION, connections, 3),
    Feature("AMQP: login", CONNECTION, connections, 3, options=LOGINS),
    Feature("AMQP: set-up of a subscriber", PUBLISH_ONE, partial(connections, subscribes=True), 2),
    Feature("AMQP: direct reply", PUBLISH_ONE, direct_reply, 2),
]
