"""The context that each section of cluster/bench gets: options, load programs, clusters and results."""

import json
import os
import statistics
import subprocess
import sys
from argparse import Namespace
from collections.abc import Generator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar

from holdfast_cluster.bench import authentication
from holdfast_cluster.certificates import SASL
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.nodes import Cluster, Node, ephemeral_cluster
from holdfast_cluster.paths import default_root, require_binary
from holdfast_cluster.wire import create_topic, leader_port

T = TypeVar("T")

# Options of each program. PROTOCOL-load is compiled from load.c.
PROGRAMS = {
    "baseline.c": [],
    "transaction.c": [],
    "crowd.c": [],
    "share.c": [],
    "slow_clock.c": ["-shared", "-fPIC"],
    "sync_gate.c": ["-shared", "-fPIC"],
    "queues.c": [],
    "priorities.c": [],
    "producer.c": ["-lrdkafka"],
    "consumer.c": ["-lrdkafka"],
    **{f"{name}-load.c": [f"-D{name.upper()}"] for name in ("kafka", "amqp", "nats")},
    "rocketmq-load.c": ["-DROCKETMQ", "-lcrypto"],
}
TOPIC = "bench"


@dataclass
class Row:
    """One line of the table. `met` is None without a target; `ratio` is ours divided by the baseline."""

    section: str
    figure: str
    ours: str
    target: str = ""
    met: bool | None = None
    baseline: str = ""
    ratio: float | None = None


def note(words: str) -> None:
    print(words, file=sys.stderr, flush=True)


def compile_programs(directory: Path) -> None:
    directory.mkdir(parents=True, exist_ok=True)
    sources = Path(__file__).parent
    for name, options in PROGRAMS.items():
        command = [
            "gcc",
            "-std=gnu11",
            "-O2",
            "-Wall",
            "-Wextra",
            "-o",
            str(directory / Path(name).stem),
            str(sources / ("load/load.c" if name.endswith("-load.c") else name)),
            *options,
        ]
        done = subprocess.run(command, capture_output=True, text=True)
        if done.returncode != 0:
            raise ClusterError(f"{' '.join(command)} failed:\n{done.stderr}")


class Bench:
    """One run of the benchmark. `raw` has the results by series; `rows` and `tables` are printed at the end."""

    # The cluster that the current section measures, once it has started one.
    cluster: Cluster

    def __init__(self, arguments: Namespace, binary: Path | str | None = None) -> None:
        self.arguments = arguments
        self.directory = default_root() / "bench-programs"
        self.rows: list[Row] = []
        self.raw: dict[str, Any] = {}
        # Tables of --against, by name. Each begins with its heading.
        self.tables: dict[str, list[tuple[str, ...]]] = {}
        self.section = ""
        self.binary = binary or require_binary()
        # The load clients use the Kafka port that is `kafka_offset` above a node's plain one.
        self.kafka_offset = SASL if arguments.authentication else 0
        self.login_variables = authentication.VARIABLES if arguments.authentication else {}
        self.login_settings = authentication.LIBRDKAFKA_SETTINGS if arguments.authentication else ()

    def row(self, *values: Any) -> None:
        self.rows.append(Row(self.section, *values))

    @property
    def ports(self) -> list[int]:
        return [node.kafka_port for node in self.cluster.nodes]

    @property
    def bootstrap(self) -> str:
        """Kafka addresses for the load clients."""
        return ",".join(f"{node.host}:{node.kafka_port + self.kafka_offset}" for node in self.cluster.nodes)

    @property
    def quick(self) -> bool:
        return self.arguments.quick

    def scaled(self, full: T, quick: T) -> T:
        return quick if self.quick else full

    def run(self, program: str, *arguments: object, variables: dict[str, str] | None = None) -> dict[str, Any]:
        """Runs one of the C programs and returns the JSON that it prints."""
        command = [str(self.directory / program), *map(str, arguments)]
        done = subprocess.run(
            command, stdout=subprocess.PIPE, text=True, env=os.environ | self.login_variables | (variables or {})
        )
        if done.returncode != 0:
            raise ClusterError(f"{' '.join(command)} failed (exit {done.returncode})")
        return json.loads(done.stdout)

    def record(self, series: str, program: str, *arguments: object) -> None:
        """Runs a program against `cluster`, and adds its result to `raw[series]`."""
        before = self.written_bytes()
        result = self.run(program, *arguments)
        if "sent_bytes" in result:
            written = (self.written_bytes() - before) / len(self.cluster.nodes)
            result["written_per_byte"] = round(written / result["sent_bytes"], 3)
        self.raw.setdefault(series, []).append(result)
        note(f"  run {len(self.raw[series])} of {self.arguments.runs}: {json.dumps(result)}")

    def record_runs(self, series: str, program: str, *arguments: object) -> None:
        for _ in range(self.arguments.runs):
            self.record(series, program, *arguments)

    def median(self, series: str, key: str) -> dict[str, Any]:
        """Result of the run whose `key` is the median."""
        return sorted(self.raw[series], key=lambda result: result[key])[len(self.raw[series]) // 2]

    def written_bytes(self) -> int:
        return sum(node.written_bytes() for node in self.cluster.running())

    def own_cluster(self, suffix: str = "", **options: Any) -> Cluster:
        """Starts a cluster in the folder of the current section. It replaces an earlier one with the same `suffix`."""
        return ephemeral_cluster(f"bench-{self.section}{suffix}", self.arguments.port_offset, self.binary, **options)

    def discard(self, cluster: Cluster) -> None:
        if self.arguments.keep:
            cluster.kill_all()
        else:
            cluster.delete()

    @contextmanager
    def new_cluster(self, suffix: str = "", **options: Any) -> Generator[Cluster]:
        """Sets `cluster` to a new cluster, and yields it. It is discarded after the block."""
        cluster = self.cluster = self.own_cluster(suffix, **options)
        try:
            yield cluster
        finally:
            self.discard(cluster)

    @contextmanager
    def new_topic(self, partitions: int = 1) -> Generator[tuple[str, int, str]]:
        """Sets `cluster` to a new cluster that has `TOPIC`. Yields the host and port of its leader, and `TOPIC`."""
        with self.new_cluster(serve_options=authentication.SERVE_OPTIONS if self.arguments.authentication else ()):
            if self.arguments.authentication:
                authentication.add_user(self.cluster)
            create_topic(self.ports, TOPIC, partitions)
            yield "127.0.0.1", leader_port(self.ports, TOPIC) + self.kafka_offset, TOPIC

    def fill_topic(self, count: int) -> dict[str, Any]:
        note(f"  writing {count:,} records of 1 KB")
        return self.run("producer", self.bootstrap, TOPIC, count, 1024, *self.login_settings)

    def measure_baseline(self, kind: str, milliseconds: int) -> dict[str, Any]:
        """Runs baseline.c, which has the kinds `ack`, `disk` and `bulk`. Returns its result."""
        self.keep(f"baseline-{kind}", self.run("baseline", default_root(), kind, milliseconds))
        return self.raw[f"baseline-{kind}"][-1]

    def keep(self, series: str, result: T) -> T:
        self.raw.setdefault(series, []).append(result)
        note(f"  {series}: {json.dumps(result)}")
        return result

    def followers(self) -> list[Node]:
        leader = self.cluster.wait_ready()
        return [node for node in self.cluster.nodes if node is not leader]

    def row_of_pairs(self, words: str, pairs: Sequence[Sequence[float]], unit: str) -> None:
        """Adds a row for one (ours, baseline) of each run. Its ratio is the median of the ratios within each run."""
        ours, baseline = (f"{statistics.median(values):,.0f} {unit}" for values in zip(*pairs))
        self.row(words, ours, "", None, baseline, statistics.median(one / other for one, other in pairs))
