"""cluster/bench --readme: measures Holdfast and other brokers in turn, and prints README's speed table as Markdown."""

import datetime
import os
import statistics
import subprocess
import textwrap

from holdfast_cluster.bench.context import Bench
from holdfast_cluster.bench.peers.brokers import Kafka
from holdfast_cluster.bench.peers.loads import figure, run_loads
from holdfast_cluster.paths import REPOSITORY

# Rows of the table: label, series of `all_loads`, key of its result
ROWS = (
    ("One message in flight: median latency, µs", "one", "median_us"),
    ("One message in flight: p99 latency, µs", "one", "p99_us"),
    ("200 connections, messages/s", "connections", "records_per_s"),
    ("1,000 in flight on one connection, messages/s", "large", "records_per_s"),
    ("Bulk producer, MB/s", "producer-1024", "mb_per_s"),
    ("One consumer, MB/s", "consumer", "mb_per_s"),
    ("Ten consumers together, MB/s", "consumers", "mb_per_s"),
    ("One message beside a bulk producer: median latency, µs", "beside", "median_us"),
    ("One message beside a bulk producer: p99 latency, µs", "beside", "p99_us"),
    ("That bulk producer, MB/s", "beside", "bulk_mb_per_s"),
)


def cells(brokers, runs, series, key):
    """Yields the median of each broker's `runs`, to three digits. It is bold if it beats Holdfast's."""
    medians = {
        broker.name: float(f"{statistics.median(run[series][key] for run in runs[broker.name]):.3g}")
        for broker in brokers
        if series in runs[broker.name][0]
    }
    for broker in brokers:
        own, ours = medians.get(broker.name), medians.get(broker.counterpart.name)
        wins = own is not None and (own < ours if key.endswith("_us") else own > ours)
        yield f"**{figure(own)}**" if wins else figure(own)


def table_rows(brokers, runs):
    """Rows with a column for each broker. `runs` has the results of each run by the broker's name."""
    yield "Load", *(broker.title for broker in brokers)
    yield ("---",) * (1 + len(brokers))
    yield "fsync before the ack", *("yes" if broker.syncs else "no" for broker in brokers)
    for label, series, key in ROWS:
        yield label, *cells(brokers, runs, series, key)


def print_speed_table(bench: Bench) -> None:
    describe = ["git", "describe", "--always", "--dirty", "--abbrev=8", "--exclude=*"]
    commit = subprocess.run(describe, cwd=REPOSITORY, capture_output=True, text=True).stdout.strip() or "unknown"
    options = bench.arguments
    bench.section = "readme"
    runs = run_loads(bench)
    caption = (
        f"Bold marks where Holdfast loses. Measured on {datetime.date.today()} at commit `{commit}`, with 1 KB "
        f"messages. Each broker's three nodes and the clients share {os.cpu_count()} cores and one disk. Figures are "
        f"medians of {options.runs} start{'s' * (options.runs != 1)}."
    )
    if any(isinstance(broker, Kafka) for broker in options.against):
        caption += f" Kafka has `acks=all` and `min.insync.replicas=2`, and warms up for {options.warm_up_seconds:g} s."
    lines = (f"| {' | '.join(row)} |" for row in table_rows(options.against, runs))
    print("", *lines, "", textwrap.fill(caption, 120), sep="\n")
