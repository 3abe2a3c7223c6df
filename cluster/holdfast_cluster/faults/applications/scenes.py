"""The scenes: one for each place where an application can lose messages."""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from holdfast_cluster.faults import crashes, cuts, members

if TYPE_CHECKING:
    from holdfast_cluster.faults.applications.scene_round import SceneRound

# The producer's place in the network, and its links in each direction
PRODUCER = "producer"
REQUESTS = [(PRODUCER, f"n{number}") for number in (1, 2, 3)]
REPLIES = [(node, producer) for producer, node in REQUESTS]
# Seconds that the producer's requests or acks stall before a kill or a full cut
PRODUCER_STALL = 3

WAIT_FOR_ACK = (
    "Treat a message as sent only after its ack: acks=all and the delivery result (Kafka), publisher confirms (AMQP), "
    "or a synchronous send (RocketMQ). Send it again after an error."
)


@dataclass(frozen=True)
class Scene:
    name: str
    description: str
    inject: Callable[[SceneRound], None]
    # The links that pass through the proxy: PRODUCER, "peers" or none
    proxied: str = ""
    # The program that the scene kills. The scene is skipped if that one is built in.
    kills: str = ""
    # Remedy for messages that never reached the log
    remedy: str = WAIT_FOR_ACK


def kill_producer(round_: SceneRound) -> None:
    """The proxy holds the requests back, so that the kill always falls between a send and its arrival."""
    cuts.cut(round_, "the producer's requests stall", REQUESTS)
    round_.wait(round_.network.fired, "The producer sent nothing", round_.producer)
    time.sleep(PRODUCER_STALL)
    round_.producer.kill()
    round_.proxy.reset(REQUESTS)
    round_.say("kill -9 of the producer")


def lose_ack(round_: SceneRound) -> None:
    producer = round_.producer
    cuts.cut(round_, "the producer's messages arrive, but their acks do not", REPLIES)
    count = len(producer.output.ids)
    # A producer that asks for no acks gets no reply that the proxy could hold back.
    round_.wait(
        lambda: round_.network.fired() or len(producer.output.ids) > count + 5, "The producer sent nothing", producer
    )
    time.sleep(PRODUCER_STALL)
    cuts.cut(round_, "then nothing passes, and its connections are reset", REQUESTS)
    round_.hold()
    round_.proxy.reset(REQUESTS)


def kill_consumer(round_: SceneRound) -> None:
    """Printing an id is the last step of the work. With that blocked, the consumer always dies during the work."""
    producer, consumer = round_.producer, round_.consumer
    count, other_lines = len(consumer.output.ids), consumer.output.other_lines
    round_.wait(lambda: len(consumer.output.ids) >= count + 5, "The consumer is stuck", consumer)
    if consumer.output.other_lines >= other_lines + 3:
        round_.outcome.fail(
            "The consumer logs to standard output, so the kill may have missed its work. Log to standard error."
        )
    consumer.block_output()
    round_.injected("the consumer's work stalls just before it prints an id")
    count = len(producer.output.ids)
    round_.wait(lambda: len(producer.output.ids) >= count + 5, "The producer is stuck", producer)
    time.sleep(round_.options.consumer_stall)
    consumer.kill()
    round_.say("kill -9 of the consumer")


SCENES = {
    scene.name: scene
    for scene in (
        Scene(
            "producer-killed",
            "the producer is killed during its work",
            kill_producer,
            proxied=PRODUCER,
            kills="producer",
            remedy=f"{WAIT_FOR_ACK} If a database write comes first, use an outbox table or a half message.",
        ),
        Scene("ack-lost", "the link is cut between send and ack", lose_ack, proxied=PRODUCER),
        Scene("leader-partitioned", "the leader is cut off from the other nodes", cuts.isolate_leader, proxied="peers"),
        Scene("disk-lost", "the leader dies and loses its disk", members.lost_disk),
        Scene(
            "consumer-killed",
            "the consumer is killed during its work",
            kill_consumer,
            kills="consumer",
            remedy=f"{WAIT_FOR_ACK} A queue must outlive its consumer: do not declare it auto-delete or exclusive.",
        ),
        Scene(
            "cluster-down",
            "the whole cluster is down",
            crashes.kill_all,
            remedy=f"{WAIT_FOR_ACK} A producer that cannot wait needs a spool: try --spool.",
        ),
        Scene("rolling-restart", "the nodes restart one after the other", crashes.rolling_restart),
    )
}
