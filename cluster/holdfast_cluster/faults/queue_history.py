"""Checker that compares what AMQP publishers had confirmed with what consumers were given and have acked.

A delivery that a leader decided before it was deposed can arrive after later ones. So the checker does not order
deliveries by their arrival. It asks what was known when their consumer subscribed. Times are monotonic seconds.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from holdfast_cluster.history import RoundVerdict


@dataclass
class Publish:
    """One attempt to publish. A publisher never uses a message's name twice.

    confirmed: time of basic.ack or tx.commit-ok; None if the connection ended first
    transaction: name of the transaction, or None with confirms
    """

    message: str
    queue: str
    sent: float
    transaction: str | None = None
    confirmed: float | None = None
    is_rolled_back: bool = False


@dataclass
class Delivery:
    """One basic.deliver.

    subscribed: a time before basic.consume was sent
    acked: time at which the ack, or the tx.commit behind it, was sent; None if it never was
    settled: time of the channel.close-ok or tx.commit-ok that shows the ack to be committed, or None
    """

    message: str
    queue: str
    connection: str
    subscribed: float
    received: float
    is_redelivered: bool
    acked: float | None = None
    settled: float | None = None


@dataclass
class EchoConnection:
    """One connection that has published the numbers from 1 to `sent` to its own queue.

    broken, error: time and reason of its end; None if it has lasted until the end of the round
    """

    name: str
    node: int
    sent: int = 0
    received: list = field(default_factory=list)
    broken: float | None = None
    error: str | None = None


def judge_echo(verdict: RoundVerdict, connection: EchoConnection, healthy_until: Mapping[int, float]) -> None:
    """Judges one `EchoConnection`. healthy_until: by node, the time until which its connections must not break."""

    def note(kind: str, words: str) -> None:
        verdict.note(kind, f"connection {connection.name} at node {connection.node} {words}")

    counts = Counter(connection.received)
    if connection.broken is not None and connection.broken < healthy_until.get(connection.node, 0):
        note("disconnected", f"broke although its node was healthy: {connection.error}")
    if unsent := [number for number in counts if not 1 <= number <= connection.sent]:
        note("phantom", f"got messages that it has not sent: {unsent[:10]}")
    if repeated := [number for number, count in counts.items() if count > 1]:
        note("duplicates", f"got messages twice: {repeated[:10]}")
    if list(counts) != sorted(counts):
        note("reordered", "got its messages out of order")
    last = connection.sent if connection.broken is None else min(max(counts, default=0), connection.sent)
    if missing := [number for number in range(1, last + 1) if number not in counts]:
        note("lost", f"never got the messages {missing[:10]}")


class QueueChecker:
    """Judges the rounds of one stage. At the end of each round, the queues are empty and have no consumers."""

    def __init__(self) -> None:
        # Publishes that have neither a confirm nor a delivery, by message. They may still arrive in a later round.
        self.open = {}
        # Messages that were delivered in earlier rounds
        self.gone = set()

    def judge(self, verdict: RoundVerdict, publishes: Sequence[Publish], deliveries: Sequence[Delivery]) -> None:
        """Adds the counts and errors of one round to a `RoundVerdict`."""
        self.open.update((publish.message, publish) for publish in publishes)
        by_message = defaultdict(list)
        for delivery in deliveries:
            by_message[delivery.message].append(delivery)
        verdict.confirmed += sum(publish.confirmed is not None for publish in publishes)
        verdict.redelivered += sum(delivery.is_redelivered for delivery in deliveries)
        for message, its in by_message.items():
            publish = self.open.get(message)
            if message in self.gone:
                verdict.note("returned", f"message {message} of an earlier round was delivered again: {its}")
            elif publish is None or publish.is_rolled_back or any(one.queue != publish.queue for one in its):
                verdict.note("phantom", f"message {message} was delivered, but its publish is {publish}: {its}")
            else:
                judge_deliveries(verdict, its)
        shown = {self.open[message].transaction for message in by_message if message in self.open} - {None}
        for message, publish in list(self.open.items()):
            if message in by_message:
                self.gone.add(message)
            elif publish.confirmed is not None:
                verdict.note("lost", f"message {message} was confirmed, but never delivered: {publish}")
            elif publish.transaction in shown:
                verdict.note("torn", f"message {message} is missing from a transaction that was delivered: {publish}")
            else:
                continue
            del self.open[message]


def judge_deliveries(verdict: RoundVerdict, deliveries: Sequence[Delivery]) -> None:
    """Judges all deliveries of one message."""

    def note(kind: str, words: str) -> None:
        verdict.note(kind, f"message {deliveries[0].message} {words}: {deliveries}")

    if all(one.acked is None for one in deliveries):
        note("forgotten", "was never acked, but its queue is empty")
    unflagged = [one for one in deliveries if not one.is_redelivered]
    if len(unflagged) > 1 or any(must_know(first, one) for one in unflagged for first in deliveries):
        note("unflagged", "was delivered again without the redelivered flag")
    if any(is_after_ack(first, one) for one in deliveries for first in deliveries if first is not one):
        note("returned", "was delivered after its ack")


def must_know(first: Delivery, later: Delivery) -> bool:
    """Whether the broker had made the delivery `first` when it decided on `later`."""
    if first.connection == later.connection:
        return first.received < later.received
    return first.received < later.subscribed


def is_after_ack(first: Delivery, later: Delivery) -> bool:
    """Whether the broker had the ack of the delivery `first` when it decided on `later`."""
    if first.connection == later.connection:
        return first.acked is not None and first.received < later.received
    return first.settled is not None and first.settled < later.subscribed
