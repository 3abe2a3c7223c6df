"""The scenes: one for each place where an application can lose messages."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Any

from holdfast_cluster.faults import crashes, cuts, members
from holdfast_cluster.faults.applications.scene import PRODUCER, Scene
from holdfast_cluster.faults.applications.verdicts import JOINED, SHUT_DOWN, WORKING

if TYPE_CHECKING:
    from holdfast_cluster.faults.applications.scene_round import SceneRound

# The producer's links in each direction
REQUESTS = [(PRODUCER, f"n{number}") for number in (1, 2, 3)]
REPLIES = [(node, producer) for producer, node in REQUESTS]
# Seconds that the producer's requests or acks stall before a kill or a full cut
PRODUCER_STALL = 3
REFUSAL_SECONDS = 8
# Seconds for a backlog to build up, and for a program to react to SIGTERM or to a rebalance
BACKLOG_SECONDS, REACTION_SECONDS = 2, 1
# Messages of the backlog that a consumer finishes before it stalls. A prime is unlikely to end a batch.
STEPS = 7
# A consumer can slip through its whole backlog, and then gets another.
STEP_ATTEMPTS = 4


def stall_requests(round_: SceneRound) -> None:
    """The proxy holds the requests back, so that a signal always falls between a send and its arrival."""
    cuts.cut(round_, "the producer's requests stall", REQUESTS)
    round_.wait(round_.network.fired, "The producer sent nothing", round_.producer)
    time.sleep(PRODUCER_STALL)


def kill_producer(round_: SceneRound) -> None:
    stall_requests(round_)
    round_.producer.kill()
    round_.proxy.reset(REQUESTS)
    round_.say("kill -9 of the producer")


def deploy_producer(round_: SceneRound) -> None:
    """The link returns during the shutdown, so a producer that waits for its messages gets them through."""
    producer = round_.producer
    stall_requests(round_)
    producer.terminate()
    round_.say("SIGTERM to the producer")
    if not producer.exits_within(PRODUCER_STALL):
        round_.network.heal()
        round_.say("its requests pass again")
        round_.await_shutdown(producer)
    round_.proxy.reset(REQUESTS)


def lose_ack(round_: SceneRound) -> None:
    """The fault hits the producer's second connection, because a reconnect can forget settings such as confirms."""
    producer = round_.producer
    round_.reconnect_producer(REQUESTS)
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


def refuse_writes(round_: SceneRound) -> None:
    """The producer's connection stays healthy, so only the result of each send tells it of the failure."""
    round_.scene_stage.require_all_copies()
    round_.followers()[-1].kill()
    round_.injected("writes are refused: they need all three nodes, and a follower is killed")
    time.sleep(min(round_.options.hold, REFUSAL_SECONDS))


def await_work(round_: SceneRound) -> None:
    """Waits until the consumer is at work, and has probably seen every partition."""
    consumer, output = round_.consumer, round_.consumer.output
    count, other_lines = len(output.ids) + 5 * round_.scene.partitions, output.other_lines
    round_.wait(lambda: len(output.ids) >= count, "The consumer is stuck", consumer)
    if output.other_lines >= other_lines + 3 * round_.scene.partitions:
        round_.outcome.fail(
            "The consumer logs to standard output, so the fault may have missed its work. Log to standard error."
        )


def stall_work(round_: SceneRound, seconds: float) -> None:
    """Blocks the last step of the work, which prints the id. What follows always hits unfinished work.

    The consumer first starts on a backlog, so that one which works in batches stalls in the middle of a batch.
    """
    producer = round_.producer
    round_.interrupt_consumer()
    round_.injected("the consumer's work stalls just before it prints an id")
    for _ in range(STEP_ATTEMPTS):
        goal = len(producer.output.ids) + STEPS
        time.sleep(BACKLOG_SECONDS)
        round_.wait(lambda goal=goal: len(producer.output.ids) > goal, "The producer is stuck", producer)
        if round_.consumer.step(STEPS, BACKLOG_SECONDS) < 2 * STEPS:
            break
    time.sleep(seconds)
    round_.checkpoint(WORKING)


def kill_consumer(round_: SceneRound) -> None:
    await_work(round_)
    stall_work(round_, round_.options.stall)
    round_.say("kill -9 of the consumer")
    round_.remove_consumer(round_.evidence.members())


def deploy_consumer(round_: SceneRound) -> None:
    """The work outlasts the first shutdown. A consumer that waits for it gets a second one, in which it finishes."""
    consumer = round_.consumer
    for can_finish in (False, True):
        consumer.restart()
        await_work(round_)
        stall_work(round_, REACTION_SECONDS if can_finish else round_.options.stall)
        consumer.terminate()
        round_.say("SIGTERM to the consumer")
        is_waiting = not consumer.exits_within(REACTION_SECONDS)
        if is_waiting and can_finish:
            consumer.unblock_output()
            round_.say("its work continues")
        round_.await_shutdown(consumer)
        # The cluster counts the last acks a moment after the consumer has sent them.
        time.sleep(REACTION_SECONDS)
        round_.checkpoint(SHUT_DOWN)
        round_.remove_consumer(round_.evidence.members())
        if not is_waiting:
            return


def rebalance(round_: SceneRound) -> None:
    """A second instance joins while the first has unfinished work, and takes over when the first is killed."""
    first, stall = round_.consumer, round_.options.stall
    await_work(round_)
    stall_work(round_, stall)
    first_members = round_.evidence.members()
    second = round_.add_consumer()
    round_.say("a second consumer starts")
    has_joined = round_.happens(lambda: second.output.ids, stall)
    if not has_joined:
        # A Kafka group waits for a member that does not poll.
        first.unblock_output()
        round_.say("the first consumer's work continues")
        round_.happens(lambda: second.output.ids, stall)
    time.sleep(REACTION_SECONDS)
    round_.checkpoint(JOINED)
    if not has_joined:
        stall_work(round_, REACTION_SECONDS)
    round_.say("kill -9 of the first consumer")
    round_.remove_consumer(first_members)
    round_.consumer = second
    if not second.output.ids:
        # An exclusive consumer may have given up for good, and the scene does not require two instances to work.
        round_.say("the second consumer got no work, and is restarted")
        round_.remove_consumer(round_.evidence.members())


SCENES: dict[str, Scene[Any]] = {
    scene.name: scene
    for scene in (
        Scene("producer-killed", "the producer is killed during its work", kill_producer, PRODUCER, "producer"),
        Scene("producer-deployed", "the producer gets SIGTERM during its work", deploy_producer, PRODUCER, "producer"),
        Scene("ack-lost", "the link is cut between send and ack", lose_ack, proxied=PRODUCER),
        Scene("writes-refused", "the cluster answers each send with an error", refuse_writes),
        Scene("leader-partitioned", "the leader is cut off from the other nodes", cuts.isolate_leader, proxied="peers"),
        Scene("disk-lost", "the leader dies and loses its disk", members.lost_disk),
        Scene("consumer-killed", "the consumer is killed during its work", kill_consumer, kills="consumer"),
        Scene("consumer-deployed", "the consumer gets SIGTERM during its work", deploy_consumer, kills="consumer"),
        Scene("rebalance", "a second consumer joins, and the first dies", rebalance, kills="consumer", partitions=4),
        Scene("cluster-down", "the whole cluster is down", crashes.kill_all),
        Scene("rolling-restart", "the nodes restart one after the other", crashes.rolling_restart),
    )
}
