"""Section neighbours of cluster/bench: what a producer notices of bad neighbours and of the leader's slow disk.

The producer has one record of 1 KB in flight. Each disturbance is compared with the calm times before and after it.
"""

import json
import statistics
import subprocess
import time
from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from holdfast_cluster.bench.context import Bench, note
from holdfast_cluster.bench.costs import resident_megabytes
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults.spaces import die_with_parent
from holdfast_cluster.faults.storage import why_no_strace
from holdfast_cluster.nodes import Cluster, Node
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import (
    NO_ERROR,
    PRODUCE,
    RETRIABLE,
    Connection,
    WireError,
    batch,
    create_topic,
    leader_port,
    produce_body,
    read_produce,
)

TOPIC, IDLE_TOPIC = "bench-neighbour", "bench-idle"
CONNECTIONS, PARTITIONS = 1000, 100
SYNC_DELAY_MILLISECONDS = 200


def produce_for(cluster: Cluster, seconds: float) -> dict[str, float]:
    """Produces for `seconds` and follows the leader. The latency of a record includes its retries."""
    ports, body = [node.kafka_port for node in cluster.nodes], produce_body(TOPIC, 0, batch([bytes(1024)]))
    connection = Connection(leader_port(ports, TOPIC))
    samples, memory, retries, end = [], 0, 0, time.monotonic() + seconds
    while (began := time.monotonic()) < end:
        while (error := read_produce(connection.ask(PRODUCE, 7, body))[0]) != NO_ERROR:
            if error not in RETRIABLE or time.monotonic() > began + 20:
                raise WireError(f"Produce was answered with error {error}")
            retries += 1
            connection.close()
            connection = Connection(leader_port(ports, TOPIC))
        samples.append(round((time.monotonic() - began) * 1e6))
        if len(samples) % 1000 == 1:
            memory = max(memory, resident_megabytes(cluster))
    connection.close()
    samples.sort()
    return {
        "records_per_s": round(len(samples) / seconds, 1),
        "median_us": samples[len(samples) // 2],
        "p99_us": samples[len(samples) * 99 // 100],
        "worst_us": samples[-1],
        "retries": retries,
        "resident_mb": round(max(memory, resident_megabytes(cluster))),
    }


def leader_of(cluster: Cluster) -> Node:
    return wait_until(cluster.leader, 20, "a leader")


@contextmanager
def crowd(program, cluster, *consumed):
    """Runs crowd.c against the leader. Yields a dictionary that gets the program's figures at the end."""
    command = list(map(str, (program, "127.0.0.1", leader_of(cluster).kafka_port, CONNECTIONS, *consumed)))
    figures = {}
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        process.stdout.readline()
        yield figures
        output, _ = process.communicate()
    if process.returncode != 0:
        raise ClusterError(f"{' '.join(command)} failed (exit {process.returncode})")
    figures.update(json.loads(output))


@contextmanager
def slow_disk(cluster: Cluster) -> Generator[dict[str, Any]]:
    """Delays the syncs of the node that leads now. Only its log writer is traced, so other threads keep their speed."""
    node, figures = leader_of(cluster), {}
    writer = next(
        task for task in Path(f"/proc/{node.pid}/task").iterdir() if (task / "comm").read_text() == "log-writer\n"
    )
    command = [
        "strace",
        "-qq",
        "-o",
        "/dev/null",
        "-e",
        "trace=fdatasync",
        "-p",
        writer.name,
        "-e",
        f"inject=fdatasync:delay_exit={SYNC_DELAY_MILLISECONDS * 1000}",
    ]
    with subprocess.Popen(command, preexec_fn=die_with_parent) as tracer:
        try:
            wait_until(lambda: f"TracerPid:\t{tracer.pid}\n" in (writer / "status").read_text(), 10, "strace to attach")
            yield figures
            figures["handed_over"] = leader_of(cluster) is not node
        finally:
            tracer.kill()


def measure_neighbours(bench: Bench) -> None:
    cluster, program = bench.own_cluster(), bench.directory / "crowd"
    disturbances = {
        f"{CONNECTIONS:,} silent connections": crowd(program, cluster),
        f"{CONNECTIONS:,} idle consumers": crowd(program, cluster, IDLE_TOPIC, PARTITIONS),
    }
    if reason := why_no_strace():
        note(f"  the slow disk is not measured: {reason}")
    else:
        disturbances[f"leader's syncs {SYNC_DELAY_MILLISECONDS} ms slower"] = slow_disk(cluster)
    try:
        ports = [node.kafka_port for node in cluster.nodes]
        create_topic(ports, TOPIC, 1)
        create_topic(ports, IDLE_TOPIC, PARTITIONS)
        # Fill the nodes' caches first, or their growth would count as the cost of a disturbance.
        bench.run(
            "kafka-load",
            "127.0.0.1",
            leader_port(ports, TOPIC),
            TOPIC,
            1024,
            f"count={bench.scaled(80_000, 2000)}",
            "window=1000",
        )
        bench.raw["neighbours"] = {}
        before = produce_for(cluster, bench.scaled(8, 1))
        for name, disturbance in disturbances.items():
            with disturbance as figures:
                # The node closes silent connections after 10 s. A full run includes that moment.
                figures.update(produce_for(cluster, bench.scaled(15, 2)))
            after = produce_for(cluster, bench.scaled(8, 1))
            bench.raw["neighbours"][name] = {"with": figures, "without": [before, after]}
            note(f"  {name}: {json.dumps(bench.raw['neighbours'][name])}")
            before = after
    finally:
        bench.discard(cluster)


def report_neighbours(bench: Bench) -> None:
    for name, seen in bench.raw["neighbours"].items():
        ours, calm = seen["with"], seen["without"]
        usual = statistics.mean(result["p99_us"] for result in calm)
        bench.row(
            f"{name}: 99th percentile",
            f"{ours['p99_us']} µs",
            "≤ 2 × without",
            ours["p99_us"] <= 2 * usual,
            f"{usual:.0f} µs",
            ours["p99_us"] / usual,
        )
        for label, key, unit in (
            ("slowest record", "worst_us", "µs"),
            ("records written", "records_per_s", "/s"),
            ("resident, largest node", "resident_mb", "MB"),
        ):
            bench.row(
                f"    {label}", f"{ours[key]:,} {unit}", "", None, f"{calm[0][key]:,} {unit}", ours[key] / calm[0][key]
            )
