"""Section of cluster/bench with the speed of `holdfast import kafka`, from one node into a cluster of three."""

import json
import subprocess
import time

from holdfast_cluster.bench.context import TOPIC, Bench
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.wire import create_topic

PARTITIONS = 1000


def start_import(bench: Bench, source, *flags):
    addresses = ("--from", source.bootstrap, "--bootstrap", bench.cluster.bootstrap)
    return subprocess.Popen([bench.binary, "import", "kafka", *addresses, "--json", *flags], stdout=subprocess.PIPE)


def await_verification(process) -> None:
    """Reads the reports, of which there is one each second, until all records are copied and verified."""
    if not any(json.loads(line).get("lag") == 0 for line in process.stdout):
        raise ClusterError("the import failed")


def copy_topic(bench: Bench, source, count):
    """Imports `TOPIC`. The time runs from the start of the command until the last record is verified."""
    began = time.monotonic()
    with start_import(bench, source, "--topics", TOPIC) as process:
        try:
            await_verification(process)
            seconds = time.monotonic() - began
            with open(f"/proc/{process.pid}/status") as status:
                peak = next(int(line.split()[1]) for line in status if line.startswith("VmHWM"))
        finally:
            process.kill()
    return {"records_per_s": round(count / seconds), "peak_mb": round(peak / 1024)}


def cut_over(bench: Bench, source):
    """Returns the duration of --finish in seconds, for partitions that are copied already."""
    with start_import(bench, source, "--topics", "wide") as follower:
        try:
            await_verification(follower)
            began = time.monotonic()
            with start_import(bench, source, "--topics", "wide", "--finish") as finish:
                finish.communicate()
            if finish.returncode != 0:
                raise ClusterError("the cutover failed")
            return round(time.monotonic() - began, 2)
        finally:
            follower.kill()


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
    bench.row_of_pairs("verified import of 1 KB records, beside librdkafka's producer", pairs, "records/s")
    bench.rows[-1].target, bench.rows[-1].met = "≥ 0.5 × the producer", bench.rows[-1].ratio >= 0.5
    bench.row("peak memory of the import", f"{max(run['peak_mb'] for run in bench.raw['import'])} MB", "", None)
    seconds = bench.median("import", "cutover_s")["cutover_s"]
    bench.row(f"cutover of {PARTITIONS:,} partitions", f"{seconds} s", "≤ 10 s", seconds <= 10)
