"""Sections of cluster/bench with the prices of the page "Where messages get lost".

Each price is a pair of measurements, one directly after the other. So a change of the disk's speed affects both.
"""

import statistics
import subprocess
import time

from holdfast_cluster import remoting
from holdfast_cluster.bench.against import SIZE, UNCONFIRMED, UNLIMITED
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


class Remedies:
    """Part of `Bench`."""

    def row_of_pairs(self, words, pairs, unit):
        """Adds a row for one (ours, floor) of each run. Its ratio is the median of the ratios within each run."""
        ours, floor = (f"{statistics.median(values):,.0f} {unit}" for values in zip(*pairs))
        self.row(words, ours, "", None, floor, statistics.median(one / other for one, other in pairs))

    def section_ack_levels(self):
        loads = (("latency", 1024, self.scaled(2000, 200), 1), ("pipeline", SIZE, self.scaled(100_000, 10_000), 1000))
        with self.new_topic() as (host, port, _):
            for number, (setting, _) in enumerate(ACK_LEVELS.values()):
                subprocess.run(
                    [
                        self.binary,
                        "topic",
                        "create",
                        f"level-{number}",
                        "--config",
                        setting,
                        "--bootstrap",
                        self.cluster.bootstrap,
                    ],
                    check=True,
                    stdout=subprocess.DEVNULL,
                )
            for load, size, count, window in loads * self.arguments.runs:
                for number, (level, (_, variables)) in enumerate(ACK_LEVELS.items()):
                    self.raw.setdefault(f"{load} on {level}", []).append(
                        self.run(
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

    def row_ack_levels(self):
        for load, words, key, unit in (
            ("latency", "1 KB, one in flight: median", "median_us", "µs"),
            ("pipeline", "100 bytes, 1,000 in flight", "records_per_s", "acks/s"),
        ):
            series = [[result[key] for result in self.raw[f"{load} on {level}"]] for level in ACK_LEVELS]
            for level, values in zip(ACK_LEVELS, series):
                self.row_of_pairs(f"{words}, on {level}", list(zip(values, series[0])), unit)

    def section_remedies(self):
        prices = self.raw["remedies"] = {}
        with self.new_topic():
            for run in range(self.arguments.runs):
                for measure in (self.kafka_prices, self.amqp_prices, self.rocketmq_prices):
                    for words, *pair in measure(self.cluster.wait_ready(), f"{measure.__name__}-{run}"):
                        prices.setdefault(words, []).append(pair)
                        self.note(f"  {words}: {pair[0]:,.0f} and {pair[1]:,.0f}")

    def row_remedies(self):
        for words, pairs in self.raw["remedies"].items():
            self.row_of_pairs(words, pairs, "messages/s")

    def kafka_prices(self, leader, topic):
        create_topic(self.ports, topic, 1)
        produce_to_leader(self.ports, topic, 0, batch([bytes(SIZE)] * BATCH))
        with Connection(leader.kafka_port) as connection:
            offsets = iter(range(UNLIMITED))

            def fetch():
                if error := connection.fetch(topic, 0, 0)[0]:
                    raise ClusterError(f"a fetch from {topic} has failed with error {error}")

            def fetch_and_commit():
                fetch()
                commit(connection, topic, topic, 1, next(offsets))

            yield (
                f"Kafka, a commit after each fetch of {BATCH}; floor: no commits",
                *(BATCH * per_second(self.scaled(1000, 100), step) for step in (fetch_and_commit, fetch)),
            )
        yield (
            "Kafka, librdkafka with acks=all; floor: acks=0",
            *(
                self.run(
                    "producer", self.cluster.bootstrap, topic, self.scaled(1_000_000, 50_000), SIZE, f"acks={acks}"
                )["records_per_s"]
                for acks in ("all", 0)
            ),
        )

    def amqp_prices(self, leader, prefix):
        def rate(command, queue, *numbers):
            return self.run("queues", command, leader.amqp_port, f"{prefix}-{queue}", *numbers)["per_s"]

        self.run("queues", "declare", leader.amqp_port, prefix, 3, UNLIMITED)
        count, rounds = self.scaled(200_000, 10_000), self.scaled(1000, 100)
        yield (
            "AMQP, confirms with 1,000 in flight; floor: no confirms",
            rate("publish", 1, count, UNLIMITED, SIZE, UNCONFIRMED),
            rate("send", 2, count, SIZE),
        )
        yield "AMQP, an ack for each message; floor: no-ack", rate("consume", 1, count, 1), rate("take", 2, count)
        for size in (1, BATCH):
            yield (
                f"AMQP, transactions of {size}; floor: confirms with {size} in flight",
                rate("transact", 3, rounds * size, SIZE, size),
                rate("publish", 3, rounds * size, UNLIMITED, SIZE, size),
            )

    def rocketmq_prices(self, leader, topic):
        create_topic(self.ports, topic, 1)
        rounds, body = self.scaled(2000, 100), bytes(SIZE)
        with remoting.Connection(leader.rocketmq_port) as link:

            def transact():
                # Clients do not wait for the end of a transaction.
                end = link.send_half(topic, body, "bench") | {"producerGroup": "bench"}
                link.begin(remoting.END_TRANSACTION, end | {"commitOrRollback": remoting.COMMIT}, flag=remoting.ONEWAY)

            rate = per_second(rounds, transact)
            wait_until(lambda: link.end_offset(topic) == rounds, 30, "the committed messages")
            yield (
                "RocketMQ, one transaction after the other; floor: plain sends",
                rate,
                per_second(rounds, lambda: link.send(topic, body).ok()),
            )
