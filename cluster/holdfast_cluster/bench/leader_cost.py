"""Sections of cluster/bench that measure what one request costs the leader: time of its loop, and instructions."""

import json
import os
import struct
import subprocess
import time
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from typing import Any

from holdfast_cluster.bench.context import TOPIC, Bench
from holdfast_cluster.bench.mixed import metric
from holdfast_cluster.bench.peers.brokers import PROTOCOLS, declare_queue
from holdfast_cluster.bench.threads import LOOP, thread_nanoseconds
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.nodes import Node
from holdfast_cluster.paths import default_root
from holdfast_cluster.wire import create_topic

# Node 1 is about 50 times slower under callgrind. It calls the first election, and the others never call one.
COUNTED_ELECTION_MS, OTHER_ELECTION_MS, HEARTBEAT_MS = 2000, 60_000, 600


class CountedNode(Node):
    """A node of the section `instructions`. Node 1 runs under callgrind, and leads. See also slow_clock.c."""

    @property
    def is_counted(self):
        return self.number == 1

    @property
    def clock_file(self):
        return self.cluster.directory / "slow-from"

    def format(self):
        self.clock_file.write_bytes(bytes(8))
        super().format()

    def slow_all_clocks(self):
        with self.clock_file.open("r+b") as file:
            file.write(struct.pack("q", time.monotonic_ns()))

    def serve_command(self):
        election = COUNTED_ELECTION_MS if self.number == 1 else OTHER_ELECTION_MS
        return [
            "env",
            f"LD_PRELOAD={default_root() / 'bench-programs' / 'slow_clock'}",
            f"BENCH_SLOW_FROM={self.clock_file}",
            *(self.callgrind_command() if self.is_counted else ()),
            *super().serve_command(),
            f"--election-ms={election}",
            f"--heartbeat-ms={HEARTBEAT_MS}",
        ]

    def callgrind_command(self):
        return [
            "valgrind",
            "--tool=callgrind",
            "--instr-atstart=no",
            "--separate-threads=yes",
            "--collect-systime=yes",
            "--compress-strings=no",
            f"--callgrind-out-file={self.directory / 'callgrind'}",
            f"--vgdb-prefix={self.directory / 'vgdb'}",
        ]

    def tell_callgrind(self, *words):
        done = subprocess.run(
            ["vgdb", f"--vgdb-prefix={self.directory / 'vgdb'}", f"--pid={self.pid}", *words],
            capture_output=True,
            text=True,
        )
        if done.returncode != 0:
            raise ClusterError(f"vgdb {' '.join(words)} failed: {done.stderr.strip()}")

    def profiles(self):
        """The files of callgrind's first dump, one for each thread. The loop's thread is first."""
        return sorted(self.directory.glob("callgrind.1-*"))


def read_profile(lines: Iterable[str]) -> tuple[int, Counter[str]]:
    """Returns the instructions in a file of callgrind, and its system calls by the function that made them."""
    instructions, calls, function, is_call = 0, Counter(), None, False
    for line in lines:
        if line.startswith("fn="):
            function = line[3:].strip()
        # The line after `calls=` repeats the costs of the called function.
        elif line[0] in "0123456789+-*" and not is_call:
            _, own, system, *_ = *line.split(), 0, 0
            instructions += int(own)
            calls[function] += int(system)
        is_call = line.startswith("calls=")
    # Reading the clock is a system call only under callgrind.
    return instructions, Counter(
        {name: count for name, count in calls.items() if count and not name.startswith("clock_gettime")}
    )


def loop_nanoseconds(node):
    return thread_nanoseconds(node.pid)[LOOP]


def turns_and_entries(node):
    return metric(node, "loop_turn_seconds_count"), metric(node, "proposed_entries_total")


def load_target(bench: Bench, protocol: str, node: Node, name: str = TOPIC) -> tuple[str, int, str]:
    """Host, port and name for a load of `protocol` at `node`. The topic `name` must exist; a queue is declared."""
    if protocol == "amqp":
        return *declare_queue(bench, node, f"{name}-1"), f"{name}-1"
    port = node.kafka_port + bench.kafka_offset if protocol == "kafka" else node.rocketmq_port
    return node.host, port, name


def observed_load(
    bench: Bench, protocol: str, node: Node, options: Sequence[str], before: Callable[[], Any], after: Callable[[], Any]
) -> tuple[dict[str, Any], Any, Any]:
    """Sends messages of 1 KB to `node`. Calls `before` after the warm-up, and `after` before the connections close.

    Returns the result of the load generator, and what the two functions returned.
    """
    command = [bench.directory / f"{protocol}-load", *load_target(bench, protocol, node), 1024, *options, "pause=1"]
    with subprocess.Popen(
        list(map(str, command)),
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        env=os.environ | bench.login_variables,
    ) as load:

        def next_line():
            if line := load.stdout.readline():
                return line
            raise ClusterError(f"{' '.join(load.args)} failed (exit {load.wait()})")

        try:
            next_line()
            first = before()
            print(file=load.stdin, flush=True)
            return json.loads(next_line()), first, after()
        finally:
            load.kill()


def measure_connections(bench: Bench) -> None:
    options = f"count={bench.scaled(100_000, 20_000)}", "connections=200"
    with bench.new_topic():
        for protocol in list(PROTOCOLS) * bench.arguments.runs:
            leader = bench.cluster.wait_ready()
            result, before, after = observed_load(
                bench, protocol, leader, options, lambda: loop_nanoseconds(leader), lambda: loop_nanoseconds(leader)
            )
            loop = round((after - before) / 1000 / result["records"], 1)
            bench.keep(f"connections-{protocol}", {**result, "loop_us": loop})


def report_connections(bench: Bench) -> None:
    for protocol, title in PROTOCOLS.items():
        rate, loop = (bench.median(f"connections-{protocol}", key)[key] for key in ("records_per_s", "loop_us"))
        bench.row(f"{title}, 1 KB, 200 connections", f"{rate:,.0f} acks/s")
        bench.row("    the leader's loop, for a request", f"{loop:.1f} µs")


def count_instructions(bench: Bench, protocol, connections, requests):
    """Counts the work of the leader of `cluster` for one request. The cluster has `CountedNode`s, and is new."""
    leader = bench.cluster.node(1)
    assert isinstance(leader, CountedNode)
    create_topic([leader.kafka_port], TOPIC, 1)

    def start():
        counts = turns_and_entries(leader)
        leader.slow_all_clocks()
        leader.tell_callgrind("instrumentation", "on")
        return counts

    def stop():
        leader.tell_callgrind("dump")
        return turns_and_entries(leader)

    _, before, after = observed_load(
        bench, protocol, leader, (f"count={requests}", f"connections={connections}"), start, stop
    )
    threads = [read_profile(path.read_text(errors="replace").splitlines(True)) for path in leader.profiles()]
    calls = sum((calls for _, calls in threads), Counter())
    return {
        "instructions": round(sum(count for count, _ in threads) / requests),
        "loop_instructions": round(threads[0][0] / requests),
        "system_calls": round(calls.total() / requests, 2),
        "loop_system_calls": round(threads[0][1].total() / requests, 2),
        "requests_per_turn": round(requests / (after[0] - before[0]), 2),
        "requests_per_entry": round(requests / (after[1] - before[1]), 2),
        "calls": {name: round(count / requests, 3) for name, count in calls.most_common(10)},
    }


def measure_instructions(bench: Bench) -> None:
    for protocol in list(PROTOCOLS) * bench.arguments.runs:
        with bench.new_cluster(node_type=CountedNode):
            bench.keep(f"instructions-{protocol}", count_instructions(bench, protocol, 200, bench.scaled(10_000, 4000)))


def report_instructions(bench: Bench) -> None:
    for protocol, title in PROTOCOLS.items():
        seen = bench.median(f"instructions-{protocol}", "instructions")
        bench.row(f"{title}, 1 KB, 200 connections: instructions of the leader", f"{seen['instructions']:,} a request")
        bench.row("    in its loop", f"{seen['loop_instructions']:,} a request")
        bench.row("    system calls", f"{seen['system_calls']:.2f} a request")
        bench.row(
            "    requests in a turn; in a log entry",
            f"{seen['requests_per_turn']:.0f}; {seen['requests_per_entry']:.0f}",
        )
