"""Section of cluster/bench about several shards.

All nodes share this machine's cores, so more shards cannot be faster here. With slow_disk.c, each node has a slow disk
of its own instead. The result is a ratio, and no speed.
"""

import json
import statistics
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

from holdfast_cluster.bench.context import Bench, note
from holdfast_cluster.nodes import Node
from holdfast_cluster.paths import default_root
from holdfast_cluster.shards import connect, ephemeral_shards, spread_topic
from holdfast_cluster.waiting import wait_until

TOPIC, PARTITIONS, SHARDS = "spread", 4, 3
# The producer has this many threads, each with one message in flight. That is the same for one shard and for three.
THREADS, BODY = 48, bytes(10_000)
WARM_UP_SECONDS = 2


class SlowDiskNode(Node):
    def serve_command(self):
        return [
            "env",
            f"LD_PRELOAD={default_root().absolute() / 'bench-programs' / 'slow_disk'}",
            *super().serve_command(),
        ]


def queues(name_server):
    """The writable queues in the topic's route, as (address of the broker, number)."""
    with connect(name_server.rocketmq) as link:
        route = link.route(TOPIC).json()
    addresses = {one["brokerName"]: one["brokerAddrs"]["0"] for one in route["brokerDatas"]}
    return [
        (addresses[one["brokerName"]], number) for one in route["queueDatas"] for number in range(one["writeQueueNums"])
    ]


def produce(name_server, seconds):
    """Sends to the queues of the route in turn, as RocketMQ's producers do. Returns the acknowledged MB per second."""
    targets = queues(name_server)
    start = time.monotonic() + WARM_UP_SECONDS

    def send_in_turn(turn):
        with ExitStack() as stack:
            links = {address: stack.enter_context(connect(address)) for address in dict(targets)}
            times = []
            while time.monotonic() < start + seconds:
                address, number = targets[(turn + len(times)) % len(targets)]
                links[address].send(TOPIC, BODY, number).ok()
                times.append(time.monotonic())
            return times

    with ThreadPoolExecutor(THREADS) as pool:
        times = [one for own in pool.map(send_in_turn, range(THREADS)) for one in own]
    return sum(start <= one < start + seconds for one in times) * len(BODY) / seconds / 1e6


def stored_bytes(node):
    """Size of the topic's partitions on this node, once it has applied all that its leader has."""
    last = node.cluster.wait_ready(60).status()["last"]
    wait_until(lambda: node.status()["applied"] >= last, 60, f"{node} to catch up")
    with connect(node.rocketmq_broker) as link:
        return sum(link.end_offset(TOPIC, number) for number in range(PARTITIONS)) * len(BODY)


def measure_shards(bench: Bench) -> None:
    runs = bench.raw["shards"] = []
    for _ in range(bench.arguments.runs):
        one, several = fill_shards(bench, 1), fill_shards(bench, SHARDS)
        runs.append({"one_mb_per_s": one["mb_per_s"], **several})
        note(f"  run {len(runs)} of {bench.arguments.runs}: {json.dumps(runs[-1])}")


def fill_shards(bench: Bench, count):
    with ephemeral_shards(
        f"bench-shards-{count}",
        [bench.arguments.port_offset] * count,
        bench.binary,
        [3] * count,
        keep=bench.arguments.keep,
        node_type=SlowDiskNode,
    ) as shards:
        spread_topic(shards, TOPIC, PARTITIONS)
        rate = produce(shards[0].nodes[0], bench.scaled(30, 12))
        sizes = [[stored_bytes(node) for node in cluster.nodes] for cluster in shards]
    total = sum(map(max, sizes))
    return {"mb_per_s": round(rate, 2), "percents": [round(100 * one / total, 1) for own in sizes for one in own]}


def report_shards(bench: Bench) -> None:
    runs = bench.raw["shards"]
    ratio = statistics.median(run["mb_per_s"] / run["one_mb_per_s"] for run in runs)
    bench.row(
        f"with slowed disks: bytes that {SHARDS} shards acknowledge; baseline: one shard",
        f"{ratio:.2f} ×",
        "≥ 2.7 × one shard",
        ratio >= 2.7,
        "1 ×",
        ratio,
    )
    percents = [one for run in runs for one in run["percents"]]
    bench.row(
        "    share of these bytes on each node",
        f"{min(percents):.0f} to {max(percents):.0f} %",
        "≤ 37 %",
        max(percents) <= 37,
    )
