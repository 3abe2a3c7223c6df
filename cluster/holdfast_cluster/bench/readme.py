"""cluster/bench --readme: measures Holdfast under the main loads of README's table, and prints the figures.

It does not edit README. That table compares systems from one run, and a machine's speed changes from day to day.
"""

import datetime
import os
import statistics
import subprocess

from holdfast_cluster.bench.context import Bench
from holdfast_cluster.bench.end_to_end import RackedNode, end_to_end
from holdfast_cluster.bench.leader_cost import load_target
from holdfast_cluster.bench.peers.brokers import PROTOCOLS
from holdfast_cluster.paths import REPOSITORY

TITLES = ("", "one in flight: median", "200 connections", "bulk write", "bulk read", "to a consumer: median")


def table_rows(median):
    """Rows below `TITLES`. `median(series, key)` is a figure."""
    for protocol, title in PROTOCOLS.items():
        bulk = [
            f"{median(series, 'mb_per_s'):,.0f} MB/s" if protocol == "kafka" else ""
            for series in ("producer", "consumer")
        ]
        yield (
            f"Holdfast, {title} port",
            f"{median(f'one-{protocol}', 'median_us'):,.0f} µs",
            f"{round(median(f'connections-{protocol}', 'records_per_s'), -2):,.0f}/s",
            *bulk,
            f"{median(f'end-to-end-{protocol}', 'median_us'):,.0f} µs",
        )
    yield (
        "baseline",
        f"{median('floor-ack', 'median_us'):,.0f} µs",
        "",
        f"{median('floor-bulk', 'mb_per_s'):,.0f} MB/s",
        "",
        "",
    )


def measure_for_readme(bench: Bench):
    milliseconds, records = bench.scaled(1500, 300), bench.scaled(400_000, 20_000)
    for kind in ("bulk", "ack"):
        bench.measure_floor(kind, milliseconds)
    with bench.new_topic():
        for series, connections in (("one", 1), ("connections", 200)):
            for protocol in PROTOCOLS:
                bench.record(
                    f"{series}-{protocol}",
                    f"{protocol}-load",
                    *load_target(bench, protocol, bench.cluster.wait_ready()),
                    1024,
                    f"ms={milliseconds}",
                    f"connections={connections}",
                )
    with bench.new_cluster(node_type=RackedNode):
        for protocol in PROTOCOLS:
            bench.keep(f"end-to-end-{protocol}", end_to_end(bench, protocol, "leader", 1000, milliseconds))
    with bench.new_topic() as (_, _, topic):
        bench.keep("producer", bench.fill_topic(records))
        bench.record("consumer", "consumer", bench.bootstrap, topic, records)


def print_main_figures(bench: Bench) -> None:
    commit = (
        subprocess.run(
            ["git", "describe", "--always", "--dirty", "--abbrev=8", "--exclude=*"],
            cwd=REPOSITORY,
            capture_output=True,
            text=True,
        ).stdout.strip()
        or "no commit"
    )
    bench.section = "readme"
    for _ in range(bench.arguments.runs):
        os.sync()
        measure_for_readme(bench)
    rows = [TITLES, *table_rows(lambda series, key: statistics.median(result[key] for result in bench.raw[series]))]
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    print("", *("  ".join(map(str.ljust, row, widths)).rstrip() for row in rows), sep="\n")
    print(f"\nMeasured on {datetime.date.today()} at {commit}. To compare brokers in one run, use --against.")
