"""Events of consumers that share partitions, and their checker. It is the same for each protocol."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, NamedTuple, TypeVar, get_args

if TYPE_CHECKING:
    from holdfast_cluster.history import RoundVerdict

# Groups of Kafka's share consumers and of RocketMQ's gRPC consumers, with their delivery limits
KAFKA, GRPC = "workers-kafka", "workers-grpc"
LIMITS = {KAFKA: 10, GRPC: 17}
ACCEPT, REJECT, RETRY, FAIL = "accept", "reject", "retry", "fail"
# Allowed difference between the cluster's clock and that of a client, in seconds
CLOCK_SLACK = 0.05


class Delivery(NamedTuple):
    """A consumer has got a message at the time `at`, and is about to send its `decision`.

    FAIL is like RETRY, but every consumer decides so each time. Nobody may get the message before `hidden_until`.
    """

    group: str
    message: str
    count: int
    decision: str
    at: float
    hidden_until: float = 0


class Settled(NamedTuple):
    """The broker has confirmed an ACCEPT or a REJECT."""

    group: str
    message: str
    at: float


class DeadLetter(NamedTuple):
    group: str
    message: str


Event = Delivery | Settled | DeadLetter
EVENTS: dict[str, Callable[..., Event]] = {kind.__name__: kind for kind in get_args(Event)}
T = TypeVar("T")


def of_kind(kind: type[T], events: Sequence[Event]) -> list[T]:
    return [event for event in events if isinstance(event, kind)]


def is_done(events: Sequence[Event]) -> bool:
    return any(
        isinstance(event, DeadLetter) or isinstance(event, Delivery) and event.decision == ACCEPT for event in events
    )


def violations(events: Sequence[Event], limit: int) -> Iterator[tuple[str, str]]:
    """Yields (kind, words) for each rule that the events of one message in one group break."""
    deliveries = sorted(of_kind(Delivery, events), key=lambda delivery: delivery.count)
    dead = of_kind(DeadLetter, events)
    for earlier, later in zip(deliveries, deliveries[1:]):
        if earlier.count == later.count:
            yield "duplicates", "was delivered twice with the same count"
        elif later.at < earlier.hidden_until - CLOCK_SLACK:
            yield "early", "was delivered during its invisible time"
    if any(not 1 <= delivery.count <= limit for delivery in deliveries):
        yield "anomalies", f"has a delivery count outside 1 to {limit}"
    # A confirmation may also mean that another consumer has settled the message. That one had the last delivery.
    if any(
        deliveries[-1].decision not in (ACCEPT, REJECT) or deliveries[-1].at > settled.at
        for settled in of_kind(Settled, events)
    ):
        yield "returned", "was delivered after a confirmed acknowledgement"
    if len(dead) > 1:
        yield "duplicates", "has several dead letters"
    if dead and not any(one.decision in (REJECT, FAIL) or one.count == limit for one in deliveries):
        yield "forgotten", "is a dead letter, though no consumer has failed on it"


class ShareChecker:
    """Keeps the events of all rounds, because a message may wrongly return in any later one."""

    def __init__(self, limits: Mapping[str, int]) -> None:
        self.limits, self.events, self.stored = limits, defaultdict(list), set()
        # Pairs of group and message: those that must still be settled, and those with events that are not judged
        self.open, self.changed = set(), set()

    def add_stored(self, messages: Sequence[str]) -> None:
        self.stored.update(messages)
        self.open.update((group, message) for group in self.limits for message in messages)

    def add(self, events: Sequence[Event]) -> None:
        for event in events:
            self.events[event.group, event.message].append(event)
            self.changed.add((event.group, event.message))

    def unsettled(self) -> set[tuple[str, str]]:
        self.open = {key for key in self.open if not is_done(self.events[key])}
        return self.open

    def judge(self, verdict: RoundVerdict, is_drained: bool) -> None:
        """`is_drained`: whether the consumers have had the time to settle all stored messages."""
        for group, message in sorted(self.changed):
            events = self.events[group, message]
            if message not in self.stored:
                verdict.note("phantom", f"{group} got {message}, which the topic does not have")
            for kind, words in violations(events, self.limits[group]):
                verdict.note(kind, f"{message} {words}: {events}")
        self.changed = set()
        if is_drained:
            for key in sorted(self.unsettled()):
                verdict.note("lost", f"{key} is neither accepted nor a dead letter: {self.events[key]}")
            self.open = set()
