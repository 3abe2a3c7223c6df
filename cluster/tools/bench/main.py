"""cluster/bench: measures the speed of a three-node cluster and, in the same run, of the bare disk."""

import argparse
import json
import os
import platform
import shutil
import statistics
import subprocess
import sys
import threading
import time
from dataclasses import dataclass
from pathlib import Path

from arguments import positive as at_least_one, whole
from bench.against import QUEUE_SECTIONS, Against
from bench.comparison import FIGURES, compare
from bench.costs import Costs
from bench.long_log import ENTRY_BYTES, LongLog
from bench.neighbours import Neighbours
from bench.open_pages import OpenPages
from bench.outage import Outage
from nodes import ClusterError, default_root, ephemeral_cluster, lock, require_binary, running_as, wait_until
from wire import WireError, create_topic, leader_port

PROGRAMS = {"floor.c": ["-pthread"], "latency.c": [], "pipeline.c": [], "transaction.c": [], "crowd.c": [],
            "queues.c": [], "producer.c": ["-lrdkafka"], "consumer.c": ["-lrdkafka"]}
SECTIONS = {
    "a": "one 1 KB record in flight: latency",
    "b": "librdkafka producer: throughput with records of 1 KB and of 100 bytes",
    "c": "one record of 100 bytes or 1 KB per request, 1,000 requests in flight on one connection",
    "f": "(a) and (c) with 100 bytes for a topic with holdfast.flush=async, which acknowledges from memory",
    "d": "librdkafka consumer: throughput from the start of a topic",
    "e": "resident memory: idle, and after many records were written",
    "t": "a transaction of 100 records in 5 partitions: latency, compared with single records",
    "r": "restart after kill -9 of all nodes: time until ready",
    "g": "committed offsets of 1,000 groups on 100 partitions each: memory and restart",
    "p": "1,000 to 100,000 partitions: memory, idle processor time, creation and restart",
    "n": "a producer beside 1,000 silent connections, 1,000 idle consumers, a slow leader disk: latency and memory",
    "o": "open pages of the browser: processor time of one, and a producer's latency beside 50",
    "m": "one node with 100 million small entries in its log: restart and memory",
    "l": "a local spool: latency, and time to empty it after an outage, compared with writing to the cluster itself",
}


@dataclass
class Row:
    """One line of the table. `met` is None without a target; `ratio` is ours divided by the floor."""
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
    for name, libraries in PROGRAMS.items():
        command = ["gcc", "-std=gnu11", "-O2", "-Wall", "-Wextra", "-o", str(directory / Path(name).stem),
                   str(sources / name), *libraries]
        done = subprocess.run(command, capture_output=True, text=True)
        if done.returncode != 0:
            raise ClusterError(f"{' '.join(command)} failed:\n{done.stderr}")


class Bench(Costs, LongLog, Neighbours, OpenPages, Outage):
    def __init__(self, arguments, binary=None):
        self.arguments = arguments
        self.directory = default_root() / "bench-programs"
        self.rows = []
        self.raw = {}
        self.floors = {}
        self.cluster = None
        self.stored = {}
        self.binary = binary or require_binary()
        self.note = note

    def row(self, *values):
        self.rows.append(Row(*values))

    @property
    def ports(self):
        return [node.kafka_port for node in self.cluster.nodes]

    @property
    def quick(self):
        return self.arguments.quick

    def scaled(self, full, quick):
        return quick if self.quick else full

    def run(self, program, *arguments):
        """Runs one of the C programs and returns the JSON that it prints."""
        command = [str(self.directory / program), *map(str, arguments)]
        done = subprocess.run(command, stdout=subprocess.PIPE, text=True)
        if done.returncode != 0:
            raise ClusterError(f"{' '.join(command)} failed (exit {done.returncode})")
        return json.loads(done.stdout)

    def median_run(self, name, key, program, *arguments):
        """Runs a program several times and returns the result whose `key` is the median. `raw` keeps all results."""
        results = []
        for index in range(self.arguments.runs):
            before = self.written_bytes()
            result = self.run(program, *arguments)
            if "sent_bytes" in result:
                written = (self.written_bytes() - before) / len(self.cluster.nodes)
                result["written_per_byte"] = round(written / result["sent_bytes"], 3)
            results.append(result)
            note(f"  run {index + 1} of {self.arguments.runs}: {json.dumps(results[-1])}")
        self.raw[name] = results
        return sorted(results, key=lambda result: result[key])[len(results) // 2]

    def written_bytes(self):
        return sum(node.written_bytes() for node in self.cluster.running())

    def topic(self, name, partitions=1):
        create_topic(self.ports, name, partitions)
        return name

    def leader(self, topic):
        return leader_port(self.ports, topic)

    def measure_floor(self):
        note("\nThe floor: three threads, each with pwrite + fdatasync on its own preallocated file")
        for label, size in (("1 KB", 1024), ("128 KB", 131072), ("1 MB", 1048576)):
            result = self.run("floor", default_root(), size, self.scaled(5, 1))
            note(f"  {label}: {json.dumps(result)}")
            self.floors.setdefault(label, []).append(result)

    def floor(self, label, key):
        return statistics.mean(result[key] for result in self.floors[label])

    # Sections. section_X measures; row_X adds its lines to the table.

    def section_a(self):
        topic = self.topic("bench-latency")
        rounds = self.scaled(20000, 2000)
        self.latency = self.median_run("a", "median_us", "latency", "127.0.0.1", self.leader(topic), topic, 1024,
                                       rounds)

    def row_a(self):
        floor, ours = self.floor("1 KB", "median_us"), self.latency["median_us"]
        self.rows.append(Row("(a) 1 KB, one in flight: median", f"{ours:.0f} µs",
                             f"≤ {3 * floor:.0f} µs (3 × floor)", ours <= 3 * floor, f"{floor:.0f} µs", ours / floor))
        self.rows.append(Row("    99th percentile", f"{self.latency['p99_us']:.0f} µs"))

    def section_b(self):
        count = self.scaled(1_000_000, 100_000)
        self.throughput = {}
        for size in (1024, 100):
            topic = self.topic(f"bench-{size}")
            self.throughput[size] = self.median_run(f"b{size}", "records_per_s", "producer", self.cluster.bootstrap,
                                                    topic, count, size)
            self.stored[topic] = (count + 1) * self.arguments.runs

    def row_b(self):
        floor = self.floor("1 MB", "mb_per_s_per_thread")
        large, small = self.throughput[1024]["mb_per_s"], self.throughput[100]["records_per_s"]
        self.rows.append(Row("(b) librdkafka producer, 1 KB", f"{large:.0f} MB/s", "≥ 180 MB/s", large >= 180,
                             f"{floor:.0f} MB/s", large / floor))
        self.row_written(self.throughput[1024])
        self.rows.append(Row("(b) librdkafka producer, 100 bytes", f"{small:,.0f} records/s", "≥ 1,000,000 records/s",
                             small >= 1_000_000, f"{floor:.0f} MB/s", small * 100 / 1e6 / floor))

    def row_written(self, result):
        written = result["written_per_byte"]
        self.rows.append(Row("    written to disk per byte produced, each node", f"{written:.2f}", "≤ 1.2",
                             written <= 1.2))

    def section_c(self):
        self.pipeline = {}
        for size, count in ((100, self.scaled(1_000_000, 100_000)), (1024, self.scaled(500_000, 50_000))):
            topic = self.topic(f"bench-pipeline-{size}")
            self.pipeline[size] = self.median_run(f"c{size}", "records_per_s", "pipeline", "127.0.0.1",
                                                  self.leader(topic), topic, size, count, 1000)
            self.stored[topic] = (count + count // 10 + 1) * self.arguments.runs

    def row_c(self):
        floor = 1e6 / self.floor("1 KB", "median_us")
        for size, label, target in ((100, "100 bytes", 150_000), (1024, "1 KB", 90_000)):
            ours = self.pipeline[size]["records_per_s"]
            self.rows.append(Row(f"(c) {label}, 1,000 in flight", f"{ours:,.0f} acks/s", f"≥ {target:,} acks/s",
                                 ours >= target, f"{floor:,.0f} fsyncs/s", ours / floor))
            self.row_written(self.pipeline[size])

    def section_f(self):
        topic = self.topic("bench-async")
        command = [self.binary, "topic", "configure", topic, "holdfast.flush=async", "--bootstrap",
                   self.cluster.bootstrap]
        subprocess.run(list(map(str, command)), check=True, stdout=subprocess.DEVNULL)
        count = self.scaled(1_000_000, 100_000)
        arguments = ("127.0.0.1", self.leader(topic), topic)
        self.relaxed = {
            "latency": self.median_run("f1", "median_us", "latency", *arguments, 1024, self.scaled(20000, 2000)),
            "pipeline": self.median_run("f2", "records_per_s", "pipeline", *arguments, 100, count, 1000),
        }

    def row_f(self):
        floor, latency = self.floor("1 KB", "median_us"), self.relaxed["latency"]
        self.rows.append(Row("(f) as (a), acknowledged from memory: median", f"{latency['median_us']:.0f} µs", "", None,
                             f"{floor:.0f} µs", latency["median_us"] / floor))
        self.rows.append(Row("    99th percentile", f"{latency['p99_us']:.0f} µs"))
        self.rows.append(Row("(f) as (c), acknowledged from memory",
                             f"{self.relaxed['pipeline']['records_per_s']:,.0f} acks/s"))

    def section_d(self):
        topic, count = self.topic("bench-1024"), self.scaled(2_000_000, 200_000)
        missing = count - self.stored.get(topic, 0)
        if missing > 0:
            note(f"  writing {missing:,} records of 1 KB to read back")
            self.run("producer", self.cluster.bootstrap, topic, missing, 1024)
            self.stored[topic] = count
        self.reading = self.median_run("d", "mb_per_s", "consumer", self.cluster.bootstrap, topic, count)

    def row_d(self):
        ours = self.reading["mb_per_s"]
        self.rows.append(Row("(d) librdkafka consumer, 1 KB", f"{ours:,.0f} MB/s", "≥ 1,200 MB/s", ours >= 1200))

    def resident(self):
        return [kilobytes / 1024 for kilobytes in
                (node.resident_kilobytes() for node in self.cluster.nodes) if kilobytes is not None]

    def section_e(self):
        gigabytes = self.arguments.gigabytes
        records = int(gigabytes * 1e9 / 1024)
        topic, peak, done = self.topic("bench-memory"), [0.0], threading.Event()

        def sample():
            while not done.wait(0.1):
                peak[0] = max([peak[0], *self.resident()])

        sampler = threading.Thread(target=sample, daemon=True)
        sampler.start()
        note(f"  writing {gigabytes:g} GB in records of 1 KB")
        try:
            self.raw["e"] = self.run("producer", self.cluster.bootstrap, topic, records, 1024)
        finally:
            done.set()
            sampler.join()
        self.memory = (max(self.resident()), max([peak[0], *self.resident()]))
        note(f"  {json.dumps(self.raw['e'])}")

    def row_e(self):
        after, peak = self.memory
        label = f"(e) resident after {self.arguments.gigabytes:g} GB, largest node"
        self.rows.append(Row("(e) resident, idle, largest node", f"{self.idle:.0f} MB", "≤ 40 MB", self.idle <= 40))
        self.rows.append(Row(label, f"{after:.0f} MB", "≤ 400 MB", after <= 400))
        self.rows.append(Row("    largest seen while writing", f"{peak:.0f} MB"))

    def section_t(self):
        topic = self.topic("bench-transactions", 5)
        self.transaction = self.median_run("t", "transaction_us", "transaction", "127.0.0.1", self.leader(topic), topic,
                                           1024, self.scaled(3000, 500))

    def row_t(self):
        seen = self.transaction
        one, same, whole, commit = (
            seen[f"{key}_us"] for key in ("produce", "same_records", "transaction", "commit"))
        self.rows.append(Row("(t) 100 records over 5 partitions: the commit", f"{commit:.0f} µs",
                             f"≤ {3 * one:.0f} µs (3 × one acks=all)", commit <= 3 * one, f"{one:.0f} µs",
                             commit / one))
        self.rows.append(Row("    the whole transaction, 3 requests", f"{whole:.0f} µs",
                             f"≤ {3 * same:.0f} µs (3 × the records alone)", whole <= 3 * same, f"{same:.0f} µs",
                             whole / same))
        parts = f"add {seen['add_us']:.0f}, produce {seen['write_us']:.0f}, end {commit:.0f} µs"
        self.rows.append(Row(f"    of it: {parts}", f"{whole:.0f} µs", "", None, f"{one:.0f} µs", whole / one))

    def section_r(self):
        if not sum(self.stored.values()):
            topic, count = self.topic("bench-1024"), self.scaled(1_000_000, 100_000)
            self.run("producer", self.cluster.bootstrap, topic, count, 1024)
            self.stored[topic] = count
        self.cluster.kill_all()
        began = time.monotonic()
        for node in self.cluster.nodes:
            node.start()
        majority = len(self.cluster.nodes) // 2 + 1
        wait_until(lambda: sum(node.ready() for node in self.cluster.nodes) >= majority, 120, "a majority to be ready")
        self.restart_majority = time.monotonic() - began
        self.cluster.wait_ready(120)
        self.restart = time.monotonic() - began

    def row_r(self):
        stored = sum(self.stored.values())
        self.rows.append(Row(f"(r) kill -9 of all, {stored:,} records: all ready", f"{self.restart:.2f} s",
                             "≤ 5 s per 1,000,000", self.restart <= 5 * max(1, stored / 1_000_000)))
        self.rows.append(Row("    a majority ready", f"{self.restart_majority:.2f} s"))

    def play(self, order):
        for section in [s for s in order if s in self.arguments.sections]:
            note(f"\n({section}) {SECTIONS[section]}")
            getattr(self, f"section_{section}")()

    def measure_speed(self):
        self.measure_floor()
        note("\nStarting three nodes")
        self.cluster = ephemeral_cluster("bench", self.arguments.port_offset, self.binary)
        try:
            self.idle = max(self.resident())
            # The restart needs a filled log. Memory comes last, because that section writes most.
            self.play("acftbrde")
            note("\nThe floor again, to show whether the speed of the machine has changed")
            self.measure_floor()
        finally:
            self.discard(self.cluster)

    def measure(self):
        if set(self.arguments.sections) & set("acftbrde"):
            self.measure_speed()
        self.play("gpnoml")
        for section in [s for s in "abcftdergpnoml" if s in self.arguments.sections]:
            getattr(self, f"row_{section}")()

    def print_table(self):
        print(f"\n{os.cpu_count()} cores, {platform.system()} {platform.release()}, three nodes on this machine, "
              f"quorum fsync; median of {self.arguments.runs} runs" + (", --quick: short runs" if self.quick else ""))
        for label, results in self.floors.items():
            print(f"floor {label}: " + "; then ".join(
                f"median {result['median_us']:.0f} µs, {result['mb_per_s_per_thread']:.0f} MB/s per thread"
                for result in results))
        print_aligned([("figure", "ours", "target", "met", "floor", "ratio")] + [
            (row.figure, row.ours, row.target, {True: "yes", False: "NO", None: ""}[row.met], row.floor,
             "" if row.ratio is None else f"{row.ratio:.2f}") for row in self.rows])

    def save(self):
        path = default_root() / "bench-results.json"
        path.write_text(json.dumps({"floors": self.floors, "raw": self.raw,
                                    "rows": [vars(row) for row in self.rows]}, indent=2, ensure_ascii=False) + "\n")
        print(f"\nEvery run: {path}")


def print_aligned(lines):
    widths = [max(map(len, column)) for column in zip(*lines)]
    print()
    for line in lines:
        print("  ".join(cell.ljust(width) for cell, width in zip(line, widths)).rstrip())


def measure_once(arguments, binary):
    """Measures the chosen sections once with the program `binary`. Returns the raw results of each series."""
    bench = Bench(argparse.Namespace(**{**vars(arguments), "runs": 1}), binary)
    bench.measure_speed()
    return bench.raw


def positive(text):
    try:
        value = float(text)
    except ValueError:
        value = 0
    if not 0 < value < 1e6:
        raise argparse.ArgumentTypeError(f"{text!r} is not a positive number")
    return value


def sections(text):
    letters = "".join(SECTIONS | QUEUE_SECTIONS)
    if not text or not set(text) <= set(letters):
        raise argparse.ArgumentTypeError(f"{text!r}: sections are chosen by the letters {letters}")
    return text


def program(text):
    if not os.access(text, os.X_OK) or os.path.isdir(text):
        raise argparse.ArgumentTypeError(f"{text!r} is not an executable file")
    return os.path.abspath(text)


def comparable():
    return "".join(dict.fromkeys(series[0] for series in FIGURES))


def listed(some):
    return "".join(f"\n  {letter}  {words}" for letter, words in some.items())


def parse(arguments):
    parser = argparse.ArgumentParser(
        prog="cluster/bench", allow_abbrev=False, formatter_class=argparse.RawDescriptionHelpFormatter,
        description="Measures a new three-node cluster and the bare disk. Sections:" + listed(SECTIONS)
                    + "\nSections with --against:" + listed(QUEUE_SECTIONS))
    parser.add_argument("--quick", action="store_true", help="short runs, only to check that everything works")
    parser.add_argument("--sections", type=sections, help="letters of the sections to measure (default all)")
    parser.add_argument("--runs", type=whole, help="runs per figure; their median counts (default 3, quick 1)")
    other = parser.add_mutually_exclusive_group()
    other.add_argument("--beside", type=program, metavar="PROGRAM",
                       help=f"compare this build of holdfast with another one, run by run (sections {comparable()})")
    other.add_argument("--against", choices=("rabbitmq", "nothing"),
                       help="measure queues over AMQP, beside three nodes of Debian's RabbitMQ or alone")
    parser.add_argument("--messages", type=at_least_one, help="messages of section w (default 1000000, quick 50000)")
    parser.add_argument("--queues", type=at_least_one, help="queues of section q (default 100000, quick 1000)")
    parser.add_argument("--limit", type=at_least_one, default=30, metavar="SECONDS",
                        help="time in which a broker may create the queues of section q; a restart may take twice "
                             "as long (default 30)")
    parser.add_argument("--gigabytes", type=positive, help="what sections e, k and l write (default 10, quick 0.2)")
    parser.add_argument("--entries", type=whole, help="log entries of section m (default 100000000, quick 1000000)")
    parser.add_argument("--port-offset", type=whole, default=3000, help="first port offset to try (default 3000)")
    parser.add_argument("--keep", action="store_true", help="keep the cluster's data and logs in .cluster/bench.run")
    parsed = parser.parse_args(arguments)
    possible = comparable() if parsed.beside else "".join(QUEUE_SECTIONS if parsed.against else SECTIONS)
    parsed.sections = parsed.sections or possible
    if not set(parsed.sections) <= set(possible):
        parser.error(f"--beside compares sections {possible} only" if parsed.beside else
                     f"sections {''.join(QUEUE_SECTIONS)} need --against, and the others cannot have it")
    parsed.messages = parsed.messages or (50_000 if parsed.quick else 1_000_000)
    parsed.queues = parsed.queues or (1000 if parsed.quick else 100_000)
    parsed.runs = parsed.runs or (1 if parsed.quick else 3)
    parsed.gigabytes = parsed.gigabytes or (0.2 if parsed.quick else 10.0)
    parsed.entries = parsed.entries or (1_000_000 if parsed.quick else 100_000_000)
    return parsed


def check_disk(arguments):
    """Raises ClusterError if there is no room for three copies of the records and for files prepared in advance."""
    written = 0.4 if arguments.quick else 0
    if not arguments.quick:
        written = arguments.runs * 1.4 + 2.1
    if set("ekl") & set(arguments.sections):
        written += arguments.gigabytes
    needed = 3 * written * 1.3 + 2
    if "m" in arguments.sections:
        needed = max(needed, arguments.entries * ENTRY_BYTES / 1e9 + 2)
    default_root().mkdir(parents=True, exist_ok=True)
    free = shutil.disk_usage(default_root()).free / 1e9
    if free < needed:
        raise ClusterError(f"about {needed:.0f} GB are needed in {default_root()}, but only {free:.0f} GB are free; "
                           "write less with --gigabytes, --entries, --runs or --quick")


def main():
    arguments = parse(sys.argv[1:])
    if os.environ.get("CLUSTER_ONLY_CHECK"):
        return 0
    check_disk(arguments)
    with lock(default_root() / "bench"):
        bench = Bench(arguments)
        compile_programs(bench.directory)
        if arguments.beside:
            builds = (arguments.beside, bench.binary)
            print_aligned(compare(builds, arguments.runs, lambda binary: measure_once(arguments, binary), note))
            return 0
        if arguments.against:
            against = Against(bench)
            against.measure()
            print_aligned(against.lines)
        else:
            bench.measure()
            bench.print_table()
    bench.save()
    return 0


if __name__ == "__main__":
    with running_as("cluster/bench", WireError):
        sys.exit(main())
