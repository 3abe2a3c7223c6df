"""Sections of cluster/bench --against: queues of Holdfast beside quorum queues of RabbitMQ, with one client program.

Each section has new clusters. The brokers are measured in turn, never at the same time. peers/loads.py has the
sections for all brokers.
"""

import json
import statistics
import subprocess
import time
from contextlib import ExitStack, contextmanager, suppress

from holdfast_cluster.bench.costs import idle_percent, processor_seconds, resident_megabytes, restart_seconds
from holdfast_cluster.bench.peers.brokers import RabbitMQ
from holdfast_cluster.bench.peers.loads import Loads, figure
from holdfast_cluster.bench.peers.rabbitmq import rabbitmq_cluster
from holdfast_cluster.errors import ClusterError

OURS, FOLLOWER, THEIRS = "Holdfast", "Holdfast by a follower", "RabbitMQ"
UNLIMITED = 10**12
SIZE, UNCONFIRMED, LARGE_SIZE = 100, 1000, 10_000
# Rows of the section queue-speed: label, series, key of its result, and the target for ours divided by RabbitMQ's.
SPEEDS = (
    ("confirmed publishes/s, 1,000 unconfirmed", "publish", "per_s", ("≥", 5)),
    ("    processor time of all nodes per message, µs", "publish", "nodes_us", None),
    ("    processor time of the client per message, µs", "publish", "client_us", None),
    ("consumed/s, prefetch 1,000, an ack for each", "ack each", "per_s", ("≥", 2)),
    ("    processor time of all nodes per message, µs", "ack each", "nodes_us", None),
    ("consumed/s, prefetch 1,000, an ack for 100", "ack many", "per_s", ("≥", 2)),
    ("    processor time of all nodes per message, µs", "ack many", "nodes_us", None),
    ("one in flight: median, µs", "latency", "median_us", ("≤", 0.5)),
    ("    99th percentile, µs", "latency", "p99_us", None),
)
COSTS = (
    ("created in, s", "created_s"),
    ("memory of the largest node, MB", "resident_mb"),
    ("idle, % of a core", "idle_percent"),
    ("kill -9 of all: served again in, s", "restart_s"),
)


def disk_megabytes(cluster):
    """Space that the files of the largest node take on the disk."""

    def taken(node):
        blocks = 0
        for path in node.data.glob("**/*"):
            with suppress(FileNotFoundError):  # The node has just deleted it.
                blocks += path.stat().st_blocks
        return blocks * 512 / 1e6

    return max(map(taken, cluster.nodes))


class Against(Loads):
    """Measures the sections with the programs and clusters of a `Bench`. `tables` has the results."""

    def __init__(self, bench):
        self.bench, self.arguments, self.note = bench, bench.arguments, bench.note
        self.brokers = [OURS, *(THEIRS for broker in self.arguments.against if isinstance(broker, RabbitMQ))]
        self.lines = [("section", "figure", OURS, "by a follower", THEIRS, "ratio", "target", "met")]
        self.tables = [self.lines]

    def row(self, label, values, ratio=None, most=None):
        """Adds a line with `values` by broker. The target is for their `ratio`, or is the `most` that ours may be."""
        ours, theirs = values.get(OURS), values.get(THEIRS)
        times = ours / theirs if all(isinstance(one, (int, float)) and one > 0 for one in (ours, theirs)) else None
        target, met = "", None
        if most is not None:
            target, met = f"≤ {most:,}", ours <= most
        elif ratio is not None and times is not None:
            target, met = f"{ratio[0]} {ratio[1]} ×", times >= ratio[1] if ratio[0] == "≥" else times <= ratio[1]
        cells = (figure(values.get(name)) for name in (OURS, FOLLOWER, THEIRS))
        self.lines.append(
            (self.bench.section, label, *cells, figure(times), target, {True: "yes", False: "NO", None: ""}[met])
        )

    def keep(self, name, result):
        self.bench.raw.setdefault(name, []).append(result)
        self.note(f"  {name}: {json.dumps(result)}")
        return result

    @contextmanager
    def cluster(self, broker):
        self.note(f"  starting {broker}")
        cluster = self.bench.own_cluster() if broker == OURS else rabbitmq_cluster(self.arguments.port_offset)
        try:
            self.declare(cluster, "first")
            if broker == THEIRS:
                cluster.check_replicas()
            yield cluster
        finally:
            self.bench.discard(cluster)
            if broker == THEIRS:
                cluster.stop_mapper()

    def client(self, node, command, queue, *numbers):
        """Runs queues.c against a node. Adds the processor time for each message to its result."""
        before = sum(map(processor_seconds, node.cluster.nodes))
        result = self.bench.run("queues", command, node.amqp_port, queue, *numbers)
        used = sum(map(processor_seconds, node.cluster.nodes)) - before
        return {
            **result,
            "nodes_us": round(used / result["count"] * 1e6, 2),
            "client_us": round(result["client_s"] / result["count"] * 1e6, 2),
        }

    def declare(self, cluster, prefix, count=1, seconds=60):
        """Declares the queues PREFIX-1 to PREFIX-COUNT, or as many as the time allows."""
        return self.client(cluster.wait_ready(), "declare", prefix, count, max(1, int(seconds * 1000)))

    def section_queue_speed(self):
        with ExitStack() as stack:
            nodes = {broker: stack.enter_context(self.cluster(broker)).wait_ready() for broker in self.brokers}
            nodes[FOLLOWER] = next(node for node in nodes[OURS].cluster.nodes if node is not nodes[OURS])
            for run in range(self.arguments.runs):
                for number, (name, node) in enumerate(nodes.items()):
                    self.speed(name, node, f"speed-{run}-{number}")
        for label, series, key, target in SPEEDS:
            self.row(
                label,
                {
                    name: statistics.median(result[key] for result in self.bench.raw[f"{name}, {series}"])
                    for name in nodes
                },
                ratio=target,
            )

    def speed(self, name, node, prefix):
        """Fills a queue for some seconds, then empties it: one half with single acks, the other with `multiple`."""
        milliseconds, queue = self.bench.scaled(4000, 1000), f"{prefix}-1"
        self.declare(node.cluster, prefix, 2)
        filled = self.client(node, "publish", queue, UNLIMITED, milliseconds, SIZE, UNCONFIRMED)
        half = self.keep(f"{name}, publish", filled)["count"] // 2
        self.keep(f"{name}, ack each", self.client(node, "consume", queue, half, 1))
        self.keep(f"{name}, ack many", self.client(node, "consume", queue, half, 100))
        self.keep(
            f"{name}, latency", self.client(node, "publish", f"{prefix}-2", UNLIMITED, milliseconds // 2, SIZE, 1)
        )

    def section_backlog(self):
        count, added = self.arguments.messages, {}
        for broker in self.brokers:
            with self.cluster(broker) as cluster:
                sizes = [resident_megabytes(cluster)]
                # The second filling shows whether memory grows with the messages, or only a cache has filled.
                for _ in range(2 if broker == OURS else 1):
                    self.client(cluster.wait_ready(), "publish", "first-1", count, UNLIMITED, SIZE, UNCONFIRMED)
                    time.sleep(2)
                    sizes.append(resident_megabytes(cluster))
            self.keep(f"{broker}, resident MB", sizes)
            added[broker] = [sizes[0], *(after - before for before, after in zip(sizes, sizes[1:]))]
        self.row("memory of the largest node at its start, MB", {name: mb[0] for name, mb in added.items()})
        self.row(f"    more with {count:,} waiting messages, MB", {name: mb[1] for name, mb in added.items()}, most=50)
        self.row(f"    more with another {count:,}, MB", {OURS: added[OURS][2]}, most=50)

    def section_queues(self):
        steps = [step for step in (100, 1_000, 10_000, 30_000) if step < self.arguments.queues]
        curves = {broker: self.curve(broker, [*steps, self.arguments.queues]) for broker in self.brokers}
        for count in sorted({count for curve in curves.values() for count in curve}):
            for number, (label, key) in enumerate(COSTS):
                self.row(
                    f"{count:,} queues: {label}" if number == 0 else f"    {label}",
                    {broker: curve[count][key] for broker, curve in curves.items() if count in curve},
                )

    def curve(self, broker, steps):
        """Costs by number of queues. The curve ends early when all declarations together have used the time limit."""
        curve, made, took, limit = {}, 0, 0.0, self.arguments.limit
        with self.cluster(broker) as cluster:
            for step in steps:
                result = self.declare(cluster, f"many-{step}", step - made, limit - took)
                made, took = made + result["count"], took + result["seconds"]
                time.sleep(1)
                costs = {
                    "queues": made,
                    "created_s": took,
                    "resident_mb": resident_megabytes(cluster),
                    "idle_percent": idle_percent(cluster, self.bench.scaled(4, 1)),
                    "restart_s": self.restart(cluster, f"many-{step}-{result['count']}"),
                }
                curve[made] = self.keep(f"{broker}, queues", costs)
                if made < step or took >= limit or isinstance(costs["restart_s"], str):
                    break
        return curve

    def restart(self, cluster, queue):
        """Seconds from the start of all killed nodes until they are ready and `queue` has confirmed a message."""
        patience = 2 * self.arguments.limit
        try:
            took = restart_seconds(cluster, patience)
        except ClusterError:
            cluster.fail_if_ended(cluster.nodes)
            return f"> {patience}"
        return took + self.client(cluster.wait_ready(), "publish", queue, 1, UNLIMITED, SIZE, 1)["seconds"]

    def section_unacked(self):
        count = max(2, int(self.arguments.gigabytes * 1e9 / LARGE_SIZE))
        with self.cluster(OURS) as cluster, ExitStack() as stack:
            leader, sizes = cluster.wait_ready(), [disk_megabytes(cluster)]
            holder = self.begin(stack, "hold", leader.amqp_port, "first-1", count)
            publisher = self.begin(stack, "publish", leader.amqp_port, "first-1", count, UNLIMITED, LARGE_SIZE, 200)
            while publisher.poll() is None and holder.poll() is None:
                sizes.append(disk_megabytes(cluster))
                time.sleep(0.5)
            if holder.poll() is not None or publisher.returncode != 0 or not (line := holder.stdout.readline()):
                raise ClusterError("a client of the section unacked has failed")
            # The leader looks for segments to empty every 15 s (NodeSettings.rewriteCheckInterval).
            for _ in range(self.bench.scaled(40, 4)):
                time.sleep(0.5)
                sizes.append(disk_megabytes(cluster))
            resident = resident_megabytes(cluster)
            holder.communicate()
            # The held message must still be there.
            self.client(leader, "consume", "first-1", 1, 1)
        passed = self.keep("unacked", {**json.loads(line), "disk_mb": [round(size) for size in sizes]})
        self.row(f"{self.arguments.gigabytes:g} GB pass a held message in, s", {OURS: passed["seconds"]})
        self.row("    disk of the largest node at the start, MB", {OURS: sizes[0]})
        self.row("    at most, MB", {OURS: max(sizes)})
        self.row("    at the end, MB", {OURS: sizes[-1]})
        self.row("    more than at the start, MB", {OURS: sizes[-1] - sizes[0]}, most=1000)
        self.row("    memory of the largest node at the end, MB", {OURS: resident})

    def begin(self, stack, *arguments):
        """Starts queues.c without waiting for it. It is killed when `stack` closes."""
        process = stack.enter_context(
            subprocess.Popen(
                [self.bench.directory / "queues", *map(str, arguments)],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                text=True,
            )
        )
        stack.callback(process.kill)
        return process
