"""Judges what one keyed producer and its orderly consumers have done."""

from collections import defaultdict
from collections.abc import Sequence
from itertools import pairwise
from typing import NamedTuple

KEYS = [f"key-{number}" for number in range(8)]
SENT, FAILED, CONSUMED = "sent", "failed", "consumed"


class Event(NamedTuple):
    """A line of a client, with the monotonic time of its arrival. The steps of a key count from 0."""

    kind: str
    key: str
    step: int
    time: float


def steps(events: Sequence[Event], kind: str) -> set[tuple[str, int]]:
    return {(event.key, event.step) for event in events if event.kind == kind}


def violations(events: Sequence[Event], stored: Sequence[tuple[int, str, int]]) -> list[str]:
    """Describes each broken rule once for each key. `stored` has (partition, key, step) in the order of the offsets.

    A producer retries a step until it gets SEND_OK, so a step may be stored several times in a row. Consumers may go
    back to an earlier step, but must not leave one out.
    """
    found, partitions, newest, reached = {}, defaultdict(set), {}, {}
    for partition, key, step in stored:
        partitions[key].add(partition)
        if step < (later := newest.get((partition, key), step)):
            found.setdefault(("late", key), f"step {step} is stored after step {later}")
        newest[partition, key] = max(step, later)
        if len(partitions[key]) > 1:
            found["moved", key] = f"it is in the partitions {sorted(partitions[key])}"
    for _, key, step, _ in (event for event in events if event.kind == CONSUMED):
        if step > (missing := reached.get(key, -1) + 1):
            found.setdefault(("overtaken", key), f"step {step} is consumed before step {missing}")
        reached[key] = max(step, missing - 1)
    kept, consumed = {(key, step) for _, key, step in stored}, steps(events, CONSUMED)
    for key, step in sorted(steps(events, SENT)):
        if (key, step) not in kept:
            found.setdefault(("lost", key), f"step {step} has got SEND_OK, and is not stored")
        elif (key, step) not in consumed:
            found.setdefault(("unread", key), f"step {step} is never consumed")
    return [f"{rule} {key}: {words}" for (rule, key), words in sorted(found.items())]


def longest_pause(events: Sequence[Event], kind: str, begin: float, end: float) -> float:
    """Longest time between `begin` and `end` in which some key has no new step of this kind, in seconds."""
    first = {}
    for event in events:
        if event.kind == kind:
            first.setdefault((event.key, event.step), event.time)
    times = {key: [begin] for key in KEYS}
    for (key, _), time in first.items():
        if begin < time < end:
            times[key].append(time)
    return max(later - earlier for own in times.values() for earlier, later in pairwise([*own, end]))
