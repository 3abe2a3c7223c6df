"""cluster/bench --readme: measures Holdfast and other brokers in turn, and prints README's speed table as Markdown."""

import datetime
import os
import statistics
import subprocess
import textwrap

from holdfast_cluster.bench.context import Bench
from holdfast_cluster.bench.peers.loads import LOADS, figure, in_turn, load, new_topic
from holdfast_cluster.paths import REPOSITORY

# Rows of the table: label, series in `LOADS`, key of its result
ROWS = (
    ("One message in flight: median latency, µs", "one", "median_us"),
    ("One message in flight: p99 latency, µs", "one", "p99_us"),
    ("200 connections, messages/s", "connections", "records_per_s"),
    ("1,000 in flight, messages/s", "large", "records_per_s"),
)


def measure_broker(bench: Bench, broker, create):
    return {
        series: bench.keep(f"{broker.name}, {series}", load(bench, broker, new_topic(create), *LOADS[series]))
        for series in dict.fromkeys(series for _, series, _ in ROWS)
    }


def table_rows(brokers, runs):
    """Rows with a column for each broker. A figure is the median of `runs[broker.name]`, to three digits."""
    yield "Load", *(broker.title for broker in brokers)
    yield ("---",) * (1 + len(brokers))
    yield "fsync before the ack", *("yes" if broker.syncs else "no" for broker in brokers)
    for label, series, key in ROWS:
        medians = (statistics.median(run[series][key] for run in runs[broker.name]) for broker in brokers)
        yield label, *(figure(float(f"{median:.3g}")) for median in medians)


def print_speed_table(bench: Bench) -> None:
    describe = ["git", "describe", "--always", "--dirty", "--abbrev=8", "--exclude=*"]
    commit = subprocess.run(describe, cwd=REPOSITORY, capture_output=True, text=True).stdout.strip() or "unknown"
    options = bench.arguments
    bench.section = "readme"
    runs = in_turn(bench, measure_broker)
    caption = (
        f"Measured on {datetime.date.today()} at commit `{commit}`, with 1 KB messages. Each broker's three nodes "
        f"and the client share {os.cpu_count()} cores and one disk. Figures are medians of {options.runs} "
        f"run{'s' * (options.runs != 1)} of {options.load_seconds:g} s."
    )
    lines = (f"| {' | '.join(row)} |" for row in table_rows(options.against, runs))
    print("", *lines, "", textwrap.fill(caption, 120), sep="\n")
