"""Section of cluster/bench with the cost of partitions that get no records.

In each round the consumers wait, one request writes to 10 partitions, and each consumer gets these records. The cost of
a fetch is the leader's processor time for a round, less that of a round without consumers.
"""

import statistics
import struct
from contextlib import ExitStack

from holdfast_cluster.bench.context import Bench, note
from holdfast_cluster.bench.costs import processor_nanoseconds
from holdfast_cluster.wire import FETCH, PRODUCE, Connection, WireError, batch, create_topics, string

ACTIVE = 10
IDLE_TOPICS = [f"idle-{number}" for number in range(10)]
IDLE_PARTITIONS = 999
# With several consumers, their cost is large compared with the noise in the producer's cost.
CONSUMERS = 10
VALUE = b"v" * 100


def wanted(topic, partitions, offset):
    rows = b"".join(struct.pack(">iqqi", index, offset, -1, 1 << 20) for index in range(partitions))
    return string(topic) + struct.pack(">i", partitions) + rows


class Consumer(Connection):
    """Fetches with version 7. Like Java's consumer, it names all its partitions until the node grants a session."""

    def __init__(self, port, idle, wants_session):
        super().__init__(port)
        self.idle = [wanted(name, IDLE_PARTITIONS, 0) for name in idle]
        self.session, self.epoch = 0, 0 if wants_session else -1

    def request(self, active):
        topics = [active] if self.session else [active, *self.idle]
        head = struct.pack(">iiiibiii", -1, 5000, 1, 1 << 26, 0, self.session, self.epoch, len(topics))
        self.send(self.frame(FETCH, 7, head + b"".join(topics) + struct.pack(">i", 0)))

    def read(self):
        reader = self.receive()
        _, error, self.session = reader.take("ihi")
        if (count := reader.data.count(VALUE)) != ACTIVE:
            raise WireError(f"a fetch was answered with error {error} and {count} records")
        if self.session:
            self.epoch += 1


def measure_fetch_sessions(bench: Bench) -> None:
    with bench.new_topic(ACTIVE) as (_, port, topic):
        create_topics(bench.ports, IDLE_TOPICS, IDLE_PARTITIONS)
        for _ in range(bench.arguments.runs):
            alone = cost_of_round(bench, port, topic, 0, [], False)
            loads = {"few_us": ([], True), "many_us": (IDLE_TOPICS, True), "full_us": (IDLE_TOPICS, False)}
            result = {
                key: round((cost_of_round(bench, port, topic, CONSUMERS, *load) - alone) / CONSUMERS, 1)
                for key, load in loads.items()
            }
            bench.raw.setdefault("fetch-sessions", []).append(result)
            note(f"  a round without consumers: {alone:.0f} µs; a fetch: {result}")


def cost_of_round(bench: Bench, port, topic, count, idle, wants_session):
    """The leader's processor time for one round with `count` consumers, in µs."""
    leader, records = bench.cluster.leader(), batch([VALUE])
    write = (
        struct.pack(">hhii", -1, -1, 10_000, 1)
        + string(topic)
        + struct.pack(">i", ACTIVE)
        + b"".join(struct.pack(">ii", index, len(records)) + records for index in range(ACTIVE))
    )
    with Connection(port) as producer, ExitStack() as stack:
        consumers = [stack.enter_context(Consumer(port, idle, wants_session)) for _ in range(count)]

        def play(rounds):
            start, before = producer.list_offset(topic, 0, -1)[2], processor_nanoseconds(leader)
            for offset in range(start, start + rounds):
                for consumer in consumers:
                    consumer.request(wanted(topic, ACTIVE, offset))
                producer.ask(PRODUCE, 7, write)
                for consumer in consumers:
                    consumer.read()
            return (processor_nanoseconds(leader) - before) / 1000 / rounds

        # The first rounds open the sessions.
        play(2)
        return play(bench.scaled(20, 2) if idle and not consumers[0].session else bench.scaled(2000, 200))


def report_fetch_sessions(bench: Bench) -> None:
    few, many, full = (
        statistics.median(result[key] for result in bench.raw["fetch-sessions"])
        for key in ("few_us", "many_us", "full_us")
    )
    bench.row(
        "a fetch of 10,000 partitions, 10 with records",
        f"{many:.0f} µs",
        f"≤ {2 * few:.0f} µs (2 × these 10)",
        many <= 2 * few,
        f"{few:.0f} µs",
        many / few,
    )
    bench.row("    without a session", f"{full:,.0f} µs", "", None, f"{few:.0f} µs", full / few)
