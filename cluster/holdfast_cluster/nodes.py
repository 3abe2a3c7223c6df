"""One local cluster: its files, and how its nodes are formatted, started, watched and stopped.

Uses only the standard library, so that it runs before .venv/ exists. A cluster has one directory:

    cluster.json          cluster id, ports, and which nodes bootstrapped it, joined, left and were formatted
    cluster.key           key of the cluster, see keys.py
    cuts                  links that are cut, see link_cuts.py
    node-N/data           data directory of the node
    node-N/log            standard output and error of all runs of the node
    node-N/pid            "PID START". START is the time at which the kernel started that process: a later process
                          with the same PID must not get the node's signals.
"""

from __future__ import annotations

import errno
import http.client
import json
import os
import shutil
import signal
import subprocess
import uuid
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path
from typing import Any

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.keys import admin_token, keyed_environment, link_key
from holdfast_cluster.paths import default_root, name_flag
from holdfast_cluster.ports import KINDS, PortInUse, Ports, on_free_ports, port_is_free
from holdfast_cluster.processes import start_time
from holdfast_cluster.shape import Shape
from holdfast_cluster.waiting import wait_until

# Seconds after which a node's admin port counts as not responding: usually, and in a cluster that tolerates stalls
RESPONSE_SECONDS, TOLERANT_RESPONSE_SECONDS = 2, 30
# Election timeout of a cluster that tolerates stalls
TOLERANT_ELECTION_MS = 2000


class Node:
    """One node of a cluster. Its process may have been started by this program or by an earlier one."""

    def __init__(self, cluster: Cluster, number: int) -> None:
        self.cluster = cluster
        self.number = number
        self.directory = cluster.directory / f"node-{number}"
        self.data = self.directory / "data"
        self.log = self.directory / "log"
        self.pid_file = self.directory / "pid"
        ports = cluster.shape.ports
        self.kafka_port = ports.of("kafka", number)
        self.amqp_port = ports.of("amqp", number)
        self.rocketmq_port = ports.of("rocketmq", number)
        self.broker_port = ports.of("broker", number)
        self.management_port = ports.of("management", number)
        self.peer_port = ports.of("peer", number)
        self.admin_port = ports.of("admin", number)
        self.child = None

    def __repr__(self) -> str:
        return f"node {self.number}"

    @property
    def host(self) -> str:
        """Address that the node listens on."""
        return "127.0.0.1"

    @property
    def bootstrap(self) -> str:
        return f"{self.host}:{self.kafka_port}"

    @property
    def amqp(self) -> str:
        return f"{self.host}:{self.amqp_port}"

    @property
    def rocketmq(self) -> str:
        return f"{self.host}:{self.rocketmq_port}"

    @property
    def rocketmq_broker(self) -> str:
        """Address that RocketMQ's routes name. Without shards, `rocketmq` serves the same requests."""
        return f"{self.host}:{self.broker_port}"

    @property
    def admin(self) -> str:
        return f"{self.host}:{self.admin_port}"

    @property
    def pid(self) -> int | None:
        """Process id, or None if the node does not run."""
        if self.child is not None:
            if self.child.poll() is not None:
                return None
            return self.child.pid
        try:
            pid, started = self.pid_file.read_text().split()
        except (FileNotFoundError, ValueError):
            return None
        return int(pid) if start_time(pid) == started else None

    @property
    def is_paused(self) -> bool:
        """Whether SIGSTOP has stopped the process."""
        try:
            return "\nState:\tT" in Path(f"/proc/{self.pid}/status").read_text()
        except (FileNotFoundError, ProcessLookupError):
            return False

    @property
    def response_seconds(self) -> float:
        """Default timeout of a request to the admin port."""
        return TOLERANT_RESPONSE_SECONDS if self.cluster.tolerates_stalls and not self.is_paused else RESPONSE_SECONDS

    def serve_command(self) -> list[str]:
        shape = self.cluster.shape
        return [
            str(self.cluster.binary),
            "serve",
            "--data",
            str(self.data),
            "--node-id",
            str(self.number),
            "--kafka-listen",
            self.bootstrap,
            "--peer-listen",
            f"{self.host}:{self.peer_port}",
            "--admin-listen",
            self.admin,
            "--peers",
            shape.address_list("peer"),
            *self.amqp_options(),
            *self.rocketmq_options(),
            *self.management_options(),
            *self.storage_options(),
            *self.election_options(),
            *self.cluster.serve_options,
        ]

    def storage_options(self) -> list[str]:
        """The tests set CLUSTER_VOLATILE_DATA, because their folder may be on any file system."""
        return ["--allow-volatile-data=true"] if os.environ.get("CLUSTER_VOLATILE_DATA") else []

    def election_options(self) -> list[str]:
        """A single node keeps the default: no stall can depose it, and it would only start later."""
        cluster = self.cluster
        is_given = any(option.startswith("--election-ms") for option in cluster.serve_options)
        is_needed = cluster.tolerates_stalls and len(cluster.nodes) > 1 and not is_given
        return [f"--election-ms={TOLERANT_ELECTION_MS}"] if is_needed else []

    def amqp_options(self) -> list[str]:
        return ["--amqp-listen", self.amqp]

    def management_options(self) -> list[str]:
        """Without authentication, the management API listens only on loopback."""
        return ["--management-listen", f"127.0.0.1:{self.management_port}"]

    def rocketmq_options(self) -> list[str]:
        return ["--rocketmq-listen", self.rocketmq]

    def format(self) -> None:
        """Formats the node if that was never done. A node whose data has gone since is not formatted again, because it
        would come back without the records that it has acknowledged."""
        shape = self.cluster.shape
        if self.number in shape.formatted:
            if not self.data.is_dir():
                name = name_flag(self.cluster.directory)
                raise ClusterError(
                    f"node {self.number} was formatted before, but {self.data} is gone. Restore it, or copy the data "
                    f"from the other nodes with: cluster/reseed{name} {self.number}, or start from scratch with: "
                    f"cluster/up{name} --fresh (deletes the data of all nodes)"
                )
            return
        self.directory.mkdir(parents=True, exist_ok=True)
        if self.number in shape.added:
            role = ["--join"]
        else:
            role = ["--peers", shape.address_list("peer", shape.initial_voters())]
        command = [
            str(self.cluster.binary),
            "format",
            "--data",
            str(self.data),
            "--cluster-id",
            shape.cluster_id,
            "--node-id",
            str(self.number),
            *role,
            *self.cluster.format_options,
        ]
        done = subprocess.run(command, capture_output=True, text=True, env=keyed_environment(self.cluster))
        if done.returncode != 0:
            raise ClusterError(
                f"formatting node {self.number} failed (exit {done.returncode}): {(done.stderr or done.stdout).strip()}"
            )
        shape.formatted.append(self.number)
        self.cluster.save()

    def start(self) -> None:
        """Starts the process unless it runs already. Does not wait until the node is ready."""
        if self.pid is not None:
            return
        self.check_ports()
        if self.cluster.node_type is Node:  # Other types are not on loopback.
            link_key(self.cluster, self.admin)
        command = self.serve_command()
        if self.cluster.ephemeral and shutil.which("setpriv"):
            # If the test process is killed, the kernel ends its nodes, too.
            command = ["setpriv", "--pdeathsig", "KILL", *command]
        with open(self.log, "ab") as log:
            self.child = subprocess.Popen(
                command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
                env=self.cluster.environment(),
            )
        self.pid_file.write_text(f"{self.child.pid} {start_time(self.child.pid)}\n")

    def named_ports(self) -> list[tuple[str, int]]:
        return [(name, self.cluster.shape.ports.of(kind, self.number)) for kind, name in KINDS.items()]

    def check_ports(self) -> None:
        """Raises PortInUse if one of the node's ports is in use."""
        for kind, port in self.named_ports():
            if not port_is_free(port):
                raise PortInUse(
                    f"port {port} (the {kind} port of node {self.number}) is in use. Choose others with "
                    f"--port-offset, or see which process uses it: ss -ltnp 'sport = :{port}'"
                )

    def signal(self, number: int) -> None:
        pid = self.pid
        if pid is not None:
            with suppress(ProcessLookupError):  # The process has just exited.
                os.kill(pid, number)

    def kill(self) -> bool:
        """Sends SIGKILL and waits until the process is gone. Returns False if the node did not run."""
        if self.pid is None:
            return False
        self.signal(signal.SIGKILL)
        self.wait_gone()
        return True

    def wait_gone(self, seconds: float = 60) -> None:
        wait_until(lambda: self.pid is None, seconds, f"node {self.number} to exit")

    def stop(self, seconds: float = 60) -> int | None:
        """Stops the node with SIGTERM and returns its exit code, if known. Raises ClusterError if it must be killed.

        The node does not wait for its RocketMQ clients to move, because it gets a second signal.
        """

        def has_exited() -> bool:
            # The kernel merges two signals that the node has not read yet, so sending exactly two is not enough.
            self.signal(signal.SIGTERM)
            return self.pid is None

        if self.pid is not None:
            try:
                wait_until(has_exited, seconds, f"node {self.number} to exit")
            except ClusterError:
                self.kill()
                raise ClusterError(
                    f"node {self.number} did not exit within {seconds} s of SIGTERM and was killed; "
                    f"its log ends:\n{self.log_tail()}"
                ) from None
        return None if self.child is None else self.child.returncode

    def get(self, path: str, seconds: float | None = None, **headers: str) -> tuple[int, bytes] | None:
        """Requests `path` from the admin port, with the admin token unless `headers` has another Authorization.

        Returns (HTTP status, body), or None if there is no answer.
        """
        connection = http.client.HTTPConnection(self.host, self.admin_port, timeout=seconds or self.response_seconds)
        try:
            connection.request("GET", path, headers={"Authorization": "Bearer " + admin_token(self.cluster), **headers})
            response = connection.getresponse()
            return response.status, response.read()
        except (OSError, http.client.HTTPException):
            return None
        finally:
            connection.close()

    def ready(self) -> bool:
        answer = self.get("/health/ready")
        return answer is not None and answer[0] == 200

    def status(self) -> dict[str, Any] | None:
        """The JSON document at /status, or None if the node does not serve it."""
        return self._document("/status")

    def digest(self) -> dict[str, Any]:
        """Hashes of the applied log and of the state (/api/v1/digest). Raises ClusterError if the node gives none."""
        return wait_until(lambda: self._document("/api/v1/digest"), 30, f"the digest of node {self.number}")

    def _document(self, path: str) -> dict[str, Any] | None:
        answer = self.get(path)
        if answer is None or answer[0] != 200:
            return None
        try:
            return json.loads(answer[1])
        except ValueError as error:
            raise ClusterError(f"{path} of node {self.number} is not JSON ({error}): {answer[1][:200]!r}") from error

    def resident_kilobytes(self, key: str = "VmRSS") -> int | None:
        """Memory of the process in KiB: the field `key` of /proc/PID/status. None if the node does not run."""
        pid = self.pid
        if pid is None:
            return None
        for line in Path(f"/proc/{pid}/status").read_text().splitlines():
            if line.startswith(key + ":"):
                return int(line.split()[1])
        return None

    def written_bytes(self) -> int | None:
        """Bytes that the process has written to disk (write_bytes in proc(5)). None if the node does not run."""
        pid = self.pid
        if pid is None:
            return None
        counts = dict(line.split(": ") for line in Path(f"/proc/{pid}/io").read_text().splitlines())
        return int(counts["write_bytes"])

    def log_tail(self, lines: int = 15) -> str:
        try:
            text = self.log.read_text(errors="replace")
        except FileNotFoundError:
            return "(no log)"
        return "\n".join(text.splitlines()[-lines:])


class Cluster:
    """All nodes of one cluster.

    `node_type` is the class of the nodes. The fault suite has its own, to place nodes in its networks.
    An `ephemeral` cluster belongs to one run of a test or benchmark. Its nodes exit with this process, and variables
    HOLDFAST_… of the environment do not reach them.
    With `tolerates_stalls`, a busy machine causes no election, and no node counts as down for a late response.
    """

    def __init__(
        self,
        directory: Path,
        shape: Shape,
        binary: Path | str | None,
        ephemeral: bool = False,
        serve_options: Sequence[str] = (),
        format_options: Sequence[str] = (),
        node_type: Callable[[Cluster, int], Node] = Node,
        tolerates_stalls: bool = False,
    ) -> None:
        self.directory = Path(directory)
        self.shape = shape
        self.binary = binary
        self.ephemeral = ephemeral
        self.serve_options = list(serve_options)
        self.format_options = list(format_options)
        self.node_type = node_type
        self.tolerates_stalls = tolerates_stalls
        self.nodes = [node_type(self, n) for n in shape.members()]

    @staticmethod
    def find(directory: Path, binary: Path | str | None = None) -> Cluster | None:
        """The cluster in `directory`, or None if there is none."""
        shape = Shape.read(Path(directory) / "cluster.json")
        return None if shape is None else Cluster(directory, shape, binary)

    @staticmethod
    def create(directory: Path, nodes: int, ports: Ports, binary: Path | str | None, **options: Any) -> Cluster:
        ports.check(nodes)
        cluster = Cluster(directory, Shape(nodes, str(uuid.uuid4()), ports), binary, **options)
        cluster.save()
        return cluster

    def save(self) -> None:
        self.directory.mkdir(parents=True, exist_ok=True)
        fresh = self.directory / "cluster.json.new"
        fresh.write_text(json.dumps(asdict(self.shape), indent=2) + "\n")
        fresh.rename(self.directory / "cluster.json")

    def environment(self) -> dict[str, str] | None:
        if not self.ephemeral:
            return None
        return {name: value for name, value in os.environ.items() if not name.startswith("HOLDFAST_")}

    def node(self, number: int) -> Node:
        for node in self.nodes:
            if node.number == number:
                return node
        names = ", ".join(str(node.number) for node in self.nodes)
        raise ClusterError(f"there is no node {number}: the nodes of this cluster are {names}")

    @property
    def bootstrap(self) -> str:
        return ",".join(node.bootstrap for node in self.nodes)

    @property
    def admin(self) -> str:
        return ",".join(node.admin for node in self.nodes)

    def running(self) -> list[Node]:
        return [node for node in self.nodes if node.pid is not None]

    def format_and_start(self) -> None:
        for node in self.nodes:
            node.format()
        for node in self.nodes:
            node.start()

    def leader(self) -> Node | None:
        """The running node that leads in the highest term, or None."""
        claims = []
        for node in self.running():
            status = node.status()
            if status is not None and status.get("role") == "leader":
                claims.append((status.get("term", 0), node.number))
        return self.node(max(claims)[1]) if claims else None

    def fail_if_ended(self, nodes: Iterable[Node]) -> None:
        for node in nodes:
            if node.pid is None:
                advice = ""
                if "this node supports only" in node.log_tail(1):
                    advice = "\nAnother build has raised the level of this cluster. Start it with that build."
                elif "which this build cannot read" in node.log_tail(1):
                    advice = (
                        f"\nAnother build created this cluster. Start from scratch with: "
                        f"cluster/up{name_flag(self.directory)} --fresh (deletes the data of all nodes)"
                    )
                kind = PortInUse if f"(errno {errno.EADDRINUSE})" in node.log_tail(1) else ClusterError
                raise kind(f"node {node.number} exited; its log ({node.log}) ends:\n{node.log_tail()}{advice}")

    def wait_ready(self, seconds: float = 60, nodes: Sequence[Node] | None = None) -> Node:
        """Waits until `nodes` (by default all) are ready and the cluster has a leader. Returns the leader."""
        nodes = self.nodes if nodes is None else nodes

        def leader_when_ready() -> Node | None:
            self.fail_if_ended(nodes)
            return self.leader() if all(node.ready() for node in nodes) else None

        names = ", ".join(str(node.number) for node in nodes)
        try:
            return wait_until(leader_when_ready, seconds, f"a leader and for node {names} to be ready")
        except ClusterError as error:
            logs = "\n".join(f"--- log of node {node.number} ends:\n{node.log_tail(8)}" for node in nodes)
            raise type(error)(f"{error}\n{logs}") from None

    # Changes of membership

    def change(self, *words: object, seconds: float = 120, via: Sequence[Node] | None = None) -> str:
        """Runs `holdfast cluster WORDS` against `via`, by default all running nodes. Returns its standard error."""
        asked = self.running() if via is None else via
        if not asked:
            raise ClusterError(
                "no other node is running, and a majority has to agree. Start the nodes with: "
                f"cluster/up{name_flag(self.directory)}"
            )
        admin = ",".join(node.admin for node in asked)
        command = [str(self.binary), "cluster", *map(str, words), "--admin", admin]
        try:
            done = subprocess.run(command, capture_output=True, text=True, timeout=seconds, env=keyed_environment(self))
        except subprocess.TimeoutExpired:
            raise ClusterError(f"{' '.join(command)} did not finish within {seconds} s") from None
        if done.returncode != 0:
            raise ClusterError(f"cluster {' '.join(map(str, words))}: {done.stderr.strip()}")
        return done.stderr

    def grow(self, seconds: float = 120) -> Node:
        """Starts an additional node and waits until it has caught up and votes. Returns it."""
        number = max(self.shape.ever()) + 1
        node = self.node_type(self, number)
        node.check_ports()
        self.shape.added.append(number)
        self.nodes.append(node)
        node.format()
        try:
            self.add(node, seconds)
        except ClusterError as error:
            raise ClusterError(
                f"{error}\nnode {number} is not a voter yet. When a majority of the other nodes is running, "
                f"use: cluster/reseed{name_flag(self.directory)} {number}"
            ) from None
        return node

    def add(self, node: Node, seconds: float = 120, as_learner: bool = False) -> None:
        """Starts a node that was formatted with --join, and waits until it votes, unless it stays a learner."""
        node.start()
        others = [other for other in self.running() if other is not node]
        self.change(
            "add",
            "--node",
            node.number,
            "--peer",
            f"{node.host}:{node.peer_port}",
            "--wait-s",
            int(seconds),
            *["--learner"] * as_learner,
            seconds=seconds + 30,
            via=others,
        )

    def shrink(self, node: Node) -> None:
        """Removes a node and waits until its process has exited. Its data stays, but no node can use it again."""
        self.change("remove", "--node", node.number, via=[other for other in self.running() if other is not node])
        node.wait_gone()
        self.nodes.remove(node)
        self.shape.removed.append(node.number)
        self.save()

    def reseed(self, node: Node, seconds: float = 120, as_learner: bool = False) -> None:
        """DELETES the data of a node and copies it again from the other nodes. The node keeps its number.

        The node runs until the others have removed it. They refuse that if they are no majority without it, and then
        nothing is deleted.
        """
        others = [other for other in self.running() if other is not node]
        status = next((status for status in map(Node.status, others) if status), None)
        if status is None or node.number in [*status["voters"], *status["learners"]]:
            self.change("remove", "--node", node.number, via=others)
        node.stop()
        if node.data.exists():
            shutil.rmtree(node.data)
        if node.number in self.shape.formatted:
            self.shape.formatted.remove(node.number)
        if node.number not in self.shape.added:
            self.shape.added.append(node.number)
        self.save()
        node.format()
        self.add(node, seconds, as_learner)

    def kill_all(self) -> None:
        """Sends SIGKILL to all nodes at once, then waits until they have exited."""
        running = self.running()
        for node in running:
            node.signal(signal.SIGKILL)
        for node in running:
            node.wait_gone()

    def stop_all(self, seconds: float = 60) -> dict[int, int | None]:
        """Sends SIGTERM to all nodes and waits. Returns the exit codes by node number, as `Node.stop` does."""
        running = self.running()
        for node in running:
            node.signal(signal.SIGTERM)
        problems, codes = [], {}
        for node in running:
            try:
                codes[node.number] = node.stop(seconds)
            except ClusterError as error:
                problems.append(str(error))
        if problems:
            raise ClusterError("\n".join(problems))
        return codes

    def delete(self) -> None:
        """Ends the nodes and deletes everything the cluster has stored."""
        self.kill_all()
        shutil.rmtree(self.directory, ignore_errors=False)


def ephemeral_cluster(
    name: str,
    offset: int,
    binary: Path | str,
    nodes: int = 3,
    prepare: Callable[[Cluster], object] | None = None,
    ports: Ports | None = None,
    **options: Any,
) -> Cluster:
    """Starts a new cluster for one run in .cluster/NAME.run, on `ports` or free ones, and waits until it is ready.

    `prepare` is called with the cluster before its nodes are formatted, and again if the cluster must move to other
    ports. `options` are those of `Cluster`.
    """
    if ports is None:
        return on_free_ports(
            offset, lambda free: ephemeral_cluster(name, offset, binary, nodes, prepare, free, **options)
        )
    # This folder is deleted first. It never holds a user's cluster, because --name allows no dot.
    directory = default_root() / f"{name}.run"
    old = Cluster.find(directory)
    if old is not None:
        old.delete()
    elif directory.exists():
        shutil.rmtree(directory)
    cluster = Cluster.create(directory, nodes, ports, binary, ephemeral=True, **options)
    try:
        if prepare is not None:
            prepare(cluster)
        cluster.format_and_start()
        cluster.wait_ready()
    except BaseException:
        cluster.kill_all()
        raise
    return cluster
