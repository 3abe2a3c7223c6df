"""Emulates the machines of users for cluster/bench: cloud disks, and the distance between nodes.

The emulators are those of the fault suite. Each node has ext4 on block_device.c, so the journal, the page cache and
read-ahead are real. The links between nodes pass proxy.py. Clients reach each node without a delay.
"""

import argparse
import itertools
import math
import os
import socket
import statistics
import subprocess
import tempfile
import time
from collections.abc import Generator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from holdfast_cluster.bench.context import Bench
from holdfast_cluster.bench.end_to_end import RackedNode
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults import storage
from holdfast_cluster.faults.proxied import ProxyNetwork
from holdfast_cluster.faults.spaces import die_with_parent
from holdfast_cluster.nodes import Cluster
from holdfast_cluster.paths import default_root
from holdfast_cluster.waiting import wait_until

# Size of a disk. Only its written blocks take memory.
DISK_BYTES = 16 << 30


@dataclass(frozen=True)
class Machines:
    """Speed of each node's disk, and the round trip between two nodes. 0 means no delay or no limit."""

    disk_ms: float = 0
    mb_per_s: float = 0
    iops: float = 0
    round_trip_ms: float = 0

    def __str__(self) -> str:
        return ",".join(f"{name.replace('_', '-')}={value:g}" for name, value in asdict(self).items())

    def slower(self, factor: float) -> "Machines":
        return Machines(self.disk_ms * factor, self.mb_per_s / factor, self.iops / factor, self.round_trip_ms * factor)


# The disk is the smallest gp3 volume of Amazon EBS.
ZONES = Machines(disk_ms=1, mb_per_s=125, iops=3000, round_trip_ms=1)
PRESETS = {"zones": ZONES, "regions": replace(ZONES, round_trip_ms=40)}
SETTINGS = ("disk-ms", "mb-per-s", "iops", "round-trip-ms", "slower")


def parse_machines(text: str) -> Machines:
    """The machines for a value of --emulate: a preset, and changes that apply from left to right."""
    preset, *changes = text.split(",")
    if preset not in PRESETS:
        raise argparse.ArgumentTypeError(f"{preset!r} is not one of {', '.join(PRESETS)}")
    machines = PRESETS[preset]
    for change in changes:
        name, _, number = change.partition("=")
        if name not in SETTINGS:
            raise argparse.ArgumentTypeError(f"{name!r} is not one of {', '.join(SETTINGS)}")
        value = float(number) if number.replace(".", "", 1).isdecimal() else math.nan
        if not (value > 0 or (value == 0 and name in ("iops", "round-trip-ms"))):
            raise argparse.ArgumentTypeError(f"{name} needs a positive number, not {number!r}")
        machines = machines.slower(value) if name == "slower" else replace(machines, **{name.replace("-", "_"): value})
    return machines


def why_no_disks() -> str | None:
    """Reason why disks cannot be emulated here, or None if they can."""
    return "not root" if os.geteuid() != 0 else storage.why_no_fuse() or storage.why_no_loop_devices()


def run(*command: object) -> str:
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True)
    if done.returncode != 0:
        raise ClusterError(f"{' '.join(done.args)}: {done.stderr.strip()}")
    return done.stdout.strip()


class Disks(ExitStack):
    """The emulated disks of one or more clusters. They have no limits until `set_speed`. Closing deletes them."""

    def __init__(self) -> None:
        super().__init__()
        self.program = storage.build_forgetful(default_root() / "faults-build", storage.BLOCK_DEVICE)
        self.speed_files: list[Path] = []

    def prepare(self, cluster: Cluster) -> None:
        """Gives each node a disk. Called before the nodes are formatted."""
        for node in cluster.nodes:
            node.data = self.add() / "data"

    def add(self) -> Path:
        """Mounts a new disk, and returns the root of its file system."""
        folder = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="bench-disk-", dir=default_root())))
        image, point, root = folder / "image", folder / "fuse", folder / "ext4"
        point.mkdir()
        root.mkdir()
        image.touch()
        os.truncate(image, DISK_BYTES)
        command = [self.program, image, point]
        server = self.enter_context(subprocess.Popen(command, preexec_fn=die_with_parent, start_new_session=True))
        self.callback(server.kill)
        wait_until(lambda: server.poll() is not None or os.path.ismount(point), 10, "the mount of an emulated disk")
        if server.poll() is not None:
            raise ClusterError(f"{self.program.name} exited with code {server.returncode}")
        self.callback(run, "umount", "--lazy", point)
        # Without direct I/O, a loop device has one operation in flight.
        device = run("losetup", "--find", "--show", "--direct-io=on", point / "device")
        try:
            # A new disk has only zeros, and with few inodes the kernel has nothing to initialise in the background.
            run("mkfs.ext4", "-q", "-N", 8192, "-E", "nodiscard,lazy_itable_init=0,lazy_journal_init=1", device)
            run("mount", device, root)
        finally:
            # The kernel frees a mounted device at its unmount, even if this process is killed.
            run("losetup", "--detach", device)
        self.callback(run, "umount", root)
        self.speed_files.append(point / "speed")
        # An unmount writes all dirty pages, which takes long on a slow disk.
        self.callback((point / "speed").write_text, "0 0 0")
        return root

    def set_speed(self, machines: Machines) -> None:
        for path in self.speed_files:
            path.write_text(f"{machines.disk_ms * 1000:.0f} {machines.mb_per_s * 1e6:.0f} {machines.iops:.0f}")


class DistantNode(RackedNode):
    """A node that reaches its peers through the proxy."""

    network: ProxyNetwork

    def serve_command(self):
        command = super().serve_command()
        command[command.index("--peers") + 1] = ",".join(
            f"{peer.number}={self.network.peer_address(self.number, peer.number, peer.peer_port)}"
            for peer in self.cluster.nodes
        )
        return command


def measure_round_trip(network: ProxyNetwork, count: int = 21) -> float:
    """Median round trip of one byte between the places of nodes 1 and 2, in milliseconds."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(30)
        port, times = network.listen("n1", 2, server.getsockname()[1]), []
        with socket.create_connection(("127.0.0.1", port), 30) as near, server.accept()[0] as far:
            far.settimeout(30)
            for _ in range(count):
                began = time.monotonic()
                near.sendall(b"x")
                far.sendall(far.recv(1))
                near.recv(1)
                times.append((time.monotonic() - began) * 1000)
    return statistics.median(times)


@dataclass(frozen=True)
class Emulation:
    """The disks of a running cluster, and the delays that they and the links have with the emulators' own overhead."""

    disks: Disks
    sync_ms: float
    round_trip_ms: float

    @property
    def limit_ms(self) -> float:
        """Physical limit of a commit: one round trip and one sync."""
        return self.round_trip_ms + self.sync_ms


@contextmanager
def emulated_cluster(bench: Bench, **options) -> Generator[Emulation]:
    """Sets `bench.cluster` to a new cluster on the machines of --emulate. It is discarded after the block."""
    machines = bench.arguments.emulate
    with Disks() as disks, closing(ProxyNetwork(nodes=3, sites=0)) as network:

        def prepare(cluster):
            disks.prepare(cluster)
            network.bind(cluster.shape.ports)
            for node in cluster.nodes:
                node.network = network

        # The baseline fills a file of 64 MiB first, so it gets the disks' latency without their bandwidth.
        root = disks.add()
        disks.set_speed(replace(machines, mb_per_s=0))
        sync_ms = bench.run("baseline", root, "disk", 300)["median_us"] / 1000
        one_way = machines.round_trip_ms / 2000
        network.delay(one_way, one_way, itertools.permutations(network.places, 2))
        emulation = Emulation(disks, sync_ms, measure_round_trip(network))
        bench.keep(f"{bench.section}-limit", {"sync_ms": sync_ms, "round_trip_ms": round(emulation.round_trip_ms, 3)})
        with bench.new_cluster(prepare=prepare, node_type=DistantNode, tolerates_stalls=True, **options):
            disks.set_speed(machines)
            yield emulation
