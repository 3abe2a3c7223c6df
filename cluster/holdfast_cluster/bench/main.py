"""cluster/bench: measures the speed of a three-node cluster and, in the same run, of its floor."""

import argparse
import json
import os
import platform
import shutil
import subprocess
import sys
import threading
import time
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from holdfast_cluster.bench import logins
from holdfast_cluster.bench.against import Against
from holdfast_cluster.bench.bucket import Bucket
from holdfast_cluster.bench.comparison import HEADING, compare
from holdfast_cluster.bench.costs import Costs, resident_megabytes
from holdfast_cluster.bench.dedup import Dedup
from holdfast_cluster.bench.delayed import Delayed
from holdfast_cluster.bench.end_to_end import EndToEnd
from holdfast_cluster.bench.fan_out import FanOut
from holdfast_cluster.bench.fetch_sessions import FetchSessions
from holdfast_cluster.bench.leader_cost import LeaderCost
from holdfast_cluster.bench.limits import Limits
from holdfast_cluster.bench.link_order import LinkOrder
from holdfast_cluster.bench.long_log import Backup, LongLog
from holdfast_cluster.bench.mixed import Mixed
from holdfast_cluster.bench.neighbours import Neighbours
from holdfast_cluster.bench.open_pages import OpenPages
from holdfast_cluster.bench.options import parse
from holdfast_cluster.bench.outage import Outage
from holdfast_cluster.bench.peers.swift_client import SwiftClient
from holdfast_cluster.bench.policies import Policies
from holdfast_cluster.bench.priorities import Priorities
from holdfast_cluster.bench.readme import Readme
from holdfast_cluster.bench.remedies import Remedies
from holdfast_cluster.bench.rocketmq import RocketMQ
from holdfast_cluster.bench.sections import SECTIONS, method, needed_gigabytes
from holdfast_cluster.bench.share_groups import ShareGroups
from holdfast_cluster.bench.slowed_disks import Shards
from holdfast_cluster.bench.tiering import Tiering
from holdfast_cluster.bench.tls import TLS
from holdfast_cluster.certificates import SASL
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.nodes import ephemeral_cluster
from holdfast_cluster.paths import default_root, require_binary
from holdfast_cluster.processes import lock, running_as
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import WireError, create_topic, leader_port

# Options of each program. PROTOCOL-load is compiled from load.c.
PROGRAMS = {
    "floor.c": [],
    "transaction.c": [],
    "crowd.c": [],
    "share.c": [],
    "slow_clock.c": ["-shared", "-fPIC"],
    "slow_disk.c": ["-shared", "-fPIC"],
    "queues.c": [],
    "priorities.c": [],
    "producer.c": ["-lrdkafka"],
    "consumer.c": ["-lrdkafka"],
    **{f"{name}-load.c": [f"-D{name.upper()}"] for name in ("kafka", "amqp", "nats")},
    "rocketmq-load.c": ["-DROCKETMQ", "-lcrypto"],
}
TOPIC = "bench"


@dataclass
class Row:
    """One line of the table. `met` is None without a target; `ratio` is ours divided by the floor."""

    section: str
    figure: str
    ours: str
    target: str = ""
    met: bool | None = None
    floor: str = ""
    ratio: float | None = None


def note(words):
    print(words, file=sys.stderr, flush=True)


def compile_programs(directory):
    directory.mkdir(parents=True, exist_ok=True)
    sources = Path(__file__).parent
    for name, options in PROGRAMS.items():
        command = [
            "gcc",
            "-std=gnu11",
            "-O2",
            "-Wall",
            "-Wextra",
            "-o",
            str(directory / Path(name).stem),
            str(sources / ("load/load.c" if name.endswith("-load.c") else name)),
            *options,
        ]
        done = subprocess.run(command, capture_output=True, text=True)
        if done.returncode != 0:
            raise ClusterError(f"{' '.join(command)} failed:\n{done.stderr}")


class Bench(
    Backup,
    Bucket,
    Costs,
    Dedup,
    Delayed,
    EndToEnd,
    FanOut,
    FetchSessions,
    LeaderCost,
    Limits,
    LinkOrder,
    LongLog,
    Mixed,
    Neighbours,
    OpenPages,
    Outage,
    Policies,
    Priorities,
    Readme,
    Remedies,
    RocketMQ,
    Shards,
    ShareGroups,
    SwiftClient,
    Tiering,
    TLS,
):
    def __init__(self, arguments, binary=None):
        self.arguments = arguments
        self.directory = default_root() / "bench-programs"
        self.rows = []
        self.raw = {}
        self.section = None
        self.cluster = None
        self.binary = binary or require_binary()
        self.note = note
        # The load clients use the Kafka port that is `kafka_offset` above a node's plain one.
        self.kafka_offset = SASL if arguments.logins else 0
        self.login_variables = logins.VARIABLES if arguments.logins else {}
        self.login_settings = logins.LIBRDKAFKA_SETTINGS if arguments.logins else ()

    def row(self, *values):
        self.rows.append(Row(self.section, *values))

    @property
    def ports(self):
        return [node.kafka_port for node in self.cluster.nodes]

    @property
    def bootstrap(self):
        """Kafka addresses for the load clients."""
        return ",".join(f"{node.host}:{node.kafka_port + self.kafka_offset}" for node in self.cluster.nodes)

    @property
    def quick(self):
        return self.arguments.quick

    def scaled(self, full, quick):
        return quick if self.quick else full

    def run(self, program, *arguments, variables=None):
        """Runs one of the C programs and returns the JSON that it prints."""
        command = [str(self.directory / program), *map(str, arguments)]
        done = subprocess.run(
            command, stdout=subprocess.PIPE, text=True, env=os.environ | self.login_variables | (variables or {})
        )
        if done.returncode != 0:
            raise ClusterError(f"{' '.join(command)} failed (exit {done.returncode})")
        return json.loads(done.stdout)

    def record(self, series, program, *arguments):
        """Runs a program against `cluster`, and adds its result to `raw[series]`."""
        before = self.written_bytes()
        result = self.run(program, *arguments)
        if "sent_bytes" in result:
            written = (self.written_bytes() - before) / len(self.cluster.nodes)
            result["written_per_byte"] = round(written / result["sent_bytes"], 3)
        self.raw.setdefault(series, []).append(result)
        note(f"  run {len(self.raw[series])} of {self.arguments.runs}: {json.dumps(result)}")

    def record_runs(self, series, program, *arguments):
        for _ in range(self.arguments.runs):
            self.record(series, program, *arguments)

    def median(self, series, key):
        """Result of the run whose `key` is the median."""
        return sorted(self.raw[series], key=lambda result: result[key])[len(self.raw[series]) // 2]

    def written_bytes(self):
        return sum(node.written_bytes() for node in self.cluster.running())

    def own_cluster(self, suffix="", **options):
        """Starts a cluster in the folder of the current section. It replaces an earlier one with the same `suffix`."""
        return ephemeral_cluster(f"bench-{self.section}{suffix}", self.arguments.port_offset, self.binary, **options)

    def discard(self, cluster):
        if self.arguments.keep:
            cluster.kill_all()
        else:
            cluster.delete()

    @contextmanager
    def new_topic(self, partitions=1):
        """Sets `cluster` to a new cluster that has `TOPIC`. Yields the host and port of its leader, and `TOPIC`."""
        self.cluster = self.own_cluster(serve_options=logins.SERVE_OPTIONS if self.arguments.logins else ())
        try:
            if self.arguments.logins:
                logins.add_user(self.cluster)
            create_topic(self.ports, TOPIC, partitions)
            yield "127.0.0.1", leader_port(self.ports, TOPIC) + self.kafka_offset, TOPIC
        finally:
            self.discard(self.cluster)

    def fill_topic(self, count):
        note(f"  writing {count:,} records of 1 KB")
        return self.run("producer", self.bootstrap, TOPIC, count, 1024, *self.login_settings)

    def measure_floor(self, kind, milliseconds):
        """Runs floor.c, which has the kinds `ack` and `bulk`. Returns its result."""
        self.keep(f"floor-{kind}", self.run("floor", default_root(), kind, milliseconds))
        return self.raw[f"floor-{kind}"][-1]

    def section_latency(self):
        with self.new_topic() as target:
            for _ in range(self.arguments.runs):
                self.record("latency", "kafka-load", *target, 1024, f"count={self.scaled(20000, 2000)}")
                ours, floor = self.raw["latency"][-1], self.measure_floor("ack", self.scaled(3000, 700))
                ours["times_floor"] = ours["median_us"] / floor["median_us"]

    def row_latency(self):
        seen, floor = (self.median(series, "median_us") for series in ("latency", "floor-ack"))
        ratio = self.median("latency", "times_floor")["times_floor"]
        self.row(
            "1 KB, one in flight: median",
            f"{seen['median_us']:.0f} µs",
            "≤ 1.5 × floor",
            ratio <= 1.5,
            f"{floor['median_us']:.0f} µs",
            ratio,
        )
        self.row("    99th percentile", f"{seen['p99_us']:.0f} µs", "", None, f"{floor['p99_us']:.0f} µs")

    def section_throughput(self):
        for size in (1024, 100):
            # Each run has its own cluster, because a run with 1 KB takes 3 GB of disk.
            for _ in range(self.arguments.runs):
                with self.new_topic():
                    self.record(
                        f"throughput-{size}",
                        "producer",
                        self.bootstrap,
                        TOPIC,
                        self.scaled(1_000_000, 100_000),
                        size,
                        *self.login_settings,
                    )
                if size == 1024 and not self.arguments.beside:
                    self.measure_floor("bulk", self.scaled(3000, 700))

    def row_throughput(self):
        floor, seen = self.median("floor-bulk", "mb_per_s")["mb_per_s"], self.median("throughput-1024", "records_per_s")
        large, small = seen["mb_per_s"], self.median("throughput-100", "records_per_s")["records_per_s"]
        self.row(
            "librdkafka producer, 1 KB",
            f"{large:.0f} MB/s",
            "≥ 180 MB/s",
            large >= 180,
            f"{floor:.0f} MB/s",
            large / floor,
        )
        self.row_written("throughput-1024")
        self.row(
            "librdkafka producer, 100 bytes",
            f"{small:,.0f} records/s",
            "≥ 1,000,000 records/s",
            small >= 1_000_000,
            f"{floor:.0f} MB/s",
            small * 100 / 1e6 / floor,
        )

    def row_written(self, series):
        # The first run on a cluster also pays for the files that the nodes prepare, so this figure has its own median.
        written = self.median(series, "written_per_byte")["written_per_byte"]
        self.row("    written to disk per byte produced, each node", f"{written:.2f}", "≤ 1.2", written <= 1.2)

    def section_pipeline(self):
        for size, count in ((100, self.scaled(1_000_000, 100_000)), (1024, self.scaled(500_000, 50_000))):
            with self.new_topic() as target:
                self.record_runs(f"pipeline-{size}", "kafka-load", *target, size, f"count={count}", "window=1000")

    def row_pipeline(self):
        for size, label, target in ((100, "100 bytes", 150_000), (1024, "1 KB", 90_000)):
            ours = self.median(f"pipeline-{size}", "records_per_s")["records_per_s"]
            self.row(f"{label}, 1,000 in flight", f"{ours:,.0f} acks/s", f"≥ {target:,} acks/s", ours >= target)
            self.row_written(f"pipeline-{size}")

    def section_consumer(self):
        count = self.scaled(2_000_000, 200_000)
        with self.new_topic():
            self.fill_topic(count)
            self.record_runs("consumer", "consumer", self.bootstrap, TOPIC, count, *self.login_settings)

    def row_consumer(self):
        ours = self.median("consumer", "mb_per_s")["mb_per_s"]
        self.row("librdkafka consumer, 1 KB", f"{ours:,.0f} MB/s", "≥ 1,200 MB/s", ours >= 1200)

    def section_memory(self):
        sizes, done = [], threading.Event()

        def sample():
            while not done.wait(0.1):
                sizes.append(resident_megabytes(self.cluster))

        with self.new_topic():
            sizes.append(resident_megabytes(self.cluster))
            sampler = threading.Thread(target=sample, daemon=True)
            sampler.start()
            try:
                written = self.fill_topic(int(self.arguments.gigabytes * 1e9 / 1024))
            finally:
                done.set()
                sampler.join()
            sizes.append(resident_megabytes(self.cluster))
        self.raw["memory"] = {**written, "idle_mb": sizes[0], "after_mb": sizes[-1], "peak_mb": max(sizes)}
        note(f"  {json.dumps(self.raw['memory'])}")

    def row_memory(self):
        idle, after, peak = (self.raw["memory"][f"{key}_mb"] for key in ("idle", "after", "peak"))
        self.row("resident, idle, largest node", f"{idle:.0f} MB", "≤ 40 MB", idle <= 40)
        self.row(
            f"resident after {self.arguments.gigabytes:g} GB, largest node", f"{after:.0f} MB", "≤ 400 MB", after <= 400
        )
        self.row("    largest seen while writing", f"{peak:.0f} MB")

    def section_transactions(self):
        with self.new_topic(partitions=5) as target:
            self.record_runs("transactions", "transaction", *target, 1024, self.scaled(3000, 500))

    def row_transactions(self):
        seen = self.median("transactions", "transaction_us")
        one, same, whole, commit = (seen[f"{key}_us"] for key in ("produce", "same_records", "transaction", "commit"))
        self.row(
            "100 records over 5 partitions: the commit",
            f"{commit:.0f} µs",
            f"≤ {3 * one:.0f} µs (3 × one acks=all)",
            commit <= 3 * one,
            f"{one:.0f} µs",
            commit / one,
        )
        self.row(
            "    the whole transaction, 3 requests",
            f"{whole:.0f} µs",
            f"≤ {3 * same:.0f} µs (3 × the records alone)",
            whole <= 3 * same,
            f"{same:.0f} µs",
            whole / same,
        )
        parts = f"add {seen['add_us']:.0f}, produce {seen['write_us']:.0f}, end {commit:.0f} µs"
        self.row(f"    of it: {parts}", f"{whole:.0f} µs", "", None, f"{one:.0f} µs", whole / one)

    def section_restart(self):
        seen = self.raw["restart"] = {"records": int(self.arguments.gigabytes * 1e9 / 1024)}
        with self.new_topic():
            self.fill_topic(seen["records"])
            self.cluster.kill_all()
            began, nodes = time.monotonic(), self.cluster.nodes
            for node in nodes:
                node.start()
            wait_until(lambda: sum(node.ready() for node in nodes) > len(nodes) // 2, 120, "a majority to be ready")
            seen["majority_s"] = time.monotonic() - began
            self.cluster.wait_ready(120)
            seen["all_s"] = time.monotonic() - began

    def row_restart(self):
        seen = self.raw["restart"]
        self.row(
            f"kill -9 of all, {seen['records']:,} records: all ready",
            f"{seen['all_s']:.2f} s",
            "≤ 5 s per 1,000,000",
            seen["all_s"] <= 5 * max(1, seen["records"] / 1_000_000),
        )
        self.row("    a majority ready", f"{seen['majority_s']:.2f} s")

    def play(self, owner, names):
        """Runs the sections `names`. `owner` has their methods."""
        for name in names:
            self.section = name
            note(f"\n{name}: {SECTIONS[name].summary}")
            method(owner, "section", name)()

    def measure(self):
        self.play(self, self.arguments.sections)
        for name in self.arguments.sections:
            self.section = name
            method(self, "row", name)()

    def print_table(self):
        print(
            f"\n{os.cpu_count()} cores, {platform.system()} {platform.release()}, three nodes on this machine, "
            f"quorum fsync; median of {self.arguments.runs} runs"
            + (", --quick: short runs" if self.quick else "")
            + (", with logins" if self.arguments.logins else "")
        )
        print_aligned(
            [("section", "figure", "ours", "target", "met", "floor", "ratio")]
            + [
                (
                    row.section,
                    row.figure,
                    row.ours,
                    row.target,
                    {True: "yes", False: "NO", None: ""}[row.met],
                    row.floor,
                    "" if row.ratio is None else f"{row.ratio:.2f}",
                )
                for row in self.rows
            ]
        )

    def save(self):
        path = default_root() / "bench-results.json"
        saved = {"raw": self.raw, "rows": [vars(row) for row in self.rows]}
        path.write_text(json.dumps(saved, indent=2, ensure_ascii=False) + "\n")
        print(f"\nEvery run: {path}")


def print_aligned(lines):
    widths = [max(map(len, column)) for column in zip(*lines)]
    print()
    for line in lines:
        print("  ".join(cell.ljust(width) for cell, width in zip(line, widths)).rstrip())


def print_beside(arguments, binary):
    """Compares `binary` with the program of --beside. After a failure or Ctrl-C, prints the sections that are done."""

    def measure_once(build, name):
        bench = Bench(argparse.Namespace(**{**vars(arguments), "runs": 1}), build)
        bench.play(bench, [name])
        return bench.raw

    lines = [HEADING]
    try:
        for line in compare((arguments.beside, binary), arguments, measure_once, note):
            lines.append(line)
    finally:
        print_aligned(lines)


def check_disk(arguments):
    """Raises ClusterError if the disk has no room for the chosen sections."""
    needed = needed_gigabytes(arguments)
    default_root().mkdir(parents=True, exist_ok=True)
    free = shutil.disk_usage(default_root()).free / 1e9
    if free < needed:
        raise ClusterError(
            f"about {needed:.1f} GB are needed in {default_root()}, but only {free:.1f} GB are free; "
            "write less with --sections, --gigabytes, --entries, --runs or --quick"
        )


def main():
    arguments = parse(sys.argv[1:])
    if os.environ.get("CLUSTER_ONLY_CHECK"):
        return 0
    check_disk(arguments)
    with lock(default_root() / "bench"):
        bench = Bench(arguments)
        compile_programs(bench.directory)
        if arguments.beside:
            print_beside(arguments, bench.binary)
            return 0
        if arguments.readme:
            bench.print_main_figures()
        elif arguments.link_order:
            bench.write_link_order()
        elif arguments.against:
            against = Against(bench)
            bench.play(against, arguments.sections)
            for table in against.tables:
                if len(table) > 1:
                    print_aligned(table)
        else:
            bench.measure()
            bench.print_table()
    bench.save()
    return 0


if __name__ == "__main__":
    with running_as("cluster/bench", WireError):
        sys.exit(main())
