"""Judges the histories of rounds. A live run and `cluster/faults --check` both get their verdicts only from here."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, NamedTuple, TypeVar

from holdfast_cluster.faults import rocketmq_history
from holdfast_cluster.faults.kafka_workloads import kafka_history
from holdfast_cluster.faults.kafka_workloads.kafka_history import GroupChecker, KeyOrderChecker, TransactionChecker
from holdfast_cluster.faults.narrowing import required
from holdfast_cluster.faults.outcomes import CONTROL, Outcome
from holdfast_cluster.faults.queue_history import Delivery, EchoConnection, Publish, QueueChecker, judge_echo
from holdfast_cluster.faults.records import SIZE, unpack
from holdfast_cluster.faults.shares import share_history
from holdfast_cluster.faults.sites import SITES
from holdfast_cluster.history import NOT_YET, RoundVerdict, SiteHistory, judge_round

ACKNOWLEDGED, UNANSWERED, LOST = "acknowledged", "unanswered", "lost"
# The report draws one operation of each workload and result for each period of this many seconds: the slowest.
SAMPLE_SECONDS = 0.02

T = TypeVar("T")
Write = tuple[str, float, float | None, bool]


class Operation(NamedTuple):
    """A write. `latency` is in seconds, and None for an unanswered one."""

    workload: str
    result: str
    sent: float
    latency: float | None


def decode(kinds: Mapping[str, Callable[..., T]], rows: Iterable[list[Any]]) -> list[T]:
    return [kinds[kind](*values) for kind, *values in rows]


class Checkers:
    """Judges outcomes in the order of their rounds. Each stage gets new checkers."""

    def __init__(self) -> None:
        self.stage = None

    def _begin(self, stage: int) -> None:
        self.stage, self.queues, self.shares = stage, QueueChecker(), share_history.ShareChecker(share_history.LIMITS)
        self.rocketmq = rocketmq_history.RocketMQChecker((*SITES, rocketmq_history.SUITE))
        self.transactions = TransactionChecker((*SITES, kafka_history.SUITE))
        self.keys, self.groups = KeyOrderChecker(), GroupChecker(kafka_history.GROUPS)

    def judge(self, outcome: Outcome) -> None:
        """Sets `outcome.verdicts` and `outcome.operations`. An incomplete history is only drawn."""
        if outcome.stage != self.stage:
            self._begin(outcome.stage)
        verdicts = defaultdict(RoundVerdict)
        for name, history in outcome.histories.items():
            if name in outcome.complete:
                self._judge(verdicts, name, history)
        for workload, kind, words in outcome.findings:
            verdicts[workload].note(kind, words)
        outcome.verdicts = dict(verdicts)
        outcome.operations = sample(operations(outcome))

    def _judge(self, verdicts: dict[str, RoundVerdict], name: str, history: dict[str, Any]) -> None:
        if name in ("records", CONTROL):
            found = {partition: [unpack(*one) for one in rows] for partition, rows in enumerate(history["found"])}
            sites = [SiteHistory(**site) for site in history["sites"]]
            verdicts[name] = judge_round(sites, history["starts"], found, SIZE)
        elif name == "kafka":
            events, name = decode(kafka_history.EVENTS, history["events"]), "kafka clients"
            self.transactions.judge(verdicts["transactions"], events)
            self.keys.judge(verdicts["keys"], events)
            self.groups.judge(verdicts["groups"], events)
        elif name == "queues":
            self._judge_queues(verdicts[name], history)
        elif name == "rocketmq":
            self.rocketmq.add(decode(rocketmq_history.EVENTS, history["events"]))
            self.rocketmq.judge(verdicts[name])
        else:
            events = decode(share_history.EVENTS, history["events"])
            self.shares.add_stored(history["stored"])
            self.shares.add(events)
            self.shares.judge(verdicts[name], history["is_drained"])
            verdicts[name].totals.update(type(event).__name__ for event in events)
        for words in history.get("refusals", ()):
            verdicts[name].note("refused", words)

    def _judge_queues(self, verdict: RoundVerdict, history: dict[str, Any]) -> None:
        self.queues.judge(
            verdict, [Publish(*row) for row in history["publishes"]], [Delivery(*row) for row in history["deliveries"]]
        )
        for row in history["echoes"]:
            judge_echo(verdict, EchoConnection(*row), dict(history["healthy_until"]))


def operations(outcome: Outcome) -> Iterator[Write]:
    """Yields (workload, time of sending, time of the acknowledgement or None, whether it is lost) of each write."""
    histories = defaultdict(lambda: defaultdict(list), outcome.histories)
    for name in ("records", CONTROL):
        lost = getattr(outcome.verdicts.get(name), "lost_records", ())
        for site in histories[name]["sites"]:
            for number, (sent, answered) in enumerate(zip(site["sent"], site["answered"]), site["first"]):
                yield name, sent, None if answered == NOT_YET else answered, (site["writer"], number) in lost
    for one in kafka_history.of_kind(
        decode(kafka_history.EVENTS, histories["kafka"]["events"]), kafka_history.Transaction
    ):
        yield "transactions", one.began, None if one.outcome == kafka_history.UNKNOWN else one.ended, False
    for publish in (Publish(*row) for row in histories["queues"]["publishes"]):
        if not publish.is_rolled_back:
            yield "queues", publish.sent, publish.confirmed, False
    for event in decode(rocketmq_history.EVENTS, histories["rocketmq"]["events"]):
        if isinstance(event, rocketmq_history.Send):
            yield "rocketmq", event.sent, event.answered if event.is_acknowledged else None, False


def sample(writes: Iterable[Write]) -> list[Operation]:
    slowest = {}
    for workload, sent, answered, is_lost in writes:
        latency = None if answered is None else answered - sent
        result = UNANSWERED if answered is None else LOST if is_lost else ACKNOWLEDGED
        key = workload, result, sent // SAMPLE_SECONDS
        if key not in slowest or latency is not None and latency > required(slowest[key].latency):
            slowest[key] = Operation(workload, result, sent, latency)
    return list(slowest.values())
