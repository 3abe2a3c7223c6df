"""Section of cluster/bench with the speed of `holdfast import kafka`, from one node into a cluster of three."""

import subprocess
import time

from holdfast_cluster.bench.context import TOPIC, Bench
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import Connection, create_topic, leader_port

PARTITIONS = 1000


def start_import(bench: Bench, source, *flags):
    addresses = ("--from", source.bootstrap, "--bootstrap", bench.cluster.bootstrap)
    return subprocess.Popen([bench.binary, "import", "kafka", *addresses, *flags], stdout=subprocess.DEVNULL)


def copy_topic(bench: Bench, source, count):
    """Imports `TOPIC`. The time runs from the start of the command until the last record can be read."""
    began = time.monotonic()
    process = start_import(bench, source, "--topics", TOPIC)
    try:
        with Connection(bench.cluster.leader().kafka_port) as connection:
            wait_until(lambda: connection.fetch(TOPIC, 0, count - 1)[2], 600, "the last record")
        seconds = time.monotonic() - began
        with open(f"/proc/{process.pid}/status") as status:
            peak = next(int(line.split()[1]) for line in status if line.startswith("VmHWM"))
    finally:
        process.kill()
        process.wait()
    return {"records_per_s": round(count / seconds), "peak_mb": round(peak / 1024)}


def cut_over(bench: Bench, source):
    """Returns the duration of --finish in seconds, for partitions that are copied already."""
    follower = start_import(bench, source, "--topics", "wide")
    try:
        leader_port(bench.ports, "wide", PARTITIONS - 1)
        began = time.monotonic()
        if start_import(bench, source, "--topics", "wide", "--finish").wait() != 0:
            raise ClusterError("the cutover failed")
        return round(time.monotonic() - began, 2)
    finally:
        follower.kill()
        follower.wait()


def measure_import(bench: Bench) -> None:
    count = bench.scaled(1_000_000, 20_000)
    with bench.new_cluster("-source", nodes=1) as source:
        for name, partitions, records in ((TOPIC, 1, count), ("wide", PARTITIONS, 50_000)):
            create_topic(bench.ports, name, partitions)
            bench.run("producer", source.bootstrap, name, records, 1024)
        for _ in range(bench.arguments.runs):
            with bench.new_topic():
                plain = bench.fill_topic(count)
            with bench.new_cluster():
                copy = copy_topic(bench, source, count)
                bench.keep("import", copy | {"plain": plain["records_per_s"], "cutover_s": cut_over(bench, source)})


def report_import(bench: Bench) -> None:
    pairs = [(run["records_per_s"], run["plain"]) for run in bench.raw["import"]]
    bench.row_of_pairs("import of 1 KB records, beside librdkafka's producer", pairs, "records/s")
    bench.rows[-1].target, bench.rows[-1].met = "≥ 0.7 × the producer", bench.rows[-1].ratio >= 0.7
    bench.row("peak memory of the import", f"{max(run['peak_mb'] for run in bench.raw['import'])} MB", "", None)
    seconds = bench.median("import", "cutover_s")["cutover_s"]
    bench.row(f"cutover of {PARTITIONS:,} partitions", f"{seconds} s", "≤ 10 s", seconds <= 10)
