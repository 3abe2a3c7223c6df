"""Sections of cluster/bench that measure what state costs: groups and partitions, and a start without any state.

Memory is the resident memory of the largest node. A restart is measured after `kill -9` of all nodes, from their start
until all are ready.
"""

import json
import os
import struct
import subprocess
import time

from holdfast_cluster import remoting
from holdfast_cluster.bench.context import Bench, note
from holdfast_cluster.bench.threads import thread_nanoseconds
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.nodes import Cluster, Node
from holdfast_cluster.paths import default_root
from holdfast_cluster.ports import free_ports
from holdfast_cluster.processes import session
from holdfast_cluster.wire import (
    NO_ERROR,
    PRODUCE,
    Connection,
    WireError,
    batch,
    commit,
    committed,
    create_topic,
    create_topics,
    leader_port,
    produce_to_leader,
    string,
)

# Partitions of each topic in the section partitions.
PARTITIONS = 100
TICKS = os.sysconf("SC_CLK_TCK")


def resident_megabytes(cluster: Cluster) -> float:
    return max(node.resident_kilobytes() for node in cluster.running()) / 1024


def processor_seconds(node: Node) -> float:
    """Processor time of a node's process since its start, in user and system mode (proc(5), stat)."""
    with open(f"/proc/{node.pid}/stat") as stat:
        fields = stat.read().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / TICKS


def idle_percent(cluster: Cluster, seconds: float) -> float:
    """Processor time that the busiest node uses while no client is connected, in percent of one core."""
    before = {node.number: processor_seconds(node) for node in cluster.nodes}
    began = time.monotonic()
    time.sleep(seconds)
    elapsed = time.monotonic() - began
    return max(processor_seconds(node) - before[node.number] for node in cluster.nodes) / elapsed * 100


def restart_seconds(cluster: Cluster, patience: float = 300) -> float:
    cluster.kill_all()
    began = time.monotonic()
    for node in cluster.nodes:
        node.start()
    cluster.wait_ready(patience)
    return time.monotonic() - began


def write_everywhere(ports, names, partitions):
    """Writes a record of 100 bytes to every partition of `names`, with one Produce request (version 7)."""
    records = batch([b"x" * 100])
    row = struct.pack(">i", len(records)) + records
    rows = struct.pack(">i", partitions) + b"".join(struct.pack(">i", number) + row for number in range(partitions))
    body = struct.pack(">hhii", -1, -1, 60_000, len(names)) + b"".join(string(name) + rows for name in names)
    with Connection(leader_port(ports, names[0]), seconds=60) as connection:
        reader = connection.ask(PRODUCE, 7, body)

    def answers():
        reader.string()
        return [error for _, error, *_ in reader.array(lambda: reader.take("ihqqq"))]

    errors = [error for topic in reader.array(answers) for error in topic]
    if errors != [NO_ERROR] * (len(names) * partitions):
        raise WireError(f"writing to {len(names)} topics was answered with errors {sorted(set(errors))}")


def measure_groups(bench: Bench) -> None:
    groups, partitions, topic = bench.scaled(1000, 100), 100, "bench-offsets"
    with bench.new_cluster() as cluster:
        ports = [node.kafka_port for node in cluster.nodes]
        create_topic(ports, topic, 1)
        create_topics(ports, [f"{topic}-all"], partitions)
        before = resident_megabytes(cluster)
        began = time.monotonic()
        with Connection(leader_port(ports, topic)) as connection:
            for number in range(groups):
                commit(connection, f"group-{number}", f"{topic}-all", partitions, number)
        took, after = time.monotonic() - began, resident_megabytes(cluster)
        restart = restart_seconds(cluster)
        with Connection(leader_port(ports, topic)) as connection:
            for number in range(groups):
                found = committed(connection, f"group-{number}", f"{topic}-all", partitions)
                if found != {partition: number + partition for partition in range(partitions)}:
                    raise ClusterError(f"the offsets of group-{number} are not those committed: {found}")
        seen = {
            "groups": groups,
            "partitions": partitions,
            "before_mb": before,
            "after_mb": after,
            "restarted_mb": resident_megabytes(cluster),
            "commit_s": took,
            "restart_s": restart,
        }
        bench.raw["groups"] = seen
        note(f"  {json.dumps(seen)}")


def report_groups(bench: Bench) -> None:
    seen = bench.raw["groups"]
    added = seen["after_mb"] - seen["before_mb"]
    label = f"{seen['groups']:,} groups × {seen['partitions']} offsets"
    bench.row(f"{label}: memory added", f"{added:.0f} MB", "≤ 100 MB", added <= 100)
    bench.row("    kill -9 of all: all ready", f"{seen['restart_s']:.2f} s", "≤ 5 s", seen["restart_s"] <= 5)
    bench.row("    one group after the other, all committed in", f"{seen['commit_s']:.2f} s")


def measure_partitions(bench: Bench) -> None:
    with bench.new_cluster() as cluster:
        curve, made = [cost_of(bench, cluster, 0, 0.0)], 0
        for step in bench.scaled((1_000, 10_000, 30_000, 100_000), (1_000, 5_000)):
            curve.append(grow(bench, cluster, made, step // PARTITIONS))
            made = step // PARTITIONS
            note(f"  {json.dumps(curve[-1])}")
        bench.raw["partitions"] = curve


def grow(bench: Bench, cluster, made, wanted):
    """Creates topics until there are `wanted`, then writes to each new partition. Returns what both steps cost."""
    ports = [node.kafka_port for node in cluster.nodes]
    names = [f"many-{number}" for number in range(made, wanted)]
    requests = [names[at : at + 50] for at in range(0, len(names), 50)]
    began = time.monotonic()
    for some in requests:
        create_topics(ports, some, PARTITIONS)
    empty = cost_of(bench, cluster, wanted * PARTITIONS, time.monotonic() - began)
    began = time.monotonic()
    for some in requests:
        write_everywhere(ports, some, PARTITIONS)
    return {**empty, "filled": cost_of(bench, cluster, wanted * PARTITIONS, time.monotonic() - began)}


def cost_of(bench: Bench, cluster, partitions, took):
    resident, idle = resident_megabytes(cluster), idle_percent(cluster, bench.scaled(20, 3))
    return {
        "partitions": partitions,
        "took_s": took,
        "resident_mb": resident,
        "idle_percent": idle,
        "restart_s": restart_seconds(cluster),
        "restarted_mb": resident_megabytes(cluster),
    }


def report_partitions(bench: Bench) -> None:
    for seen in bench.raw["partitions"]:
        for which, kind in ((seen, "made"), (seen.get("filled"), "a record in each, written")):
            if which is not None:
                bench.row(
                    f"{which['partitions']:,} partitions, {kind} in {which['took_s']:.2f} s",
                    f"{which['resident_mb']:.0f} MB, idle {which['idle_percent']:.1f} % of a core, all ready "
                    f"in {which['restart_s']:.2f} s",
                )


def measure_dev(bench: Bench) -> None:
    for _ in range(bench.arguments.runs):
        ports = free_ports(bench.arguments.port_offset)
        port = {kind: ports.of(kind, 1) for kind in ("kafka", "amqp", "rocketmq", "admin")}
        command = [bench.binary, "dev", *(f"--{kind}-listen=127.0.0.1:{number}" for kind, number in port.items())]
        began = time.monotonic()
        with session(command, stdout=subprocess.PIPE, env={"TMPDIR": default_root()}) as node:
            if b"is ready" not in node.stdout.readline():
                raise ClusterError("holdfast dev did not start")
            ready = time.monotonic() - began
            create_topic([port["kafka"]], "first", 1)
            if produce_to_leader([port["kafka"]], "first", 0, batch([b"hello"]))[0] != NO_ERROR:
                raise ClusterError("holdfast dev refused a Kafka record")
            bench.run("queues", "declare", port["amqp"], "second", 1, 10_000)
            bench.run("queues", "publish", port["amqp"], "second-1", 1, 10_000, 100, 1)
            with remoting.Connection(port["rocketmq"]) as connection:
                connection.send("third", b"hello").ok()
            bench.raw.setdefault("dev", []).append({"ready_s": ready, "stored_s": time.monotonic() - began})


def report_dev(bench: Bench) -> None:
    seen = bench.median("dev", "stored_s")
    bench.row(
        "from the start to a message of each protocol", f"{seen['stored_s']:.2f} s", "≤ 1 s", seen["stored_s"] <= 1
    )
    bench.row("    until it prints its addresses", f"{seen['ready_s']:.2f} s")


def processor_nanoseconds(node: Node) -> int:
    return thread_nanoseconds(node.pid).total()
