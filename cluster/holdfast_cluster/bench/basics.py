"""Basic sections of cluster/bench, on the Kafka port: latency, throughput, memory, transactions and restart."""

import json
import threading
import time

from holdfast_cluster.bench.context import TOPIC, Bench, note
from holdfast_cluster.bench.costs import resident_megabytes
from holdfast_cluster.bench.threads import timed_threads
from holdfast_cluster.waiting import wait_until


def measure_latency(bench: Bench) -> None:
    with bench.new_topic() as target:
        for _ in range(bench.arguments.runs):
            bench.record("latency", "kafka-load", *target, 1024, f"count={bench.scaled(20000, 2000)}")
            ours, baseline = bench.raw["latency"][-1], bench.measure_baseline("ack", bench.scaled(3000, 700))
            ours["times_baseline"] = ours["median_us"] / baseline["median_us"]
            if not bench.arguments.beside:
                bench.measure_baseline("disk", bench.scaled(3000, 700))


def report_latency(bench: Bench) -> None:
    seen, baseline = (bench.median(series, "median_us") for series in ("latency", "baseline-ack"))
    ratio = bench.median("latency", "times_baseline")["times_baseline"]
    bench.row(
        "1 KB, one in flight: median",
        f"{seen['median_us']:.0f} µs",
        "≤ 1.5 × baseline",
        ratio <= 1.5,
        f"{baseline['median_us']:.0f} µs",
        ratio,
    )
    bench.row("    99th percentile", f"{seen['p99_us']:.0f} µs", "", None, f"{baseline['p99_us']:.0f} µs")
    for kind, label in (("ack", "    99.9th percentile"), ("disk", "    the same; baseline: one sync of the disk")):
        runs = zip(bench.raw["latency"], bench.raw[f"baseline-{kind}"])
        bench.row_of_pairs(label, [(ours["p999_us"], theirs["p999_us"]) for ours, theirs in runs], "µs")


def measure_throughput(bench: Bench) -> None:
    for size in (1024, 100):
        # Each run has its own cluster, because a run with 1 KB takes 3 GB of disk.
        for _ in range(bench.arguments.runs):
            with bench.new_topic():
                records = bench.scaled(1_000_000, 100_000)
                with timed_threads(bench.cluster.nodes) as used:
                    bench.record(
                        f"throughput-{size}", "producer", bench.bootstrap, TOPIC, records, size, *bench.login_settings
                    )
                nanoseconds = sum(threads.total() for threads in used)
                bench.keep(f"throughput-cost-{size}", {"ms_per_gb": round(nanoseconds * 1000 / (records * size))})
            if size == 1024 and not bench.arguments.beside:
                bench.measure_baseline("bulk", bench.scaled(3000, 700))


def report_throughput(bench: Bench) -> None:
    baseline, seen = (
        bench.median("baseline-bulk", "mb_per_s")["mb_per_s"],
        bench.median("throughput-1024", "records_per_s"),
    )
    large, small = seen["mb_per_s"], bench.median("throughput-100", "records_per_s")["records_per_s"]
    bench.row(
        "librdkafka producer, 1 KB",
        f"{large:.0f} MB/s",
        "≥ 180 MB/s",
        large >= 180,
        f"{baseline:.0f} MB/s",
        large / baseline,
    )
    report_written(bench, "throughput-1024")
    cost = bench.median("throughput-cost-1024", "ms_per_gb")["ms_per_gb"]
    bench.row("    processor time of all nodes", f"{cost / 1000:.2f} s/GB")
    bench.row(
        "librdkafka producer, 100 bytes",
        f"{small:,.0f} records/s",
        "≥ 1,000,000 records/s",
        small >= 1_000_000,
        f"{baseline:.0f} MB/s",
        small * 100 / 1e6 / baseline,
    )


def report_written(bench: Bench, series):
    # The first run on a cluster also pays for the files that the nodes prepare, so this figure has its own median.
    written = bench.median(series, "written_per_byte")["written_per_byte"]
    bench.row("    written to disk per byte produced, each node", f"{written:.2f}", "≤ 1.2", written <= 1.2)


def measure_pipeline(bench: Bench) -> None:
    for size, count in ((100, bench.scaled(1_000_000, 100_000)), (1024, bench.scaled(500_000, 50_000))):
        with bench.new_topic() as target:
            bench.record_runs(f"pipeline-{size}", "kafka-load", *target, size, f"count={count}", "window=1000")


def report_pipeline(bench: Bench) -> None:
    for size, label, target in ((100, "100 bytes", 150_000), (1024, "1 KB", 90_000)):
        ours = bench.median(f"pipeline-{size}", "records_per_s")["records_per_s"]
        bench.row(f"{label}, 1,000 in flight", f"{ours:,.0f} acks/s", f"≥ {target:,} acks/s", ours >= target)
        report_written(bench, f"pipeline-{size}")


def measure_consumer(bench: Bench) -> None:
    count = bench.scaled(2_000_000, 200_000)
    with bench.new_topic():
        bench.fill_topic(count)
        bench.record_runs("consumer", "consumer", bench.bootstrap, TOPIC, count, *bench.login_settings)


def report_consumer(bench: Bench) -> None:
    ours = bench.median("consumer", "mb_per_s")["mb_per_s"]
    bench.row("librdkafka consumer, 1 KB", f"{ours:,.0f} MB/s", "≥ 1,200 MB/s", ours >= 1200)


def measure_memory(bench: Bench) -> None:
    sizes, done = [], threading.Event()

    def sample():
        while not done.wait(0.1):
            sizes.append(resident_megabytes(bench.cluster))

    with bench.new_topic():
        sizes.append(resident_megabytes(bench.cluster))
        sampler = threading.Thread(target=sample, daemon=True)
        sampler.start()
        try:
            written = bench.fill_topic(int(bench.arguments.gigabytes * 1e9 / 1024))
        finally:
            done.set()
            sampler.join()
        sizes.append(resident_megabytes(bench.cluster))
    bench.raw["memory"] = {**written, "idle_mb": sizes[0], "after_mb": sizes[-1], "peak_mb": max(sizes)}
    note(f"  {json.dumps(bench.raw['memory'])}")


def report_memory(bench: Bench) -> None:
    idle, after, peak = (bench.raw["memory"][f"{key}_mb"] for key in ("idle", "after", "peak"))
    bench.row("resident, idle, largest node", f"{idle:.0f} MB", "≤ 40 MB", idle <= 40)
    bench.row(
        f"resident after {bench.arguments.gigabytes:g} GB, largest node", f"{after:.0f} MB", "≤ 400 MB", after <= 400
    )
    bench.row("    largest seen while writing", f"{peak:.0f} MB")


def measure_transactions(bench: Bench) -> None:
    with bench.new_topic(partitions=5) as target:
        bench.record_runs("transactions", "transaction", *target, 1024, bench.scaled(3000, 500))


def report_transactions(bench: Bench) -> None:
    seen = bench.median("transactions", "transaction_us")
    one, same, whole, commit = (seen[f"{key}_us"] for key in ("produce", "same_records", "transaction", "commit"))
    bench.row(
        "100 records over 5 partitions: the commit",
        f"{commit:.0f} µs",
        f"≤ {3 * one:.0f} µs (3 × one acks=all)",
        commit <= 3 * one,
        f"{one:.0f} µs",
        commit / one,
    )
    bench.row(
        "    the whole transaction, 3 requests",
        f"{whole:.0f} µs",
        f"≤ {3 * same:.0f} µs (3 × the records alone)",
        whole <= 3 * same,
        f"{same:.0f} µs",
        whole / same,
    )
    parts = f"add {seen['add_us']:.0f}, produce {seen['write_us']:.0f}, end {commit:.0f} µs"
    bench.row(f"    of it: {parts}", f"{whole:.0f} µs", "", None, f"{one:.0f} µs", whole / one)


def measure_restart(bench: Bench) -> None:
    seen = bench.raw["restart"] = {"records": int(bench.arguments.gigabytes * 1e9 / 1024)}
    with bench.new_topic():
        bench.fill_topic(seen["records"])
        bench.cluster.kill_all()
        began, nodes = time.monotonic(), bench.cluster.nodes
        for node in nodes:
            node.start()
        wait_until(lambda: sum(node.ready() for node in nodes) > len(nodes) // 2, 120, "a majority to be ready")
        seen["majority_s"] = time.monotonic() - began
        bench.cluster.wait_ready(120)
        seen["all_s"] = time.monotonic() - began


def report_restart(bench: Bench) -> None:
    seen = bench.raw["restart"]
    bench.row(
        f"kill -9 of all, {seen['records']:,} records: all ready",
        f"{seen['all_s']:.2f} s",
        "≤ 5 s per 1,000,000",
        seen["all_s"] <= 5 * max(1, seen["records"] / 1_000_000),
    )
    bench.row("    a majority ready", f"{seen['majority_s']:.2f} s")
