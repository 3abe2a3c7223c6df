"""Sections tls and threads of cluster/bench: the processor time that TLS adds, and the threads that spend it."""

import itertools
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from holdfast_cluster.bench.context import Bench
from holdfast_cluster.bench.neighbours import leader_of
from holdfast_cluster.bench.threads import LOOP, divided, report_by_thread, thread_nanoseconds, timed_threads
from holdfast_cluster.certificates import (
    SSL,
    encrypted_node,
    make_certificates,
    make_node_certificates,
    options_without_rules,
)
from holdfast_cluster.nodes import Node
from holdfast_cluster.wire import create_topic

TOPIC = "bench-tls"
# OpenSSL prefers this cipher, in librdkafka and between nodes.
CIPHER = "aes-256-gcm"
# Threads that write the log and its indexes. TLS does not change their work, and their time varies by more than it.
DISK_THREADS = ("log-writer", "disk-jobs", "file-deleter")
# Each case, the case without TLS to compare with, and how often the node encrypts or decrypts each byte.
CASES = {"producer": ("leader", 1), "consumer": ("reading", 1), "leader": ("leader", 2), "follower": ("follower", 1)}
# Links and numbers of consumers in the section threads
LINKS, CONSUMERS = ("plain", "TLS", "TLS and receivers"), (0, 1, 10)
# Records of 1 KB in a round of that section. They fit into a node's cache, so a consumer that lags reads no file.
ROUND_RECORDS = 50_000


@contextmanager
def certificates():
    """Yields a temporary folder with the certificates for clients. Its folder `nodes` has those for peers."""
    with tempfile.TemporaryDirectory() as name:
        make_certificates(Path(name))
        make_node_certificates(Path(name) / "nodes", 3)
        yield Path(name)


def tls_client(bench: Bench, folder):
    """Address and settings with which librdkafka uses TLS."""
    settings = "security.protocol=ssl", f"ssl.ca.location={folder}/ca.crt", "ssl.endpoint.identification.algorithm=none"
    return f"127.0.0.1:{bench.ports[0] + SSL}", settings


def network_seconds(node):
    return sum(used for name, used in thread_nanoseconds(node.pid).items() if name not in DISK_THREADS) / 1e9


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
    with bench.new_cluster(serve_options=options_without_rules(folder), node_type=node_type) as cluster:
        create_topic(bench.ports, TOPIC, 1)
        # Fill the nodes' caches first, or their growth would count for the first case.
        bench.run("producer", cluster.bootstrap, TOPIC, 100_000, 1024)
        seen = dict(zip(("leader", "follower"), timed(bench, "producer", cluster.bootstrap, 1024)))
        if node_type is Node:
            address, settings = tls_client(bench, folder)
            seen["producer"] = timed(bench, "producer", address, 1024, *settings)[0]
            seen["reading"] = timed(bench, "consumer", cluster.bootstrap)[0]
            seen["consumer"] = timed(bench, "consumer", address, *settings)[0]
        return seen


def measure_tls(bench: Bench) -> None:
    with certificates() as folder:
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


def time_threads(bench: Bench, address, settings, consumers):
    """One producer writes while `consumers` read all its records. Returns s/GB of written bytes by thread."""
    topics = [f"{TOPIC}-{consumers}-{number}" for number in range(bench.scaled(4, 1))]
    for topic in topics:
        create_topic(bench.ports, topic, 1)
    nodes = leader_of(bench.cluster), bench.followers()[0]
    with timed_threads(nodes) as used, ThreadPoolExecutor(max(CONSUMERS)) as pool:
        for topic in topics:
            arguments = address, topic, ROUND_RECORDS
            reads = [pool.submit(bench.run, "consumer", *arguments, *settings) for _ in range(consumers)]
            bench.run("producer", *arguments, 1024, *settings)
            for read in reads:
                read.result()
    leader, follower = (divided(own, len(topics) * ROUND_RECORDS * 1024) for own in used)
    return {
        "times_follower": leader[LOOP] / follower[LOOP],
        "loop_share": leader[LOOP] / sum(leader.values()),
        "leader": leader,
        "follower": follower,
    }


def measure_threads(bench: Bench) -> None:
    with certificates() as folder:
        for link in LINKS * bench.arguments.runs:
            options = (*options_without_rules(folder), f"--receiver-threads={2 if 'receivers' in link else 0}")
            node_type = Node if link == "plain" else encrypted_node(folder / "nodes")
            with bench.new_cluster(node_type=node_type, serve_options=options, tolerates_stalls=True):
                address, settings = (bench.cluster.bootstrap, ()) if link == "plain" else tls_client(bench, folder)
                create_topic(bench.ports, TOPIC, 1)
                # Fill the nodes' caches first, or their growth would count for the first case.
                bench.run("producer", address, TOPIC, 100_000, 1024, *settings)
                for consumers in CONSUMERS:
                    bench.keep(f"threads-{link}-{consumers}", time_threads(bench, address, settings, consumers))


def report_threads(bench: Bench) -> None:
    for link, consumers in itertools.product(LINKS, CONSUMERS):
        seen = bench.median(f"threads-{link}-{consumers}", "times_follower")
        ratio, share = seen["times_follower"], seen["loop_share"]
        has_target = (link, consumers) == ("TLS", 10)
        bench.row(
            f"{link}, {consumers} consumer{'s' * (consumers != 1)}: the leader's loop; baseline: a follower's",
            f"{seen['leader'][LOOP]:.2f} s/GB",
            *(("≤ 2 ×", ratio <= 2) if has_target else ("", None)),
            f"{seen['follower'][LOOP]:.2f} s/GB",
            ratio,
        )
        if has_target:
            bench.row("    its share of the leader's processor time", f"{share:.0%}", "< 50%", share < 0.5)
        report_by_thread(bench, seen["leader"], "s/GB")
