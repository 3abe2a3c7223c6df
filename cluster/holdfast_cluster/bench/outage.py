"""Section spool of cluster/bench: a spool, beside a producer that writes to the cluster itself."""

import json
import statistics
import time

from holdfast_cluster.bench.context import Bench, note
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.spools import Spool
from holdfast_cluster.wire import create_topic, leader_port

TOPIC, RECORD_BYTES = "bench-spool", 1024
SMALL_BYTES = 100
SMALL_BACKLOGS = {"singles": "batches of one record", "amqp": "AMQP messages"}


def measure_spool(bench: Bench) -> None:
    spool_latency(bench)
    count = int(bench.arguments.gigabytes * 1e9 / RECORD_BYTES)
    bench.raw["spool-plain"] = [on_new_cluster(bench, write_plainly, count)]
    bench.raw["spool-emptying"] = [on_new_cluster(bench, fill_and_empty, count)]
    bench.raw["spool-plain"].append(on_new_cluster(bench, write_plainly, count))
    for kind in SMALL_BACKLOGS:
        bench.raw[f"spool-{kind}"] = [
            on_new_cluster(bench, drain_small_messages, kind) for _ in range(bench.arguments.runs)
        ]


def on_new_cluster(bench: Bench, measure, *arguments):
    cluster = bench.own_cluster()
    spools = []
    try:
        create_topic([node.kafka_port for node in cluster.nodes], TOPIC, 1)
        result = measure(bench, cluster, spools, *arguments)
        note(f"  {measure.__name__}: {json.dumps(result)}")
        return result
    finally:
        for spool in spools:
            spool.kill()
        bench.discard(cluster)


def spool_latency(bench: Bench):
    def latencies(bench, cluster, spools):
        spools += [Spool(cluster, number=9).start(), Spool(cluster, "--through", number=10).start()]
        ports = {
            "cluster": leader_port([node.kafka_port for node in cluster.nodes], TOPIC),
            "spool": spools[0].kafka_port,
            "through": spools[1].kafka_port,
        }
        results = {name: [] for name in ports}
        for _ in range(bench.arguments.runs):
            for name, port in ports.items():
                for spool in spools:
                    spool.wait_empty()
                rounds = bench.scaled(10000, 1000) // (10 if name == "through" else 1)
                results[name].append(bench.run("kafka-load", "127.0.0.1", port, TOPIC, RECORD_BYTES, f"count={rounds}"))
        return results

    bench.raw["spool-latency"] = on_new_cluster(bench, latencies)


def write_plainly(bench: Bench, cluster, _, count):
    return bench.run("producer", cluster.bootstrap, TOPIC, count, RECORD_BYTES)


def fill_and_empty(bench: Bench, cluster, spools, count):
    """The time of the emptying includes the start of the spool."""
    spool = Spool(cluster, "--max-bytes", int(count * RECORD_BYTES * 1.2) + (1 << 30), to="127.0.0.1:1")
    spools.append(spool)
    filling = bench.run("producer", spool.start().bootstrap, TOPIC, count, RECORD_BYTES)
    spool.stop()
    spool.to, began = cluster.bootstrap, time.monotonic()
    figures = spool.start().wait_empty(3600)
    seconds = time.monotonic() - began
    # The producer sends one record more, before its measurement.
    if figures["deliveredRecords"] != count + 1:
        raise ClusterError(f"the spool has delivered {figures['deliveredRecords']} of {count + 1} records")
    return {
        "seconds": round(seconds, 2),
        "filling_seconds": filling["seconds"],
        "resident_mb": spool.resident_kilobytes("VmHWM") // 1024,
    }


def drain_small_messages(bench: Bench, cluster, spools, kind):
    """The time runs from the first delivery, because the spool's start takes long with so many entries."""
    count = bench.scaled(500_000, 100_000)
    spool = Spool(cluster, "--to-amqp", cluster.wait_ready().amqp, to="127.0.0.1:1")
    spools.append(spool)
    spool.start()
    if kind == "amqp":
        bench.run("queues", "declare", spool.amqp_port, TOPIC, 1, 60_000)
        bench.run("queues", "publish", spool.amqp_port, f"{TOPIC}-1", count, 3_600_000, SMALL_BYTES, 1000)
    else:
        bench.run("producer", spool.bootstrap, TOPIC, count, SMALL_BYTES, "batch.num.messages=1")
    spool.stop()
    spool.to = cluster.bootstrap
    first = spool.start().wait_for(lambda figures: figures["deliveredRecords"], "the first delivery")
    began = time.monotonic()
    delivered = spool.wait_empty(3600)["deliveredRecords"]
    seconds = time.monotonic() - began
    if delivered < count:
        raise ClusterError(f"the spool has delivered {delivered} of {count} messages")
    return {"per_s": round((delivered - first["deliveredRecords"]) / seconds), "seconds": round(seconds, 2)}


def report_spool(bench: Bench) -> None:
    plain = statistics.mean(result["seconds"] for result in bench.raw["spool-plain"])
    spool = bench.raw["spool-emptying"][0]
    bench.row(
        f"emptying a spool of {bench.arguments.gigabytes:g} GB; baseline: plain producer",
        f"{spool['seconds']:.1f} s",
        "≤ 1.5 × baseline",
        spool["seconds"] <= 1.5 * plain,
        f"{plain:.1f} s",
        spool["seconds"] / plain,
    )
    bench.row(
        "    filling it",
        f"{spool['filling_seconds']:.1f} s",
        "",
        None,
        f"{plain:.1f} s",
        spool["filling_seconds"] / plain,
    )
    bench.row("    most memory of the spool while it empties", f"{spool['resident_mb']} MB")
    bench.row(
        "    rate of the emptying, in large batches", f"{bench.arguments.gigabytes * 1000 / spool['seconds']:,.0f} MB/s"
    )
    for kind, words in SMALL_BACKLOGS.items():
        bench.row(
            f"emptying a spool of {words}, {SMALL_BYTES} bytes each",
            f"{bench.median(f'spool-{kind}', 'per_s')['per_s']:,.0f}/s",
        )
    for name, key, words in (
        ("spool", "median_us", "1 KB, one in flight, to a spool; baseline: to the cluster"),
        ("spool", "p99_us", "    99th percentile"),
        ("through", "median_us", "    median with --through"),
    ):
        ours, baseline = (
            statistics.median(result[key] for result in bench.raw["spool-latency"][series])
            for series in (name, "cluster")
        )
        is_target = (name, key) == ("spool", "median_us")
        bench.row(
            words,
            f"{ours:.0f} µs",
            "≤ baseline" if is_target else "",
            ours <= baseline if is_target else None,
            f"{baseline:.0f} µs",
            ours / baseline,
        )
