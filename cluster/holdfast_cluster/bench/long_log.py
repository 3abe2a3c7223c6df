"""Sections of cluster/bench about one node with a large log.

long-log: start time and memory with very many small entries. backup: a full backup, an incremental one, and a restore.
"""

import json
import re
import shutil
import subprocess
import time
from pathlib import Path

from holdfast_cluster.bench.context import Bench, note
from holdfast_cluster.bench.costs import restart_seconds
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.nodes import Cluster
from holdfast_cluster.paths import default_root, require_binary
from holdfast_cluster.wire import create_topic

RECORD_BYTES = 10_000


def holdfast(cluster: Cluster, *words: object, program: Path | None = None) -> str:
    done = subprocess.run(
        [str(program or cluster.binary), *map(str, words)], capture_output=True, text=True, env=cluster.environment()
    )
    if done.returncode != 0:
        raise ClusterError(f"holdfast {words[0]} failed (exit {done.returncode}): {done.stderr.strip()}")
    return done.stdout


def measure_long_log(bench: Bench) -> None:
    entries = bench.arguments.entries
    seen = bench.raw["long-log"] = {"entries": entries}

    def fill(cluster):
        cluster.nodes[0].format()
        began = time.monotonic()
        holdfast(
            cluster,
            "fill",
            "--data",
            cluster.nodes[0].data,
            "--entries",
            entries,
            program=require_binary("CLUSTER_DEVTOOLS"),
        )
        seen["fill_s"] = time.monotonic() - began

    with bench.new_cluster(nodes=1, prepare=fill) as cluster:
        [node] = cluster.nodes
        seen["restart_s"] = restart_seconds(cluster)
        seen["peak_mb"] = node.resident_kilobytes("VmHWM") / 1024
        seen["resident_mb"] = node.resident_kilobytes() / 1024
        seen["read"] = min(entries // 10, 1_000_000)
        holdfast(
            cluster,
            "bench",
            "--bootstrap",
            cluster.bootstrap,
            "--mode",
            "consume",
            "--topic",
            "filled",
            "--records",
            seen["read"],
        )
        seen["reading_mb"] = node.resident_kilobytes() / 1024
        note(f"  {json.dumps(seen)}")


def report_long_log(bench: Bench) -> None:
    seen = bench.raw["long-log"]
    bench.row(f"one node, {seen['entries']:,} entries: ready after kill -9", f"{seen['restart_s']:.2f} s")
    bench.row("    resident when ready; largest until then", f"{seen['resident_mb']:.0f}; {seen['peak_mb']:.0f} MB")
    bench.row(f"    resident after reading the oldest {seen['read']:,} records", f"{seen['reading_mb']:.0f} MB")


def measure_backup(bench: Bench) -> None:
    """The clusters have one node, because one node sends a backup, and each node restores the same files."""
    seen = bench.raw["backup"] = {}
    folder = default_root() / "bench-backups.run"
    shutil.rmtree(folder, ignore_errors=True)
    sizes = {"first": bench.arguments.gigabytes * 1e9, "second": min(bench.arguments.gigabytes, 0.1) * 1e9}
    counts = {name: max(int(size / RECORD_BYTES), 1) for name, size in sizes.items()}
    try:
        with bench.new_cluster(nodes=1) as cluster:
            for name, count in counts.items():
                seen[name] = write_and_back_up(bench, cluster, name, count, folder)
        seen["restore_s"] = restore_and_read(bench, folder, counts)
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def write_and_back_up(bench: Bench, cluster, topic, count, folder):
    [node] = cluster.nodes
    create_topic([node.kafka_port], topic, 1)
    note(f"  writing {count:,} records of 10 KB")
    bench.run(
        "producer",
        cluster.bootstrap,
        topic,
        count,
        RECORD_BYTES,
        "enable.idempotence=true",
        "queue.buffering.max.kbytes=65536",
    )
    began = time.monotonic()
    output = holdfast(
        cluster,
        "backup",
        "--to",
        folder,
        "--keep",
        1,
        "--admin",
        cluster.admin,
        "--key-file",
        node.data / "cluster.key",
    )
    seconds, copied = time.monotonic() - began, int(re.search(r"copied (\d+) bytes", output)[1])
    note(f"  the {topic} backup copied {copied:,} bytes in {seconds:.1f} s")
    return {"written_mb": count * RECORD_BYTES / 1e6, "copied_mb": copied / 1e6, "seconds": seconds}


def restore_and_read(bench: Bench, folder, counts):
    """Returns the seconds until the new cluster is ready."""

    def restore(cluster):
        [node] = cluster.nodes
        node.directory.mkdir()
        output = holdfast(
            cluster,
            "restore",
            "--from",
            folder,
            "--data",
            node.data,
            "--node-id",
            1,
            "--peers",
            cluster.shape.address_list("peer"),
        )
        cluster.shape.cluster_id = re.search(r"of cluster (\S+)", output)[1]
        cluster.shape.formatted.append(1)

    began = time.monotonic()
    cluster = bench.own_cluster("-restored", nodes=1, prepare=restore)
    seconds = time.monotonic() - began
    try:
        for topic, count in counts.items():
            # The producer writes one more record before its measurement.
            bench.run(
                "consumer",
                cluster.bootstrap,
                topic,
                count + 1,
                "check.crcs=true",
                "fetch.wait.max.ms=10",
                "queued.max.messages.kbytes=262144",
                variables={"BENCH_NUMBERED": "1"},
            )
            note(f"  restored and verified: {count + 1:,} records of the topic {topic}")
    finally:
        bench.discard(cluster)
    return seconds


def report_backup(bench: Bench) -> None:
    seen = bench.raw["backup"]
    for name, target in (("first", ()), ("second", ("< 500 MB", seen["second"]["copied_mb"] < 500))):
        one = seen[name]
        bench.row(
            f"{name} backup, after {one['written_mb']:,.0f} MB of new records: copied",
            f"{one['copied_mb']:,.0f} MB in {one['seconds']:.1f} s",
            *target,
        )
    bench.row("    restore of the second alone; all records verified", f"{seen['restore_s']:.1f} s")
