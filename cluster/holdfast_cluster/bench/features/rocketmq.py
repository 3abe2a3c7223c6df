"""Features of the RocketMQ port, for remoting and gRPC clients."""

from __future__ import annotations

import itertools
import json
import random
import uuid
import zlib
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from holdfast_cluster import remoting
from holdfast_cluster.bench.features.feature import (
    BODY,
    CONNECTION,
    FETCH,
    PRODUCE,
    PRODUCE_ONE,
    REQUEST,
    Feature,
    Operations,
    one_by_one,
    repeated,
)
from holdfast_cluster.bench.features.kafka import DEDUPLICATED, RECORD
from holdfast_cluster.bench.features.kafka_link import batch
from holdfast_cluster.bench.features.testbed import Testbed
from holdfast_cluster.remoting import COMPRESSED, Connection
from holdfast_cluster.testing.grpc_clients import Calls, Code
from holdfast_cluster.wire import WireError

# The number of a request, and its bytes
Request = tuple[int, bytes]

QUERY_MESSAGE = 12


def document() -> bytes:
    """About 32 KiB of JSON, compressed as by a client."""
    chance = random.Random(1)
    items = [
        {
            "item": chance.randrange(10_000),
            "count": chance.randrange(9),
            "status": "delivered",
            "carrier": "parcel post",
        }
        for _ in range(420)
    ]
    return zlib.compress(json.dumps(items).encode(), 5)


# Options of `sends`: a compressed body, and the same bytes as a plain body
DEFLATED: dict[str, Any] = {"body": document(), "sysFlag": COMPRESSED}
OPAQUE: dict[str, Any] = {"body": DEFLATED["body"]}


def sends(
    link: Connection, topic: str, count: int, body: bytes = BODY, more: dict[str, Any] | None = None, **fields: Any
) -> list[Request]:
    """Each message has a new id. Every tenth has the tag 9 and the key key-9, and so on."""
    properties = (
        {"UNIQ_KEY": uuid.uuid4().hex, "TAGS": number % 10, "KEYS": f"key-{number % 10}", **(more or {})}
        for number in range(count)
    )
    return [link.frame(remoting.SEND, remoting.send_fields(topic, 0, one, **fields), body) for one in properties]


def call_all(link: Connection, requests: Sequence[Request]) -> None:
    """Sends up to 500 requests at a time."""
    for start in range(0, len(requests), 500):
        window = requests[start : start + 500]
        link.socket.sendall(b"".join(data for _, data in window))
        for opaque, _ in window:
            link.response(opaque).ok()


def send(bed: Testbed, size: int, settings: dict[str, str] | None = None, **options: Any) -> Operations:
    link, topic = bed.rocketmq(), bed.topic(1, settings)
    while True:
        yield size, partial(call_all, link, sends(link, topic, size, **options))


def send_one(bed: Testbed, size: int) -> Operations:
    link, topic = bed.rocketmq(), bed.topic()
    return one_by_one(size, lambda _: link.send(topic, BODY).ok())


def send_batches(bed: Testbed, size: int) -> Operations:
    link, topic = bed.rocketmq(), bed.topic()
    fields, body = remoting.send_fields(topic, batch="true"), remoting.encode_batch([BODY] * 10)
    return repeated(size, partial(call_all, link, [link.frame(remoting.SEND, fields, body) for _ in range(size // 10)]))


def half_messages(bed: Testbed, size: int, outcome: int) -> Operations:
    link, topic, group = bed.rocketmq(), bed.topic(), bed.name()
    return one_by_one(size, lambda _: link.end(link.send_half(topic, BODY, group), group, outcome).ok())


def filled(bed: Testbed, count: int, **options: Any) -> tuple[Connection, str]:
    link, topic = bed.rocketmq(), bed.topic()
    call_all(link, sends(link, topic, count, **options))
    return link, topic


def pull_all(link: Connection, topic: str, count: int, **options: Any) -> None:
    """Pulls up to the offset `count`, and decodes no message."""
    offset = 0
    while offset < count:
        pulled = link.pull(topic, 0, offset, **options)
        offset = (pulled if pulled.code == remoting.PULL_AGAIN else pulled.ok()).number("nextBeginOffset")


def pull(bed: Testbed, size: int, **options: Any) -> Operations:
    return repeated(size, partial(pull_all, *filled(bed, size, **options), size))


def pull_filtered(bed: Testbed, size: int, expression: str, language: str) -> Operations:
    """The filter passes every tenth message. A unit is a message of the topic."""
    (link, topic), group = filled(bed, size), bed.name()
    link.heartbeat(consumer_group=group, topic=topic, tags=expression, language=language).ok()
    return repeated(size, partial(pull_all, link, topic, size, group=group, tags=expression, expressionType=language))


def pull_records(bed: Testbed, size: int) -> Operations:
    topic = bed.topic()
    bed.kafka().fill(topic, [batch([RECORD] * 100, is_compressed=True)] * (size // 100))
    return repeated(size, partial(pull_all, bed.rocketmq(), topic, size))


def fetch_messages(bed: Testbed, size: int, **options: Any) -> Operations:
    return repeated(size, partial(bed.kafka().read, filled(bed, size, **options)[1], size))


def pop(bed: Testbed, size: int, **options: Any) -> Operations:
    """The acks of each response are sent together, as by the threads of a consumer."""
    link, topic, group = bed.rocketmq(), bed.topic(), bed.name()

    def ack(message: remoting.Message) -> Request:
        fields = {"consumerGroup": group, "topic": topic, "queueId": 0, "offset": message.offset}
        return link.frame(remoting.ACK, {**fields, "extraInfo": message.properties["POP_CK"]})

    def consume() -> None:
        left = size
        while left:
            popped = link.pop(topic, group).ok().messages()
            call_all(link, list(map(ack, popped)))
            left -= len(popped)

    while True:
        call_all(link, sends(link, topic, size, **options))
        yield size, consume


def send_back(bed: Testbed, size: int, level: int) -> Operations:
    link, topic = filled(bed, size)
    found = link.read(topic, size)
    while True:
        group = bed.name()
        link.heartbeat(consumer_group=group, topic=topic).ok()
        yield size, lambda: [link.send_back(message, group, level).ok() for message in found]


def requests(bed: Testbed, size: int, ask: Callable[[Connection, str, int], remoting.Command]) -> Operations:
    """`ask` gets the name of a topic and of a group that reads it, and a new number."""
    (link, topic), numbers = filled(bed, 1), itertools.count()
    link.heartbeat(consumer_group=topic, topic=topic).ok()
    return one_by_one(size, lambda _: ask(link, topic, next(numbers)).ok())


def query_by_key(bed: Testbed, size: int) -> Operations:
    link, topic = filled(bed, 1, more={"KEYS": "wanted"})
    call_all(link, sends(link, topic, size - 1))
    fields = {"topic": topic, "key": "wanted", "maxNum": 32, "beginTimestamp": 0, "endTimestamp": 1 << 62}
    return repeated(size, lambda: link.call(QUERY_MESSAGE, fields).ok())


def connections(bed: Testbed, size: int) -> Operations:
    def connect(_: int) -> None:
        with Connection(bed.leader.rocketmq_port) as link:
            link.heartbeat(producer_group="producers").ok()

    return one_by_one(size, connect)


def grpc_calls(bed: Testbed) -> Calls:
    calls = Calls(bed.leader)
    bed.stack.callback(calls.shutdown)
    return calls


def check(response: Any) -> None:
    if response.status.code != Code.OK:
        raise WireError(f"a gRPC call has failed: {response.status}")


def grpc_send(bed: Testbed, size: int) -> Operations:
    calls, topic = grpc_calls(bed), bed.topic()
    return one_by_one(size, lambda _: check(calls.send(topic, BODY)))


def grpc_receive(bed: Testbed, size: int) -> Operations:
    calls, link, topic, group = grpc_calls(bed), bed.rocketmq(), bed.topic(), bed.name()

    def consume() -> None:
        left = size
        while left:
            receipts = [one.system_properties.receipt_handle for one in calls.receive(group, topic, wait=10)]
            check(calls.ack(group, topic, *receipts))
            left -= len(receipts)

    while True:
        call_all(link, sends(link, topic, size))
        yield size, consume


def request(name: str, plain: str, ask: Callable[[Connection, str, int], remoting.Command]) -> Feature:
    return Feature(f"RocketMQ: {name}", plain, partial(requests, ask=ask), 5)


SEND, SEND_ONE, PULL, POP = (f"RocketMQ: {name}" for name in ("send", "send one at a time", "pull", "POP with acks"))
FETCH_OPAQUE = "Kafka: fetch RocketMQ messages of 2 KB"
FEATURES = [
    Feature(SEND, PRODUCE, send, 200),
    Feature(SEND_ONE, PRODUCE_ONE, send_one, 5),
    Feature(PULL, FETCH, pull, 300),
    Feature(POP, PULL, pop, 64),
    *(
        feature
        for name, scenario in ((SEND, send), (PULL, pull), (POP, pop))
        for feature in (
            Feature(f"{name}, bodies of 2 KB", name, partial(scenario, **OPAQUE), 20),
            Feature(f"{name}, compressed to 2 KB", f"{name}, bodies of 2 KB", partial(scenario, **DEFLATED), 20),
        )
    ),
    Feature(FETCH_OPAQUE, FETCH, partial(fetch_messages, **OPAQUE), 100),
    Feature("Kafka: fetch compressed RocketMQ messages", FETCH_OPAQUE, partial(fetch_messages, **DEFLATED), 100),
    Feature("RocketMQ: send batches", SEND, send_batches, 300),
    Feature("RocketMQ: send delayed messages", SEND, partial(send, more={"DELAY": 18}), 200),
    Feature("RocketMQ: deduplication", SEND, partial(send, settings=DEDUPLICATED), 200),
    Feature("RocketMQ: committed half messages", SEND_ONE, partial(half_messages, outcome=remoting.COMMIT), 3),
    Feature("RocketMQ: half messages rolled back", SEND_ONE, partial(half_messages, outcome=remoting.ROLLBACK), 3),
    Feature("RocketMQ: tag filter", PULL, partial(pull_filtered, expression="9", language="TAG"), 300),
    Feature("RocketMQ: SQL92 filter", PULL, partial(pull_filtered, expression="TAGS = '9'", language="SQL92"), 300),
    Feature("RocketMQ: pull compressed Kafka records", PULL, pull_records, 300),
    Feature("RocketMQ: send back for a retry", SEND_ONE, partial(send_back, level=18), 3),
    Feature("RocketMQ: send back as a dead letter", SEND_ONE, partial(send_back, level=-1), 3),
    Feature("RocketMQ: query by key", PULL, query_by_key, 300),
    request("route", REQUEST, lambda link, name, _: link.route(name)),
    request("heartbeat", REQUEST, lambda link, name, _: link.heartbeat(consumer_group=name, topic=name)),
    request("renew a lock", REQUEST, lambda link, name, _: link.lock(name, name, [0])),
    request("commit offsets", SEND_ONE, lambda link, name, number: link.commit(name, name, 0, number % 2)),
    Feature("RocketMQ: connection of a producer", CONNECTION, connections, 10),
    Feature("RocketMQ gRPC: send one at a time", SEND_ONE, grpc_send, 3),
    Feature("RocketMQ gRPC: receive with acks", PULL, grpc_receive, 64),
]
