"""Nodes on machines whose clock can jump, or whose address can change."""

import shutil
import struct
import time
from pathlib import Path
from typing import Any

from holdfast_cluster.faults.links import KernelNetwork
from holdfast_cluster.faults.narrowing import narrow
from holdfast_cluster.faults.placed import Network, PlacedNode
from holdfast_cluster.faults.storage import compile_c
from holdfast_cluster.nodes import Cluster
from holdfast_cluster.paths import default_root

SHIFTED_CLOCK = Path(__file__).with_name("shifted_clock.c")
# Layout of `struct shift` in that file
SHIFT = struct.Struct("=qq")


def overwrite(path: Path, content: bytes) -> None:
    """Changes the start of a file with one write. The file stays the same one, and is never empty."""
    with open(path, "r+b", buffering=0) as file:
        file.write(content)


def why_no_compiler() -> str | None:
    return None if shutil.which("gcc") else "no gcc"


class ClockNode(PlacedNode):
    """A node whose wall clock can be shifted while it runs. A static program ignores the shift."""

    def __init__(self, cluster: Cluster, number: int, network: Network) -> None:
        super().__init__(cluster, number, network)
        library = compile_c(
            SHIFTED_CLOCK, default_root() / "faults-build" / "shifted_clock.so", "-shared", "-fPIC", "-ldl"
        )
        self.shift_file, self.last_shift = self.directory / "clock", 0
        self.directory.mkdir(parents=True)
        self.shift_file.write_bytes(SHIFT.pack(0, 0))
        self.wrapper = ["env", f"LD_PRELOAD={library.absolute()}", f"SHIFTED_CLOCK_FILE={self.shift_file}"]

    def shift_clock(self, seconds: int) -> None:
        self.last_shift = seconds
        overwrite(self.shift_file, SHIFT.pack(seconds, 0))

    def correct_clock(self) -> int:
        """Sets the clock right. Returns the number of wrong times that the node has read since the shift."""
        _, readings = SHIFT.unpack(self.shift_file.read_bytes())
        overwrite(self.shift_file, SHIFT.pack(0, 0))
        return readings

    def take_role_changes(self) -> list[list[Any]]:
        """Lines that were logged during a shift have its wrong time. A shift is far longer than a round."""
        now = time.monotonic()
        return [
            [min(at, at - self.last_shift, key=lambda one: abs(one - now)), *rest]
            for at, *rest in super().take_role_changes()
        ]


class MovingNode(PlacedNode):
    """A node that its peers find by name, as in Kubernetes. Each node has the stage's file of names as /etc/hosts.

    Peers and Kafka's metadata use the address that changes. Bootstrap lists, the other protocols and the suite use a
    fixed one, as they would through a load balancer.
    """

    SCRIPT = 'mount --bind "$0" /etc/hosts && exec "$@"'
    listen_host = "0.0.0.0"

    def __init__(self, cluster: Cluster, number: int, network: Network) -> None:
        super().__init__(cluster, number, network)
        self.kernel = narrow(network, KernelNetwork)
        self.hosts_file = cluster.directory / "hosts"
        cluster.directory.mkdir(parents=True, exist_ok=True)
        self.hosts_file.touch()
        self.wrapper = ["unshare", "--mount", "sh", "-c", self.SCRIPT, str(self.hosts_file)]
        self.move()

    @property
    def advertised(self) -> str:
        return f"{self.kernel.second_hosts[f'n{self.number}']}:{self.kafka_port}"

    def address_of_peer(self, number: int) -> str:
        return f"n{number}.test:{self.cluster.shape.ports.of('peer', number)}"

    def move(self) -> str:
        """Gives the machine a new address, and points the node's name at it. Returns the address."""
        address = self.kernel.move(f"n{self.number}")
        # All lines have the same length, so nothing remains of the earlier content.
        lines = (f"{host:<15} {place}.test\n" for place, host in self.kernel.second_hosts.items())
        overwrite(self.hosts_file, "".join(lines).encode())
        return address
