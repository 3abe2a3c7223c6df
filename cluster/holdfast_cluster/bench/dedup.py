"""Section of cluster/bench with the cost of deduplication. Each message has a new id, with and without it."""

import subprocess

from holdfast_cluster.bench.against import SIZE, UNCONFIRMED, UNLIMITED
from holdfast_cluster.bench.context import Bench, note
from holdfast_cluster.bench.costs import resident_megabytes
from holdfast_cluster.errors import ClusterError

WITH_IDS = {"BENCH_IDS": "1"}
KAFKA = "Kafka, librdkafka, 100 bytes"
# Program and size of a message for each load, and the number of messages
LOADS = {
    KAFKA: ("producer", SIZE, 1_000_000),
    "Kafka, librdkafka, 1 KB": ("producer", 1024, 300_000),
    "AMQP, 100 bytes, 1,000 in flight": ("queues", SIZE, 500_000),
    "RocketMQ, 100 bytes, 1,000 in flight": ("rocketmq-load", SIZE, 300_000),
}


def measure_dedup(bench: Bench) -> None:
    for label, (program, size, count) in LOADS.items():
        for run in range(bench.arguments.runs):
            pair = {
                window: send_with_ids(bench, program, size, bench.scaled(count, count // 20), window)
                for window in sorted((0, 3_600_000), reverse=run % 2 == 1)
            }
            bench.raw.setdefault(f"dedup: {label}", []).append((pair[3_600_000], pair[0]))
            note(f"  {label}: {pair}")


def send_with_ids(bench: Bench, program, size, count, window):
    """Sends messages to a new cluster. Returns their rate, and the ids and the memory afterwards."""
    with bench.new_topic() as (host, _, name):
        leader = bench.cluster.leader()
        if program == "queues":
            bench.run(program, "declare", leader.amqp_port, name, 1, UNLIMITED)
            name += "-1"
        subprocess.run(
            [
                bench.binary,
                "topic",
                "configure",
                name,
                f"holdfast.dedup.window.ms={window}",
                "--bootstrap",
                bench.cluster.bootstrap,
            ],
            check=True,
            stdout=subprocess.DEVNULL,
        )
        words = {
            "producer": (bench.cluster.bootstrap, name, count, size),
            "queues": ("publish", leader.amqp_port, name, count, UNLIMITED, size, UNCONFIRMED),
            "rocketmq-load": (host, leader.rocketmq_port, name, size, f"count={count}", f"window={UNCONFIRMED}"),
        }
        result = bench.run(program, *words[program], variables=WITH_IDS)
        metrics = bench.cluster.leader().get("/metrics")[1].decode()
        ids = int(metrics.split("\nholdfast_dedup_ids ")[1].split()[0])
        if window and ids < count:
            raise ClusterError(f"the window has {ids} ids after {count} messages")
        return {
            "per_s": result.get("per_s") or result["records_per_s"],
            "ids": ids,
            "resident_mb": round(resident_megabytes(bench.cluster), 1),
        }


def report_dedup(bench: Bench) -> None:
    for label in LOADS:
        pairs = [(on["per_s"], off["per_s"]) for on, off in bench.raw[f"dedup: {label}"]]
        bench.row_of_pairs(label, pairs, "messages/s")
        bench.rows[-1].target, bench.rows[-1].met = "≥ 0.8 × without", bench.rows[-1].ratio >= 0.8
    runs = sorted((on["resident_mb"] - off["resident_mb"], on["ids"]) for on, off in bench.raw[f"dedup: {KAFKA}"])
    added, ids = runs[len(runs) // 2]
    bench.row(f"more resident memory with {ids:,} ids", f"{added:.0f} MB", "≤ 64 MB", added <= 64)
