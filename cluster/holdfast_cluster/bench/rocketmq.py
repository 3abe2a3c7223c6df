"""Sections of cluster/bench for RocketMQ's protocol: speed, the loss of the leader, and messages that wait."""

import itertools
import json
import statistics
import time
from concurrent.futures import ThreadPoolExecutor
from threading import Event

from holdfast_cluster import remoting
from holdfast_cluster.bench.context import Bench, note
from holdfast_cluster.bench.costs import resident_megabytes
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import create_topic

# Seconds that the clients work before the leader is killed, and after the next one is elected
STEADY_SECONDS = 1
PROBE_TOPIC = "probe"


def longest_gap(times):
    return max(later - earlier for earlier, later in itertools.pairwise(times))


class Clients:
    """A producer with one message in flight and a consumer, at one node. They never connect again and never retry."""

    def __init__(self, node, topic):
        self.node, self.topic, self.is_over = node, topic, Event()
        self.acknowledged, self.read, self.errors = [], [], 0
        self.sent_at, self.read_at = [time.monotonic()], [time.monotonic()]

    def produce(self):
        with remoting.Connection(self.node.broker_port) as link:
            for number in itertools.count():
                body = f"{self.node.number}-{number}".encode()
                if link.send(self.topic, body).code == remoting.SUCCESS:
                    self.acknowledged.append(body)
                    self.sent_at.append(time.monotonic())
                else:
                    self.errors += 1
                if self.is_over.wait(0.005):
                    return self.sent_at.append(time.monotonic())

    def consume(self, start):
        with remoting.Connection(self.node.rocketmq_port) as link:
            link.heartbeat(consumer_group="readers", topic=self.topic).ok()
            while True:
                was_over = self.is_over.is_set()
                pulled = link.pull(self.topic, offset=start + len(self.read), wait_ms=500)
                if pulled.code == remoting.SUCCESS:
                    self.read += [message.body for message in pulled.messages()]
                    self.read_at.append(time.monotonic())
                    continue
                self.errors += pulled.code not in (remoting.NO_NEW_MESSAGE, remoting.PULL_AGAIN)
                if was_over:
                    return


def measure_rocketmq(bench: Bench) -> None:
    loads = (
        ("latency", 1024, bench.scaled(10000, 500), 1),
        ("pipeline", 100, bench.scaled(400_000, 20_000), 1000),
        ("pipeline", 1024, bench.scaled(100_000, 5000), 1000),
    )
    with bench.new_topic() as (host, _, topic):
        for (load, size, count, window), _ in itertools.product(loads, range(bench.arguments.runs)):
            follower, leader = bench.followers()[0], bench.cluster.leader()
            for place, protocol, port in (
                ("kafka", "kafka", leader.kafka_port + bench.kafka_offset),
                ("leader", "rocketmq", leader.rocketmq_port),
                ("follower", "rocketmq", follower.rocketmq_port),
            ):
                bench.record(
                    f"rocketmq-{load}-{size}-{place}",
                    f"{protocol}-load",
                    host,
                    port,
                    topic,
                    size,
                    f"count={count}",
                    f"window={window}",
                )


def report_beside_kafka(bench: Bench, words, load, place, key, unit, least=None, most=None):
    """Adds a row whose baseline is the Kafka port. Its ratio is the median of the ratios within each run."""
    ours, kafka = ([result[key] for result in bench.raw[f"rocketmq-{load}-{one}"]] for one in (place, "kafka"))
    ratio = statistics.median(one / other for one, other in zip(ours, kafka))
    target, met = (
        (f"≥ {least} × Kafka port", ratio >= least)
        if least
        else (f"≤ {most} × Kafka port", ratio <= most)
        if most
        else ("", None)
    )
    bench.row(
        words, f"{statistics.median(ours):,.0f} {unit}", target, met, f"{statistics.median(kafka):,.0f} {unit}", ratio
    )


def report_rocketmq(bench: Bench) -> None:
    for words, place, most in (("1 KB, one in flight: median", "leader", 1.3), ("    at a follower", "follower", 1.8)):
        report_beside_kafka(bench, words, "latency-1024", place, "median_us", "µs", most=most)
    for label, load in (("100 bytes", "pipeline-100"), ("1 KB", "pipeline-1024")):
        report_beside_kafka(bench, f"{label}, 1,000 in flight", load, "leader", "records_per_s", "acks/s", least=0.6)
        report_beside_kafka(bench, "    at a follower", load, "follower", "records_per_s", "acks/s")
        report_beside_kafka(bench, "    load generator, of one core", load, "leader", "busy_percent", "%")


def measure_rocketmq_kill(bench: Bench) -> None:
    with bench.new_topic() as (_, _, topic):
        bench.raw["rocketmq-kill"] = [kill_under_clients(bench, topic) for _ in range(3 * bench.arguments.runs)]


def kill_under_clients(bench: Bench, topic):
    sites = [Clients(node, topic) for node in bench.followers()]
    leader = bench.cluster.leader()
    for site in sites:
        # The node that was killed last may not be in sync yet.
        with remoting.Connection(site.node.rocketmq_port) as link:
            wait_until(lambda: site.node.rocketmq_broker in link.brokers(topic).values(), 30, "a route to it")
    with remoting.Connection(leader.rocketmq_port) as link:
        start = link.end_offset(topic)
    with ThreadPoolExecutor(2 * len(sites)) as pool:
        work = [pool.submit(site.produce) for site in sites] + [pool.submit(site.consume, start) for site in sites]
        try:
            time.sleep(STEADY_SECONDS)
            leader.kill()
            killed_at = time.monotonic()
            wait_until(lambda: all(site.sent_at[-2:][0] > killed_at for site in sites), 30, "SEND_OK")
            time.sleep(STEADY_SECONDS)
        finally:
            for site in sites:
                site.is_over.set()
        for one in work:
            one.result()
    leader.start()
    acknowledged = {body for site in sites for body in site.acknowledged}
    seen = {
        "acknowledged": len(acknowledged),
        "errors": sum(site.errors for site in sites),
        "lost": max(len(acknowledged - set(site.read)) for site in sites),
        "duplicates": max(len(site.read) - len(set(site.read)) for site in sites),
        "producer_s": round(max(longest_gap(site.sent_at) for site in sites), 3),
        "consumer_s": round(max(longest_gap(site.read_at) for site in sites), 3),
    }
    note(f"  {json.dumps(seen)}")
    return seen


def report_rocketmq_kill(bench: Bench) -> None:
    kills = bench.raw["rocketmq-kill"]
    for role in ("producer", "consumer"):
        longest = max(seen[f"{role}_s"] for seen in kills)
        bench.row(
            f"{role}s at the followers: longest pause in {len(kills)} kills",
            f"{longest:.2f} s",
            "≤ 1.5 s",
            longest <= 1.5,
        )
    counts = [sum(seen[key] for seen in kills) for key in ("errors", "duplicates", "lost")]
    bench.row("    errors; duplicates; lost", "; ".join(map(str, counts)), "0", not any(counts))


def send_many(bench: Bench, topic, count, **properties):
    """Sends `count` messages of 100 bytes to the leader, or one more. Returns their number."""
    text = json.dumps(remoting.encode_properties(properties))[1:-1]
    # The program adds a tenth to warm up.
    return bench.run(
        "rocketmq-load",
        "127.0.0.1",
        bench.cluster.leader().rocketmq_port,
        topic,
        100,
        f"count={count * 10 // 11}",
        "window=1000",
        variables={"BENCH_PROPERTIES": text},
    )["sent"]


def measure_rocketmq_pending(bench: Bench) -> None:
    count, seen = bench.arguments.messages, bench.raw.setdefault("rocketmq-pending", {})
    with bench.new_topic() as (_, _, topic):
        idle, began = resident_megabytes(bench.cluster), time.monotonic()
        send_many(bench, topic, count + count // 10)
        seen["plain_mb"], seconds = resident_megabytes(bench.cluster) - idle, time.monotonic() - began
    with bench.new_topic() as (_, _, topic):
        create_topic(bench.ports, PROBE_TOPIC, 1)
        idle = resident_megabytes(bench.cluster)
        seen["half"] = send_many(bench, topic, count // 10, TRAN_MSG="true", PGROUP="bench")
        due = time.time() + 4 * seconds + 5
        seen["delayed"] = send_many(bench, topic, count, TIMER_DELIVER_MS=int(due * 1000))
        if time.time() > due - 2:
            raise ClusterError("the first delayed messages were nearly due before the last were sent")
        note(f"  the messages are due in {due - time.time():.0f} s")
        sizes = [resident_megabytes(bench.cluster)]
        while time.time() < due - 1:
            time.sleep(0.1)
            sizes.append(resident_megabytes(bench.cluster))
        seen["pending_mb"] = max(sizes) - idle
        seen |= watch_release(bench, topic, seen["delayed"], due)
        seen["released_mb"] = resident_megabytes(bench.cluster) - idle
    note(f"  {json.dumps(seen)}")


def watch_release(bench: Bench, topic, count, due):
    """Waits until `topic` has `count` messages. Meanwhile a producer with one in flight uses another topic."""
    with remoting.Connection(bench.cluster.leader().rocketmq_port) as link:
        times = [time.monotonic()]
        while (arrived := link.end_offset(topic)) != count:
            if arrived > count or arrived and time.time() < due or time.time() > due + 600:
                raise ClusterError(f"{arrived:,} of {count:,} messages {time.time() - due:.3f} s after their time")
            link.send(PROBE_TOPIC, b"probe").ok()
            times.append(time.monotonic())
            time.sleep(0.002)
    return {"release_s": time.time() - due, "pause_ms": longest_gap([*times, time.monotonic()]) * 1000}


def report_rocketmq_pending(bench: Bench) -> None:
    seen = bench.raw["rocketmq-pending"]
    bench.row(
        f"more memory with {seen['delayed']:,} delayed and {seen['half']:,} half messages; baseline: plain ones",
        f"{seen['pending_mb']:.0f} MB",
        "≤ 100 MB",
        seen["pending_mb"] <= 100,
        f"{seen['plain_mb']:.0f} MB",
    )
    bench.row("    all delayed ones are due at once: the last arrives after", f"{seen['release_s']:.1f} s")
    bench.row("    longest pause of another producer meanwhile", f"{seen['pause_ms']:.0f} ms")
    bench.row("    more memory afterwards", f"{seen['released_mb']:.0f} MB")
