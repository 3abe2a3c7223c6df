"""Sections of cluster/bench --emulate. Each figure is compared with a limit of the emulated machines."""

import math
import os
import secrets
import time
from concurrent.futures import ThreadPoolExecutor

from holdfast_cluster.bench.context import Bench
from holdfast_cluster.bench.emulation import Emulation, Machines, emulated_cluster
from holdfast_cluster.bench.end_to_end import end_to_end
from holdfast_cluster.bench.leader_cost import load_target
from holdfast_cluster.bench.mixed import check
from holdfast_cluster.bench.peers.brokers import PROTOCOLS
from holdfast_cluster.bench.threads import divided, report_by_thread, timed_threads
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import Connection, batch, batches, create_topic

# Messages per second in the section commits
RATE = 500
# Bulk producers of the section bulk: label, bytes of a batch, and batches in flight
BULK_LOADS = (("64 KB", 64_000, 128), ("1 MB", 1_000_000, 8))
# Messages in flight on each of four connections, for the protocols whose writes a follower passes on to the leader.
# AMQP's 15 MB fill a disk of 125 MB/s at two round trips of 40 ms. So many sends of RocketMQ would time out.
RELAYED = {"amqp": 64, "rocketmq": 16}
# The section replay has this many batches of 1 KB. The records between them are more than the kernel reads ahead.
REPLAYED_BATCHES, GAP_BYTES = 200, 400_000


def new_target(bench: Bench, protocol="kafka", node=None):
    """Creates a topic or queue. Returns host, port and name for a load at `node`, by default the leader."""
    name, leader = f"bench-{secrets.token_hex(4)}", bench.cluster.wait_ready()
    if protocol != "amqp":
        create_topic(bench.ports, name, 1)
    node, applied = node or leader, leader.status()["applied"]
    wait_until(lambda: node.status()["applied"] >= applied, 30, f"{node} to know {name}")
    return load_target(bench, protocol, node, name)


def load(bench: Bench, protocol, target, size, *options, seconds=None):
    """Runs load.c, and adds the median in ms and the rate in MB/s to its result."""
    milliseconds = math.ceil((seconds or bench.arguments.load_seconds) * 1000)
    result = bench.run(f"{protocol}-load", *target, size, *options, f"ms={milliseconds}")
    return result | {"ms": result["median_us"] / 1000, "mb_per_s": result["records"] * size / result["seconds"] / 1e6}


def keep_ratio(bench: Bench, series, ours, baseline, **others):
    bench.keep(series, {"ours": round(ours, 3), "baseline": round(baseline, 3), "ratio": ours / baseline, **others})


def report_ratio(bench: Bench, label, series, unit, basis, least=None, most=None):
    """Adds a row for the run with the median ratio, and returns that run. `basis` names the baseline."""
    seen, target, met = bench.median(series, "ratio"), "", None
    if least is not None:
        target, met = f"≥ {least:g} ×", seen["ratio"] >= least
    elif most is not None:
        target, met = f"≤ {most:g} ×", seen["ratio"] <= most
    bench.row(label, f"{seen['ours']:.1f} {unit}", target, met, f"{basis}: {seen['baseline']:.1f}", seen["ratio"])
    return seen


def measure_commits(bench: Bench) -> None:
    for _ in range(bench.arguments.runs):
        with emulated_cluster(bench) as emulation:
            for protocol in PROTOCOLS:
                time_commits(bench, protocol, emulation.limit_ms)


def time_commits(bench: Bench, protocol, limit_ms):
    target = new_target(bench, protocol)
    keep_ratio(bench, f"commits-{protocol}-one", load(bench, protocol, target, 1024)["ms"], limit_ms)
    with timed_threads([bench.cluster.wait_ready()]) as used:
        paced = load(bench, protocol, target, 1024, f"rate={RATE}", "window=1000")
    keep_ratio(bench, f"commits-{protocol}-paced", paced["ms"], limit_ms, us=divided(used[0], paced["sent"] * 1000))
    delivered = end_to_end(bench, protocol, "leader", RATE, math.ceil(bench.arguments.load_seconds * 1000))
    keep_ratio(bench, f"commits-{protocol}-delivery", delivered["median_us"] / 1000, paced["ms"])


def report_commits(bench: Bench) -> None:
    for protocol, title in PROTOCOLS.items():
        series, limit = f"commits-{protocol}", "round trip + sync"
        report_ratio(bench, f"{title}, one in flight: median", f"{series}-one", "ms", limit)
        paced = report_ratio(bench, f"    at {RATE}/s", f"{series}-paced", "ms", limit)
        report_ratio(bench, "    from publish to delivery", f"{series}-delivery", "ms", "one commit", most=1.5)
        report_by_thread(bench, paced["us"], "µs")


def measure_bulk(bench: Bench) -> None:
    disk = bench.arguments.emulate.mb_per_s
    for _ in range(bench.arguments.runs):
        with emulated_cluster(bench) as emulation:
            small, bulk = new_target(bench), new_target(bench)
            # The small client's rate is prime, so that it meets each phase of the commits.
            paced = 1024, "rate=43", "window=100"
            # The commit window forgets earlier commit times within this calm.
            alone = load(bench, "kafka", small, *paced, seconds=bench.scaled(6, 0.5))["ms"]
            keep_ratio(bench, "bulk-small", alone, emulation.limit_ms)
            burst = load(bench, "kafka", bulk, 16_000, "connections=50", "window=5", seconds=bench.scaled(2, 0.3))
            keep_ratio(bench, "bulk-burst", burst["mb_per_s"], disk)
            for label, size, window in BULK_LOADS:
                fill_disks(bench, f"bulk-{label}", (bulk, size, f"window={window}"), (small, *paced), alone)


def fill_disks(bench: Bench, series, bulk, small, alone_ms):
    """Runs the load `bulk` alone, and then beside the load `small`."""
    disk, size = bench.arguments.emulate.mb_per_s, bulk[1]
    with timed_threads([bench.cluster.wait_ready()]) as used:
        alone = load(bench, "kafka", *bulk)
    keep_ratio(bench, f"{series}-alone", alone["mb_per_s"], disk, s_per_gb=divided(used[0], alone["sent_bytes"]))
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(load, bench, "kafka", *bulk)
        beside_ms = load(bench, "kafka", *small)["ms"]
    keep_ratio(bench, f"{series}-beside", running.result()["mb_per_s"], disk)
    keep_ratio(bench, f"{series}-small", beside_ms, alone_ms)
    keep_ratio(bench, f"{series}-added", beside_ms - alone_ms, size / disk / 1000)


def report_bulk(bench: Bench) -> None:
    report_ratio(bench, "small request alone: median", "bulk-small", "ms", "round trip + sync")
    report_ratio(bench, "burst of 16 KB batches after a calm", "bulk-burst", "MB/s", "disk", least=0.6)
    for label, size, _ in BULK_LOADS:
        series, is_large = f"bulk-{label}", size >= 1_000_000
        alone = report_ratio(bench, f"bulk producer with batches of {label}", f"{series}-alone", "MB/s", "disk")
        report_ratio(bench, "    beside small requests", f"{series}-beside", "MB/s", "disk", least=0.5)
        # A small request must wait for one batch. With large batches, that is more than a few commit times.
        most = None if is_large else 2.5
        report_ratio(bench, "    small request: median", f"{series}-small", "ms", "alone", most=most)
        if is_large:
            report_ratio(bench, "    its added wait", f"{series}-added", "ms", "writing a batch", most=1.3)
        report_by_thread(bench, alone["s_per_gb"], "s/GB")


def measure_relay(bench: Bench) -> None:
    for _ in range(bench.arguments.runs):
        with emulated_cluster(bench):
            for protocol, window in RELAYED.items():
                options = 60_000, "connections=4", f"window={window}"
                leader, follower = (
                    load(bench, protocol, new_target(bench, protocol, node), *options)["mb_per_s"]
                    for node in (None, bench.followers()[0])
                )
                keep_ratio(bench, f"relay-{protocol}-leader", leader, bench.arguments.emulate.mb_per_s)
                keep_ratio(bench, f"relay-{protocol}-follower", follower, leader)


def report_relay(bench: Bench) -> None:
    for protocol in RELAYED:
        report_ratio(bench, f"{PROTOCOLS[protocol]}, 60 KB, at the leader", f"relay-{protocol}-leader", "MB/s", "disk")
        report_ratio(bench, "    at a follower", f"relay-{protocol}-follower", "MB/s", "leader")


def measure_replay(bench: Bench) -> None:
    for _ in range(bench.arguments.runs):
        with emulated_cluster(bench, nodes=1, serve_options=[f"--cache-bytes={1 << 20}"]) as emulation:
            seen = replay(bench, emulation, bench.scaled(REPLAYED_BATCHES, 50))
        # A read takes as long as a sync, because both are one operation.
        serial_ms = seen["batches"] * emulation.sync_ms
        keep_ratio(bench, "replay", seen["ms"], serial_ms)
        keep_ratio(bench, "replay-neighbour", seen["neighbour_ms"], serial_ms)


def timed_fetch(connection: Connection, topic, offset=0, **limits):
    """Returns the milliseconds of a fetch, and the number of its batches."""
    began = time.monotonic()
    error, _, records = connection.fetch(topic, 0, offset, **limits)
    check(error)
    return (time.monotonic() - began) * 1000, len(batches(records))


def replay(bench: Bench, emulation: Emulation, count):
    """Reads `count` scattered batches from the disk. Meanwhile a neighbour fetches a batch from the page cache."""
    (node,), (small, busy, recent) = bench.cluster.nodes, (new_target(bench)[2] for _ in range(3))
    record, filler = batch([bytes(1000)]), batch([bytes(GAP_BYTES)])
    with Connection(node.kafka_port) as first, Connection(node.kafka_port) as second, ThreadPoolExecutor(1) as pool:

        def read_all():
            milliseconds, offset = 0, 0
            while offset < count:
                took, read = timed_fetch(first, small, offset, max_wait_ms=10_000)
                milliseconds, offset = milliseconds + took, offset + read
            return milliseconds

        emulation.disks.set_speed(Machines())
        # The last batches push the neighbour's first one out of the node's own cache.
        for topic, records in [(small, record), (busy, filler)] * count + [(recent, filler)] * 8:
            check(first.produce(topic, 0, records)[0])
        for path in node.data.rglob("*.log"):
            with path.open("rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        timed_fetch(second, recent, max_bytes=1)
        emulation.disks.set_speed(bench.arguments.emulate)
        replaying, waits = pool.submit(read_all), []
        while not waits or not replaying.done():
            waits.append(timed_fetch(second, recent, max_bytes=1)[0])
            time.sleep(0.005)
    return {"batches": count, "ms": replaying.result(), "neighbour_ms": max(waits)}


def report_replay(bench: Bench) -> None:
    machines, basis = bench.arguments.emulate, "serial reads"
    # Parallel reads gain little on a disk whose IOPS allow only a few operations in flight.
    has_depth = not machines.iops or machines.iops * machines.disk_ms / 1000 >= 8
    report_ratio(bench, "replay of a small topic from the disk", "replay", "ms", basis, most=0.3 if has_depth else None)
    report_ratio(bench, "    longest fetch of cached records meanwhile", "replay-neighbour", "ms", basis, most=0.15)
