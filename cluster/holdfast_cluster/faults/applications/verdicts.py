"""The checker: compares the ids that an application has printed with those that the cluster has stored."""

from collections import Counter
from dataclasses import dataclass, field
from itertools import pairwise

NOT_STORED, NOT_PROCESSED, UNPLACED = "never reached the log", "stored, but never processed", "at an unknown place"
SKIPPED, DUPLICATED = "skipped as a duplicate, but never processed", "processed more than once"
# Steps of a consumer fault at which `History.checkpoints` are recorded
WORKING, JOINED, SHUT_DOWN = "working", "joined", "shut down"


@dataclass
class History:
    """Observations of one scene. Times are monotonic seconds."""

    # (time, id) of each line that the producer and the consumer have printed
    sent: list[tuple[float, str]] = field(default_factory=list)
    processed: list[tuple[float, str]] = field(default_factory=list)
    skipped: list[tuple[float, str]] = field(default_factory=list)
    # Ids that a consumer printed just before the suite stopped it. Their work may have been rolled back.
    interrupted: list[str] = field(default_factory=list)
    # Ids that were sent after the recovery. They are not judged, but can overtake others.
    later: list[str] = field(default_factory=list)
    observed_at: float = 0
    stored: list[str] = field(default_factory=list)
    # Stored ids that the cluster may still deliver, and the queues and groups with a backlog
    unacked: list[str] = field(default_factory=list)
    backlogs: list[str] = field(default_factory=list)
    # Whether missing ids have stopped arriving. Until then, none counts as lost.
    is_producer_settled: bool = False
    is_consumer_settled: bool = False
    forbids_duplicates: bool = False
    # Findings of `holdfast doctor`, by code
    doctor: dict[str, str] = field(default_factory=dict)
    # The remaining fields only choose the advice. Protocol of each role, if it has used exactly one:
    protocols: dict[str, str] = field(default_factory=dict)
    # Counts that the cluster has reported, by the names in `advice.FACTS`
    facts: dict[str, int] = field(default_factory=dict)
    # (moment, acked ids, unacked ids) of the unfinished messages at each step of a fault in the consumer
    checkpoints: list[tuple[str, list[str], list[str]]] = field(default_factory=list)
    # A line of each role's log that names a lost id
    mentions: dict[str, str] = field(default_factory=dict)


@dataclass
class Verdict:
    sent: int
    # None if the messages do not contain their ids as plain text
    stored: int | None
    processed: int
    # Lost ids, by where they were lost: NOT_STORED, NOT_PROCESSED, SKIPPED or UNPLACED
    losses: dict[str, list[str]]
    # Ids that are not processed, but may still be
    pending: list[str]
    # Whether any of them may be waiting for the consumer
    awaits_consumer: bool
    duplicated: list[str]
    # Longest time without a newly processed id, in seconds
    pause: float | None

    @property
    def lost(self) -> int:
        return sum(map(len, self.losses.values()))


def first_times(lines: list[tuple[float, str]]) -> dict[str, float]:
    times: dict[str, float] = {}
    for time, id_ in lines:
        times.setdefault(id_, time)
    return times


def judge(history: History) -> Verdict:
    """Judges the ids from the first processed one on, because earlier ones may predate the subscription."""
    done, skipped = first_times(history.processed), first_times(history.skipped)
    stored, unacked = set(history.stored), set(history.unacked)
    sent = list(first_times(history.sent))
    sent = sent[next((index for index, id_ in enumerate(sent) if id_ in done), len(sent)) :]
    # Every processed id must have been stored. If the search of the cluster has missed one, `stored` is unreliable, and
    # cannot tell where the other ids were lost.
    can_place = all(id_ in stored for id_ in sent if id_ in done)
    # An id counts as lost only if a later one has overtaken it. Otherwise a program may just be stuck.
    last_done = max((index for index, id_ in enumerate(sent + history.later) if id_ in done), default=-1)
    last_stored = max((index for index, id_ in enumerate(sent + history.later) if id_ in stored), default=-1)
    losses: dict[str, list[str]] = {}
    pending: list[str] = []
    for index, id_ in enumerate(sent):
        if id_ in done:
            continue
        is_passed = history.is_consumer_settled and index < last_done
        if id_ in skipped:
            # Another thread or instance may still finish the first delivery.
            place, is_lost = SKIPPED, history.is_consumer_settled and id_ not in unacked
        elif not can_place:
            place, is_lost = UNPLACED, is_passed and history.is_producer_settled and not history.backlogs
        elif id_ in stored:
            place, is_lost = NOT_PROCESSED, is_passed and id_ not in unacked
        else:
            place, is_lost = NOT_STORED, history.is_producer_settled and index < last_stored
        (losses.setdefault(place, []) if is_lost else pending).append(id_)
    copies = Counter(id_ for _, id_ in history.processed) - Counter(history.interrupted)
    times = [*done.values(), history.observed_at] if pending else list(done.values())
    return Verdict(
        sent=len(sent),
        stored=len(stored.intersection(sent)) if can_place else None,
        processed=sum(id_ in done for id_ in sent),
        losses=losses,
        pending=pending,
        awaits_consumer=any(id_ in stored or not can_place for id_ in pending),
        duplicated=[id_ for id_, count in copies.items() if count > 1],
        pause=max((later - earlier for earlier, later in pairwise(times)), default=None),
    )
