"""NATS with JetStream as three plain processes on loopback."""

import json
import os
import shutil
import socket
from contextlib import suppress

from holdfast_cluster.bench.peers.rabbitmq import start_process
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.nodes import Cluster, Node
from holdfast_cluster.paths import default_root
from holdfast_cluster.ports import free_ports
from holdfast_cluster.shape import Shape
from holdfast_cluster.waiting import wait_until


class NatsNode(Node):
    """A node of NATS. Its clients use the Kafka port."""

    cluster: "NatsCluster"

    def format(self):
        self.data.mkdir(parents=True)
        routes = [f"nats://{node.host}:{node.peer_port}" for node in self.cluster.nodes if node is not self]
        (self.directory / "nats.conf").write_text(
            json.dumps(
                {
                    "server_name": f"node-{self.number}",
                    "listen": self.bootstrap,
                    "http": self.admin,
                    # The load generator answers no PING.
                    "ping_max": 1000,
                    "jetstream": {
                        "store_dir": str(self.data),
                        **({"sync_interval": "always"} if self.cluster.syncs else {}),
                    },
                    "cluster": {"name": "bench", "listen": f"{self.host}:{self.peer_port}", "routes": routes},
                },
                indent=2,
                ensure_ascii=False,
            )
        )

    def start(self):
        self.child = start_process([self.cluster.binary, "--config", self.directory / "nats.conf"], self.log)

    def ready(self):
        answer = self.get("/healthz")
        return answer is not None and answer[0] == 200

    def ask(self, subject, document):
        """Sends a request to the API of JetStream. Returns the answer; it is empty if none comes within 2 s."""
        body = json.dumps(document)
        with socket.create_connection((self.host, self.kafka_port), 2) as link, suppress(TimeoutError):
            link.sendall(
                f'CONNECT {{"verbose":false}}\r\nSUB answer 1\r\n'
                f"PUB $JS.API.{subject} answer {len(body)}\r\n{body}\r\n".encode()
            )
            with link.makefile("rb") as lines:
                return next((json.loads(line) for line in lines if line.startswith(b"{")), {})
        return {}


class NatsCluster(Cluster):
    """Three nodes of NATS in .cluster/nats.run. With `syncs` they sync each write, and otherwise every two minutes."""

    def __init__(self, offset: int, syncs: bool | None) -> None:
        super().__init__(
            default_root() / "nats.run",
            Shape(3, "nats", free_ports(offset)),
            os.environ["CLUSTER_NATS"],
            node_type=NatsNode,
        )
        self.syncs = syncs

    def form(self) -> None:
        shutil.rmtree(self.directory, ignore_errors=True)
        self.format_and_start()
        self.wait_ready()

    def leader(self):
        """Any node serves the API. Each stream has a leader of its own."""
        return self.nodes[0]

    def version(self) -> str:
        return json.loads(self.leader().get("/varz")[1])["version"]

    def create_stream(self, name: str) -> Node:
        """Creates a stream with three replicas on disk, and returns its leader. A new cluster refuses at first."""
        settings, answers = {"name": name, "subjects": [name], "storage": "file", "num_replicas": 3}, []

        def leader():
            answers.append(self.leader().ask(f"STREAM.CREATE.{name}", settings))
            return answers[-1].get("cluster", {}).get("leader")

        try:
            return self.node(int(wait_until(leader, 30, "a stream of NATS").removeprefix("node-")))
        except ClusterError as error:
            raise ClusterError(f"{error}; the last answer was {answers[-1]}") from None
