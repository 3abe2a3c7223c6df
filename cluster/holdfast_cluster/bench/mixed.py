"""Sections mixed, background and sustained of cluster/bench: small requests beside bulk work."""

import itertools
import os
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from holdfast_cluster.bench.context import Bench, note
from holdfast_cluster.bench.neighbours import leader_of, slow_disk
from holdfast_cluster.faults.storage import why_no_strace
from holdfast_cluster.keys import keyed_environment
from holdfast_cluster.nodes import Node
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import (
    NO_ERROR,
    PRODUCE,
    Connection,
    WireError,
    batch,
    commit,
    create_topic,
    produce_body,
    read_produce,
)

SMALL, BULK = "bench-small", "bench-bulk"
RECORD = produce_body(SMALL, 0, batch([bytes(1024)]))
NUMBERS = itertools.count()


def check(error):
    if error != NO_ERROR:
        raise WireError(f"a request was answered with error {error}")


REQUESTS = {
    "1 KB record": lambda connection: check(read_produce(connection.ask(PRODUCE, 7, RECORD))[0]),
    "offset commit": lambda connection: commit(connection, "bench", SMALL, 1, next(NUMBERS)),
    "new topic": lambda connection: check(connection.create_topic(f"bench-{next(NUMBERS)}", 1)),
}


def latencies(cluster, is_done, request="1 KB record"):
    """Sends one request at a time until `is_done()`, and follows the leader. A latency includes the retries."""
    connection, samples = Connection(leader_of(cluster).kafka_port), []
    while not samples or not is_done():
        began = time.monotonic()
        while True:
            try:
                REQUESTS[request](connection)
                break
            except WireError:
                if time.monotonic() > began + 20:
                    raise
                connection.close()
                connection = Connection(leader_of(cluster).kafka_port)
        samples.append(round((time.monotonic() - began) * 1e6))
    connection.close()
    samples.sort()
    return {
        "median_us": samples[len(samples) // 2],
        "p99_us": samples[len(samples) * 99 // 100],
        "worst_us": samples[-1],
        "requests": len(samples),
    }


def after(seconds):
    end = time.monotonic() + seconds
    return lambda: time.monotonic() >= end


def metric(node: Node, name: str) -> float:
    return float(node.get("/metrics")[1].decode().split(f"\nholdfast_{name} ")[1].split()[0])


def proposed_bytes(cluster):
    return metric(leader_of(cluster), "proposed_bytes_total")


def term_of(cluster):
    return int(metric(leader_of(cluster), "term"))


@contextmanager
def two_topics(bench: Bench, *bulk_settings):
    with bench.new_cluster(serve_options=("--retention-check-ms", "500", "--rewrite-check-ms", "500")):
        create_topic(bench.ports, SMALL, 1)
        create_topic(bench.ports, BULK, 1)
        if bulk_settings:
            holdfast(bench, "topic", "configure", BULK, *bulk_settings, "--bootstrap", bench.cluster.bootstrap)
        yield


def holdfast(bench: Bench, *words):
    subprocess.run([bench.binary, *words], check=True, capture_output=True, env=keyed_environment(bench.cluster))


def bulk(bench: Bench, records, **variables):
    return bench.run("producer", bench.cluster.bootstrap, BULK, records, 1024, variables=variables)


def beside(bench: Bench, work, request="1 KB record", warm_up=0):
    """Measures `request` while `work()` runs. Returns the figures of both."""
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(work)
        wait_until(lambda: running.done() or proposed_bytes(bench.cluster) >= warm_up, 30, "the load to begin")
        return latencies(bench.cluster, running.done, request) | (running.result() or {})


def beside_load(bench: Bench, work, request="1 KB record"):
    """Like `beside`, from the moment when the load has begun. Faster requests before it would hide slow ones."""
    return beside(bench, work, request, proposed_bytes(bench.cluster) + 5e6)


def measure_mixed(bench: Bench) -> None:
    records = bench.scaled(800_000, 100_000)
    for _ in range(bench.arguments.runs):
        with two_topics(bench):
            bench.keep("mixed-bulk", bulk(bench, records))
        with two_topics(bench):
            bench.keep("mixed-alone", latencies(bench.cluster, after(bench.scaled(2, 0.5))))
            bench.keep("mixed-1 KB record", beside_load(bench, lambda: bulk(bench, records)))
        with two_topics(bench):
            for request in ("offset commit", "new topic"):
                bench.keep(f"mixed-{request}", beside_load(bench, lambda: bulk(bench, records // 3), request))
            port = leader_of(bench.cluster).amqp_port
            bench.run("queues", "declare", port, "bulk", 1, 10_000)
            bench.keep(
                "mixed-amqp",
                beside_load(
                    bench, lambda: bench.run("queues", "publish", port, "bulk-1", records // 4, 60_000, 1024, 50_000)
                ),
            )


def report_percentile(bench: Bench, label, series, alone):
    ours, usual = (bench.median(name, "p99_us")["p99_us"] / 1000 for name in (series, alone))
    limit = max(10 * usual, 10)
    bench.row(
        f"{label}: 99th percentile",
        f"{ours:.1f} ms",
        f"≤ {limit:.1f} ms",
        ours <= limit,
        f"{usual:.1f} ms",
        ours / usual,
    )


def report_mixed(bench: Bench) -> None:
    for request in REQUESTS:
        report_percentile(bench, f"{request} beside a bulk producer", f"mixed-{request}", "mixed-alone")
    report_percentile(bench, "1 KB record beside a bulk AMQP publisher", "mixed-amqp", "mixed-alone")
    ours, alone = (bench.median(name, "mb_per_s")["mb_per_s"] for name in ("mixed-1 KB record", "mixed-bulk"))
    bench.row(
        "the bulk producer meanwhile",
        f"{ours:.0f} MB/s",
        "≥ 0.85 × alone",
        ours >= 0.85 * alone,
        f"{alone:.0f} MB/s",
        ours / alone,
    )


def measure_background(bench: Bench) -> None:
    for _ in range(bench.arguments.runs):
        with two_topics(bench):
            cluster, leader = bench.cluster, leader_of(bench.cluster)
            bench.keep("background-alone", latencies(cluster, after(bench.scaled(2, 0.5))))
            follower = next(node for node in cluster.nodes if node is not leader)
            follower.stop()
            bulk(bench, bench.scaled(500_000, 120_000), BENCH_KEYS="1")
            bench.keep("background-catch-up", beside(bench, lambda: catch_up(bench, follower)))
            bench.keep(
                "background-backup",
                beside(
                    bench,
                    lambda: holdfast(
                        bench, "backup", "--to", cluster.directory / "backup", "--admin", leader_of(cluster).admin
                    ),
                ),
            )
            os.sync()
            written = proposed_bytes(cluster)
            holdfast(
                bench,
                "topic",
                "configure",
                BULK,
                "cleanup.policy=compact",
                "max.compaction.lag.ms=100",
                "--bootstrap",
                cluster.bootstrap,
            )
            wait_until(lambda: proposed_bytes(cluster) > written + 1e6, 60, "compaction to begin")
            bench.keep("background-compaction", latencies(cluster, after(bench.scaled(3, 1))))


def catch_up(bench: Bench, follower):
    goal = metric(leader_of(bench.cluster), "applied_index")
    follower.start()
    wait_until(lambda: follower.ready() and metric(follower, "applied_index") >= goal, 120, "the follower")


def report_background(bench: Bench) -> None:
    for work in ("catch-up", "backup", "compaction"):
        report_percentile(bench, f"1 KB record beside a {work}", f"background-{work}", "background-alone")


def measure_sustained(bench: Bench) -> None:
    with two_topics(bench, "retention.bytes=300000000", "segment.ms=500"):
        term = term_of(bench.cluster)
        seen = bulk(bench, 1 << 40, BENCH_SECONDS=str(bench.arguments.seconds or bench.scaled(60, 5)))
        seen["elections"] = term_of(bench.cluster) - term
        if reason := why_no_strace():
            note(f"  the slow disk is not measured: {reason}")
        else:
            with slow_disk(bench.cluster) as figures:
                bulk(bench, 1 << 40, BENCH_SECONDS="5")
            seen |= figures
        bench.keep("sustained", seen)


def report_sustained(bench: Bench) -> None:
    (seen,) = bench.raw["sustained"]
    bench.row(
        f"{seen['seconds']:.0f} s at {seen['mb_per_s']:.0f} MB/s: leader changes",
        str(seen["elections"]),
        "0",
        seen["elections"] == 0,
    )
    if (moved := seen.get("handed_over")) is not None:
        bench.row("    a leader with a slow disk hands over", "yes" if moved else "no", "yes", moved)
