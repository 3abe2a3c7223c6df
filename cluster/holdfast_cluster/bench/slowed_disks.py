"""Section of cluster/bench about several shards.

All nodes share this machine's cores, so more shards cannot be faster here. Each node has a slow emulated disk of
its own instead. The result is a ratio, and no speed.
"""

import json
import statistics
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

from holdfast_cluster.bench.context import Bench, note
from holdfast_cluster.bench.emulation import Disks, Machines, why_no_disks
from holdfast_cluster.remoting import NOT_AVAILABLE
from holdfast_cluster.shards import connect, ephemeral_shards, spread_topic
from holdfast_cluster.waiting import wait_until

TOPIC, PARTITIONS, SHARDS = "spread", 4, 3
# The producer has this many threads, each with one message in flight. That is the same for one shard and for three.
# With fewer, a disk would idle between commits. After an append of up to 16 KiB, a node would also write zeros.
THREADS, BODY = 144, bytes(20_000)
WARM_UP_SECONDS = 2
DISK = Machines(mb_per_s=4)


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
                # A stall of the machine makes a send time out. RocketMQ's producers then try again.
                if (response := links[address].send(TOPIC, BODY, number)).code != NOT_AVAILABLE:
                    response.ok()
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
    if reason := why_no_disks():
        note(f"  not measured, because disks cannot be emulated: {reason}")
        return
    for _ in range(bench.arguments.runs):
        one, several = fill_shards(bench, 1), fill_shards(bench, SHARDS)
        runs.append({"one_mb_per_s": one["mb_per_s"], **several})
        note(f"  run {len(runs)} of {bench.arguments.runs}: {json.dumps(runs[-1])}")


def fill_shards(bench: Bench, count):
    with (
        Disks() as disks,
        ephemeral_shards(
            f"bench-shards-{count}",
            [bench.arguments.port_offset] * count,
            bench.binary,
            [3] * count,
            lambda _, cluster: disks.prepare(cluster),
            keep=bench.arguments.keep,
            tolerates_stalls=True,
        ) as shards,
    ):
        spread_topic(shards, TOPIC, PARTITIONS)
        disks.set_speed(DISK)
        rate = produce(shards[0].nodes[0], bench.scaled(30, 12))
        disks.set_speed(Machines())
        sizes = [[stored_bytes(node) for node in cluster.nodes] for cluster in shards]
    total = sum(map(max, sizes))
    return {"mb_per_s": round(rate, 2), "percents": [round(100 * one / total, 1) for own in sizes for one in own]}


def report_shards(bench: Bench) -> None:
    if not (runs := bench.raw["shards"]):
        return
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
