"""Section of cluster/bench that compares HoldfastClient with librdkafka."""

import json
import os
import subprocess
import time
from contextlib import contextmanager
from pathlib import Path

from holdfast_cluster.bench.context import Bench, note
from holdfast_cluster.bench.threads import thread_nanoseconds
from holdfast_cluster.errors import ClusterError

SIZES = {1024: "1 KB", 100: "100 bytes"}
# librdkafka gets the guarantees that the Swift client has by default. Its consumer would pause for a second at a time.
IDEMPOTENT, CHECKED = (
    ("enable.idempotence=true",),
    ("check.crcs=true", "queued.min.messages=10000000", "queued.max.messages.kbytes=2000000"),
)


def processor_milliseconds(pid):
    """Processor time so far of the client's thread, and of all threads. Swift's pool has a timer of its own."""
    used = thread_nanoseconds(pid)
    return [used["holdfast-client"] / 1e6, used.total() / 1e6]


def resident_megabytes(pid):
    return int(Path(f"/proc/{pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE") / 1e6


def swift_load(bench: Bench, mode, topic, count=1, size=1):
    return [
        os.environ["CLUSTER_DEVTOOLS"],
        "client-load",
        f"--mode={mode}",
        f"--brokers={bench.cluster.bootstrap}",
        f"--topic={topic}",
        f"--records={count}",
        f"--size={size}",
    ]


def measure_swift_client(bench: Bench) -> None:
    for _ in range(bench.arguments.runs):
        for size in SIZES:
            count = bench.scaled(1, 0.1) * (500_000 if size == 1024 else 3_000_000)
            compare_throughput(bench, int(count), size)
        with bench.new_topic() as (_, _, topic):
            # Short runs in turn meet the same state of the disk.
            for _ in range(bench.scaled(5, 1)):
                bench.record("swift-send", *swift_load(bench, "send", topic, 1000, 1024))
                bench.raw.setdefault("librdkafka-send", []).append(
                    bench.run(
                        "producer",
                        bench.cluster.bootstrap,
                        topic,
                        1000,
                        1024,
                        *IDEMPOTENT,
                        "linger.ms=0",
                        "socket.nagle.disable=true",
                        variables={"BENCH_AWAIT": "1"},
                    )
                )
    measure_waiting_clients(bench)


def compare_throughput(bench: Bench, count, size):
    with bench.new_topic() as (_, _, topic):
        bench.record(f"swift-produce-{size}", *swift_load(bench, "produce", topic, count, size))
    with bench.new_topic() as (_, _, topic):
        bench.record(f"librdkafka-produce-{size}", "producer", bench.cluster.bootstrap, topic, count, size, *IDEMPOTENT)
        # The first reader fills the page cache for the others.
        bench.run("consumer", bench.cluster.bootstrap, topic, count, *CHECKED)
        bench.record(f"swift-consume-{size}", *swift_load(bench, "consume", topic, count))
        bench.record(f"librdkafka-consume-{size}", "consumer", bench.cluster.bootstrap, topic, count, *CHECKED)


@contextmanager
def waiting_client(bench: Bench, mode, topic):
    with subprocess.Popen(swift_load(bench, mode, topic), stdout=subprocess.PIPE) as process:
        try:
            process.stdout.readline()
            yield process.pid
            if process.poll() is not None:
                raise ClusterError(f"client-load --mode {mode} has exited")
        finally:
            process.kill()


def measure_waiting_clients(bench: Bench):
    seen, seconds = {}, bench.scaled(10, 1)
    with bench.new_topic() as (_, _, topic):
        with waiting_client(bench, "idle", topic) as producer, waiting_client(bench, "listen", topic) as consumer:
            # The threads of Swift's pool end after 5 s without work, and the client's last timer after 10 s.
            time.sleep(bench.scaled(11, 1))
            before = processor_milliseconds(producer) + processor_milliseconds(consumer)
            time.sleep(seconds)
            after = processor_milliseconds(producer) + processor_milliseconds(consumer)
            seen["idle_ms_per_s"] = [(end - start) / seconds for start, end in zip(before, after)]
        with waiting_client(bench, "stall", topic) as pid:
            for _ in range(5):
                bench.fill_topic(bench.scaled(100_000, 20_000))
                seen.setdefault("stalled_mb", []).append(resident_megabytes(pid))
    bench.raw["swift-waiting"] = seen
    note(f"  {json.dumps(seen)}")


def report_swift_client(bench: Bench) -> None:
    def both(series, key):
        return (bench.median(f"{client}-{series}", key)[key] for client in ("swift", "librdkafka"))

    for mode in ("produce", "consume"):
        for size, label in SIZES.items():
            ours, theirs = both(f"{mode}-{size}", "records_per_s")
            bench.row(
                f"Swift client: {mode}, {label}",
                f"{ours:,.0f} records/s",
                "≥ 0.9 × librdkafka",
                ours >= 0.9 * theirs,
                f"{theirs:,.0f} records/s",
                ours / theirs,
            )
    ours, theirs = (1e6 / rate for rate in both("send", "records_per_s"))
    bench.row(
        "    one awaited send: mean",
        f"{ours:.0f} µs",
        "≤ librdkafka + 100 µs",
        ours <= theirs + 100,
        f"{theirs:.0f} µs",
        ours / theirs,
    )
    (idle, whole, _, listening), sizes = (bench.raw["swift-waiting"][key] for key in ("idle_ms_per_s", "stalled_mb"))
    bench.row("    processor time of an idle client's thread", f"{idle:.3f} ms/s", "0", idle < 0.001)
    bench.row("    of the process, with Swift's runtime", f"{whole:.3f} ms/s")
    bench.row("    of a process with a group's loop that waits", f"{listening:.3f} ms/s")
    bench.row(
        "    stalled loop: resident at 1/5 and 5/5 of a backlog",
        f"{sizes[0]:.0f}, {sizes[-1]:.0f} MB",
        "≤ 2 MB more",
        max(sizes) <= sizes[0] + 2,
    )
