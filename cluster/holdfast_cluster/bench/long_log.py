"""Sections of cluster/bench about one node with a large log.

long-log: start time and memory with very many small entries. backup: a full backup, an incremental one, and a restore.
"""

import json
import re
import shutil
import subprocess
import time

from holdfast_cluster.bench.costs import restart_seconds
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.paths import default_root, require_binary
from holdfast_cluster.wire import create_topic

RECORD_BYTES = 10_000


def holdfast(cluster, *words, program=None):
    done = subprocess.run(
        [str(program or cluster.binary), *map(str, words)], capture_output=True, text=True, env=cluster.environment()
    )
    if done.returncode != 0:
        raise ClusterError(f"holdfast {words[0]} failed (exit {done.returncode}): {done.stderr.strip()}")
    return done.stdout


class LongLog:
    """Part of `Bench`."""

    def section_long_log(self):
        entries = self.arguments.entries
        seen = self.raw["long-log"] = {"entries": entries}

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

        cluster = self.own_cluster(nodes=1, prepare=fill)
        try:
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
            self.note(f"  {json.dumps(seen)}")
        finally:
            self.discard(cluster)

    def row_long_log(self):
        seen = self.raw["long-log"]
        self.row(f"one node, {seen['entries']:,} entries: ready after kill -9", f"{seen['restart_s']:.2f} s")
        self.row("    resident when ready; largest until then", f"{seen['resident_mb']:.0f}; {seen['peak_mb']:.0f} MB")
        self.row(f"    resident after reading the oldest {seen['read']:,} records", f"{seen['reading_mb']:.0f} MB")


class Backup:
    """Part of `Bench`."""

    def section_backup(self):
        """The clusters have one node, because one node sends a backup, and each node restores the same files."""
        seen = self.raw["backup"] = {}
        folder = default_root() / "bench-backups.run"
        shutil.rmtree(folder, ignore_errors=True)
        sizes = {"first": self.arguments.gigabytes * 1e9, "second": min(self.arguments.gigabytes, 0.1) * 1e9}
        counts = {name: max(int(size / RECORD_BYTES), 1) for name, size in sizes.items()}
        try:
            cluster = self.own_cluster(nodes=1)
            try:
                for name, count in counts.items():
                    seen[name] = self.write_and_back_up(cluster, name, count, folder)
            finally:
                self.discard(cluster)
            seen["restore_s"] = self.restore_and_read(folder, counts)
        finally:
            shutil.rmtree(folder, ignore_errors=True)

    def write_and_back_up(self, cluster, topic, count, folder):
        [node] = cluster.nodes
        create_topic([node.kafka_port], topic, 1)
        self.note(f"  writing {count:,} records of 10 KB")
        self.run(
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
        self.note(f"  the {topic} backup copied {copied:,} bytes in {seconds:.1f} s")
        return {"written_mb": count * RECORD_BYTES / 1e6, "copied_mb": copied / 1e6, "seconds": seconds}

    def restore_and_read(self, folder, counts):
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
        cluster = self.own_cluster("-restored", nodes=1, prepare=restore)
        seconds = time.monotonic() - began
        try:
            for topic, count in counts.items():
                # The producer writes one more record before its measurement.
                self.run(
                    "consumer",
                    cluster.bootstrap,
                    topic,
                    count + 1,
                    "check.crcs=true",
                    "fetch.wait.max.ms=10",
                    "queued.max.messages.kbytes=262144",
                    variables={"BENCH_NUMBERED": "1"},
                )
                self.note(f"  restored and verified: {count + 1:,} records of the topic {topic}")
        finally:
            self.discard(cluster)
        return seconds

    def row_backup(self):
        seen = self.raw["backup"]
        for name, target in (("first", ()), ("second", ("< 500 MB", seen["second"]["copied_mb"] < 500))):
            one = seen[name]
            self.row(
                f"{name} backup, after {one['written_mb']:,.0f} MB of new records: copied",
                f"{one['copied_mb']:,.0f} MB in {one['seconds']:.1f} s",
                *target,
            )
        self.row("    restore of the second alone; all records verified", f"{seen['restore_s']:.1f} s")
