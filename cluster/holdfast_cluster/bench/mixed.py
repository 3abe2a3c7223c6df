"""Sections mixed, background and sustained of cluster/bench: small requests beside bulk work."""

import itertools
import json
import os
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from holdfast_cluster.bench.neighbours import leader_of, slow_disk
from holdfast_cluster.faults.storage import why_no_strace
from holdfast_cluster.keys import keyed_environment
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


def metric(node, name):
    return float(node.get("/metrics")[1].decode().split(f"\nholdfast_{name} ")[1].split()[0])


def proposed_bytes(cluster):
    return metric(leader_of(cluster), "proposed_bytes_total")


def term_of(cluster):
    return int(metric(leader_of(cluster), "term"))


class Mixed:
    """Part of `Bench`."""

    @contextmanager
    def two_topics(self, *bulk_settings):
        self.cluster = self.own_cluster(serve_options=("--retention-check-ms", "500", "--rewrite-check-ms", "500"))
        try:
            create_topic(self.ports, SMALL, 1)
            create_topic(self.ports, BULK, 1)
            if bulk_settings:
                self.holdfast("topic", "configure", BULK, *bulk_settings, "--bootstrap", self.cluster.bootstrap)
            yield
        finally:
            self.discard(self.cluster)

    def holdfast(self, *words):
        subprocess.run([self.binary, *words], check=True, capture_output=True, env=keyed_environment(self.cluster))

    def keep(self, series, result):
        self.raw.setdefault(series, []).append(result)
        self.note(f"  {series}: {json.dumps(result)}")

    def bulk(self, records, **variables):
        return self.run("producer", self.cluster.bootstrap, BULK, records, 1024, variables=variables)

    def beside(self, work, request="1 KB record", warm_up=0):
        """Measures `request` while `work()` runs. Returns the figures of both."""
        with ThreadPoolExecutor(1) as pool:
            running = pool.submit(work)
            wait_until(lambda: running.done() or proposed_bytes(self.cluster) >= warm_up, 30, "the load to begin")
            return latencies(self.cluster, running.done, request) | (running.result() or {})

    def beside_load(self, work, request="1 KB record"):
        """Like `beside`, from the moment when the load has begun. Faster requests before it would hide slow ones."""
        return self.beside(work, request, proposed_bytes(self.cluster) + 5e6)

    def section_mixed(self):
        records = self.scaled(800_000, 100_000)
        for _ in range(self.arguments.runs):
            with self.two_topics():
                self.keep("mixed-bulk", self.bulk(records))
            with self.two_topics():
                self.keep("mixed-alone", latencies(self.cluster, after(self.scaled(2, 0.5))))
                self.keep("mixed-1 KB record", self.beside_load(lambda: self.bulk(records)))
            with self.two_topics():
                for request in ("offset commit", "new topic"):
                    self.keep(f"mixed-{request}", self.beside_load(lambda: self.bulk(records // 3), request))
                port = leader_of(self.cluster).amqp_port
                self.run("queues", "declare", port, "bulk", 1, 10_000)
                self.keep(
                    "mixed-amqp",
                    self.beside_load(
                        lambda: self.run("queues", "publish", port, "bulk-1", records // 4, 60_000, 1024, 50_000)
                    ),
                )

    def row_percentile(self, label, series, alone):
        ours, usual = (self.median(name, "p99_us")["p99_us"] / 1000 for name in (series, alone))
        limit = max(10 * usual, 10)
        self.row(
            f"{label}: 99th percentile",
            f"{ours:.1f} ms",
            f"≤ {limit:.1f} ms",
            ours <= limit,
            f"{usual:.1f} ms",
            ours / usual,
        )

    def row_mixed(self):
        for request in REQUESTS:
            self.row_percentile(f"{request} beside a bulk producer", f"mixed-{request}", "mixed-alone")
        self.row_percentile("1 KB record beside a bulk AMQP publisher", "mixed-amqp", "mixed-alone")
        ours, alone = (self.median(name, "mb_per_s")["mb_per_s"] for name in ("mixed-1 KB record", "mixed-bulk"))
        self.row(
            "the bulk producer meanwhile",
            f"{ours:.0f} MB/s",
            "≥ 0.85 × alone",
            ours >= 0.85 * alone,
            f"{alone:.0f} MB/s",
            ours / alone,
        )

    def section_background(self):
        for _ in range(self.arguments.runs):
            with self.two_topics():
                cluster, leader = self.cluster, leader_of(self.cluster)
                self.keep("background-alone", latencies(cluster, after(self.scaled(2, 0.5))))
                follower = next(node for node in cluster.nodes if node is not leader)
                follower.stop()
                self.bulk(self.scaled(500_000, 120_000), BENCH_KEYS="1")
                self.keep("background-catch-up", self.beside(lambda: self.catch_up(follower)))
                self.keep(
                    "background-backup",
                    self.beside(
                        lambda: self.holdfast(
                            "backup", "--to", cluster.directory / "backup", "--admin", leader_of(cluster).admin
                        )
                    ),
                )
                os.sync()
                written = proposed_bytes(cluster)
                self.holdfast(
                    "topic",
                    "configure",
                    BULK,
                    "cleanup.policy=compact",
                    "max.compaction.lag.ms=100",
                    "--bootstrap",
                    cluster.bootstrap,
                )
                wait_until(lambda: proposed_bytes(cluster) > written + 1e6, 60, "compaction to begin")
                self.keep("background-compaction", latencies(cluster, after(self.scaled(3, 1))))

    def catch_up(self, follower):
        goal = metric(leader_of(self.cluster), "applied_index")
        follower.start()
        wait_until(lambda: follower.ready() and metric(follower, "applied_index") >= goal, 120, "the follower")

    def row_background(self):
        for work in ("catch-up", "backup", "compaction"):
            self.row_percentile(f"1 KB record beside a {work}", f"background-{work}", "background-alone")

    def section_sustained(self):
        with self.two_topics("retention.bytes=300000000", "segment.ms=500"):
            term = term_of(self.cluster)
            seen = self.bulk(1 << 40, BENCH_SECONDS=str(self.arguments.seconds or self.scaled(60, 5)))
            seen["elections"] = term_of(self.cluster) - term
            if reason := why_no_strace():
                self.note(f"  the slow disk is not measured: {reason}")
            else:
                with slow_disk(self.cluster) as figures:
                    self.bulk(1 << 40, BENCH_SECONDS="5")
                seen |= figures
            self.keep("sustained", seen)

    def row_sustained(self):
        (seen,) = self.raw["sustained"]
        self.row(
            f"{seen['seconds']:.0f} s at {seen['mb_per_s']:.0f} MB/s: changes of leader",
            str(seen["elections"]),
            "0",
            seen["elections"] == 0,
        )
        if (moved := seen.get("handed_over")) is not None:
            self.row("    a leader with a slow disk hands over", "yes" if moved else "no", "yes", moved)
