"""The cluster of one scene. It runs on loopback, and needs no root."""

import json
import shutil
import subprocess
from collections.abc import Iterable
from contextlib import ExitStack, suppress
from pathlib import Path

from holdfast_cluster import wire
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults.applications.contract import PROTOCOLS, QUEUE, TOPIC
from holdfast_cluster.faults.applications.scene import PRODUCER, Scene
from holdfast_cluster.faults.narrowing import narrow
from holdfast_cluster.faults.placed import PlacedNode
from holdfast_cluster.faults.proxied import ProxyNetwork
from holdfast_cluster.keys import keyed_environment
from holdfast_cluster.nodes import Cluster, Node, ephemeral_cluster
from holdfast_cluster.paths import require_binary
from holdfast_cluster.ports import Ports, on_free_ports, reserve
from holdfast_cluster.spools import Spool
from holdfast_cluster.waiting import wait_until

NODES, SECONDS = 3, 60
# Small log files, because they are searched for ids. All timeouts keep their defaults.
LOG_SETTINGS = ("--segment-bytes", str(8 << 20))
SERVE_SETTINGS = (*LOG_SETTINGS, "--max-request-bytes", str(8 << 20))
# Distance from a protocol's port to the producer's own listener, which takes the unused port for TLS
LISTENER_OFFSET = 10
LEAVE_GROUP = 13


class SceneNetwork(ProxyNetwork):
    """Proxies only the links that a scene cuts. On the others, a dead node refuses connections as a real one does."""

    def __init__(self, proxied: str, ports: Ports) -> None:
        super().__init__(NODES, 0)
        if proxied == "peers":
            self.bind(ports)
        # Port of the producer's listener and the proxy's address in front of it, by node and protocol
        self.listeners: dict[int, dict[str, tuple[int, str]]] = {number: {} for number in range(1, NODES + 1)}
        if proxied == PRODUCER:
            for number, listeners in self.listeners.items():
                for protocol in PROTOCOLS:
                    port = ports.of(protocol, number) + LISTENER_OFFSET
                    listeners[protocol] = port, self.site_address(PRODUCER, number, port)

    def kafka_address(self, node: int, port: int) -> str:
        return f"127.0.0.1:{port}"


class SceneNode(PlacedNode):
    def serve_command(self) -> list[str]:
        listeners = ",".join(
            f"{protocol}:producer={self.host}:{port} advertise={address}"
            for protocol, (port, address) in narrow(self.network, SceneNetwork).listeners[self.number].items()
        )
        # The proxy's ports are arbitrary, so a RocketMQ broker must share the port of its name server.
        options = ["--listeners", listeners, "--rocketmq-broker-port-offset", "0"] if listeners else []
        return super().serve_command() + options


class SceneStage:
    def __init__(self, scene: Scene, port_offset: int, has_spool: bool, cleanup: ExitStack) -> None:
        self.number = 0

        def start(ports: Ports) -> tuple[SceneNetwork, Cluster]:
            cleanup.enter_context(reserve(ports))
            network = SceneNetwork(scene.proxied, ports)
            cleanup.callback(network.close)
            return network, ephemeral_cluster(
                "application",
                port_offset,
                require_binary(),
                ports=ports,
                serve_options=SERVE_SETTINGS,
                format_options=LOG_SETTINGS,
                node_type=lambda cluster, number: SceneNode(cluster, number, network),
            )

        self.network, self.cluster = on_free_ports(port_offset, start)
        cleanup.callback(self.cluster.delete)
        self.run("topic", "create", TOPIC, "--partitions", str(scene.partitions), "--bootstrap", self.cluster.bootstrap)
        self.spool: Spool | None = None
        if has_spool:
            target = self.variables(PRODUCER)
            self.spool = Spool(self.cluster, "--to-amqp", target["AMQP_ADDRESSES"], to=target["KAFKA_BROKERS"])
            self.spool.options += self.spool.rocketmq_options()
            cleanup.callback(self.spool.kill)
            self.spool.start()

    def run(self, *words: str) -> None:
        command = [str(self.cluster.binary), *words]
        done = subprocess.run(command, capture_output=True, text=True, env=keyed_environment(self.cluster))
        if done.returncode != 0:
            raise ClusterError(f"'holdfast {' '.join(words[:2])}' failed: {done.stderr}")

    def require_all_copies(self) -> None:
        """Makes the topic and all queues refuse writes while a node is down."""
        self.run("topic", "configure", TOPIC, f"min.insync.replicas={NODES}", "--bootstrap", self.cluster.bootstrap)
        policy = json.dumps({"min-insync-replicas": NODES})
        self.run("policy", "set", "all-copies", ".*", policy, "--apply-to", "queues", "--admin", self.cluster.admin)

    def expire(self, members: Iterable[tuple[str, str]]) -> None:
        """Removes dead members from their Kafka groups, as their session timeout would do up to 45 s later."""
        for group, member in members:
            # After a failure, the session timeout applies.
            with suppress(OSError, wire.WireError), wire.Connection(self.leader().kafka_port) as connection:
                connection.ask(LEAVE_GROUP, 0, wire.string(group) + wire.string(member))

    def leader(self) -> Node:
        return wait_until(self.cluster.leader, SECONDS, "a leader")

    def followers(self) -> list[Node]:
        leader = self.leader()
        return [node for node in self.cluster.nodes if node is not leader]

    def variables(self, role: str) -> dict[str, str]:
        """The contract's variables. The leader comes first, so that the faults hit a client with a single address."""
        nodes = [self.spool] if self.spool and role == PRODUCER else [self.leader(), *self.followers()]

        def address(node: Node, protocol: str) -> str:
            if role == PRODUCER and (listeners := self.network.listeners.get(node.number)):
                return listeners[protocol][1]
            return f"{node.host}:{self.cluster.shape.ports.of(protocol, node.number)}"

        kafka, amqp, rocketmq = ([address(node, protocol) for node in nodes] for protocol in PROTOCOLS)
        return {
            "KAFKA_BROKERS": ",".join(kafka),
            "AMQP_URL": f"amqp://guest:guest@{amqp[0]}/%2F",
            "AMQP_ADDRESSES": ",".join(amqp),
            "NAMESRV_ADDR": ";".join(rocketmq),
            "TOPIC": TOPIC,
            "QUEUE": QUEUE,
        }

    def spooled(self) -> int:
        return self.spool.figures()["backlog"]["records"] if self.spool else 0

    def restore(self) -> None:
        self.network.heal()
        self.cluster.format_and_start()
        self.cluster.wait_ready(SECONDS)

    def keep_logs(self, folder: Path) -> None:
        for log in self.cluster.directory.glob("node-*/log"):
            shutil.copy(log, folder / f"{log.parent.name}.log")
