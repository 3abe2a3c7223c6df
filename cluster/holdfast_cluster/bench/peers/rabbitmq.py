"""RabbitMQ as three plain processes on loopback, with its default settings.

The cluster has an Erlang port mapper and a cookie of its own, so it does not meet another RabbitMQ on the machine.
"""

import os
import re
import resource
import secrets
import shutil
import socket
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

from holdfast_cluster.nodes import Cluster, Node
from holdfast_cluster.paths import default_root
from holdfast_cluster.ports import Ports, free_ports
from holdfast_cluster.shape import Shape
from holdfast_cluster.waiting import wait_until

BOOT_SECONDS = 120


def start_process(
    command: Sequence[object], log: Path, environment: Mapping[str, str] | None = None
) -> subprocess.Popen[bytes]:
    """Starts a process that the kernel ends when this one ends."""
    with open(log, "ab") as output:
        return subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", *map(str, command)],
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
            env=environment,
        )


class RabbitNode(Node):
    """A node of RabbitMQ. It talks to the other nodes on the peer port."""

    cluster: "RabbitCluster"

    @property
    def name(self):
        return f"bench{self.number}@localhost"

    def format(self):
        self.data.mkdir(parents=True)
        peers = [f"cluster_formation.classic_config.nodes.{node.number} = {node.name}" for node in self.cluster.nodes]
        lines = [
            f"listeners.tcp.1 = {self.host}:{self.amqp_port}",
            f"distribution.listener.interface = {self.host}",
            "cluster_formation.peer_discovery_backend = classic_config",
            *peers,
            "log.console = true",
            "log.file = false",
        ]
        (self.directory / "rabbitmq.conf").write_text("\n".join(lines) + "\n")

    def start(self):
        self.child = start_process(
            [self.cluster.binary],
            self.log,
            {
                "PATH": f"{self.cluster.binary.parent}:{os.environ['PATH']}",
                "HOME": str(self.cluster.directory),
                "LANG": "C.UTF-8",
                # With this variable the script becomes the node's process, instead of starting it as a child.
                "RUNNING_UNDER_SYSTEMD": "true",
                "ERL_EPMD_PORT": str(self.cluster.mapper_port),
                "ERL_CRASH_DUMP_SECONDS": "0",
                "RABBITMQ_NODENAME": self.name,
                "RABBITMQ_DIST_PORT": str(self.peer_port),
                "RABBITMQ_CONFIG_FILE": str(self.directory / "rabbitmq.conf"),
                "RABBITMQ_MNESIA_BASE": str(self.data),
                **{
                    f"RABBITMQ_{name}": str(self.directory / name.lower())
                    for name in ("CONF_ENV_FILE", "ADVANCED_CONFIG_FILE", "ENABLED_PLUGINS_FILE", "LOG_BASE")
                },
            },
        )

    def ready(self):
        """RabbitMQ opens its AMQP port as the last step of its start."""
        with socket.socket() as probe:
            return probe.connect_ex((self.host, self.amqp_port)) == 0

    def queue_count(self):
        """Number of quorum queues of which this node is a member. Each has a folder."""
        return sum(path.is_dir() for path in self.data.glob("*/quorum/*/*"))


class RabbitCluster(Cluster):
    """Nodes of RabbitMQ in .cluster/rabbitmq.run."""

    nodes: list[RabbitNode]

    def __init__(self, ports: Ports, nodes: int = 3, node_type: type[Node] = RabbitNode) -> None:
        super().__init__(
            default_root() / "rabbitmq.run",
            Shape(nodes, "rabbitmq", ports),
            Path(os.environ["CLUSTER_RABBITMQ"]),
            node_type=node_type,
        )
        self.mapper_port = ports.of("admin", 1)
        self.mapper = None

    def form(self) -> None:
        """Starts all nodes together, because each waits for the others."""
        shutil.rmtree(self.directory, ignore_errors=True)
        self.directory.mkdir(parents=True)
        cookie = self.directory / ".erlang.cookie"
        cookie.touch(0o600)
        cookie.write_text(secrets.token_hex(16))
        self.mapper = start_process(
            [self.binary.with_name("epmd"), "-port", self.mapper_port, "-address", "127.0.0.1"],
            self.directory / "epmd.log",
        )
        self.format_and_start()
        self.wait_ready(BOOT_SECONDS)

    def leader(self):
        """A quorum queue is led by the node through which it was declared. The benchmark uses the first."""
        return self.nodes[0]

    def version(self) -> str:
        return wait_until(
            lambda: re.search(r"Starting RabbitMQ (\S+)", self.leader().log.read_text(errors="replace")),
            20,
            "RabbitMQ to log its version",
        )[1]

    def stop_mapper(self) -> None:
        if self.mapper is not None:
            self.mapper.kill()
            self.mapper.wait()

    def check_replicas(self) -> None:
        """Raises ClusterError unless every node is a member of all quorum queues."""
        wait_until(
            lambda: all(node.queue_count() == self.leader().queue_count() > 0 for node in self.nodes),
            20,
            "RabbitMQ to replicate a queue",
        )


def rabbitmq_cluster(offset: int) -> RabbitCluster:
    """Starts a new cluster on free ports and waits until it is ready."""
    # Each quorum queue keeps files open.
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(most, 1 << 20), most))
    cluster = RabbitCluster(free_ports(offset))
    try:
        cluster.form()
    except BaseException:
        cluster.kill_all()
        cluster.stop_mapper()
        raise
    return cluster
