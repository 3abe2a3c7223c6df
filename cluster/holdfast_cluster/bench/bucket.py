"""Section of cluster/bench about the continuous backup: its cost for the leader, and the time of a restore.

The bucket is a SeaweedFS on the same machine. So the server, the restore and the plain download share cores and disk.
"""

import http.client
import os
import shutil
import statistics
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Generator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from xml.etree import ElementTree

from holdfast_cluster.bench.context import Bench, note
from holdfast_cluster.bench.costs import processor_seconds
from holdfast_cluster.bench.long_log import RECORD_BYTES, holdfast
from holdfast_cluster.nodes import Cluster
from holdfast_cluster.paths import default_root
from holdfast_cluster.seaweedfs import KEY_ID, SECRET, WEED, server_command
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import create_topic

RATE = 20_000_000 // RECORD_BYTES
# Number of objects that `holdfast restore` downloads at a time.
DOWNLOADS = 8


def request(url: str, method: str = "GET", headers: dict[str, str] | None = None) -> http.client.HTTPResponse:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    return opener.open(urllib.request.Request(url, method=method, headers=headers or {}), timeout=120)


@contextmanager
def running_bucket(folder: Path) -> Generator[tuple[str, tuple[str, str]]]:
    """Yields the URL of an empty bucket, and the flags with which holdfast reaches it."""

    def is_created():
        try:
            request(url, "PUT").close()
        except (urllib.error.URLError, ConnectionError):
            return False
        return True

    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    (folder / "key").write_text(f"aws_access_key_id = {KEY_ID}\naws_secret_access_key = {SECRET}\n")
    command, port = server_command(folder, anonymous=True)
    url = f"http://127.0.0.1:{port}/bench"
    with open(folder / "log", "wb") as log:
        server = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=folder)
    try:
        wait_until(is_created, 120, "SeaweedFS")
        yield url, (f"--object-store-endpoint=http://127.0.0.1:{port}", f"--object-store-key-file={folder / 'key'}")
    finally:
        server.kill()
        server.wait()
        shutil.rmtree(folder)


def object_names(url: str, having: str) -> list[str]:
    """Names of all objects that contain `having`."""
    names = []
    while True:
        with request(f"{url}?list-type=2&start-after={names[-1] if names else ''}") as answer:
            page = ElementTree.parse(answer)
        names += [key.text for key in page.iterfind(".//{*}Key")]
        if page.findtext(".//{*}IsTruncated") != "true":
            return [name for name in names if having in name]


def download(url: str, folder: Path, having: str = "") -> dict[str, float]:
    """Copies the objects with `having` in their names into files.

    Returns their size, and the seconds until they are written and until they are synced.
    """

    def fetch(name):
        with request(f"{url}/{name}") as answer, open(folder / name.replace("/", "."), "wb") as file:
            shutil.copyfileobj(answer, file, 1 << 20)
            return file.tell()

    folder.mkdir()
    os.sync()
    began = time.monotonic()
    with ThreadPoolExecutor(DOWNLOADS) as pool:
        size = sum(pool.map(fetch, object_names(url, having)))
    written = time.monotonic() - began
    os.sync()
    synced = time.monotonic() - began
    shutil.rmtree(folder)
    return {"bytes": size, "written_s": written, "synced_s": synced}


def await_upload(cluster: Cluster) -> None:
    leader = cluster.leader()
    index = leader.status()["applied"]
    # The entries of the backup itself cause no upload, so a change must follow them.
    create_topic([leader.kafka_port], "last", 1)
    wait_until(
        lambda: (backup := leader.status()["continuousBackup"])["baseBackups"] and backup["mark"] >= index,
        1800,
        "the upload",
    )


def measure_bucket(bench: Bench) -> None:
    seen = bench.raw["bucket"] = {"without": [], "with": []}
    if not WEED.exists():
        note(f"  {WEED} is missing; cluster/bench installs SeaweedFS if the machine has micromamba")
        return
    folder = default_root() / "bench-bucket-server.run"
    for _ in range(bench.arguments.runs):
        with running_bucket(folder) as (_, flags):
            seen["without"].append(leader_at_fixed_rate(bench, ()))
            seen["with"].append(leader_at_fixed_rate(bench, ("--object-store=s3://bench/one", *flags)))
    with running_bucket(folder) as (url, flags):
        cluster = bench.own_cluster(nodes=1, serve_options=("--object-store=s3://bench/one", *flags))
        try:
            create_topic([cluster.nodes[0].kafka_port], "t", 1)
            bench.run(
                "producer",
                cluster.bootstrap,
                "t",
                max(int(bench.arguments.gigabytes * 1e9 / RECORD_BYTES), 1),
                RECORD_BYTES,
                "enable.idempotence=true",
                "queue.buffering.max.kbytes=65536",
            )
            await_upload(cluster)
        finally:
            cluster.delete()
        # Only the first download could find the server's caches cold, so both are measured after another one.
        download(url, folder / "plain")
        seen["download"] = download(url, folder / "plain")
        os.sync()
        began = time.monotonic()
        holdfast(
            cluster,
            "restore",
            "--from=s3://bench/one",
            *flags,
            "--data",
            folder / "restored",
            "--node-id=1",
            "--peers=1=127.0.0.1:7001",
        )
        seen["restore_s"] = time.monotonic() - began
        holdfast(cluster, "verify", folder / "restored")


def leader_at_fixed_rate(bench: Bench, options):
    with bench.new_cluster(serve_options=options) as cluster:
        leader = cluster.leader()
        create_topic([leader.kafka_port], "t", 1)
        before = processor_seconds(leader)
        bench.run(
            "kafka-load",
            leader.host,
            leader.kafka_port,
            "t",
            RECORD_BYTES,
            f"rate={RATE}",
            "window=100",
            f"ms={bench.scaled(30_000, 5_000)}",
        )
        if options:
            await_upload(cluster)
        seen = {"processor_s": processor_seconds(leader) - before, "peak_mb": leader.resident_kilobytes("VmHWM") / 1024}
        note(f"  {'with' if options else 'without'} the bucket: {seen}")
        return seen


def report_bucket(bench: Bench) -> None:
    seen = bench.raw["bucket"]
    if not seen["with"]:
        bench.row("continuous backup", "not measured: SeaweedFS is missing")
        return
    (seconds, memory), (more_seconds, more_memory) = (
        [statistics.median(run[key] for run in seen[name]) for key in ("processor_s", "peak_mb")]
        for name in ("without", "with")
    )
    bench.row(
        "20 MB/s, records of 10 KB: the leader's processor time with a bucket",
        f"{more_seconds / seconds:.2f} × {seconds:.1f} s",
        "≤ 1.3 ×",
        more_seconds <= 1.3 * seconds,
    )
    bench.row(
        "    its largest memory",
        f"{memory:.0f} {more_memory - memory:+.0f} MB",
        "≤ +128 MB",
        more_memory - memory <= 128,
    )
    plain = seen["download"]
    bench.row(
        f"plain download of {plain['bytes'] / 1e9:.1f} GB: written; synced",
        f"{plain['written_s']:.1f}; {plain['synced_s']:.1f} s",
    )
    ratio = seen["restore_s"] / plain["synced_s"]
    bench.row("    restore, which syncs too", f"{seen['restore_s']:.1f} s, {ratio:.2f} ×", "≤ 2 ×", ratio <= 2)
