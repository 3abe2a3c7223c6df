"""Section long-log of cluster/bench: start time and memory of one node whose log has very many small entries."""

import json
import subprocess
import time

from bench.costs import restart_seconds
from nodes import ClusterError, require_binary


def holdfast(cluster, *words, program=None):
    done = subprocess.run([str(program or cluster.binary), *map(str, words)], capture_output=True, text=True,
                          env=cluster.environment())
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
            holdfast(cluster, "fill", "--data", cluster.nodes[0].data, "--entries", entries,
                     program=require_binary("CLUSTER_DEVTOOLS"))
            seen["fill_s"] = time.monotonic() - began

        cluster = self.own_cluster(nodes=1, prepare=fill)
        try:
            [node] = cluster.nodes
            seen["restart_s"] = restart_seconds(cluster)
            seen["peak_mb"] = node.resident_kilobytes("VmHWM") / 1024
            seen["resident_mb"] = node.resident_kilobytes() / 1024
            seen["read"] = min(entries // 10, 1_000_000)
            holdfast(cluster, "bench", "--bootstrap", cluster.bootstrap, "--mode", "consume", "--topic", "filled",
                     "--records", seen["read"])
            seen["reading_mb"] = node.resident_kilobytes() / 1024
            self.note(f"  {json.dumps(seen)}")
        finally:
            self.discard(cluster)

    def row_long_log(self):
        seen = self.raw["long-log"]
        self.row(f"one node, {seen['entries']:,} entries: ready after kill -9", f"{seen['restart_s']:.2f} s")
        self.row("    resident when ready; largest until then", f"{seen['resident_mb']:.0f}; {seen['peak_mb']:.0f} MB")
        self.row(f"    resident after reading the oldest {seen['read']:,} records", f"{seen['reading_mb']:.0f} MB")
