"""The workloads of the fault suite, and the properties that their checkers test."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Callable

from holdfast_cluster.faults.outcomes import CONTROL, Outcome


@dataclass(frozen=True)
class Workload:
    """`checked` gives the number of `unit` in a verdict. `properties` has a sentence for each kind of error."""

    title: str
    unit: str
    checked: Callable
    properties: dict


_RECORDS = {
    "lost": "An acknowledged record is stored at the offset of its acknowledgement.",
    "phantom": "Every stored record was sent.",
    "duplicates": "A record of an idempotent producer is stored once.",
    "reordered": "The records of an idempotent producer keep their order.",
    "inconsistent": "All readers see the same record at each offset.",
    "unseen": "Every consumer gets every record.",
    "anomalies": "No consumer reports a gap, altered bytes or an error.",
    "refused": "No producer gets a fatal error.",
}
_NO_ERROR = {"refused": "No client gets a fatal error."}

WORKLOADS = {
    "records": Workload("Kafka, acks=all", "acknowledged records", lambda one: one.acknowledged, _RECORDS),
    CONTROL: Workload(
        "Control: Kafka, acks=1",
        "acknowledged records",
        lambda one: one.acknowledged,
        {kind: words for kind, words in _RECORDS.items() if kind not in ("duplicates", "reordered")},
    ),
    "transactions": Workload(
        "Kafka transactions",
        "transactions",
        lambda one: one.totals.total(),
        {
            "aborted": "No consumer gets a record of an aborted transaction.",
            "lost": "Every consumer gets every committed transaction.",
            "torn": "A consumer gets all records of a transaction, or none.",
            "early": "No consumer gets a record before its commit is requested.",
            "duplicates": "A consumer gets each record once.",
            "phantom": "Every record belongs to a transaction that was sent.",
        },
    ),
    "keys": Workload(
        "Kafka, order by key",
        "acknowledged records",
        lambda one: one.acknowledged,
        {
            "moved": "All records of a key are in one partition.",
            "reordered": "The records of a key are stored in the order in which they were sent.",
            "lost": "An acknowledged record is stored.",
            "duplicates": "A record is stored once.",
            "phantom": "Every stored record was sent.",
        },
    ),
    "groups": Workload(
        "Kafka groups that rebalance",
        "processed records",
        lambda one: one.totals["processed"],
        {
            "skipped": "A group processes a record only after all earlier ones of its partition.",
            "rewound": "A new owner of a partition begins at the last confirmed commit, or later.",
            "unseen": "A group reaches the end of each partition.",
            "inconsistent": "A member gets the record that the topic has at that offset.",
        },
    ),
    "kafka clients": Workload("Their Kafka clients", "", lambda _: 0, _NO_ERROR),
    "queues": Workload(
        "AMQP queues",
        "confirmed messages",
        lambda one: one.confirmed,
        {
            "lost": "A confirmed or committed message is delivered.",
            "phantom": "Every delivered message was sent to that queue, and not rolled back.",
            "returned": "No message is delivered after its ack.",
            "forgotten": "No message leaves its queue without an ack.",
            "unflagged": "A second delivery has the redelivered flag.",
            "torn": "All messages of a transaction are delivered, or none.",
            "duplicates": "A connection that publishes to itself gets each message once.",
            "reordered": "That connection gets its messages in order.",
            "disconnected": "No connection breaks at a node that the fault has not hit.",
            **_NO_ERROR,
        },
    ),
    "rocketmq": Workload(
        "RocketMQ",
        "acknowledged messages",
        lambda one: sum(one.rocketmq[kind] for kind in ("plain", "delayed", "half")),
        {
            "lost": "Every reader gets each acknowledged or committed message, and each retry.",
            "phantom": "Every message that is read was sent, and not rolled back.",
            "early": "No half message is read before its commit, and no delayed one before its time.",
            "duplicates": "A send is stored once, and a send-back brings one retry.",
            "inconsistent": "All readers see the same message at each offset.",
            **_NO_ERROR,
        },
    ),
    "shares": Workload(
        "Share groups and gRPC consumers",
        "deliveries",
        lambda one: one.totals["Delivery"],
        {
            "lost": "Every message is accepted, or becomes a dead letter.",
            "phantom": "A group gets only messages of its topic.",
            "returned": "No message is delivered after a confirmed acknowledgement.",
            "duplicates": "No two deliveries have the same count, and no message has two dead letters.",
            "early": "No message is delivered during its invisible time.",
            "anomalies": "No delivery count is above the limit.",
            "forgotten": "Only a message on which a consumer has failed becomes a dead letter.",
            **_NO_ERROR,
        },
    ),
    "nodes": Workload(
        "Nodes",
        "",
        lambda _: 0,
        {
            "exited": "No process exits without a cause.",
            "leaks": "No node keeps too many open files, or too much memory.",
            "elections": "No load on a slow link causes an election.",
            "mistimed": "After one clock has jumped, a new record gets the right append time.",
        },
    ),
}


def checked(outcomes: Sequence[Outcome], name: str) -> int:
    """Number of operations of one workload that were checked in these rounds."""
    return sum(WORKLOADS[name].checked(outcome.verdicts[name]) for outcome in outcomes if name in outcome.verdicts)


def violations(outcomes: Sequence[Outcome], name: str, kind: str) -> int:
    return sum(outcome.count(name, kind) for outcome in outcomes)
