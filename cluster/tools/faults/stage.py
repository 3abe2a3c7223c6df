"""A stage: three nodes with some kind of network and storage, and the client sites. Rounds are played on it."""

import os
import shutil
import signal
from array import array

from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient, NewTopic

from faults import rocketmq_traffic
from faults.placed import PlacedNode
from faults.queues import QUEUES, QueueTraffic
from faults.resources import Resources
from faults.shares.share_traffic import DEAD_LETTER_TOPICS, ShareTraffic
from faults.sites import ClientSite, ask_all, read_history, wait_served
from history import QUIET, judge_again, read_all, read_each
from nodes import Cluster, ClusterError, default_root, free_ports, wait_until

PARTITIONS = 3
SIZE = 100
TOPIC = "faults"
NODES = 3
# Small files, so that nodes begin new segments and take snapshots during the faults.
LOG_SETTINGS = ("--segment-bytes", str(4 << 20))
SERVE_SETTINGS = (*LOG_SETTINGS, "--snapshot-bytes", str(8 << 20), "--max-request-bytes", str(4 << 20),
                  "--cache-bytes", str(4 << 20), "--amqp-remote-guests", "true", *rocketmq_traffic.SERVE_SETTINGS)
# Writer number, whether it is idempotent, and its share of the rate.
WRITERS = ((1, True, 1.0), (2, True, 1.0), (3, False, 0.25))


class Stage:
    def __init__(self, name, network, storage, binary, offset, rate):
        self.name, self.network, self.storage, self.rate = name, network, storage, rate
        self.directory = default_root() / "faults" / name
        # A killed run may have left files. Its processes have ended with it.
        shutil.rmtree(self.directory, ignore_errors=True)
        self.sites = []
        self.queues = QueueTraffic(self)
        self.rocketmq = rocketmq_traffic.RocketMQTraffic(self, PARTITIONS)
        self.shares = ShareTraffic(self, PARTITIONS)
        self.round = 0
        self.began_at = [0] * PARTITIONS
        self.archive = [array("q") for _ in range(PARTITIONS)]
        ports = free_ports(offset)
        network.bind(ports)
        self.cluster = Cluster.create(
            self.directory, NODES, ports, binary, ephemeral=True,
            serve_options=(*SERVE_SETTINGS, *storage.serve_settings), format_options=LOG_SETTINGS,
            node_type=lambda cluster, n: PlacedNode(cluster, n, network))

    def open(self):
        self.storage.prepare(self.cluster)
        self.cluster.format_and_start()
        self.cluster.wait_ready(60)
        self._change_topics(create=[TOPIC, rocketmq_traffic.TOPIC])
        self.topics = {TOPIC}
        for number, (writer, idempotent, share) in enumerate(WRITERS, 1):
            site = ClientSite(f"c{number}", self.network.prefix(f"c{number}"), self.directory / f"client-{number}.log")
            self.sites.append(site)
            site.ask("begin", site=site.name, writer=writer, idempotent=idempotent, rate=self.rate * share, size=SIZE,
                     bootstrap=self.cluster.bootstrap, topic=TOPIC, partitions=PARTITIONS, bases=[0] * PARTITIONS)
        self.queues.open()
        self.rocketmq.open()
        self.shares.open()
        self.resources = Resources(self.cluster)

    def _change_topics(self, create, delete=()):
        admin = AdminClient({"bootstrap.servers": self.cluster.bootstrap, **QUIET})
        settings = self.storage.topic_settings
        futures = admin.create_topics([NewTopic(name, PARTITIONS, config=settings) for name in create])
        if delete:
            futures |= admin.delete_topics(list(delete))
        for topic, future in futures.items():
            try:
                future.result(20)
            except (KafkaException, TimeoutError) as error:
                raise ClusterError(f"changing topic '{topic}' failed: {error}") from error

    # Interface for rounds

    def leader(self):
        return wait_until(self.cluster.leader, 30, "a leader")

    def followers(self):
        leader = self.leader()
        return [node for node in self.cluster.nodes if node is not leader]

    def begin_round(self, seed):
        """Clears the logs and histories of the clients: after a failed round, only its own are kept."""
        for site in self.sites + self.queues.sites + self.rocketmq.sites + self.shares.sites:
            os.truncate(site.log, 0)
        for path in self.directory.glob("*.history"):
            path.unlink()
        self.network.seed(seed)

    def replace_topic(self):
        """Creates an empty topic for this round and deletes the one of the round before."""
        self.round += 1
        topic = f"round-{self.round}"
        self._change_topics(create=[topic], delete=self.topics - {TOPIC})
        self.topics = {TOPIC, topic}

    def _history(self, site):
        return self.directory / f"{site.name}.history"

    def take_histories(self):
        """Returns the history of each site. For the sites the next round begins."""
        ask_all(self.sites, "history", directory=str(self.directory))
        return [read_history(self._history(site)) for site in self.sites]

    def take_unexplained_ends(self):
        return [words for node in self.cluster.nodes for words in node.take_unexplained_ends()]

    def resume_writing(self):
        ask_all(self.sites, "resume")
        self.queues.resume()

    def wait_written(self, after, seconds, sites=None):
        """Waits until every partition has acknowledged a record that each site sent later than `after`.

        Returns the time at which that was so, by site.
        """
        return wait_served(self.sites if sites is None else sites, after, seconds, "acknowledgement")

    def pause_writing(self, seconds):
        """Stops writing and waits for the answers. Raises ClusterError if a record gets none."""
        replies = ask_all(self.sites, "pause", seconds + 10, patience=seconds)
        left = {site.name: reply["left"] for site, reply in zip(self.sites, replies) if reply["left"]}
        if left:
            raise ClusterError(f"records without an answer {seconds:g} s after writing ended: {left}")

    def read_round(self, seconds):
        return read_all(self.cluster.bootstrap, TOPIC, PARTITIONS, seconds, starts=self.began_at)

    def ends(self, found):
        """Next offset of each partition, after the records that `read_round` has found."""
        return [start + len(found[partition]) for partition, start in enumerate(self.began_at)]

    def keep_log(self, log):
        """Keeps the records of a judged round for `read_again`."""
        for partition, records in log.items():
            self.archive[partition].extend(records)

    def read_again(self, seconds):
        """Reads the records of all judged rounds again and judges them. Skips those that are being written."""
        records = read_each(self.cluster.bootstrap, TOPIC, PARTITIONS, seconds)
        old = (found for found in records if found[1] < self.began_at[found[0]])
        return judge_again(self.archive, old, SIZE)

    def wait_seen(self, ends, seconds):
        """Waits until every consumer has read up to `ends`. Returns False if not; `judge_round` then reports which."""
        def all_there():
            return all(reply["next"] == ends for reply in ask_all(self.sites, "seen"))

        try:
            return wait_until(all_there, seconds, "consumers")
        except ClusterError:
            return False

    def compare_topics(self, seconds):
        """Raises ClusterError unless the topics are those that were created and not deleted."""
        try:
            admin = AdminClient({"bootstrap.servers": self.cluster.bootstrap, **QUIET})
            found = set(admin.list_topics(timeout=seconds).topics) - DEAD_LETTER_TOPICS
        except KafkaException as error:
            raise ClusterError(f"the topics cannot be listed: {error}") from error
        if found != (expected := self.topics | {*QUEUES, *rocketmq_traffic.TOPICS}):
            raise ClusterError(f"the topics are {sorted(found)}, not {sorted(expected)}")

    def compare_nodes(self, seconds):
        """Waits until all nodes have the same log and the same state. They must agree after healing."""
        def answers():
            return [node.digest() for node in self.cluster.running()]

        try:
            wait_until(lambda: len(set(map(str, answers()))) == 1, seconds, "the nodes to agree")
        except ClusterError as error:
            raise ClusterError(f"{error}: {answers()}") from error

    def restore(self):
        """Undoes every fault: heals links and disks, and continues or starts every process."""
        self.network.heal()
        for node in self.cluster.nodes:
            node.signal(signal.SIGCONT)
        self.storage.heal(self.cluster)
        for node in self.cluster.nodes:
            node.start()

    def close(self, keep=None):
        """Ends all processes and deletes the data. First copies logs and histories to the folder `keep`, if given."""
        for site in self.sites + self.queues.sites + self.rocketmq.sites + self.shares.sites:
            site.close()
        for node in self.cluster.nodes:
            node.signal(signal.SIGCONT)
        self.cluster.kill_all()
        if keep is not None:
            self._keep(keep)
        self.storage.close()
        self.network.heal()
        shutil.rmtree(self.directory)

    def _keep(self, folder):
        folder.mkdir(parents=True, exist_ok=True)
        for path in [*self.directory.glob("*.log"), *self.directory.glob("*.history")]:
            shutil.copy(path, folder / path.name)
        for node in self.cluster.nodes:
            if node.log.exists():
                shutil.copy(node.log, folder / f"node-{node.number}.log")
