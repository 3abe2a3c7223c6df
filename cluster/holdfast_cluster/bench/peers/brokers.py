"""The brokers of cluster/bench --against: how each is started or found, and how it gets a topic or queue.

`Broker.running` yields a function that takes a name, creates that topic, and returns host and port of its leader.
"""

import argparse
import json
import re
import socket
import struct
from collections.abc import Callable, Generator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from holdfast_cluster import remoting, wire
from holdfast_cluster.bench.context import Bench
from holdfast_cluster.bench.peers.kafka import KafkaCluster, kafka_version
from holdfast_cluster.bench.peers.nats import NatsCluster
from holdfast_cluster.bench.peers.rabbitmq import rabbitmq_cluster
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.nodes import Node
from holdfast_cluster.waiting import wait_until

DELETE_TOPICS = 20
# Requests of RocketMQ
CREATE_TOPIC, CLUSTER_INFO, DELETE_IN_BROKER, DELETE_IN_NAME_SERVER = 17, 106, 215, 216
PROTOCOLS = {"kafka": "Kafka", "amqp": "AMQP", "rocketmq": "RocketMQ"}
CHOICES = "rabbitmq, nats, nats-sync, kafka=FOLDER, kafka=HOST:PORT, the same with kafka-sync=, rocketmq=HOST:PORT"


@dataclass
class Broker:
    name: str
    protocol: str
    # Whether it syncs before it acknowledges. None if that depends on settings which the benchmark does not make.
    syncs: bool | None
    # HOST:PORT of a broker that runs already.
    address: str = ""
    version: str = ""
    # Folder of a distribution that the benchmark starts.
    folder: Path | None = None
    # Whether it runs on the JVM, and so reaches its speed only after a long warm-up.
    runs_on_jvm = False

    @property
    def title(self):
        product, comma, variant = self.name.partition(",")
        return f"{product} {self.version}".strip() + comma + variant

    @property
    def counterpart(self):
        """The port of Holdfast that this broker is compared with."""
        return holdfast(self.protocol if self.protocol in PROTOCOLS else "kafka")

    def start(self, bench: Bench, cleanup: ExitStack) -> Callable[[str], tuple[str, int]]:
        raise NotImplementedError

    @contextmanager
    def running(self, bench: Bench) -> Generator[Callable[[str], tuple[str, int]]]:
        try:
            with ExitStack() as cleanup:
                yield self.start(bench, cleanup)
        except (OSError, wire.WireError) as error:
            raise ClusterError(f"{self.name}{self.address and ' at '}{self.address}: {error}") from error


def declare_queue(bench: Bench, node: Node, name: str) -> tuple[str, int]:
    """Declares a quorum queue. Its name must end with -1, because queues.c numbers its queues."""
    bench.run("queues", "declare", node.amqp_port, name.removesuffix("-1"), 1, 60_000)
    return node.host, node.amqp_port


class Holdfast(Broker):
    def start(self, bench: Bench, cleanup: ExitStack) -> Callable[[str], tuple[str, int]]:
        cluster = bench.own_cluster()
        cleanup.callback(bench.discard, cluster)

        def create(name):
            if self.protocol == "amqp":
                return declare_queue(bench, cluster.wait_ready(), name)
            wire.create_topic([node.kafka_port for node in cluster.nodes], name, 1)
            leader = cluster.wait_ready()
            return leader.host, getattr(leader, f"{self.protocol}_port")

        return create


class RabbitMQ(Broker):
    def start(self, bench: Bench, cleanup: ExitStack) -> Callable[[str], tuple[str, int]]:
        cluster = rabbitmq_cluster(bench.arguments.port_offset)
        cleanup.callback(cluster.stop_mapper)
        cleanup.callback(bench.discard, cluster)
        self.version = cluster.version()

        def create(name):
            address = declare_queue(bench, cluster.leader(), name)
            cluster.check_replicas()
            return address

        return create


class Nats(Broker):
    def start(self, bench: Bench, cleanup: ExitStack) -> Callable[[str], tuple[str, int]]:
        cluster = NatsCluster(bench.arguments.port_offset, self.syncs)
        cleanup.callback(bench.discard, cluster)
        cluster.form()
        self.version = cluster.version()
        return lambda name: resolve(cluster.create_stream(name).bootstrap)


def resolve(address):
    host, _, port = address.rpartition(":")
    return socket.gethostbyname(host), int(port)


def connect(module, address):
    host, port = resolve(address)
    return module.Connection(port, host, seconds=30)


class Kafka(Broker):
    """A new cluster from `folder`, or the one at `address`. Its topics have one partition with three replicas."""

    runs_on_jvm = True

    def start(self, bench: Bench, cleanup: ExitStack) -> Callable[[str], tuple[str, int]]:
        self.bootstrap = self.address or self.form(bench, cleanup)
        settings = {"min.insync.replicas": "2", **({"flush.messages": "1"} if self.syncs else {})}
        # In a cluster of our own, node 1 leads all topics. A JVM that has only followed would be cold as a leader.
        replicas = struct.pack(">ihi", 1, 3, 0) if self.address else struct.pack(">ih6i", -1, -1, 1, 0, 3, 1, 2, 3)
        layout = (
            replicas
            + struct.pack(">i", len(settings))
            + b"".join(wire.string(key) + wire.string(value) for key, value in settings.items())
        )

        def create(name):
            self.change(wire.CREATE_TOPICS, "creating", name, layout + struct.pack(">ib", 20_000, 0))
            if self.address:
                cleanup.callback(self.change, DELETE_TOPICS, "deleting", name, struct.pack(">i", 20_000))
            return resolve(wait_until(lambda: self.leader(name), 30, f"a leader of the topic {name}"))

        return create

    def form(self, bench: Bench, cleanup: ExitStack) -> str:
        """Starts a new cluster. Returns the address of a node once it knows all three brokers."""
        cluster = KafkaCluster(bench.arguments.port_offset, self.folder)
        cleanup.callback(bench.discard, cluster)
        cluster.form()
        with connect(wire, cluster.leader().bootstrap) as link:
            wait_until(lambda: len(link.metadata([])["addresses"]) == 3, 60, "Kafka to have three brokers")
        return cluster.leader().bootstrap

    def metadata(self, topics):
        with connect(wire, self.bootstrap) as link:
            return link.metadata(topics)

    def change(self, key, verb, name, rest):
        seen = self.metadata([])
        with connect(wire, seen["addresses"].get(seen["controller"], self.bootstrap)) as link:
            reader = link.ask(key, 2, struct.pack(">i", 1) + wire.string(name) + rest)
        reader.take("ii")
        reader.string()
        if error := reader.take("h"):
            reason = f": {reader.string()}" if key == wire.CREATE_TOPICS else ""
            raise wire.WireError(f"{verb} the topic {name} was answered with error {error}{reason}")

    def leader(self, name):
        """Address of the topic's leader, or None until that node serves the topic."""
        seen = self.metadata([name])
        _, number = seen["topics"][name][1].get(0, (None, None))
        if not (address := seen["addresses"].get(number)):
            return None
        with connect(wire, address) as link:
            return address if link.list_offset(name, 0, -1)[0] == wire.NO_ERROR else None


class RocketMQ(Broker):
    """A running RocketMQ; `address` is its name server. Its topics have one partition, on the first master."""

    runs_on_jvm = True

    def start(self, bench: Bench, cleanup: ExitStack) -> Callable[[str], tuple[str, int]]:
        # RocketMQ writes numeric keys without quotes.
        text = re.sub(rb"([{,])(-?\d+):", rb'\1"\2":', self.call(self.address, CLUSTER_INFO).body)
        groups = [group["brokerAddrs"] for _, group in sorted(json.loads(text)["brokerAddrTable"].items())]
        if not (master := next((group["0"] for group in groups if "0" in group), None)):
            raise wire.WireError("the name server knows no master")

        def create(name):
            self.call(
                master,
                CREATE_TOPIC,
                topic=name,
                defaultTopic=remoting.TEMPLATE_TOPIC,
                readQueueNums=1,
                writeQueueNums=1,
                perm=6,
                topicFilterType="SINGLE_TAG",
                topicSysFlag=0,
                order="false",
            )
            cleanup.callback(self.call, self.address, DELETE_IN_NAME_SERVER, topic=name)
            cleanup.callback(self.call, master, DELETE_IN_BROKER, topic=name)
            return resolve(master)

        return create

    @staticmethod
    def call(address, code, **fields):
        with connect(remoting, address) as link:
            return link.call(code, fields).ok()


def holdfast(protocol):
    return Holdfast(f"Holdfast, {PROTOCOLS[protocol]} port", protocol, True)


PEERS = {
    "rabbitmq": (RabbitMQ, "RabbitMQ, quorum queue", "amqp", True),
    "nats": (Nats, "NATS, default", "nats", False),
    "nats-sync": (Nats, "NATS, always syncing", "nats", True),
    "kafka=": (Kafka, "Kafka", "kafka", None),
    "kafka-sync=": (Kafka, "Kafka, flush.messages=1", "kafka", True),
    "rocketmq=": (RocketMQ, "RocketMQ", "rocketmq", None),
}


def parse_peer(word: str) -> Broker:
    name, sign, place = word.partition("=")
    if name + sign in PEERS:
        kind, *values = PEERS[name + sign]
        address = re.fullmatch(r"[\w.-]+:(\d+)", place)
        if not sign or (address and 0 < int(address[1]) < 65536):
            return kind(*values, place)
        if kind is Kafka and place and (version := kafka_version(folder := Path(place).expanduser())):
            return Kafka(*values, version=version, folder=folder)
    raise argparse.ArgumentTypeError(f"{word!r} is not one of {CHOICES}; FOLDER is an unpacked Kafka 4")


def parse_brokers(text: str) -> list[Broker]:
    """The brokers for a value of --against: first the ports of Holdfast that are needed, then the others."""
    if text == "nothing":
        return list(map(holdfast, PROTOCOLS))
    peers = {}
    for peer in map(parse_peer, text.split(",")):
        if peers.setdefault(peer.name, peer) is not peer:
            raise argparse.ArgumentTypeError(f"{peer.name} is named twice")
    needed = [peer.counterpart for peer in peers.values()]
    return [*(ours for ours in map(holdfast, PROTOCOLS) if ours in needed), *peers.values()]
