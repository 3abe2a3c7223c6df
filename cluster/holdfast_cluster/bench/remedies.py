"""Sections of cluster/bench with the costs of the page "Where messages get lost".

Each cost is a pair of measurements, one directly after the other. So a change of the disk's speed affects both.
"""

import subprocess
import time

from holdfast_cluster import remoting
from holdfast_cluster.bench.against import SIZE, UNCONFIRMED, UNLIMITED
from holdfast_cluster.bench.context import Bench, note
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import Connection, batch, commit, create_topic, produce_to_leader

# Topic setting and variables of the load generator for each level of acknowledgement. The first is the default.
ACK_LEVELS = {
    "a majority's disks": ("holdfast.flush=sync", {}),
    "a majority's memory": ("holdfast.flush=async", {}),
    "the leader's disk": ("holdfast.acks.leader=allow", {"BENCH_ACKS_LEADER": "1"}),
    "all three disks": ("min.insync.replicas=3", {}),
}
# Messages for each commit of an offset, and in a large transaction
BATCH = 100


def per_second(rounds, step):
    """Calls `step` `rounds` times. Returns the rounds per second."""
    began = time.monotonic()
    for _ in range(rounds):
        step()
    return rounds / (time.monotonic() - began)


def measure_ack_levels(bench: Bench) -> None:
    loads = (("latency", 1024, bench.scaled(2000, 200), 1), ("pipeline", SIZE, bench.scaled(100_000, 10_000), 1000))
    with bench.new_topic() as (host, port, _):
        for number, (setting, _) in enumerate(ACK_LEVELS.values()):
            subprocess.run(
                [
                    bench.binary,
                    "topic",
                    "create",
                    f"level-{number}",
                    "--config",
                    setting,
                    "--bootstrap",
                    bench.cluster.bootstrap,
                ],
                check=True,
                stdout=subprocess.DEVNULL,
            )
        for load, size, count, window in loads * bench.arguments.runs:
            for number, (level, (_, variables)) in enumerate(ACK_LEVELS.items()):
                bench.raw.setdefault(f"{load} on {level}", []).append(
                    bench.run(
                        "kafka-load",
                        host,
                        port,
                        f"level-{number}",
                        size,
                        f"count={count}",
                        f"window={window}",
                        variables=variables,
                    )
                )


def report_ack_levels(bench: Bench) -> None:
    for load, words, key, unit in (
        ("latency", "1 KB, one in flight: median", "median_us", "µs"),
        ("pipeline", "100 bytes, 1,000 in flight", "records_per_s", "acks/s"),
    ):
        series = [[result[key] for result in bench.raw[f"{load} on {level}"]] for level in ACK_LEVELS]
        for level, values in zip(ACK_LEVELS, series):
            bench.row_of_pairs(f"{words}, on {level}", list(zip(values, series[0])), unit)


def measure_remedies(bench: Bench) -> None:
    costs = bench.raw["remedies"] = {}
    with bench.new_topic():
        for run in range(bench.arguments.runs):
            for measure in (kafka_costs, amqp_costs, rocketmq_costs):
                for words, *pair in measure(bench, bench.cluster.wait_ready(), f"{measure.__name__}-{run}"):
                    costs.setdefault(words, []).append(pair)
                    note(f"  {words}: {pair[0]:,.0f} and {pair[1]:,.0f}")


def report_remedies(bench: Bench) -> None:
    for words, pairs in bench.raw["remedies"].items():
        bench.row_of_pairs(words, pairs, "messages/s")


def kafka_costs(bench: Bench, leader, topic):
    create_topic(bench.ports, topic, 1)
    produce_to_leader(bench.ports, topic, 0, batch([bytes(SIZE)] * BATCH))
    with Connection(leader.kafka_port) as connection:
        offsets = iter(range(UNLIMITED))

        def fetch():
            if error := connection.fetch(topic, 0, 0)[0]:
                raise ClusterError(f"a fetch from {topic} has failed with error {error}")

        def fetch_and_commit():
            fetch()
            commit(connection, topic, topic, 1, next(offsets))

        yield (
            f"Kafka, a commit after each fetch of {BATCH}; baseline: no commits",
            *(BATCH * per_second(bench.scaled(1000, 100), step) for step in (fetch_and_commit, fetch)),
        )
    yield (
        "Kafka, librdkafka with acks=all; baseline: acks=0",
        *(
            bench.run(
                "producer", bench.cluster.bootstrap, topic, bench.scaled(1_000_000, 50_000), SIZE, f"acks={acks}"
            )["records_per_s"]
            for acks in ("all", 0)
        ),
    )


def amqp_costs(bench: Bench, leader, prefix):
    def rate(command, queue, *numbers):
        return bench.run("queues", command, leader.amqp_port, f"{prefix}-{queue}", *numbers)["per_s"]

    bench.run("queues", "declare", leader.amqp_port, prefix, 3, UNLIMITED)
    count, rounds = bench.scaled(200_000, 10_000), bench.scaled(1000, 100)
    yield (
        "AMQP, confirms with 1,000 in flight; baseline: no confirms",
        rate("publish", 1, count, UNLIMITED, SIZE, UNCONFIRMED),
        rate("send", 2, count, SIZE),
    )
    yield "AMQP, an ack for each message; baseline: no-ack", rate("consume", 1, count, 1), rate("take", 2, count)
    for size in (1, BATCH):
        yield (
            f"AMQP, transactions of {size}; baseline: confirms with {size} in flight",
            rate("transact", 3, rounds * size, SIZE, size),
            rate("publish", 3, rounds * size, UNLIMITED, SIZE, size),
        )


def rocketmq_costs(bench: Bench, leader, topic):
    create_topic(bench.ports, topic, 1)
    rounds, body = bench.scaled(2000, 100), bytes(SIZE)
    with remoting.Connection(leader.rocketmq_port) as link:

        def transact():
            # Clients do not wait for the end of a transaction.
            end = link.send_half(topic, body, "bench") | {"producerGroup": "bench"}
            link.begin(remoting.END_TRANSACTION, end | {"commitOrRollback": remoting.COMMIT}, flag=remoting.ONEWAY)

        rate = per_second(rounds, transact)
        wait_until(lambda: link.end_offset(topic) == rounds, 30, "the committed messages")
        yield (
            "RocketMQ, one transaction after the other; baseline: plain sends",
            rate,
            per_second(rounds, lambda: link.send(topic, body).ok()),
        )
