"""Features of the Kafka port, and of the Swift client that uses it."""

from __future__ import annotations

import itertools
import json
import os
import struct
import time
import uuid
from collections.abc import Callable
from functools import partial

from holdfast_cluster import share_wire, wire
from holdfast_cluster.bench.authentication import PASSWORD, USER
from holdfast_cluster.bench.features.amqp_link import message
from holdfast_cluster.bench.features.feature import (
    BODY,
    CONNECTION,
    FETCH,
    LISTING,
    PRODUCE,
    PRODUCE_ONE,
    REQUEST,
    Feature,
    Operations,
    one_by_one,
    repeated,
)
from holdfast_cluster.bench.features.kafka_link import Link, batch, check
from holdfast_cluster.bench.features.testbed import Testbed
from holdfast_cluster.certificates import SASL
from holdfast_cluster.paths import require_binary
from holdfast_cluster.testing.background import load

SASL_HANDSHAKE, SASL_AUTHENTICATE = 17, 36
# Key, version and layouts, as in share_wire.py
INIT_PRODUCER = 22, 2, ("s", "i"), tuple("ihqh")
ADD_PARTITIONS = 24, 3, (*"sqh", [("s", ["i"])]), ("i", [("s", [("i", "h")])])
END_TRANSACTION = 26, 3, tuple("sqh?"), ("i", "h")
JOIN_GROUP = 11, 6, (*"siisss", [("s", "s")]), (*"ihisss", [tuple("ssy")])
SYNC_GROUP = 14, 4, (*"siss", [("s", "s")]), tuple("ihy")
LEAVE_GROUP = 13, 4, ("s", [("s", "s")]), ("i", "h", [tuple("ssh")])
CONSUMER_HEARTBEAT = 68, 0, (*"ssissi", ["s"], "s", [("u", ["i"])]), tuple("ihssii")
DELETE_TOPICS = 20, 4, (["s"], "i"), ("i", [("s", "h")])

RECORD = (b"key", BODY, ())
COMPACTED = {"cleanup.policy": "compact"}
DEDUPLICATED = {"holdfast.dedup.window.ms": "3600000"}
LOGINS = ("--amqp-authentication=true", f"--sasl-port-offset={SASL}", "--plain-listener=true", "--authorization=false")
SMALL_CACHE = ("--cache-bytes=65536",)
PARTITIONS = 100


def produce(
    bed: Testbed,
    size: int,
    make: Callable[[], bytes] = lambda: batch([RECORD]),
    settings: dict[str, str] | None = None,
    partitions: int = 1,
) -> Operations:
    """Each request has the same batch."""
    link, topic, records = bed.kafka(), bed.topic(partitions, settings), make()
    bodies = [wire.produce_body(topic, number % partitions, records) for number in range(size)]
    return repeated(size, partial(link.produce_all, bodies))


def compressed_batch() -> bytes:
    return batch([RECORD], is_compressed=True)


def batch_with_headers() -> bytes:
    return batch([(None, BODY, [(f"header-{number}", b"value") for number in range(100)])])


def produce_one(bed: Testbed, size: int) -> Operations:
    link, bodies = bed.kafka(), [wire.produce_body(bed.topic(), 0, batch([RECORD]))]
    return one_by_one(size, lambda _: link.produce_all(bodies))


def produce_idempotent(bed: Testbed, size: int) -> Operations:
    link, topic = bed.kafka(), bed.topic()
    _, producer, epoch = link.init_producer_id()
    for first in itertools.count(0, size):
        batches = [batch([RECORD], producer=(producer, epoch, first + number)) for number in range(size)]
        yield size, partial(link.fill, topic, batches)


def produce_deduplicated(bed: Testbed, size: int) -> Operations:
    link, topic = bed.kafka(), bed.topic(1, DEDUPLICATED)
    while True:
        batches = [batch([(None, BODY, [("message-id", uuid.uuid4().hex.encode())])]) for _ in range(size)]
        yield size, partial(link.fill, topic, batches)


def produce_to_queue(bed: Testbed, size: int) -> Operations:
    queue = bed.amqp().declare(bed.name())
    return repeated(size, partial(bed.kafka().fill, queue, [batch([RECORD])] * size))


def search(bed: Testbed) -> Callable[[], object]:
    """The request of `holdfast find`, for a topic without a match."""
    topic = bed.topic()
    records = [(None, os.urandom(16).hex().encode() + BODY, ()) for _ in range(1000)]
    bed.kafka().fill(topic, [batch(records, is_compressed=True)] * 100)
    return partial(bed.admin, f"/api/v1/messages?topic={topic}&contains=missing")


def queue_list(bed: Testbed) -> Callable[[], object]:
    """The request of `holdfast queue list`."""
    bed.queues(2000)
    return partial(bed.admin, "/api/v1/queue/list")


def produce_beside(
    bed: Testbed, size: int, work: Callable[[Testbed], Callable[[], object]], settings: dict[str, str] | None = None
) -> Operations:
    """The operator's work never stops. So its processor time shows how long the producer takes."""
    link, bodies = bed.kafka(), [wire.produce_body(bed.topic(1, settings), 0, compressed_batch())]
    with load(work(bed)) as progress:
        progress()
        yield from one_by_one(size, lambda _: link.produce_all(bodies))


def transactions(bed: Testbed, size: int, commits: bool = True) -> Operations:
    link, topic, name, sequence = bed.kafka(), bed.topic(), bed.name(), itertools.count()
    error, producer, epoch = link.call(INIT_PRODUCER, name, 60_000)
    check(error, "InitProducerId")

    def transact(_: int) -> None:
        check(link.call(ADD_PARTITIONS, name, producer, epoch, [(topic, [0])])[0][0][1][0][1], "AddPartitionsToTxn")
        records = batch([RECORD], producer=(producer, epoch, next(sequence)), in_transaction=True)
        link.produce_all([wire.string(name) + wire.produce_body(topic, 0, records)[2:]])
        check(link.call(END_TRANSACTION, name, producer, epoch, commits)[0], "EndTxn")

    return one_by_one(size, transact)


def filled(bed: Testbed, count: int, records_in_batch: int = 1) -> str:
    topic = bed.topic()
    bed.kafka().fill(topic, [batch([RECORD] * records_in_batch)] * (count // records_in_batch))
    return topic


def fetch(bed: Testbed, size: int) -> Operations:
    return repeated(size, partial(bed.kafka().read, filled(bed, size), size))


def replay(bed: Testbed, size: int) -> Operations:
    link, topic, records = bed.kafka(), bed.topic(PARTITIONS), batch([RECORD])
    link.produce_all([wire.produce_body(topic, number % PARTITIONS, records) for number in range(size)])
    return repeated(size, lambda: [link.read(topic, size // PARTITIONS, number) for number in range(PARTITIONS)])


def fetch_queue(bed: Testbed, size: int) -> Operations:
    publisher = bed.amqp().with_confirms()
    queue = publisher.declare(bed.name())
    publisher.publish([message(queue, BODY)] * size)
    return repeated(size, partial(bed.kafka().read, queue, size))


def share(bed: Testbed, size: int, outcome: int = share_wire.ACCEPT) -> Operations:
    link, topic = bed.kafka(), bed.topic()
    member = bed.stack.enter_context(share_wire.ShareMember(bed.leader.kafka_port, bed.name(), topic))
    member.configure(auto_offset_reset="earliest")

    def consume() -> None:
        left, taken = size, []
        while left:
            acquired = member.share_fetch(*taken).acquired
            if not acquired:
                raise wire.WireError(f"the share group lacks {left} records")
            taken = [(first, last, [outcome]) for first, last, _ in acquired]
            left -= sum(last - first + 1 for first, last, _ in acquired)
        check(member.acknowledge(*taken), "ShareAcknowledge")

    while True:
        link.fill(topic, [batch([RECORD])] * size)
        yield size, consume


def request(bed: Testbed, size: int) -> Operations:
    link, topic = bed.kafka(), bed.topic()
    return one_by_one(size, lambda _: link.metadata([topic]))


def offset_by_time(bed: Testbed, size: int) -> Operations:
    link, topic = bed.kafka(), filled(bed, size)
    now = int(time.time() * 1000)
    link.fill(topic, [batch([RECORD])])
    return one_by_one(20, lambda _: check(link.list_offset(topic, 0, now)[0], "ListOffsets"))


def commit_offsets(bed: Testbed, size: int) -> Operations:
    link, topic, group, offsets = bed.kafka(), bed.topic(), bed.name(), itertools.count()
    return one_by_one(size, lambda _: wire.commit(link, group, topic, 1, next(offsets)))


def fetch_offsets(bed: Testbed, size: int) -> Operations:
    link, topic, group = bed.kafka(), bed.topic(), bed.name()
    wire.commit(link, group, topic, 1, 0)
    return one_by_one(size, lambda _: wire.committed(link, group, topic, 1))


def classic_members(bed: Testbed, size: int) -> Operations:
    """Each member joins a new group, gets its assignment, and leaves."""
    link = bed.kafka()

    def visit(_: int) -> None:
        group, member = bed.name(), ""
        for _ in range(2):  # The first response only names the member.
            error, generation, _, _, member, _ = link.call(
                JOIN_GROUP, group, 30_000, 30_000, member, None, "bench", [("range", "subscription")]
            )
        check(error, "JoinGroup")
        check(link.call(SYNC_GROUP, group, generation, member, None, [(member, "assignment")])[0], "SyncGroup")
        check(link.call(LEAVE_GROUP, group, [(member, None)])[0], "LeaveGroup")

    return one_by_one(size, visit)


def consumer_members(bed: Testbed, size: int) -> Operations:
    """All members join one group, and then all leave."""
    link, topic = bed.kafka(), bed.topic(PARTITIONS)

    def visit() -> None:
        group = bed.name()
        for epoch, number in itertools.product((0, -1), range(size)):
            fields = (group, f"member-{number}", epoch, None, None, 30_000, [topic], None, [])
            check(link.call(CONSUMER_HEARTBEAT, *fields)[0], "ConsumerGroupHeartbeat")

    return repeated(2 * size, visit)


def create_and_delete(bed: Testbed, size: int) -> Operations:
    link = bed.kafka()

    def cycle(_: int) -> None:
        check(link.create_topic(name := bed.name(), 4), "CreateTopics")
        check(link.call(DELETE_TOPICS, [name], 30_000)[0][0][1], "DeleteTopics")

    return one_by_one(size, cycle)


def list_topics(bed: Testbed, size: int) -> Operations:
    bed.topics(size)
    return repeated(size, partial(bed.kafka().ask, wire.METADATA, 4, struct.pack(">ib", -1, 0)))


def connections(bed: Testbed, size: int, logs_in: bool = False) -> Operations:
    secret = f"\0{USER}\0{PASSWORD}".encode()

    def connect(_: int) -> None:
        with Link(bed.leader.kafka_port + SASL * logs_in) as link:
            link.api_versions()
            if logs_in:
                check(link.ask(SASL_HANDSHAKE, 1, wire.string("PLAIN")).take("h"), "SaslHandshake")
                check(link.ask(SASL_AUTHENTICATE, 0, struct.pack(">i", len(secret)) + secret).take("h"), "the login")

    return one_by_one(size, connect)


def groups(bed: Testbed, count: int) -> None:
    """Adds groups until there are `count`. Each has committed the end of all 100 partitions of a topic."""
    link, topic = bed.kafka(), "events"
    if link.create_topic(topic, PARTITIONS) != wire.TOPIC_ALREADY_EXISTS:
        # `commit_body` adds the partition's number to the offset.
        for number in range(PARTITIONS):
            link.fill(topic, [batch([(None, b"event", ())] * (number + 1))], number)
    if wire.committed(link, f"group-{count - 1}", topic, 1) != {0: 1}:
        bodies = [wire.commit_body(f"group-{number}", topic, PARTITIONS, 1) for number in range(count - 1)]
        link.ask_all(wire.OFFSET_COMMIT, 2, bodies)
        wire.commit(link, f"group-{count - 1}", topic, PARTITIONS, 1)


def idle(
    bed: Testbed, size: int, fill: Callable[[Testbed, int], object] = lambda *_: None, seconds: int = 1
) -> Operations:
    """A unit is one second. The operation must be long enough for the scans that a node repeats."""
    fill(bed, size)
    return repeated(seconds, partial(time.sleep, seconds))


def swift_client(bed: Testbed, size: int, mode: str) -> Operations:
    topic = filled(bed, size, 100) if mode == "consume" else bed.topic()
    words = (f"--mode={mode}", f"--brokers={bed.leader.bootstrap}", f"--topic={topic}", f"--records={size}")
    program = require_binary("CLUSTER_DEVTOOLS")
    return repeated(size, lambda: json.loads(bed.run(program, "client-load", *words, f"--size={len(BODY)}")))


COMPRESSED, IDLE = "Kafka: produce small compressed batches", "Node: idle"
BESIDE_FIND = "Kafka: compressed producer beside find"
BESIDE_LIST = "Kafka: compressed producer beside queue list"
FEATURES = [
    Feature(PRODUCE, PRODUCE, produce, 300),
    Feature(PRODUCE_ONE, PRODUCE_ONE, produce_one, 5),
    Feature(FETCH, FETCH, fetch, 1000),
    Feature(REQUEST, REQUEST, request, 20),
    Feature(CONNECTION, CONNECTION, connections, 10),
    Feature(LISTING, LISTING, list_topics, 200, "topics"),
    Feature(COMPRESSED, PRODUCE, partial(produce, make=compressed_batch), 100),
    Feature(
        f"{COMPRESSED} to a compacted topic",
        COMPRESSED,
        partial(produce, make=compressed_batch, settings=COMPACTED),
        100,
    ),
    Feature("Kafka: produce to a compacted topic", PRODUCE, partial(produce, settings=COMPACTED), 300),
    Feature("Kafka: produce to 100 partitions", PRODUCE, partial(produce, partitions=PARTITIONS), 300),
    Feature("Kafka: produce with 100 headers", PRODUCE, partial(produce, make=batch_with_headers), 300),
    Feature("Kafka: idempotent producer", PRODUCE, produce_idempotent, 200),
    Feature("Kafka: deduplication", PRODUCE, produce_deduplicated, 200),
    Feature("Kafka: produce to a queue", PRODUCE, produce_to_queue, 300),
    *(
        Feature(name, plain, partial(produce_beside, work=work, settings=settings), 4, "operator", is_timed=True)
        for plain, work in ((BESIDE_FIND, search), (BESIDE_LIST, queue_list))
        for name, settings in ((plain, None), (f"{plain}, compacted topic", COMPACTED))
    ),
    Feature("Kafka: committed transactions", PRODUCE_ONE, transactions, 2),
    Feature("Kafka: aborted transactions", PRODUCE_ONE, partial(transactions, commits=False), 2),
    Feature("Kafka: replay single records of 100 partitions", FETCH, replay, 2000, options=SMALL_CACHE),
    Feature("Kafka: replay single records of one partition", FETCH, fetch, 1000, options=SMALL_CACHE),
    Feature("Kafka: fetch AMQP messages", FETCH, fetch_queue, 1000),
    Feature("Kafka: share group, accept", "AMQP: consume", share, 200),
    Feature("Kafka: share group, reject", "AMQP: consume", partial(share, outcome=share_wire.REJECT), 200),
    Feature("Kafka: offset by time among N records", REQUEST, offset_by_time, 1000),
    Feature("Kafka: commit offsets", PRODUCE_ONE, commit_offsets, 5),
    Feature("Kafka: fetch offsets", REQUEST, fetch_offsets, 20),
    Feature("Kafka: join and leave a classic group", PRODUCE_ONE, classic_members, 3),
    Feature("Kafka: N members join and leave a consumer group", PRODUCE_ONE, consumer_members, 4),
    Feature("Kafka: create and delete a topic", PRODUCE_ONE, create_and_delete, 2),
    Feature("Kafka: login with PLAIN", CONNECTION, partial(connections, logs_in=True), 5, options=LOGINS),
    Feature(IDLE, IDLE, idle, 1, "empty", is_timed=True),
    Feature("Node: idle with N groups", IDLE, partial(idle, fill=groups, seconds=2), 100, "groups", is_timed=True),
    Feature("Node: idle with N queues", IDLE, partial(idle, fill=Testbed.queues), 200, "queues", is_timed=True),
    Feature("Swift client: produce", PRODUCE, partial(swift_client, mode="produce"), 2000),
    Feature("Swift client: send one at a time", PRODUCE_ONE, partial(swift_client, mode="send"), 5),
    Feature("Swift client: consume", FETCH, partial(swift_client, mode="consume"), 5000),
]
