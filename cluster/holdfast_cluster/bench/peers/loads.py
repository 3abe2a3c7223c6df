"""Sections loads and curve of cluster/bench --against: the same loads for Holdfast and any other broker."""

import math
import os
import secrets
import statistics
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from holdfast_cluster.bench.context import Bench, note
from holdfast_cluster.bench.peers.brokers import Holdfast, Kafka
from holdfast_cluster.bench.peers.picture import SYNC_WORDS, Curve, draw
from holdfast_cluster.paths import default_root
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import Connection

# Arguments of load.c, by series
LOADS = {
    "one": (1024,),
    "connections": (1024, "connections=200"),
    "large": (1024, "window=1000"),
    "small": (100, "window=1000"),
}
# Rows of the section loads: label, series, key of its result
ROWS = (
    ("1 KB, one in flight: median, µs", "one", "median_us"),
    ("    99th percentile, µs", "one", "p99_us"),
    ("1 KB, 200 connections, one in flight each: messages/s", "connections", "records_per_s"),
    ("1 KB, 1,000 in flight: messages/s", "large", "records_per_s"),
    ("100 bytes, 1,000 in flight: messages/s", "small", "records_per_s"),
    ("librdkafka producer, 1 KB: MB/s", "producer-1024", "mb_per_s"),
    ("librdkafka producer, 100 bytes: records/s", "producer-100", "records_per_s"),
    ("librdkafka consumer, 1 KB: MB/s", "consumer", "mb_per_s"),
    ("ten such consumers together: MB/s", "consumers", "mb_per_s"),
    ("1 KB, one in flight beside that producer: median, µs", "beside", "median_us"),
    ("    99th percentile, µs", "beside", "p99_us"),
    ("    the producer meanwhile: MB/s", "beside", "bulk_mb_per_s"),
    ("queue consumer, 100 bytes, an ack for each: messages/s", "queue-consumer", "per_s"),
)
RATES = [1000 << step for step in range(8)]
# A broker whose median latency is above this does not keep up, and gets no higher rate.
OVERLOAD_MICROSECONDS = 100_000


def figure(value: float | str | None) -> str:
    if value is None or isinstance(value, str):
        return value or ""
    return f"{value:,.0f}" if value >= 100 else f"{value:.1f}" if value >= 10 else f"{value:.2f}"


def curve_points(runs: Sequence[Mapping[int, dict[str, Any]]]) -> dict[int, tuple[float, float]]:
    """{rate: (median, 99th percentile)} in ms, for the rates with which the broker kept up in most of the `runs`.

    Each run has results for the rates with which it kept up. At the other rates it counts as the slowest run.
    """

    def median(rate, key):
        return statistics.median(run[rate][key] if rate in run else math.inf for run in runs) / 1000

    return {
        rate: (median(rate, "median_us"), median(rate, "p99_us"))
        for rate in RATES
        if median(rate, "median_us") < math.inf
    }


def new_topic(create: Callable[[str], tuple[str, int]]) -> tuple[str, int, str]:
    """Creates a topic or queue with a random name. Returns host and port of its leader, and the name."""
    name = f"bench-{secrets.token_hex(4)}-1"
    return *create(name), name


def in_turn(bench: Bench, measure):
    """Calls `measure(bench, broker, create)` for each broker in each run. Returns the results by the broker's name."""
    results = {}
    for run in range(bench.arguments.runs):
        for broker in bench.arguments.against:
            note(f"  run {run + 1} of {bench.arguments.runs}: {broker.name}")
            with broker.running(bench) as create:
                warm_up(bench, broker, create)
                results.setdefault(broker.name, []).append(measure(bench, broker, create))
    return results


def warm_up(bench: Bench, broker, create):
    """Gives a broker one load. A broker on the JVM gets each kind of load again and again, for --warm-up-seconds."""
    end, target = time.monotonic() + bench.arguments.warm_up_seconds, new_topic(create)
    load(bench, broker, target, 100, "connections=16")
    while broker.runs_on_jvm and time.monotonic() < end:
        # A new topic makes the JVM discard compiled code, and each measured load has one.
        target = new_topic(create)
        for series in ("one", "connections"):
            load(bench, broker, target, *LOADS[series])
        if broker.protocol == "kafka":
            host, port, name = target
            bench.run("producer", f"{host}:{port}", name, 30_000, 1024)
            bench.run("consumer", f"{host}:{port}", name, 30_000)


def load(bench: Bench, broker, target, *options):
    # Otherwise this load pays for the writes that an earlier one has left in the page cache.
    os.sync()
    return bench.run(
        f"{broker.protocol}-load", *target, *options, f"ms={math.ceil(bench.arguments.load_seconds * 1000)}"
    )


def add_table(bench: Bench, rows):
    """Adds a table with a column for each broker. A row is a label, and values by the broker's name."""

    def cell(broker, values):
        own, ours = values.get(broker.name), values.get(broker.counterpart.name)
        has_ratio = own and ours and not isinstance(broker, Holdfast)
        return figure(own) + (f" ({figure(ours / own)} ×)" if has_ratio else "")

    brokers = bench.arguments.against
    bench.tables[bench.section] = [
        (
            f"{bench.section} (in brackets: Holdfast ÷ this broker; for times, below 1 is better)",
            *(broker.title for broker in brokers),
        ),
        ("before it acknowledges", *(SYNC_WORDS[broker.syncs] for broker in brokers)),
        *((label, *(cell(broker, values) for broker in brokers)) for label, values in rows if values),
    ]


def run_loads(bench: Bench):
    """Returns a list for each broker's name, with the results of each run by series."""
    return in_turn(
        bench,
        lambda bench, broker, create: {
            series: bench.keep(f"{broker.name}, {series}", result)
            for series, result in all_loads(bench, broker, create)
        },
    )


def measure_loads(bench: Bench) -> None:
    seen = run_loads(bench)
    add_table(
        bench,
        [
            (
                label,
                {
                    name: statistics.median(run[series][key] for run in runs)
                    for name, runs in seen.items()
                    if series in runs[0]
                },
            )
            for label, series, key in ROWS
        ],
    )


def all_loads(bench: Bench, broker, create):
    """Yields series and result of each load that the broker's protocol allows."""
    for series, options in LOADS.items():
        # Kafka serves one request of a connection at a time. Its clients batch instead, so a window would be unfair.
        if isinstance(broker, Kafka) and "window=1000" in options:
            continue
        host, port, name = new_topic(create)
        result = load(bench, broker, (host, port, name), *options)
        yield series, result
        if series == "small" and broker.protocol == "amqp":
            yield "queue-consumer", bench.run("queues", "consume", port, name, result["sent"], 1)
    if broker.protocol == "kafka":
        for size, per_second in ((100, 1_000_000), (1024, 150_000)):
            host, port, name = new_topic(create)
            arguments = f"{host}:{port}", name, math.ceil(per_second * bench.arguments.load_seconds)
            os.sync()
            yield f"producer-{size}", bench.run("producer", *arguments, size)
        yield "consumer", bench.run("consumer", *arguments)
        yield "consumers", ten_consumers(bench, *arguments)
        yield "beside", beside_bulk(bench, new_topic(create), new_topic(create))


def ten_consumers(bench: Bench, address, topic, records):
    """Ten consumers each read the first half of a topic. Returns their rate together, until the last one is done."""
    with ThreadPoolExecutor(10) as pool:
        results = list(pool.map(lambda _: bench.run("consumer", address, topic, math.ceil(records / 2)), range(10)))
    megabytes = sum(result["records"] for result in results) * 1024 / 1e6
    return {"mb_per_s": round(megabytes / max(result["seconds"] for result in results), 1)}


def beside_bulk(bench: Bench, small, bulk):
    """One message in flight to `small`, while librdkafka writes to `bulk` at full speed. Both rates cover that time."""
    (host, port, name), milliseconds = bulk, math.ceil(bench.arguments.load_seconds * 1000)
    # The producer starts first, and must outlast the other load and its warm-up.
    variables = {"BENCH_SECONDS": str(math.ceil(1.1 * milliseconds / 1000 + 1))}
    os.sync()
    with Connection(port, host) as link, ThreadPoolExecutor(1) as pool:

        def written():
            return link.list_offset(name, 0, -1)[2]

        producer = pool.submit(bench.run, "producer", f"{host}:{port}", name, 1 << 40, 1024, variables=variables)
        wait_until(lambda: producer.done() or written() > 1, 30, "the bulk producer to start")
        before, began = written(), time.monotonic()
        result = bench.run("kafka-load", *small, 1024, f"ms={milliseconds}")
        rate = (written() - before) * 1024 / 1e6 / (time.monotonic() - began)
        producer.result()
    return result | {"bulk_mb_per_s": round(rate, 1)}


def measure_curve(bench: Bench) -> None:
    points = {name: curve_points(runs) for name, runs in in_turn(bench, all_rates).items()}
    add_table(
        bench,
        [
            (label, {name: curve[rate][place] for name, curve in points.items() if rate in curve})
            for rate in RATES
            for place, label in enumerate((f"{rate:,} messages/s: median, ms", "    99th percentile, ms"))
        ],
    )
    options = bench.arguments
    curves = [
        Curve(broker.title, broker.syncs, points[broker.name], isinstance(broker, Holdfast))
        for broker in options.against
    ]
    who = "Holdfast's three nodes" if any(broker.address for broker in options.against) else "Three nodes"
    runs = f"Median of {options.runs} runs" if options.runs > 1 else "One run"
    path = options.picture or default_root() / "bench-curve.svg"
    path.write_text(
        draw(
            curves,
            RATES,
            (
                f"Messages of 1 KB, one per request; producers: {options.producers}. {who} and the client share "
                f"{os.cpu_count()} cores and one disk. {runs} of {options.load_seconds:g} s."
            ),
        ),
        encoding="utf-8",
    )
    note(f"  the picture: {path}")


def all_rates(bench: Bench, broker, create):
    results, target, producers = {}, new_topic(create), bench.arguments.producers
    for rate in RATES:
        result = bench.keep(
            f"{broker.name}, {rate}/s",
            load(
                bench,
                broker,
                target,
                1024,
                f"rate={rate}",
                f"connections={producers}",
                f"window={math.ceil(1000 / producers)}",
            ),
        )
        if result["missed"] or result["median_us"] > OVERLOAD_MICROSECONDS:
            break
        results[rate] = result
    return results
