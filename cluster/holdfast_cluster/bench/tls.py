"""Section tls of cluster/bench: the processor time that TLS adds, beside the time of the cipher alone."""

import subprocess
import tempfile
from pathlib import Path

from holdfast_cluster.bench.context import Bench
from holdfast_cluster.bench.neighbours import leader_of
from holdfast_cluster.certificates import SSL, encrypted_node, make_certificates, make_node_certificates, secure_options
from holdfast_cluster.nodes import Node
from holdfast_cluster.wire import create_topic

TOPIC = "bench-tls"
# OpenSSL prefers this cipher, in librdkafka and between nodes.
CIPHER = "aes-256-gcm"
# Threads that write the log and its indexes. TLS does not change their work, and their time varies by more than it.
DISK_THREADS = ("log-writer\n", "disk-jobs\n", "file-deleter\n")
# Each case, the case without TLS to compare with, and how often the node encrypts or decrypts each byte.
CASES = {"producer": ("leader", 1), "consumer": ("reading", 1), "leader": ("leader", 2), "follower": ("follower", 1)}


def network_seconds(node):
    return (
        sum(
            int((task / "schedstat").read_text().split()[0])
            for task in Path(f"/proc/{node.pid}/task").iterdir()
            if (task / "comm").read_text() not in DISK_THREADS
        )
        / 1e9
    )


def cipher_milliseconds():
    """Processor time that `openssl speed` needs for a GB in records of 16 KiB."""
    words = ["openssl", "speed", "-mr", "-seconds", "1", "-bytes", "16384", "-evp", CIPHER]
    return 1e12 / float(subprocess.run(words, check=True, capture_output=True, text=True).stdout.split(":")[-1])


def timed(bench: Bench, program, address, *arguments):
    """Runs a client. Returns its rate with the milliseconds per GB of the leader, and the same for a follower."""
    leader, records = leader_of(bench.cluster), bench.scaled(400_000, 100_000)
    nodes = [leader, next(node for node in bench.cluster.nodes if node is not leader)]
    before = list(map(network_seconds, nodes))
    rate = bench.run(program, address, TOPIC, records, *arguments)["mb_per_s"]
    return [
        {"mb_per_s": rate, "ms_per_gb": round((network_seconds(node) - start) * 1e12 / (records * 1024))}
        for node, start in zip(nodes, before)
    ]


def time_clients(bench: Bench, folder, node_type):
    with bench.new_cluster(serve_options=secure_options(folder, needs_client=False), node_type=node_type) as cluster:
        create_topic(bench.ports, TOPIC, 1)
        # Fill the nodes' caches first, or their growth would count for the first case.
        bench.run("producer", cluster.bootstrap, TOPIC, 100_000, 1024)
        seen = dict(zip(("leader", "follower"), timed(bench, "producer", cluster.bootstrap, 1024)))
        if node_type is Node:
            address = f"127.0.0.1:{bench.ports[0] + SSL}"
            settings = (
                "security.protocol=ssl",
                f"ssl.ca.location={folder}/ca.crt",
                "ssl.endpoint.identification.algorithm=none",
            )
            seen["producer"] = timed(bench, "producer", address, 1024, *settings)[0]
            seen["reading"] = timed(bench, "consumer", cluster.bootstrap)[0]
            seen["consumer"] = timed(bench, "consumer", address, *settings)[0]
        return seen


def measure_tls(bench: Bench) -> None:
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        make_certificates(folder)
        make_node_certificates(folder / "nodes", 3)
        for _ in range(bench.arguments.runs):
            plain, cipher = time_clients(bench, folder, Node), cipher_milliseconds()
            seen = plain | time_clients(bench, folder, encrypted_node(folder / "nodes"))
            for case, (without, passes) in CASES.items():
                added = (seen[case]["ms_per_gb"] - plain[without]["ms_per_gb"]) / passes
                bench.keep(
                    f"tls-{case}",
                    seen[case]
                    | {
                        "plain": plain[without],
                        "added_ms": added,
                        "cipher_ms": round(cipher),
                        "percent_of_cipher": round(100 * added / cipher),
                    },
                )


def report_tls(bench: Bench) -> None:
    for case in CASES:
        seen = bench.median(f"tls-{case}", "percent_of_cipher")
        ratio, plain = seen["percent_of_cipher"] / 100, seen["plain"]["mb_per_s"]
        bench.row(
            f"TLS of a {case}: added processor time per GB",
            f"{seen['added_ms']:.0f} ms",
            "≤ 2 × the cipher",
            ratio <= 2,
            f"{seen['cipher_ms']} ms",
            ratio,
        )
        rate = seen["mb_per_s"]
        bench.row("    rate", f"{rate:.0f} MB/s", "", None, f"{plain:.0f} MB/s", rate / plain)
