"""Section of cluster/bench about tiered storage: how fast it is read, and what a reader costs others.

The bucket is a SeaweedFS on the same machine. The one node starts again before each measurement, with an empty cache.
"""

import itertools
import json
import socket
import statistics
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from urllib.parse import urlsplit

from holdfast_cluster.bench.bucket import await_upload, download, object_names, request, running_bucket
from holdfast_cluster.bench.context import Bench, note
from holdfast_cluster.bench.costs import restart_seconds
from holdfast_cluster.bench.long_log import RECORD_BYTES, holdfast
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.paths import default_root
from holdfast_cluster.seaweedfs import WEED
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import create_topic

# Time for which the slow bucket holds each GET, in seconds.
DELAY = 1
# A node downloads so many blocks of so many bytes at once for a consumer.
BLOCKS, BLOCK_BYTES = 4, 8 << 20


class SlowBucket:
    """Relays TCP connections to the bucket at `url`. `delayed` counts the requests for remote segments, which it holds.

    It holds them for `DELAY`, and then for as long as `is_open` is not set.
    """

    def __init__(self, url):
        self.target, self.delayed = (urlsplit(url).hostname, urlsplit(url).port), 0
        self.is_open = threading.Event()
        self.is_open.set()
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"http://127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with suppress(OSError):
            while True:
                threading.Thread(target=self.relay, args=self.listener.accept()[:1], daemon=True).start()

    def relay(self, client):
        with client, socket.create_connection(self.target) as server:
            answers = threading.Thread(target=self.copy, args=(server, client), daemon=True)
            answers.start()
            self.copy(client, server)
            answers.join()

    def copy(self, source, target):
        with suppress(OSError):
            while data := source.recv(1 << 20):
                if data.startswith(b"GET ") and b"/packs/" in data:
                    self.delayed += 1
                    time.sleep(DELAY)
                    self.is_open.wait()
                target.sendall(data)
        with suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()


@contextmanager
def downloading(url):
    """Downloads blocks of remote segments as a node does for one consumer, and drops them."""

    def fetch():
        while not is_over.is_set():
            with request(f"{url}/{next(names)}", headers={"Range": f"bytes=0-{BLOCK_BYTES - 1}"}) as answer:
                while answer.read(1 << 20):
                    pass

    names, is_over = itertools.cycle(object_names(url, "/packs/")), threading.Event()
    with ThreadPoolExecutor(BLOCKS) as pool:
        downloads = [pool.submit(fetch) for _ in range(BLOCKS)]
        try:
            yield
        finally:
            is_over.set()
    for one in downloads:
        one.result()


def local_start(node):
    answer = node.get("/api/v1/topic?name=old", 30)
    return json.loads(answer[1])["partitions"][0]["localStart"] if answer and answer[0] == 200 else 0


def measure_tiering(bench: Bench) -> None:
    runs = bench.raw["tiering"] = []
    if not WEED.exists():
        note(f"  {WEED} is missing; cluster/bench installs SeaweedFS if the machine has micromamba")
        return
    folder = default_root() / "bench-tiering-server.run"
    with running_bucket(folder) as (url, (endpoint, key)), closing(SlowBucket(url)) as slow:
        options = ("--object-store=s3://bench/one", key)
        with bench.new_cluster(nodes=1, serve_options=(*options, endpoint)) as cluster:
            count = fill_bucket(bench, cluster)
            # Only the first download could find the server's caches cold.
            download(url, folder / "plain", having="/packs/")
            for _ in range(bench.arguments.runs):
                plain = download(url, folder / "plain", having="/packs/")
                seen = {"plain_mb_per_s": plain["bytes"] / plain["written_s"] / 1e6}
                cluster.serve_options = [*options, endpoint]
                seen |= read_remote_records(bench, cluster, count)
                cluster.serve_options = [*options, f"--object-store-endpoint={slow.url}"]
                runs.append(seen | produce_beside_reader(bench, cluster, count, slow, urlsplit(url).path))
                note(f"  run {len(runs)} of {bench.arguments.runs}: {json.dumps(runs[-1])}")


def fill_bucket(bench: Bench, cluster):
    """Writes the topic old, and returns the number of its records that are only in the bucket."""
    (node,) = cluster.nodes
    create_topic([node.kafka_port], "small", 1)
    wait_until(lambda: node.status()["continuousBackup"]["timeline"], 60, "the timeline of the backup")
    holdfast(
        cluster,
        "topic",
        "create",
        "old",
        "--config=remote.storage.enable=true",
        "--config=local.retention.ms=1",
        "--bootstrap",
        cluster.bootstrap,
    )
    count = int(max(bench.arguments.gigabytes, 0.2) * 1e9 / RECORD_BYTES)
    bench.run(
        "producer",
        cluster.bootstrap,
        "old",
        count,
        RECORD_BYTES,
        "enable.idempotence=true",
        "queue.buffering.max.kbytes=65536",
    )
    # Less than one remote segment of 16 MiB stays on the disk.
    wait_until(lambda: (count - local_start(node)) * RECORD_BYTES < 18 << 20, 1800, "the remote segments")
    holdfast(cluster, "topic", "configure", "old", "remote.log.copy.disable=true", "--bootstrap", cluster.bootstrap)
    await_upload(cluster)
    return local_start(node)


def read_remote_records(bench: Bench, cluster, count):
    restart_seconds(cluster)
    (node,) = cluster.nodes
    before = node.resident_kilobytes()
    seen = bench.run("consumer", cluster.bootstrap, "old", count, "queued.max.messages.kbytes=262144")
    return {"mb_per_s": seen["mb_per_s"], "extra_mb": (node.resident_kilobytes("VmHWM") - before) / 1024}


def produce_beside_reader(bench: Bench, cluster, count, slow, bucket_path):
    """The bucket and its relay share the processors with the node. A download without the node shows their cost."""

    def percentile():
        return bench.run("kafka-load", node.host, node.kafka_port, "small", 1024, f"ms={bench.scaled(5000, 3000)}")[
            "p99_us"
        ]

    restart_seconds(cluster)
    (node,) = cluster.nodes
    alone = percentile()
    with downloading(slow.url + bucket_path):
        plain = percentile()
    known = slow.delayed
    reader = subprocess.Popen(
        [bench.directory / "consumer", cluster.bootstrap, "old", str(count)], stdout=subprocess.DEVNULL
    )
    try:
        wait_until(lambda: slow.delayed > known, 60, "the reader's first request to the bucket")
        beside = percentile()
        slow.is_open.clear()
        waiting = percentile()
        if reader.poll() is not None:
            raise ClusterError(f"the reader of tiered storage has ended too early (exit {reader.returncode})")
    finally:
        slow.is_open.set()
        reader.kill()
        reader.wait()
    return {"alone_p99_us": alone, "beside_p99_us": beside, "plain_p99_us": plain, "waiting_p99_us": waiting}


def report_tiering(bench: Bench) -> None:
    runs = bench.raw["tiering"]
    if not runs:
        bench.row("tiered storage", "not measured: SeaweedFS is missing")
        return

    def median(key, divisor=None):
        return statistics.median(run[key] / run.get(divisor, 1) for run in runs)

    ratio, memory = median("mb_per_s", "plain_mb_per_s"), median("extra_mb")
    bench.row(
        "librdkafka consumer of tiered storage, 10 KB",
        f"{median('mb_per_s'):.0f} MB/s",
        "≥ 0.5 × plain download",
        ratio >= 0.5,
        f"{median('plain_mb_per_s'):.0f} MB/s",
        ratio,
    )
    bench.row("    more memory of the node", f"{memory:.0f} MB", "≤ 256 MB", memory <= 256)
    ratio = median("beside_p99_us", "alone_p99_us")
    bench.row(
        "1 KB record beside a reader of a slow bucket: 99th percentile",
        f"{median('beside_p99_us'):.0f} µs",
        "≤ 2 × alone",
        ratio <= 2,
        f"{median('alone_p99_us'):.0f} µs",
        ratio,
    )
    bench.row(
        "    the same; baseline: beside such downloads without the node",
        f"{median('beside_p99_us'):.0f} µs",
        "",
        None,
        f"{median('plain_p99_us'):.0f} µs",
        median("beside_p99_us", "plain_p99_us"),
    )
    ratio = median("waiting_p99_us", "alone_p99_us")
    bench.row(
        "    while the bucket sends nothing",
        f"{median('waiting_p99_us'):.0f} µs",
        "≤ 2 × alone",
        ratio <= 2,
        f"{median('alone_p99_us'):.0f} µs",
        ratio,
    )
