"""Measures the operations of any feature."""

from __future__ import annotations

import itertools
import statistics
import time
from collections.abc import Callable, Generator, Sequence
from contextlib import ExitStack, closing, contextmanager
from typing import Any

from holdfast_cluster.bench import authentication
from holdfast_cluster.bench.context import Bench, note
from holdfast_cluster.bench.features.feature import Feature, Operation
from holdfast_cluster.bench.features.figures import ALONE, BESIDE, FACTOR, LARGE, SERIES, USUAL, Cell, compared_values
from holdfast_cluster.bench.features.gate import Gate, GatedNode, Threads, count_awaited, processor_nanoseconds
from holdfast_cluster.bench.features.publisher import Publisher
from holdfast_cluster.bench.features.testbed import Testbed
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.nodes import Cluster

OPTIONS = ("--group-rebalance-delay-ms=0",)
# Pause of the publisher after each confirm. At full speed, the error of its cost would exceed most operations.
PAUSE_SECONDS = 0.002
CALIBRATION_SECONDS = 0.04
# Share by which the publisher's bytes can differ from their calibration. A smaller rest is not the operation's.
BYTES_ERROR = 0.2
# The leader has finished an operation when it has not run for the first of these times, or else after the second.
QUIET_SECONDS, LONGEST_SETTLING_SECONDS = 0.002, 0.2


class Harness:
    """A cluster with gates and a publisher."""

    def __init__(self, cluster: Cluster, stack: ExitStack) -> None:
        self.testbed = Testbed(cluster)
        leader = self.testbed.leader
        self.publisher = Publisher(leader.amqp_port)
        stack.callback(self.publisher.discard)
        gates = {node: Gate(node.directory) for node in cluster.nodes}
        for gate in gates.values():
            stack.callback(gate.discard)
        self.gates, self.leader_gate = list(gates.values()), gates[leader]
        # The leader comes first.
        self.pids = [pid for node in sorted(cluster.nodes, key=lambda one: one is not leader) if (pid := node.pid)]
        self.leader_threads = stack.enter_context(closing(Threads(self.pids[:1])))
        # Processor time and bytes of one message of the publisher
        self.publish_cost = (0.0, 0.0)

    def counters(self) -> tuple[int, int]:
        return processor_nanoseconds(self.pids[0]), self.leader_gate.written_bytes

    def settle(self) -> None:
        """Waits for work that follows an operation, such as the commit of its last ack."""
        deadline = time.monotonic() + LONGEST_SETTLING_SECONDS
        while time.monotonic() < deadline:
            before = self.counters()
            time.sleep(QUIET_SECONDS)
            if self.counters() == before and not self.leader_threads.can_run():
                return

    def calibrate(self) -> None:
        """Measures the publisher by itself. Its cost changes with the machine's speed and with the cluster's state."""
        self.settle()
        before = self.counters()
        self.publisher.start(PAUSE_SECONDS)
        time.sleep(CALIBRATION_SECONDS)
        count, _ = self.publisher.stop()
        nanoseconds, written = (now - then for now, then in zip(self.counters(), before))
        if not written:
            raise ClusterError("no write of the leader was counted; the program of a package ignores LD_PRELOAD")
        self.publish_cost = nanoseconds / count, written / count

    def cost(self, operation: Operation, place: str, settles: bool = True) -> dict[str, float]:
        """The leader's cost of one operation, without that of the publisher."""
        units, operate = operation
        if settles:
            self.settle()
        before = self.counters()
        if place == BESIDE:
            self.publisher.start(PAUSE_SECONDS)
        began = time.monotonic()
        operate()
        seconds = time.monotonic() - began
        count, longest = self.publisher.stop() if place == BESIDE else (0, 0)
        if settles:
            self.settle()
        nanoseconds, written = (
            max(now - then - count * each, 0) for now, then, each in zip(self.counters(), before, self.publish_cost)
        )
        if written < BYTES_ERROR * count * self.publish_cost[1]:
            written = 0
        return {
            "units": units,
            "processor_us": nanoseconds / 1e3,
            "bytes": written,
            "elapsed_us": seconds * 1e6,
            "publisher_wait_us": longest * 1e6,
        }

    def awaited_commits(self, operate: Callable[[], object], place: str) -> int:
        """Here the publisher never pauses, so one of its messages is always uncommitted."""
        self.settle()
        publisher = [pid for pid in [self.publisher.process.pid] if pid]
        for gate in self.gates:
            gate.close()
        try:
            if place == BESIDE:
                self.publisher.start(0)
            count = count_awaited(self.gates, self.pids + publisher, self.testbed.programs, operate)
        finally:
            for gate in self.gates:
                gate.open()
        if place == BESIDE:
            self.publisher.stop()
        return count

    def measure(self, feature: Feature, scale: str, runs: int, counts_commits: bool) -> dict[str, Cell]:
        """Returns the cells of one scale, as figures.py describes them."""
        size, cells = feature.size * (FACTOR if scale == LARGE else 1), {}
        # A median would hide work that a timer starts only in some of the runs.
        middle = statistics.mean if feature.is_timed else statistics.median
        with self.testbed.stack, closing(feature.scenario(self.testbed, size)) as operations:
            if scale == USUAL and not feature.is_timed:
                # The first use of any code costs page faults, and the metadata of its types.
                next(operations)[1]()
            for place in (ALONE,) if feature.is_timed else (ALONE, BESIDE):
                if place == BESIDE:
                    self.calibrate()
                costs = [self.cost(next(operations), place, not feature.is_timed) for _ in range(runs)]
                is_counted = counts_commits and not feature.is_timed
                cells[f"{scale} {place}"] = {
                    **{key: round(middle(cost[key] for cost in costs)) for key in costs[0]},
                    "commits": self.awaited_commits(next(operations)[1], place) if is_counted else None,
                }
        return cells


@contextmanager
def new_harness(bench: Bench, options: Sequence[str]) -> Generator[Harness]:
    with bench.new_cluster(node_type=GatedNode, serve_options=(*OPTIONS, *options)) as cluster, ExitStack() as stack:
        if any("authentication" in option for option in options):
            authentication.holdfast(cluster, "user", "set", authentication.USER)
        yield Harness(cluster, stack)


def steps(features: Sequence[Feature]) -> list[tuple[Feature, str]]:
    """The order of the features of one cluster, and of their scales.

    Both scales of a feature should meet the same speed of the machine. But a named cluster keeps what the large size
    has created, so there all usual sizes come first.
    """
    pairs = list(itertools.product(features, (USUAL, LARGE)))
    return sorted(pairs, key=lambda pair: pair[1] == LARGE and bool(pair[0].cluster))


def measure_all(bench: Bench, features: Sequence[Feature]) -> None:
    """Stores the result of each feature in `bench.raw`. With --quick, commits are counted only at the usual size."""
    results: dict[str, dict[str, Any]] = {one.name: {"plain": one.plain, "size": one.size} for one in features}
    for cluster, options in dict.fromkeys((one.cluster, one.options) for one in features):
        with new_harness(bench, options) as harness:
            note(f"  the leader is process {harness.pids[0]}")
            for feature, scale in steps([one for one in features if (one.cluster, one.options) == (cluster, options)]):
                note(f"    {feature.name}: {scale} size")
                counts_commits = scale == USUAL or not bench.quick
                results[feature.name] |= harness.measure(feature, scale, bench.arguments.runs, counts_commits)
    for name, result in results.items():
        bench.raw[SERIES + name] = [result | compared_values(result)]
