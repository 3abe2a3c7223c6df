"""Storage for the nodes of a stage: the machine's disk, small file systems, or some that lose unsynced data."""

import errno
import os
import shutil
import signal
import subprocess
from collections.abc import Sequence
from pathlib import Path

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults.placed import PlacedNode, placed
from holdfast_cluster.faults.segments import segments_of
from holdfast_cluster.faults.spaces import die_with_parent
from holdfast_cluster.nodes import Cluster, Node
from holdfast_cluster.waiting import wait_until

FORGETFUL = Path(__file__).with_name("forgetful.c")
BLOCK_DEVICE = Path(__file__).with_name("block_device.c")
SMALL_MEGABYTES = 256
SYNC_MILLISECONDS = 3


class PlainStorage:
    """Folders on the disk of the repository."""

    serve_settings = ()
    topic_settings = {}

    def prepare(self, cluster: Cluster) -> None:
        """Called before the nodes are formatted."""

    def heal(self, cluster: Cluster) -> None:
        """Called before nodes that exited are started again."""

    def is_worn(self) -> bool:
        """Whether too little space is left for another round."""
        return False

    def close(self) -> None:
        """Called when all processes have exited."""


def mount(*arguments: str) -> None:
    done = subprocess.run(["mount", *arguments], capture_output=True, text=True)
    if done.returncode != 0:
        raise ClusterError(f"mount {' '.join(arguments)}: {done.stderr.strip()}")


def create_ext4(image: Path, *options: str) -> None:
    with open(image, "wb") as handle:
        handle.truncate(SMALL_MEGABYTES << 20)
    subprocess.run(["mkfs.ext4", "-q", "-m", "0", "-F", *options, str(image)], check=True, capture_output=True)


def is_half_full(point: Path) -> bool:
    return shutil.disk_usage(point).free < SMALL_MEGABYTES << 19


class SmallStorage(PlainStorage):
    """A small ext4 file system for each node, in a file. Without a watermark, nodes take records until it is full."""

    serve_settings = ("--min-free-bytes", "0")

    def __init__(self) -> None:
        self.points = {}

    def prepare(self, cluster: Cluster) -> None:
        for node in cluster.nodes:
            node.directory.mkdir(parents=True)
            image, point = node.directory / "image", node.directory / "disk"
            point.mkdir()
            create_ext4(image)
            mount("-o", "loop", str(image), str(point))
            self.points[node.number] = point
            node.data = point / "data"

    def ballast(self, node: Node) -> Path:
        return self.points[node.number] / "ballast"

    def fill(self, node: Node, leave: int) -> None:
        """Fills the disk of a node until at most `leave` bytes are free."""
        status = os.statvfs(self.points[node.number])
        size = max(status.f_bavail * status.f_frsize - leave, 4096)
        with open(self.ballast(node), "wb") as handle:
            try:
                os.posix_fallocate(handle.fileno(), 0, size)
            except OSError as error:
                # The file system may need more than `leave` for itself. It then keeps the blocks that it could get.
                if error.errno != errno.ENOSPC:
                    raise

    def free(self, node: Node) -> None:
        self.ballast(node).unlink(missing_ok=True)

    def heal(self, cluster: Cluster) -> None:
        for node in cluster.nodes:
            self.free(node)

    def is_worn(self) -> bool:
        return any(map(is_half_full, self.points.values()))

    def close(self) -> None:
        for point in self.points.values():
            subprocess.run(["umount", str(point)], check=True)


class WatchedStorage(SmallStorage):
    """Small file systems for nodes that have the default watermark."""

    serve_settings = ()


class ForgetfulStorage(PlainStorage):
    """A file system in user space for each node, which loses unsynced data at a power cut. See forgetful.c."""

    def __init__(self, program: Path) -> None:
        self.program = program
        self.servers, self.points, self.stores = {}, {}, {}

    def prepare(self, cluster: Cluster) -> None:
        for node in cluster.nodes:
            self.stores[node.number] = node.directory / "platter"
            self.points[node.number] = node.directory / "disk"
            self.points[node.number].mkdir(parents=True)
            node.data = self._create(node.number) / "data"
            self._mount(node.number)

    def _create(self, number: int) -> Path:
        """Creates an empty disk. Returns the folder in which `_mount` shows its files."""
        self.stores[number].mkdir()
        return self.points[number]

    def _unmount(self, number: int) -> None:
        subprocess.run(["umount", "-l", str(self.points[number])], check=False)

    def _mount(self, number: int) -> None:
        point = self.points[number]
        command = [self.program, self.stores[number], point, SYNC_MILLISECONDS]
        with open(point.parent.parent / f"disk-{number}.log", "ab") as log:
            self.servers[number] = subprocess.Popen(
                list(map(str, command)),
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                preexec_fn=die_with_parent,
                start_new_session=True,
                text=True,
            )
        wait_until(lambda: self.servers[number].poll() is not None or os.path.ismount(point), 10, "the mount")
        if self.servers[number].poll() is not None:
            raise ClusterError(f"{self.program.name} exited with code {self.servers[number].returncode}")

    def stall(self, node: Node, is_stalled: bool) -> None:
        """Stops the disk from answering, or lets it answer again."""
        self.servers[node.number].send_signal(signal.SIGSTOP if is_stalled else signal.SIGCONT)

    def lie(self) -> None:
        """From now on disks ignore syncs, until the next power cut."""
        for server in self.servers.values():
            server.send_signal(signal.SIGUSR2)

    def cut_power(self, nodes: Sequence[Node], seed: int) -> list[list[int]]:
        """Ends the nodes and loses what they have not synced, or a part of it that depends on `seed`.

        Returns the numbers that each disk prints: here, [pages lost, unsynced pages, changed names lost].
        """
        for node in nodes:
            # The node may notice the dead disk before it is killed. These are the errors of its calls then.
            if isinstance(node, PlacedNode):
                node.may_stop_now(
                    "Software caused connection abort",
                    "Input/output error",
                    "Transport endpoint is not connected",
                    "Read-only file system",
                )
            self.servers[node.number].stdin.write(f"{seed * 100 + node.number}\n")
            self.servers[node.number].stdin.flush()
            self.servers[node.number].send_signal(signal.SIGUSR1)
        for node in nodes:
            wait_until(lambda: self.servers[node.number].poll() is not None, 20, "the disk to lose its power")
            node.signal(signal.SIGKILL)
        lost = []
        for node in nodes:
            node.wait_gone(10)
            words, _ = self.servers[node.number].communicate(timeout=20)
            lost.append([int(word) for word in words.split() if word.isdigit()])
            self._unmount(node.number)
            self._mount(node.number)
        return lost

    def heal(self, cluster: Cluster) -> None:
        for node in cluster.nodes:
            self.stall(node, False)

    def close(self) -> None:
        for number, server in self.servers.items():
            server.send_signal(signal.SIGCONT)
            self._unmount(number)
            server.kill()
            server.wait()
            server.stdin.close()
            server.stdout.close()


class RebootingStorage(ForgetfulStorage):
    """Forgetful disks for a topic that is acknowledged from memory.

    After a power cut, a node must see that its machine has booted anew. So each node process has a file of its own
    mounted over the boot id of the kernel.
    """

    topic_settings = {"holdfast.flush": "async"}
    SCRIPT = 'mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"'

    def prepare(self, cluster: Cluster) -> None:
        super().prepare(cluster)
        self.boots = 0
        for node in cluster.nodes:
            self._boot(node)
            placed(node).wrapper = ["unshare", "--mount", "sh", "-c", self.SCRIPT, str(self._identity(node))]

    @staticmethod
    def _identity(node: Node) -> Path:
        return node.directory / "boot"

    def _boot(self, node: Node) -> None:
        self.boots += 1
        self._identity(node).write_text(f"00000000-0000-4000-8000-{self.boots:012x}\n")

    def cut_power(self, nodes: Sequence[Node], seed: int) -> list[list[int]]:
        lost = super().cut_power(nodes, seed)
        for node in nodes:
            self._boot(node)
        return lost


class VolatileStorage(RebootingStorage):
    """A small ext4 for each node, on a block device that loses unflushed writes. See block_device.c.

    Only all nodes can lose power together, because each node's mount namespace also holds the other file systems.
    """

    topic_settings = {}
    serve_settings = SmallStorage.serve_settings

    def _root(self, number: int) -> Path:
        return self.points[number].with_name("ext4")

    def _create(self, number: int) -> Path:
        # Blocks are as large as on a large disk, and the kernel has nothing to initialise in the background.
        create_ext4(self.stores[number], "-b", "4096", "-E", "lazy_itable_init=0")
        self._root(number).mkdir()
        return self._root(number)

    def _mount(self, number: int) -> None:
        super()._mount(number)
        mount("-t", "ext4", "-o", "loop", str(self.points[number] / "device"), str(self._root(number)))

    def _unmount(self, number: int) -> None:
        subprocess.run(["umount", str(self._root(number))], check=False)
        super()._unmount(number)

    def is_worn(self) -> bool:
        return any(is_half_full(self._root(number)) for number in self.points)

    @staticmethod
    def recycle_spares(node: Node) -> None:
        """Fills the spare files of a stopped node with an old segment, as if the node had recycled that one.

        The suite keeps all its records, so nodes never delete a segment themselves. A torn write leaves old entries in
        a recycled file, and zeros in a new one.
        """
        for oldest in segments_of(node)[:-1][:1]:
            for spare in oldest.parent.glob("*.spare"):
                with open(spare, "r+b", buffering=0) as handle:
                    handle.write(oldest.read_bytes()[: spare.stat().st_size])
                    os.fsync(handle.fileno())


def build_forgetful(directory: Path, source: Path = FORGETFUL) -> Path:
    """Compiles a FUSE program that loses unsynced data into `directory`, and returns its path."""
    return compile_c(
        source,
        directory / source.stem,
        "-Wno-format-truncation",
        "-D_FILE_OFFSET_BITS=64",
        "-I/usr/include/fuse3",
        "-lfuse3",
        "-lpthread",
    )


def compile_c(source: Path, product: Path, *options: str) -> Path:
    """Compiles `source` unless `product` is newer. Returns `product`."""
    product.parent.mkdir(parents=True, exist_ok=True)
    if product.exists() and product.stat().st_mtime > source.stat().st_mtime:
        return product
    done = subprocess.run(
        ["gcc", "-O2", "-Wall", "-Wextra", str(source), "-o", str(product), *options], capture_output=True, text=True
    )
    if done.returncode != 0:
        raise ClusterError(f"{source.name} does not compile: {done.stderr.strip()}")
    return product


def why_no_loop_devices() -> str | None:
    """Reason why a file cannot be mounted as a file system here, or None if it can."""
    if shutil.which("mkfs.ext4") is None:
        return "no mkfs.ext4"
    done = subprocess.run(["losetup", "--find"], capture_output=True, text=True)
    return None if done.returncode == 0 else f"no loop devices: {done.stderr.strip()}"


def why_no_fuse() -> str | None:
    """Reason why file systems in user space cannot be mounted here, or None if they can."""
    try:
        os.close(os.open("/dev/fuse", os.O_RDWR))
    except OSError as error:
        return f"/dev/fuse: {error.strerror}"
    return None if Path("/usr/include/fuse3/fuse.h").exists() else "no libfuse3-dev"


def why_no_strace() -> str | None:
    """Reason why system calls of our child processes cannot be made to fail, or None if they can."""
    if shutil.which("strace") is None:
        return "no strace"
    done = subprocess.run(
        ["strace", "-o", "/dev/null", "-e", "inject=fsync:error=EIO", "true"], capture_output=True, text=True
    )
    return None if done.returncode == 0 else f"strace cannot inject: {done.stderr.strip()[:100]}"
