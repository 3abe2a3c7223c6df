"""Apache Kafka 4 as three processes on loopback. Each is a broker and a controller, with its default settings."""

import os
import shutil
import socket
import subprocess
from pathlib import Path

from holdfast_cluster.bench.peers.rabbitmq import BOOT_SECONDS, start_process
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.nodes import Cluster, Node
from holdfast_cluster.paths import default_root
from holdfast_cluster.ports import free_ports
from holdfast_cluster.shape import Shape

# Any 16 bytes in Base64 are a cluster id.
CLUSTER_ID = "aG9sZGZhc3QtYmVuY2gtMQ"


def kafka_version(folder: Path) -> str | None:
    """Version of the Kafka distribution in `folder`, or None if the folder has none."""
    jar = min(folder.glob("libs/kafka_*.jar"), default=None)
    return jar.stem.partition("-")[2] if jar and (folder / "bin" / "kafka-server-start.sh").exists() else None


class KafkaNode(Node):
    """A node of Kafka. Its controller listens on the peer port."""

    cluster: "KafkaCluster"

    @property
    def settings_file(self):
        return self.directory / "server.properties"

    @property
    def variables(self):
        return os.environ | {"LOG_DIR": str(self.directory / "logs")}

    def format(self):
        self.data.mkdir(parents=True)
        voters = ",".join(f"{node.number}@{node.host}:{node.peer_port}" for node in self.cluster.nodes)
        settings = {
            "process.roles": "broker,controller",
            "node.id": self.number,
            "controller.quorum.voters": voters,
            "controller.listener.names": "CONTROLLER",
            "listeners": f"PLAINTEXT://{self.bootstrap},CONTROLLER://{self.host}:{self.peer_port}",
            "log.dirs": self.data.absolute(),
        }
        self.settings_file.write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
        command = [
            self.cluster.binary.with_name("kafka-storage.sh"),
            "format",
            "-t",
            CLUSTER_ID,
            "-c",
            self.settings_file,
        ]
        done = subprocess.run(command, capture_output=True, text=True, env=self.variables)
        if done.returncode != 0:
            raise ClusterError(f"formatting Kafka's {self} failed: {(done.stderr or done.stdout).strip()}")

    def start(self):
        self.child = start_process([self.cluster.binary, self.settings_file], self.log, self.variables)

    def ready(self):
        """Kafka opens its port for clients after the controller has accepted the broker."""
        with socket.socket() as probe:
            return probe.connect_ex((self.host, self.kafka_port)) == 0


class KafkaCluster(Cluster):
    """Three nodes of the distribution in `folder`. Their files are in .cluster/kafka.run."""

    def __init__(self, offset: int, folder: Path) -> None:
        super().__init__(
            default_root() / "kafka.run",
            Shape(3, "kafka", free_ports(offset)),
            folder.absolute() / "bin" / "kafka-server-start.sh",
            node_type=KafkaNode,
        )

    def form(self) -> None:
        shutil.rmtree(self.directory, ignore_errors=True)
        self.format_and_start()
        self.wait_ready(BOOT_SECONDS)

    def leader(self):
        """Any node serves metadata. Each partition has a leader of its own."""
        return self.nodes[0]
