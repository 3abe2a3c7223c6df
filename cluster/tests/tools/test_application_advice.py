"""The advice on a loss follows from the history, and speaks only of the protocol in use."""

import re

import pytest

from holdfast_cluster.faults.applications import advice
from holdfast_cluster.faults.applications.contract import AMQP, KAFKA, PROTOCOLS, ROCKETMQ
from holdfast_cluster.faults.applications.verdicts import (
    JOINED,
    NOT_PROCESSED,
    NOT_STORED,
    SHUT_DOWN,
    SKIPPED,
    UNPLACED,
    WORKING,
    History,
)

# The lost ids are a and b.
UNACKED, ACKED = ([], ["a", "b"]), (["a", "b"], [])
OWN_TERMS = {
    KAFKA: r"acks=|auto-commit|revoked|auto\.offset",
    AMQP: r"confirm|nack|multiple=|redelivered|requeue",
    ROCKETMQ: r"SEND_OK|oneway|transaction check",
}


def advise(place, protocol, *checkpoints, scene="ack-lost", doctor=(), **facts):
    history = History(
        protocols={"producer" if place == NOT_STORED else "consumer": protocol},
        facts=facts,
        checkpoints=[(moment, *ids) for moment, ids in checkpoints],
        doctor=dict.fromkeys(doctor, ""),
    )
    return advice.on_loss(place, ["a", "b"], history, scene)


@pytest.mark.parametrize(
    "text, expected",
    [
        (advise(NOT_STORED, KAFKA, doctor=["acks-0"], refused=2), advice.NO_ACKS["acks-0"]),
        (advise(NOT_STORED, AMQP, doctor=["no-confirms"]), advice.NO_ACKS["no-confirms"]),
        (advise(NOT_STORED, AMQP, doctor=["no-confirms"], confirming=1), advice.UNACKNOWLEDGED),
        (advise(NOT_STORED, AMQP, confirming=1, refused=2), advice.REFUSED),
        (advise(NOT_STORED, AMQP, unrouted=2, unroutable=2), advice.UNROUTABLE),
        (advise(NOT_STORED, AMQP, unrouted=2), advice.RETURNED),
        (advise(NOT_STORED, AMQP, unrouted=2, temporary=1), advice.TEMPORARY_QUEUE),
        (advise(NOT_STORED, AMQP, temporary=1), advice.UNACKNOWLEDGED),
        (advise(NOT_STORED, ROCKETMQ, rolled_back=2), advice.ROLLED_BACK),
        (advise(SKIPPED, AMQP, (WORKING, UNACKED)), advice.FALSE_DUPLICATE),
        (advise(UNPLACED, KAFKA), advice.UNKNOWN_PLACE),
        (advise(NOT_PROCESSED, AMQP, (WORKING, UNACKED), purged=2), advice.DROPS["purged"]),
        (advise(NOT_PROCESSED, AMQP, (WORKING, ACKED), auto_acked=9), advice.AUTO_ACK),
        (advise(NOT_PROCESSED, AMQP, (WORKING, ACKED), (SHUT_DOWN, ACKED)), advice.EARLY_ACKS[WORKING]),
        (advise(NOT_PROCESSED, AMQP, (WORKING, UNACKED), (SHUT_DOWN, ACKED)), advice.EARLY_ACKS[SHUT_DOWN]),
        (advise(NOT_PROCESSED, KAFKA, (WORKING, UNACKED), (JOINED, ACKED)), advice.EARLY_ACKS[JOINED]),
        (advise(NOT_PROCESSED, KAFKA, (WORKING, ([], ["c", "a"])), (JOINED, (["a"], []))), advice.UNEXPLAINED),
        (advise(NOT_PROCESSED, AMQP, (WORKING, ([], ["c", "a"])), (JOINED, ACKED)), advice.UNEXPLAINED),
        (advise(NOT_PROCESSED, AMQP, (WORKING, UNACKED), redelivered=2), advice.PASSED_OVER),
        (advise(NOT_PROCESSED, KAFKA, (WORKING, UNACKED), extra_groups=1), advice.NEW_GROUP),
        (advise(NOT_PROCESSED, KAFKA, (WORKING, UNACKED), skipped=2), advice.NO_OFFSET),
        (advise(NOT_PROCESSED, KAFKA, (WORKING, UNACKED), uncommitted=2), advice.NO_OFFSET),
        (advise(NOT_PROCESSED, KAFKA), advice.UNEXPLAINED),
    ],
    ids=lambda value: getattr(value, "cause", "")[:50],
)
def test_the_cause_follows_from_the_evidence(text, expected):
    assert text.startswith(f"Cause: {expected.cause}\n")


@pytest.mark.parametrize("protocol", [*PROTOCOLS, ""])
def test_advice_has_no_terms_of_another_protocol(protocol):
    texts = [advise(NOT_STORED, protocol, scene=scene) for scene in advice.EARLY_REPORTS]
    texts += [advise(NOT_STORED, protocol, **{fact: 1}) for fact in ("refused", "rolled_back")]
    texts += [
        advise(NOT_PROCESSED, protocol, (moment, ids)) for moment in advice.EARLY_ACKS for ids in (ACKED, UNACKED)
    ]
    texts += [advise(SKIPPED, protocol)]
    for facts in ({}, {"dead": 1}):
        texts += [
            advice.on_backlog(History(protocols={"consumer": protocol}, facts=facts, is_consumer_settled=True), 4)
        ]
    used = {name for name, terms in OWN_TERMS.items() if re.search(rf"\b({terms})", " ".join(texts), re.IGNORECASE)}
    assert used == {protocol} - {""}


def test_a_consumer_that_keeps_crashing_is_not_told_to_slow_the_producer_down():
    once, often = (advice.on_backlog(History(facts={"exits": exits}), 1) for exits in (1, 9))
    assert "Send fewer" in once and "Send fewer" not in often and "exited 9 times" in often


def test_an_unknown_cause_is_admitted_with_the_observations():
    text = advise(NOT_PROCESSED, AMQP, (WORKING, UNACKED), redelivered=2)
    assert "cannot tell" in text and "\nObserved: redeliveries: 2.\n" in text
