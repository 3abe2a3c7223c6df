"""Advice on a failed scene. It states only what the history shows, in the terms of the protocol in use."""

from collections.abc import Mapping
from typing import NamedTuple

from holdfast_cluster.faults.applications.contract import AMQP, KAFKA, ROCKETMQ
from holdfast_cluster.faults.applications.verdicts import (
    JOINED,
    NOT_PROCESSED,
    NOT_STORED,
    SHUT_DOWN,
    SKIPPED,
    WORKING,
    History,
)

# The facts of a history, each with the label under which it is listed
FACTS = {
    "confirming": "channels with confirms or transactions",
    "refused": "sends answered with an error",
    "unrouted": "publishes that reached no queue",
    "unroutable": "publishes dropped as unroutable",
    "rolled_back": "transactions rolled back",
    "temporary": "exclusive or auto-delete queues",
    "deleted": "messages deleted with their queue",
    "purged": "messages purged",
    "rejected": "messages rejected without requeue",
    "expired": "messages expired",
    "maxlen": "messages over the queue's length limit",
    "dead": "dead letters",
    "auto_acked": "deliveries with auto-ack",
    "redelivered": "redeliveries",
    "extra_groups": "consumer groups beyond the first",
    "uncommitted": "unfinished records while no offset was committed",
    "skipped": "records skipped by a group's start position",
    "exits": "exits of the consumer after the fault",
}
CRASH_LOOP_EXITS = 4
SPOOL = (
    "A producer that cannot wait can send through a spool (--spool), which loses its backlog if its own disk is lost."
)
ON_DUPLICATES = (
    "Fix: Skip known ids, and store each id in the same transaction as its work, "
    "because an id stored earlier loses the message in a crash."
)


class Advice(NamedTuple):
    cause: str
    # One text, or one for each protocol. The key "" stands for any other protocol, and for an unknown one.
    fix: str | Mapping[str, str]
    # Whether the evidence tells the cause. Otherwise the observations are listed.
    is_certain: bool = True


# The producer

CHECK_RESULTS = {
    KAFKA: "Report a record as sent only when its delivery result has no error, and send it again otherwise.",
    AMQP: "Report a message as sent only when its confirm is an ack. Resend it after a nack or a lost connection.",
    ROCKETMQ: "Report a message as sent only after SEND_OK, which a oneway send never gets. Resend it after an error.",
    "": "Report a message as sent only after its ack, and send it again after an error.",
}
# By the code of the doctor's finding
NO_ACKS = {
    "acks-0": Advice("The producer sends with acks=0.", f"Set acks=all. {CHECK_RESULTS[KAFKA]}"),
    "no-confirms": Advice("The producer publishes without confirms.", f"Turn on confirms. {CHECK_RESULTS[AMQP]}"),
    "oneway": Advice("The producer sends oneway.", f"Use a synchronous send. {CHECK_RESULTS[ROCKETMQ]}"),
}
UNROUTABLE = Advice(
    "Messages reached no queue, and were dropped. A confirm does not mean that a queue has the message.",
    "Declare and bind the queue before publishing. Set the mandatory flag, and treat a returned message as not sent.",
)
RETURNED = Advice(
    "Messages reached no queue and were returned, but the producer reported them as sent.",
    "Declare and bind the queue before publishing. Treat a returned message as not sent, although an ack follows it.",
)
ROLLED_BACK = Advice(
    "Transactions were rolled back, and the producer has reported messages as sent that were never committed.",
    {
        ROCKETMQ: "Let the transaction check answer from the database, and commit if the local transaction did.",
        "": "Report a message as sent only after its transaction has committed.",
    },
)
REFUSED = Advice("The cluster answered sends with an error, but the producer reported them as sent.", CHECK_RESULTS)
UNACKNOWLEDGED = Advice(
    "The producer reported messages as sent that the cluster never acknowledged. "
    "The suite cannot tell whether it did not wait for the result, or ignored an error.",
    CHECK_RESULTS,
    is_certain=False,
)
# Further remedies for a producer that must report a message before its ack, by scene
EARLY_REPORTS = {
    "producer-killed": "If a database write comes first, put the message into an outbox table in the same transaction.",
    "producer-deployed": "On SIGTERM, wait for the results of all sends before exiting.",
    "cluster-down": SPOOL,
}

# The queue

TEMPORARY_QUEUE = Advice(
    "The queue is exclusive or auto-delete, so it disappears with its consumer.",
    "Declare it durable, with a fixed name, and neither exclusive nor auto-delete.",
)
# By the reason for the drop
DROPS = {
    "rejected": Advice(
        "The consumer rejected or nacked messages without requeue, and the queue dropped them.",
        "Requeue a message whose work failed or was interrupted, or give the queue a dead-letter exchange.",
    ),
    "purged": Advice("A client purged the queue.", "Do not purge it when a program starts or stops."),
    "deleted": Advice("The queue was deleted with its messages.", "Do not delete it, and do not set x-expires."),
    "expired": Advice(
        "Messages expired while they waited in the queue.",
        "Remove the TTL or the expiration, or give the queue a dead-letter exchange.",
    ),
    "maxlen": Advice(
        "The queue reached its length limit, and dropped messages.",
        "Raise the limit, or set x-overflow=reject-publish and publish again after a nack.",
    ),
}

# The consumer

RECORD_AFTER_WORK = (
    "Skip an id only if it was recorded after its work, or in the same transaction. "
    "If yours are, print the id before that commit."
)
FALSE_DUPLICATE = Advice(
    "The consumer took a redelivery for a duplicate, although the work on the first delivery had not finished.",
    {AMQP: f"The redelivered flag does not mean that the work was done. {RECORD_AFTER_WORK}", "": RECORD_AFTER_WORK},
)
AUTO_ACK = Advice(
    "The consumer uses auto-ack, so a message leaves the queue before its work starts.",
    "Turn off auto-ack, and ack each message after its work.",
)
ACK_AFTER_WORK = {
    KAFKA: "Commit an offset only when the work on all earlier records of its partition has succeeded. "
    "Avoid auto-commit and commits without offsets, which also cover records that are only fetched.",
    AMQP: "Ack a message only when its work has succeeded. With multiple=true, an ack covers all earlier ones too. "
    "A framework may also ack a task that has failed, or whose process has died, unless you tell it not to.",
    ROCKETMQ: "Report success, or ack, only when the work has succeeded, also if another thread does it.",
    "": "Acknowledge a message only when its work has succeeded.",
}
# By the first checkpoint at which a lost message was acknowledged
EARLY_ACKS = {
    WORKING: Advice("The running consumer acknowledged messages whose work had not finished.", ACK_AFTER_WORK),
    JOINED: Advice(
        "Unfinished messages were acknowledged only after the second consumer had started.",
        {
            KAFKA: "When partitions are revoked, commit only the offsets of finished work, or finish it first. "
            "When they are assigned, continue from the committed offsets.",
            "": "Leave unfinished messages unacknowledged when another instance joins.",
        },
    ),
    SHUT_DOWN: Advice(
        "The consumer acknowledged unfinished messages while it shut down after SIGTERM.",
        {
            KAFKA: "At shutdown, commit only the offsets of finished work. A commit without offsets, "
            "and closing a consumer that has auto-commit, also cover records that are only fetched.",
            AMQP: "At shutdown, finish a message or leave it unacked. Do not ack in a finally or catch block.",
            "": "At shutdown, finish a message or leave it unacknowledged. Do not report interrupted work as done.",
        },
    ),
}
NEW_GROUP = Advice(
    "The consumer came back in another group, which does not have the offsets of the first.",
    "Use the same group name for every start and every instance.",
)
NO_OFFSET = Advice(
    "The group had no committed offset, so the next consumer started at the end of the partition.",
    "Set auto.offset.reset=earliest, do not seek to the end, and commit after the work.",
)
PASSED_OVER = Advice(
    "The interrupted message was still unacknowledged when its consumer stopped. The next consumer passed over it "
    "without printing its id. The suite cannot tell why.",
    {
        AMQP: "Process a message even if it is marked as redelivered. Skip an id only if its work has finished.",
        "": "Continue from the committed offset, without a seek. Skip an id only if its work has finished.",
    },
    is_certain=False,
)
FIND_SKIP = "Look for a path that skips the work and goes on, such as a caught error, a filter or a dropped buffer."
UNEXPLAINED = Advice(
    "The consumer acknowledged or passed these messages without printing their ids. The suite cannot tell why.",
    {KAFKA: f"{FIND_SKIP} Check that each committed offset comes from its own partition.", "": FIND_SKIP},
    is_certain=False,
)
UNKNOWN_PLACE = Advice(
    "The suite cannot tell where, because it does not find the ids in the stored messages.",
    "Put the id into the message as plain text, without compression or encoding, and run the scene again.",
    is_certain=False,
)


def on_loss(place: str, lost: list[str], history: History, scene: str) -> str:
    role, extra = "producer" if place == NOT_STORED else "consumer", ""
    if place == SKIPPED:
        advice = FALSE_DUPLICATE
    elif history.facts.get("temporary") and (history.facts.get("deleted") or history.facts.get("unrouted")):
        advice = TEMPORARY_QUEUE
    elif place == NOT_STORED:
        advice = producer_cause(history)
        extra = EARLY_REPORTS.get(scene, "") if advice is UNACKNOWLEDGED else ""
    elif drop := next((reason for reason in DROPS if history.facts.get(reason)), None):
        advice = DROPS[drop]
    else:
        advice = consumer_cause(lost, history) if place == NOT_PROCESSED else UNKNOWN_PLACE
    protocol = history.protocols.get(role, "")
    fix = advice.fix if isinstance(advice.fix, str) else advice.fix.get(protocol) or advice.fix[""]
    lines = [f"Cause: {advice.cause}", *([] if advice.is_certain else observations(history))]
    lines += [f"The {name} logged: {line}" for name, line in history.mentions.items()]
    return "\n".join([*lines, f"Fix: {fix} {extra}".rstrip()])


def producer_cause(history: History) -> Advice:
    facts = history.facts
    if facts.get("unrouted"):
        return UNROUTABLE if facts.get("unroutable") else RETURNED
    # With a confirming channel, the finding may be about the consumer, which can publish too.
    codes = [code for code in NO_ACKS if code in history.doctor and not facts.get("confirming")]
    if codes:
        return NO_ACKS[codes[0]]
    if facts.get("rolled_back"):
        return ROLLED_BACK
    return REFUSED if facts.get("refused") else UNACKNOWLEDGED


def consumer_cause(lost_ids: list[str], history: History) -> Advice:
    facts, lost, protocol = history.facts, set(lost_ids), history.protocols.get("consumer")
    if facts.get("auto_acked"):
        return AUTO_ACK
    moment = next((moment for moment, acked, _ in history.checkpoints if lost.intersection(acked)), None)
    if moment == WORKING:
        return EARLY_ACKS[WORKING]
    if facts.get("extra_groups"):
        return NEW_GROUP
    if protocol == KAFKA and facts.get("skipped"):
        return NO_OFFSET
    # A consumer that also loses messages at other times has another bug. AMQP tells a consumer nothing of a join.
    is_confined = lost <= {id_ for _, acked, _ in history.checkpoints for id_ in acked}
    if moment and is_confined and (moment, protocol) != (JOINED, AMQP):
        return EARLY_ACKS[moment]
    if any(lost.intersection(unacked[:1]) for _, _, unacked in history.checkpoints):
        return NO_OFFSET if facts.get("uncommitted") else PASSED_OVER
    return UNEXPLAINED


def on_backlog(history: History, partitions: int) -> str:
    """Advice for a consumer that is slow or stuck."""
    if (exits := history.facts.get("exits", 0)) >= CRASH_LOOP_EXITS:
        return f"Cause: The consumer exited {exits} times after the fault.\nFix: Look for the error in its log."
    if not history.is_consumer_settled:
        return "Fix: Send fewer messages a second, or raise --timeout."
    if history.facts.get("dead"):
        return (
            "Cause: The consumer gave up on messages, and they became dead letters.\n"
            "Fix: Retry a message whose work was interrupted. Its log may tell why it gave up."
        )
    fix = "Fix: Check its log. It must reconnect or exit after an error. If it only waits, raise --timeout."
    if partitions > 1 and history.protocols.get("consumer") != AMQP:
        fix += f" It must also read all {partitions} partitions of the topic."
    return "\n".join(["Cause: The suite cannot tell why the consumer makes no progress.", *observations(history), fix])


def observations(history: History) -> list[str]:
    counts = [f"{label}: {history.facts[name]:,}" for name, label in FACTS.items() if history.facts.get(name)]
    return [f"Observed: {'; '.join(counts)}."] if counts else []
