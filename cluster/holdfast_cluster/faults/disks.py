"""Fault classes for disks that fail, fill up, stall, lose unsynced data or are damaged."""

import subprocess
import time
from collections.abc import Sequence
from pathlib import Path

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults.catalogue import fault
from holdfast_cluster.faults.narrowing import narrow
from holdfast_cluster.faults.placed import placed
from holdfast_cluster.faults.rounds import Round
from holdfast_cluster.faults.segments import FIRST_POSITION, HEADER, entries_of, segments_of
from holdfast_cluster.faults.spaces import die_with_parent
from holdfast_cluster.faults.storage import ForgetfulStorage, SmallStorage, VolatileStorage
from holdfast_cluster.nodes import Node
from holdfast_cluster.waiting import wait_until

# Speed of a node's background check of its log (ReplicationSettings.scrubBytes)
CHECKED_BYTES_PER_SECOND = 4 << 20
# Time in which two nodes must serve after a power failure, or count as waiting for the third
MAJORITY_SECONDS = 15


def await_stop(node: Node, reason: str, seconds: float = 20) -> None:
    """Waits until the node exits by itself. The last line of its log must contain `reason`."""
    placed(node).may_stop(reason)
    wait_until(lambda: node.pid is None, seconds, f"node {node.number} to exit because of: {reason}")


@fault(
    "fsync-error", "fdatasync fails with EIO on one node, which must exit while the others continue", needs={"strace"}
)
def fsync_error(round_: Round) -> None:
    node = round_.leader() if round_.random.random() < 0.7 else round_.pick(round_.followers())
    tracer = subprocess.Popen(
        [
            "strace",
            "-f",
            "-qq",
            "-o",
            "/dev/null",
            "-e",
            "trace=fdatasync,fsync",
            "-e",
            "inject=fdatasync,fsync:error=EIO",
            "-p",
            str(node.pid),
        ],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        preexec_fn=die_with_parent,
    )
    try:
        await_stop(node, "Input/output error")
        round_.injected(f"fdatasync of node {node.number} failed")
    finally:
        tracer.kill()
        tracer.wait()
    round_.await_failover()


@fault(
    "disk-full",
    "the disk of one node fills up (a small ext4): the node exits, and recovers once there is room",
    stage="small",
    needs={"loop"},
)
def disk_full(round_: Round) -> None:
    node = round_.leader() if round_.random.random() < 0.6 else round_.pick(round_.followers())
    storage = narrow(round_.stage.storage, SmallStorage)
    storage.fill(node, round_.random.randint(0, 2 << 20))
    round_.injected(f"disk of node {node.number} full")
    # The node first uses up the files that it has prepared in advance.
    await_stop(node, "No space left on device", 90)
    round_.say("it exited")
    node.start()
    round_.hold(0.2, 1)
    round_.await_failover()
    storage.free(node)
    # A write that has just failed may still terminate the node. Healing must not take that node for a running one.
    known = wait_until(lambda: round_.leader().status(), 30, "the status of the leader")["last"]
    wait_until(
        lambda: node.pid is None or (node.status() or {}).get("flushed", 0) > known,
        30,
        f"node {node.number} to exit or to flush a new entry",
    )


@fault(
    "disk-low",
    "two or three disks run low on space: records have to wait, but no node exits",
    stage="watched",
    needs={"loop"},
)
def disk_low(round_: Round) -> None:
    nodes = round_.random.sample(round_.cluster.nodes, round_.random.randint(2, 3))
    storage = narrow(round_.stage.storage, SmallStorage)
    for node in nodes:
        storage.fill(node, round_.random.randint(5 << 20, 7 << 20))

    def is_stopped() -> bool:
        leader = round_.cluster.leader()
        status = leader.status() if leader else None
        return status is not None and status["intakeStopped"]

    wait_until(is_stopped, 20, "writes to be blocked")
    round_.injected("disks low on node " + ", ".join(str(node.number) for node in nodes))
    round_.hold(0.2, 2)
    for node in nodes:
        storage.free(node)


def cut_power(round_: Round, nodes: Sequence[Node], seed: int) -> None:
    """Ends nodes with the loss of their unsynced data. It counts as fired only if there was something to lose."""
    lost = narrow(round_.stage.storage, ForgetfulStorage).cut_power(nodes, seed)
    pages, unsynced, names = (sum(column) for column in zip(*lost))
    who = "node " + ", ".join(str(node.number) for node in nodes)
    round_.injected(
        f"power of {who} lost, {pages} of {unsynced} pages and {names} names with it", 1 if unsynced + names else 0
    )


@fault(
    "power-loss",
    "all nodes lose power at once: unsynced data is lost or torn (a file system in user space)",
    stage="forgetful",
    needs={"fuse"},
)
def power_loss(round_: Round) -> None:
    cut_power(round_, round_.cluster.nodes, round_.seed)
    round_.hold(0, 0.3)


@fault("power-loss-twice", "all nodes lose power, and again while they recover", stage="forgetful", needs={"fuse"})
def power_loss_twice(round_: Round) -> None:
    for turn in range(3):
        cut_power(round_, round_.cluster.nodes, round_.seed * 10 + turn)
        for node in round_.cluster.nodes:
            node.start()
        round_.hold(0, 1.5)


@fault(
    "power-loss-one",
    "one node loses power and its unsynced data; the others continue",
    stage="forgetful",
    needs={"fuse"},
)
def power_loss_one(round_: Round) -> None:
    node = round_.pick(round_.cluster.nodes)
    cut_power(round_, [node], round_.seed)
    round_.await_failover()
    round_.hold(0, 1)


@fault(
    "power-loss-ext4",
    "all nodes lose power under ext4, on disks with a volatile write cache; two nodes start first",
    stage="volatile",
    needs={"fuse", "loop"},
    second=False,
)
def power_loss_ext4(round_: Round) -> None:
    storage, nodes = narrow(round_.stage.storage, VolatileStorage), round_.cluster.nodes
    round_.hold(0, 0.5)
    lost, cached = (sum(column) for column in zip(*storage.cut_power(nodes, round_.seed)))
    round_.injected(f"power of all nodes lost, {lost} of {cached} unflushed sectors with it", 1 if cached else 0)
    for node in nodes:
        if round_.random.random() < 0.5:
            storage.recycle_spares(node)
    absent = round_.pick(nodes)
    known = {node: len(node.log.read_bytes()) for node in round_.others(absent)}
    for node in known:
        node.start()
    try:
        round_.stage.records.wait_served(time.monotonic(), MAJORITY_SECONDS)
        round_.outcome.majority_served = True
    except ClusterError:
        round_.outcome.majority_served = False
    for node, position in known.items():
        if b"torn tail" in node.log.read_bytes()[position:]:
            round_.say(f"{node} has a torn tail")
    round_.say(f"two nodes {'serve without' if round_.outcome.majority_served else 'wait for'} {absent}")


@fault(
    "async-power-one",
    "topic acknowledged from memory; one node loses power and its unsynced data",
    stage="rebooting",
    needs={"fuse"},
)
def async_power_one(round_: Round) -> None:
    node = round_.pick(round_.cluster.nodes)
    cut_power(round_, [node], round_.seed)
    round_.await_failover()
    round_.hold(0, 1)


@fault(
    "async-kill-all", "topic acknowledged from memory; kill -9 of all nodes at once", stage="rebooting", needs={"fuse"}
)
def async_kill_all(round_: Round) -> None:
    round_.injected("kill -9 of all nodes")
    round_.cluster.kill_all()
    round_.hold(0, 1)


@fault("disk-stall", "the disk of the leader does not respond for 0.5 to 4 s", stage="forgetful", needs={"fuse"})
def disk_stall(round_: Round) -> None:
    leader = round_.leader()
    round_.injected(f"disk of node {leader.number}, the leader, stalls")
    storage = narrow(round_.stage.storage, ForgetfulStorage)
    storage.stall(leader, True)
    round_.hold(0.5, 4)
    storage.stall(leader, False)


def flip(round_: Round, path: Path, start: int, end: int) -> int:
    """Flips one bit of a file between two positions and returns its position."""
    at = round_.random.randrange(start, end)
    turn_bit(round_, path, at)
    return at


def turn_bit(round_: Round, path: Path, at: int) -> bytes:
    """Returns the new byte."""
    with open(path, "r+b") as handle:
        handle.seek(at)
        byte = bytes([handle.read(1)[0] ^ 1 << round_.random.randrange(8)])
        handle.seek(at)
        handle.write(byte)
    return byte


def group_files(node: Node, pattern: str) -> list[Path]:
    return sorted(path for path in node.data.rglob(pattern) if path.is_file())


def start_and_notice(node: Node, path: Path) -> None:
    """Starts a node with a damaged file and waits until its log names that file."""
    known = len(node.log.read_bytes())
    node.start()
    wait_until(
        lambda: path.name.encode() in node.log.read_bytes()[known:],
        30,
        f"node {node.number} to notice the damage to {path.name}",
    )


@fault("flip-vote", "one bit is flipped in one of the two copies of term and vote of a stopped node")
def flip_vote(round_: Round) -> None:
    node = round_.pick(round_.cluster.nodes)
    node.kill()
    path = group_files(node, "term-and-vote")[0]
    slot = round_.random.choice((0, 4096))
    at = flip(round_, path, slot, slot + 1536)
    round_.injected(f"bit flipped at {at} of term-and-vote of node {node.number}")
    round_.await_failover()
    start_and_notice(node, path)


def await_sealed_segment(node: Node) -> None:
    wait_until(lambda: len(segments_of(node)) > 1, 120, f"a sealed segment of {node}")


def flip_data(round_: Round, node: Node, path: Path, start: int, end: int) -> tuple[int, bytes]:
    """Flips a bit between two positions. Returns its position, and the content of the file afterwards."""
    content = path.read_bytes()
    # Only bytes other than zero: where zeros fill the space between entries, a flipped bit damages nothing.
    at = round_.pick([at for at in round_.random.sample(range(start, end), min(end - start, 1000)) if content[at]])
    damaged = turn_bit(round_, path, at)
    round_.injected(f"bit flipped at {at} of {path.name} of {'running ' * (node.pid is not None)}{node}")
    return at, content[:at] + damaged + content[at + 1 :]


def flip_segment(round_: Round, node: Node, start: int) -> tuple[Path, int, bytes]:
    """Flips a bit in any segment, between `start` and the end of its entries. Returns the path, and as `flip_data`."""
    paths = segments_of(node)
    last = next(filter(None, map(entries_of, round_.random.sample(paths, len(paths)))))[-1]
    return last.path, *flip_data(round_, node, last.path, start, last.end)


@fault("flip-log", "one bit is flipped in any segment of a stopped node, which repairs it", second=False)
def flip_log(round_: Round) -> None:
    node = round_.pick(round_.cluster.nodes)
    await_sealed_segment(node)
    node.kill()
    damage = flip_segment(round_, node, 0)
    node.start()
    wait_until(node.ready, 30, f"node {node.number} to be ready")
    await_repair(round_, node, *damage, 0)
    round_.await_failover()


@fault("flip-snapshot", "one bit is flipped in a snapshot of a stopped node, which recovers without it")
def flip_snapshot(round_: Round) -> None:
    def candidates() -> list[Node]:
        return [node for node in round_.cluster.nodes if group_files(node, "*.snapshot")]

    node = round_.pick(wait_until(candidates, 60, "a snapshot"))
    node.kill()
    path = round_.pick(group_files(node, "*.snapshot"))
    flip_data(round_, node, path, 0, path.stat().st_size)
    start_and_notice(node, path)
    round_.await_failover()


def repaired_entries(node: Node) -> int:
    """Number of entries that the node has repaired since it was started."""
    return placed(node).metric("holdfast_repaired_entries_total")


def await_repair(round_: Round, node: Node, path: Path, at: int, damaged: bytes, before: int) -> None:
    """Waits until a running node has repaired a damaged segment, which its background check reads at the latest.

    at: position of the damaged byte; damaged: the content with the damage; before: entries repaired until then.
    A repaired header differs from the old one, and other entries may replace a torn tail. So any change of the bytes
    counts as success, and so does one more repaired entry.
    """
    check = sum(other.stat().st_size for other in group_files(node, "*.log")) / CHECKED_BYTES_PER_SECOND
    near = slice(max(at - HEADER.size, 0), at + 1)

    def is_whole() -> bool:
        return not path.exists() or path.read_bytes()[near] != damaged[near] or repaired_entries(node) > before

    wait_until(is_whole, 90 + 2 * check, f"byte {at} of {path} to be repaired")
    round_.say("repaired")


@fault("flip-running", "one bit is flipped in any segment of a running node, which repairs it and never serves it")
def flip_running(round_: Round) -> None:
    node = round_.pick(round_.cluster.nodes)
    await_sealed_segment(node)
    before = repaired_entries(node)
    damage = flip_segment(round_, node, FIRST_POSITION)
    verdict = round_.stage.records.read_again(60)
    if not verdict.good:
        raise ClusterError(f"reading while a segment was damaged: {verdict}; {verdict.examples[:3]}")

    await_repair(round_, node, *damage, before)


@fault("flip-index", "one bit is flipped in an index file of a stopped node, which reads the segment instead")
def flip_index(round_: Round) -> None:
    flip_one(round_, "*.idx")


def flip_one(round_: Round, pattern: str) -> None:
    """Flips a bit in the newest file that matches `pattern`, in a stopped node. The node must notice it when it starts.

    A start reads only a part of old index files. The background check finds damage in the rest.
    """

    def candidates() -> list[tuple[Node, Path]]:
        return [(node, path) for node in round_.cluster.nodes for path in group_files(node, pattern)[-1:]]

    node, path = round_.pick(wait_until(candidates, 60, f"a file {pattern}"))
    node.kill()
    at = flip(round_, path, 0, path.stat().st_size)
    round_.injected(f"bit flipped at {at} of {path.name} of node {node.number}")
    round_.await_failover()
    start_and_notice(node, path)
