"""Sections of cluster/bench --against: queues of Holdfast beside quorum queues of RabbitMQ, with one client program.

Each section has new clusters. The brokers are measured in turn, never at the same time. peers/loads.py has the
sections for all brokers.
"""

import json
import statistics
import subprocess
import time
from contextlib import ExitStack, contextmanager, suppress

from holdfast_cluster.bench.context import Bench, note
from holdfast_cluster.bench.costs import idle_percent, processor_seconds, resident_megabytes, restart_seconds
from holdfast_cluster.bench.peers.brokers import RabbitMQ
from holdfast_cluster.bench.peers.loads import figure
from holdfast_cluster.bench.peers.rabbitmq import RabbitCluster, rabbitmq_cluster
from holdfast_cluster.errors import ClusterError

OURS, FOLLOWER, THEIRS = "Holdfast", "Holdfast by a follower", "RabbitMQ"
HEADING = ("section", "figure", OURS, "by a follower", THEIRS, "ratio", "target", "met")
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


def queue_brokers(bench: Bench):
    return [OURS, *(THEIRS for broker in bench.arguments.against if isinstance(broker, RabbitMQ))]


def add_row(bench: Bench, label, values, ratio=None, most=None):
    """Adds a line with `values` by broker. The target is for their `ratio`, or is the `most` that ours may be."""
    ours, theirs = values.get(OURS), values.get(THEIRS)
    times = ours / theirs if all(isinstance(one, (int, float)) and one > 0 for one in (ours, theirs)) else None
    target, met = "", None
    if most is not None:
        target, met = f"≤ {most:,}", ours <= most
    elif ratio is not None and times is not None:
        target, met = f"{ratio[0]} {ratio[1]} ×", times >= ratio[1] if ratio[0] == "≥" else times <= ratio[1]
    cells = (figure(values.get(name)) for name in (OURS, FOLLOWER, THEIRS))
    bench.tables.setdefault("queues", [HEADING]).append(
        (bench.section, label, *cells, figure(times), target, {True: "yes", False: "NO", None: ""}[met])
    )


@contextmanager
def running_cluster(bench: Bench, broker):
    note(f"  starting {broker}")
    cluster = bench.own_cluster() if broker == OURS else rabbitmq_cluster(bench.arguments.port_offset)
    try:
        declare(bench, cluster, "first")
        if isinstance(cluster, RabbitCluster):
            cluster.check_replicas()
        yield cluster
    finally:
        bench.discard(cluster)
        if isinstance(cluster, RabbitCluster):
            cluster.stop_mapper()


def client(bench: Bench, node, command, queue, *numbers):
    """Runs queues.c against a node. Adds the processor time for each message to its result."""
    before = sum(map(processor_seconds, node.cluster.nodes))
    result = bench.run("queues", command, node.amqp_port, queue, *numbers)
    used = sum(map(processor_seconds, node.cluster.nodes)) - before
    return {
        **result,
        "nodes_us": round(used / result["count"] * 1e6, 2),
        "client_us": round(result["client_s"] / result["count"] * 1e6, 2),
    }


def declare(bench: Bench, cluster, prefix, count=1, seconds=60):
    """Declares the queues PREFIX-1 to PREFIX-COUNT, or as many as the time allows."""
    return client(bench, cluster.wait_ready(), "declare", prefix, count, max(1, int(seconds * 1000)))


def measure_queue_speed(bench: Bench) -> None:
    with ExitStack() as stack:
        nodes = {
            broker: stack.enter_context(running_cluster(bench, broker)).wait_ready() for broker in queue_brokers(bench)
        }
        nodes[FOLLOWER] = next(node for node in nodes[OURS].cluster.nodes if node is not nodes[OURS])
        for run in range(bench.arguments.runs):
            for number, (name, node) in enumerate(nodes.items()):
                speed(bench, name, node, f"speed-{run}-{number}")
    for label, series, key, target in SPEEDS:
        add_row(
            bench,
            label,
            {name: statistics.median(result[key] for result in bench.raw[f"{name}, {series}"]) for name in nodes},
            ratio=target,
        )


def speed(bench: Bench, name, node, prefix):
    """Fills a queue for some seconds, then empties it: one half with single acks, the other with `multiple`."""
    milliseconds, queue = bench.scaled(4000, 1000), f"{prefix}-1"
    declare(bench, node.cluster, prefix, 2)
    filled = client(bench, node, "publish", queue, UNLIMITED, milliseconds, SIZE, UNCONFIRMED)
    half = bench.keep(f"{name}, publish", filled)["count"] // 2
    bench.keep(f"{name}, ack each", client(bench, node, "consume", queue, half, 1))
    bench.keep(f"{name}, ack many", client(bench, node, "consume", queue, half, 100))
    bench.keep(f"{name}, latency", client(bench, node, "publish", f"{prefix}-2", UNLIMITED, milliseconds // 2, SIZE, 1))


def measure_backlog(bench: Bench) -> None:
    count, added = bench.arguments.messages, {}
    for broker in queue_brokers(bench):
        with running_cluster(bench, broker) as cluster:
            sizes = [resident_megabytes(cluster)]
            # The second filling shows whether memory grows with the messages, or only a cache has filled.
            for _ in range(2 if broker == OURS else 1):
                client(bench, cluster.wait_ready(), "publish", "first-1", count, UNLIMITED, SIZE, UNCONFIRMED)
                time.sleep(2)
                sizes.append(resident_megabytes(cluster))
        bench.keep(f"{broker}, resident MB", sizes)
        added[broker] = [sizes[0], *(after - before for before, after in zip(sizes, sizes[1:]))]
    add_row(bench, "memory of the largest node at its start, MB", {name: mb[0] for name, mb in added.items()})
    add_row(bench, f"    more with a backlog of {count:,}, MB", {name: mb[1] for name, mb in added.items()}, most=50)
    add_row(bench, f"    more with another {count:,}, MB", {OURS: added[OURS][2]}, most=50)


def measure_queues(bench: Bench) -> None:
    steps = [step for step in (100, 1_000, 10_000, 30_000) if step < bench.arguments.queues]
    curves = {
        broker: costs_by_queues(bench, broker, [*steps, bench.arguments.queues]) for broker in queue_brokers(bench)
    }
    for count in sorted({count for curve in curves.values() for count in curve}):
        for number, (label, key) in enumerate(COSTS):
            add_row(
                bench,
                f"{count:,} queues: {label}" if number == 0 else f"    {label}",
                {broker: curve[count][key] for broker, curve in curves.items() if count in curve},
            )


def costs_by_queues(bench: Bench, broker, steps):
    """Costs by number of queues. The curve ends early when all declarations together have used the time limit."""
    curve, made, took, limit = {}, 0, 0.0, bench.arguments.limit
    with running_cluster(bench, broker) as cluster:
        for step in steps:
            result = declare(bench, cluster, f"many-{step}", step - made, limit - took)
            made, took = made + result["count"], took + result["seconds"]
            time.sleep(1)
            costs = {
                "queues": made,
                "created_s": took,
                "resident_mb": resident_megabytes(cluster),
                "idle_percent": idle_percent(cluster, bench.scaled(4, 1)),
                "restart_s": restart(bench, cluster, f"many-{step}-{result['count']}"),
            }
            curve[made] = bench.keep(f"{broker}, queues", costs)
            if made < step or took >= limit or isinstance(costs["restart_s"], str):
                break
    return curve


def restart(bench: Bench, cluster, queue):
    """Seconds from the start of all killed nodes until they are ready and `queue` has confirmed a message."""
    patience = 2 * bench.arguments.limit
    try:
        took = restart_seconds(cluster, patience)
    except ClusterError:
        cluster.fail_if_ended(cluster.nodes)
        return f"> {patience}"
    return took + client(bench, cluster.wait_ready(), "publish", queue, 1, UNLIMITED, SIZE, 1)["seconds"]


def measure_unacked(bench: Bench) -> None:
    count = max(2, int(bench.arguments.gigabytes * 1e9 / LARGE_SIZE))
    with running_cluster(bench, OURS) as cluster, ExitStack() as stack:
        leader, sizes = cluster.wait_ready(), [disk_megabytes(cluster)]
        holder = begin(bench, stack, "hold", leader.amqp_port, "first-1", count)
        publisher = begin(bench, stack, "publish", leader.amqp_port, "first-1", count, UNLIMITED, LARGE_SIZE, 200)
        while publisher.poll() is None and holder.poll() is None:
            sizes.append(disk_megabytes(cluster))
            time.sleep(0.5)
        if holder.poll() is not None or publisher.returncode != 0 or not (line := holder.stdout.readline()):
            raise ClusterError("a client of the section unacked has failed")
        # The leader looks for segments to empty every 15 s (ReplicationSettings.rewriteCheckInterval).
        for _ in range(bench.scaled(40, 4)):
            time.sleep(0.5)
            sizes.append(disk_megabytes(cluster))
        resident = resident_megabytes(cluster)
        holder.communicate()
        # The held message must still be there.
        client(bench, leader, "consume", "first-1", 1, 1)
    passed = bench.keep("unacked", {**json.loads(line), "disk_mb": [round(size) for size in sizes]})
    add_row(bench, f"{bench.arguments.gigabytes:g} GB pass a held message in, s", {OURS: passed["seconds"]})
    add_row(bench, "    disk of the largest node at the start, MB", {OURS: sizes[0]})
    add_row(bench, "    at most, MB", {OURS: max(sizes)})
    add_row(bench, "    at the end, MB", {OURS: sizes[-1]})
    add_row(bench, "    more than at the start, MB", {OURS: sizes[-1] - sizes[0]}, most=1000)
    add_row(bench, "    memory of the largest node at the end, MB", {OURS: resident})


def begin(bench: Bench, stack, *arguments):
    """Starts queues.c without waiting for it. It is killed when `stack` closes."""
    process = stack.enter_context(
        subprocess.Popen(
            [bench.directory / "queues", *map(str, arguments)], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )
    )
    stack.callback(process.kill)
    return process
