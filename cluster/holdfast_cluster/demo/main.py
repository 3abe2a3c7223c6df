"""cluster/demo: cuts the leader off, then kills leaders, and counts the acknowledged messages that are lost."""

import argparse
import os
import sys
import time
from collections.abc import Sequence

from holdfast_cluster.arguments import positive, whole
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.link_cuts import allow_cuts
from holdfast_cluster.nodes import ephemeral_cluster
from holdfast_cluster.paths import default_root, require_binary
from holdfast_cluster.processes import lock, running_as
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import WireError, create_topic

TOPIC = "orders"
PARTITIONS = 3


class Story:
    def __init__(self, arguments):
        self.arguments = arguments
        self.began = time.monotonic()
        self.outages = []
        # Numbers of acknowledged, missing and doubled messages, by protocol
        self.others = {}
        self.partition = None

    def say(self, words):
        print(f"{time.monotonic() - self.began:7.2f} s  {words}", flush=True)

    def tell(self):
        arguments = self.arguments
        self.say("Starting three nodes. Two of them are a majority, also called a quorum.")
        cluster = ephemeral_cluster("demo", arguments.port_offset, require_binary(), prepare=allow_cuts)
        try:
            print("\nPart 1: the network fails\n", flush=True)
            self.cut_leader(cluster)
            print("Part 2: leaders crash while clients of all three protocols write with quorum acks\n", flush=True)
            self.create_topics(cluster, PARTITIONS, {TOPIC: {}})
            senders = self.start_others(cluster)
            verdict = self.write_and_kill(cluster)
            self.say("Reading the queue with pika, and RocketMQ's topic with a RocketMQ and a Kafka consumer.")
            self.others = {sender.protocol: sender.finish() for sender in senders}
            self.say("Stopping the nodes with SIGTERM.")
            codes = cluster.stop_all()
            if any(code != 0 for code in codes.values()):
                raise ClusterError(f"a clean stop must exit 0; exit codes: {codes}")
        finally:
            if arguments.keep:
                cluster.kill_all()
            else:
                cluster.delete()
        return self.conclude(verdict)

    def cut_leader(self, cluster):
        from holdfast_cluster.demo.partition import Partition

        self.partition = Partition(cluster, self.say)
        self.create_topics(cluster, 1, {level.topic: level.topic_settings for level in self.partition.levels})
        self.partition.tell()

    @staticmethod
    def create_topics(cluster, partitions, settings_by_name):
        from confluent_kafka import KafkaException
        from confluent_kafka.admin import AdminClient, NewTopic

        from holdfast_cluster.history import QUIET

        admin = AdminClient({"bootstrap.servers": cluster.bootstrap, **QUIET})
        topics = [NewTopic(name, partitions, config=settings) for name, settings in settings_by_name.items()]
        for name, future in admin.create_topics(topics).items():
            try:
                future.result(20)
            except (KafkaException, TimeoutError) as error:
                raise ClusterError(f"creating topic '{name}' failed: {error or 'no answer within 20 s'}") from error

    def start_others(self, cluster):
        from holdfast_cluster.demo.others import Producer, Publisher

        create_topic([node.kafka_port for node in cluster.nodes], Producer.topic, 1)
        senders = [Publisher(cluster), Producer(cluster)]
        for sender in senders:
            sender.start()
        self.say(f"An AMQP client publishes to queue '{Publisher.queue}' with confirms, through pika.")
        self.say(f"A RocketMQ producer sends to topic '{Producer.topic}', and retries at another node.")
        return senders

    def write_and_kill(self, cluster):
        from holdfast_cluster.history import Writer, judge, read_all

        arguments = self.arguments
        records, kills = arguments.records, arguments.kills
        chunk = records / (kills + 1)
        # No more than one chunk a second, so that records are still being written when the leader dies.
        rate = min(arguments.rate, int(chunk))
        writer = Writer(cluster.bootstrap, TOPIC, PARTITIONS, rate=rate)
        self.say(f"A Kafka producer writes {records:,} records, acks=all, idempotent, {rate:,} per second.")
        writer.start()
        for round_number in range(kills):
            already = writer.allowed
            writer.allowed = int(chunk * (round_number + 1.5))
            wait_until(
                lambda: len(writer.acknowledged) >= already + chunk / 4 or writer.fatal,
                120,
                "the records of this round to be acknowledged",
            )
            self.kill_leader(cluster, writer)
        writer.allowed = records
        writer.finish(120)
        self.say(f"All sent. Acknowledged: {len(writer.acknowledged):,}; refused: {len(writer.refused):,}.")
        for number, reason in list(writer.refused.items())[:3]:
            self.say(f"  record {number} was refused: {reason}")
        self.say("Reading everything back with a new consumer.")
        return judge(
            writer.acknowledged, records, writer.size, read_all(cluster.bootstrap, TOPIC, PARTITIONS, seconds=120)
        )

    def kill_leader(self, cluster, writer):
        leader = wait_until(cluster.leader, 20, "a leader to kill")
        killed_at = writer.watch()
        leader.kill()
        self.say(f"kill -9 of node {leader.number}, the leader, after {len(writer.acknowledged):,} acknowledgements.")
        wait_until(lambda: writer.writable_at or writer.fatal, 60, "the cluster to be writable again")
        if writer.fatal:
            raise ClusterError(f"the producer gave up: {writer.fatal}")
        outage = writer.writable_at - killed_at
        self.outages.append(outage)
        new = wait_until(cluster.leader, 20, "the new leader to answer")
        self.say(
            f"Writable again {outage * 1000:.0f} ms after the kill, all partitions; node {new.number} is the leader."
        )
        leader.start()
        cluster.wait_ready(60)
        self.say(f"Node {leader.number} was restarted, has caught up and is ready.")

    def conclude(self, verdict):
        missing_writes = self.arguments.records - verdict.acknowledged
        counts = {"Kafka": (verdict.acknowledged, verdict.missing, verdict.duplicates), **self.others}
        print(f"\n{'protocol':<24}{'acknowledged':>14}{'read back':>12}{'lost':>8}{'twice':>8}")
        for protocol, (acknowledged, lost, doubled) in counts.items():
            print(f"{protocol:<24}{acknowledged:>14,}{acknowledged - lost:>12,}{lost:>8,}{doubled:>8,}")
        print(
            f"\nKafka records: {verdict.order_violations:,} out of order, {verdict.foreign:,} never sent, "
            f"{missing_writes:,} never acknowledged."
        )
        if self.outages:
            print(f"Writable again after a kill: {', '.join(f'{outage * 1000:.0f} ms' for outage in self.outages)}.")
        for words in verdict.examples:
            print(f"  {words}")
        good = (
            verdict.good
            and missing_writes == 0
            and self.partition.quorum.lost == 0
            and all(
                acknowledged and not missing and not doubled for acknowledged, missing, doubled in self.others.values()
            )
        )
        print(
            "\nVerdict: "
            + (
                f"quorum acks lost nothing; leader-only acks lost {self.partition.leader_only.lost:,} records."
                if good
                else "FAILED: see the counts above."
            )
        )
        return 0 if good else 1


def parse(arguments: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="cluster/demo",
        allow_abbrev=False,
        description="Starts a temporary three-node cluster. First the leader is cut off while one producer has "
        "leader-only acks and another quorum acks. Then the leader is killed repeatedly while a "
        "Kafka, an AMQP and a RocketMQ client write. Everything is read back and counted. Exit code 0 if "
        "nothing with a quorum ack is lost, duplicated or out of order.",
    )
    parser.add_argument("--records", type=positive, default=200_000, help="Kafka records in part 2 (default 200000)")
    parser.add_argument("--kills", type=whole, default=3, help="how many times the leader is killed (default 3)")
    parser.add_argument("--rate", type=positive, default=25_000, help="records per second (default 25000)")
    parser.add_argument("--port-offset", type=whole, default=2000, help="first port offset to try (default 2000)")
    parser.add_argument("--keep", action="store_true", help="keep the cluster's data and logs in .cluster/demo.run")
    parser.add_argument("--release", action="store_true", help="use the optimised build, which takes longer to compile")
    parsed = parser.parse_args(arguments)
    if parsed.records < (fewest := 100 * (parsed.kills + 1)):
        parser.error(
            f"--records {parsed.records} are too few to kill the leader {parsed.kills} times while they are "
            f"written: at least {fewest} are needed"
        )
    return parsed


def main() -> int:
    arguments = parse(sys.argv[1:])
    if os.environ.get("CLUSTER_ONLY_CHECK"):
        return 0
    with lock(default_root() / "demo"):
        return Story(arguments).tell()


if __name__ == "__main__":
    with running_as("cluster/demo", WireError):
        sys.exit(main())
