"""First part of cluster/demo: the leader is cut off while one producer has leader-only acks and one has quorum acks."""

from collections.abc import Callable
from dataclasses import dataclass

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.history import Writer, judge, read_all
from holdfast_cluster.link_cuts import directions, set_cuts
from holdfast_cluster.nodes import Cluster
from holdfast_cluster.waiting import wait_until

# Records per second of each producer
RATE = 2000
# Records that each producer has acknowledged before a cut
WARM_UP = 1000
# A stalled disk can keep the leader from acknowledging anything before it steps down. The cut is then repeated.
MOST_CUTS = 5


@dataclass
class Level:
    """A producer with one level of acks, and its own topic. The counts are those of the last `read_back`."""

    name: str
    topic: str
    topic_settings: dict
    producer_settings: dict
    writer: Writer | None = None
    acknowledged: int = 0
    found: int = 0

    @property
    def lost(self):
        return self.acknowledged - self.found

    def start(self, cluster):
        self.writer = Writer(cluster.bootstrap, self.topic, 1, rate=RATE, settings=self.producer_settings)
        self.writer.allowed = 1 << 40
        self.writer.start()

    def read_back(self, cluster):
        """Counts the records that are acknowledged by now, and those of them that the topic has, at any offset."""
        acknowledged = dict(self.writer.acknowledged)
        # The leader may have acknowledged records that consumers cannot see yet. Those are not lost.
        end = max(offset for _, offset in acknowledged.values())
        found = wait_until(
            lambda: (read := read_all(cluster.bootstrap, self.topic, 1))[0][-1][0] >= end and read,
            30,
            f"the newest record of '{self.topic}'",
        )
        stored = {int(key) for _, key, _ in found[0]}
        self.acknowledged, self.found = len(acknowledged), len(stored & acknowledged.keys())
        verdict = judge(acknowledged, len(self.writer.sent_at), self.writer.size, found)
        if verdict.foreign or self.writer.fatal:
            raise ClusterError(f"'{self.topic}': {self.writer.fatal or verdict}")

    def stop(self):
        self.writer.allowed = 0
        self.writer.finish(60)


class Partition:
    def __init__(self, cluster: Cluster, say: Callable[[str], None]) -> None:
        self.cluster, self.say = cluster, say
        self.leader_only = Level(
            "leader only (acks=1)",
            "leader-acks",
            {"holdfast.acks.leader": "allow"},
            {"acks": "1", "enable.idempotence": False},
        )
        self.quorum = Level("quorum (acks=all)", "quorum-acks", {}, {})
        self.levels = (self.leader_only, self.quorum)

    def tell(self) -> None:
        for level in self.levels:
            level.start(self.cluster)
        self.say(f"Two Kafka producers write {RATE:,} records per second: one with acks=1, one with acks=all.")
        for attempt in range(MOST_CUTS):
            if attempt:
                self.say("The leader acknowledged nothing while it was cut off, so this cut shows nothing. Retrying.")
            self.cut_and_heal()
            for level in self.levels:
                level.read_back(self.cluster)
            if self.leader_only.lost:
                break
        for level in self.levels:
            level.stop()
        print(f"\n{'producer waits for':<24}{'acknowledged':>14}{'read back':>12}{'lost':>8}")
        for level in self.levels:
            print(f"{level.name:<24}{level.acknowledged:>14,}{level.found:>12,}{level.lost:>8,}")
        print(
            "\nThe cut-off leader acknowledged records that no other node had. The new leader replaced them.\n"
            if self.leader_only.lost
            else "",
            flush=True,
        )

    def cut_and_heal(self):
        cluster, writers = self.cluster, [level.writer for level in self.levels]
        marks = [len(writer.acknowledged) + WARM_UP for writer in writers]
        wait_until(
            lambda: all(len(writer.acknowledged) >= mark for writer, mark in zip(writers, marks)),
            60,
            "both producers to be acknowledged",
        )
        old = wait_until(cluster.leader, 20, "a leader to cut off")
        set_cuts(cluster, directions(old, cluster.nodes))
        self.say(f"Node {old.number}, the leader, is cut off from the other nodes. The producers still reach it.")
        new = wait_until(lambda: (leader := cluster.leader()) is not old and leader, 30, "a new leader")
        self.say(f"The other two nodes are a majority, and have elected node {new.number}.")
        wait_until(lambda: (old.status() or {}).get("role", "leader") != "leader", 30, "the old leader to step down")
        for writer in writers:
            writer.watch()
        wait_until(lambda: all(writer.writable_at for writer in writers), 60, "both producers to find the new leader")
        self.say(f"Both producers now write to node {new.number}.")
        set_cuts(cluster, set())
        cluster.wait_ready(60)
        self.say(f"The links are healed, and node {old.number} is a follower. Reading both topics back.")
