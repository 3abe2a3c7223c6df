"""Nodes with full, read-only or damaged disks, and with wrong data directories."""

import os
import re
import socket
import subprocess
from pathlib import Path

import pytest

from holdfast_cluster.history import Writer, judge, read_all
from holdfast_cluster.paths import require_binary
from holdfast_cluster.ports import free_ports
from holdfast_cluster.testing.clusters import kafka_ports
from holdfast_cluster.testing.port_blocks import next_offset
from holdfast_cluster.testing.small_disks import leave_room, on_small_disks
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import create_topic, leader_port

CLUSTER_ID = "11111111-2222-4333-8444-555555555555"
MARK = b"here-is-a-record-of-the-test"


def run(*arguments, seconds=60):
    """Runs holdfast. Returns its exit code and everything that it printed."""
    done = subprocess.run(
        [str(require_binary()), *map(str, arguments)],
        capture_output=True,
        text=True,
        timeout=seconds,
        stdin=subprocess.DEVNULL,
    )
    return done.returncode, done.stdout + done.stderr


class Single:
    """A one-node cluster in the foreground, for tests of what goes wrong at its start."""

    def __init__(self, data):
        self.data = data
        self.ports = free_ports(next_offset())

    def peers(self):
        return f"1=127.0.0.1:{self.ports.of('peer', 1)}"

    def format(self, node=1):
        return run(
            "format", "--data", self.data, "--cluster-id", CLUSTER_ID, "--node-id", node, "--peers", self.peers()
        )

    def serve_arguments(self, node=1):
        kafka = f"127.0.0.1:{self.ports.of('kafka', 1)}"
        return [
            "serve",
            "--data",
            self.data,
            "--node-id",
            node,
            "--kafka-listen",
            kafka,
            "--peer-listen",
            f"127.0.0.1:{self.ports.of('peer', 1)}",
            "--admin-listen",
            f"127.0.0.1:{self.ports.of('admin', 1)}",
            "--peers",
            self.peers(),
            # The default ports of these are outside the test's block.
            *(f"--{protocol}-listen=off" for protocol in ("amqp", "management", "rocketmq")),
        ]

    def serve(self, node=1):
        return run(*self.serve_arguments(node))


@pytest.fixture
def single(scratch):
    return Single(scratch / "data")


@pytest.mark.slow
def test_format_refuses_a_formatted_folder(single):
    assert single.format()[0] == 0
    before = {path: path.read_bytes() for path in single.data.rglob("*") if path.is_file()}
    code, words = single.format()
    assert code == 1 and str(single.data) in words
    assert before == {path: path.read_bytes() for path in single.data.rglob("*") if path.is_file()}


def test_a_node_can_be_ended_while_it_starts(single):
    """In this test the start never ends: the node reads its identity from a pipe to which nobody writes."""
    assert single.format()[0] == 0
    (single.data / "identity").unlink()
    os.mkfifo(single.data / "identity")
    node = subprocess.Popen([str(require_binary()), *map(str, single.serve_arguments())])
    try:
        # After it has locked its data directory, the node waits for the pipe.
        wait_until(
            lambda: str(single.data) in map(os.path.realpath, Path(f"/proc/{node.pid}/fd").iterdir()),
            60,
            "the lock of the data directory",
        )
        node.terminate()
        assert node.wait(60) == 0
    finally:
        node.kill()
        node.wait()


def test_an_unformatted_folder_is_refused(single):
    single.data.mkdir()
    code, words = single.serve()
    assert code not in (0, None) and "format" in words
    assert list(single.data.iterdir()) == []


def test_a_missing_folder_is_refused(single):
    code, words = single.serve()
    assert code != 0 and str(single.data) in words
    assert not single.data.exists()


def test_the_folder_of_another_node_is_refused(single):
    assert single.format()[0] == 0
    code, words = single.serve(node=2)
    assert code != 0 and "node" in words.lower()


@pytest.mark.parametrize("kind", ["kafka", "peer", "admin"])
@pytest.mark.slow
def test_a_port_in_use_is_named(single, kind):
    assert single.format()[0] == 0
    with socket.create_server(("127.0.0.1", single.ports.of(kind, 1))):
        code, words = single.serve()
    assert code != 0 and str(single.ports.of(kind, 1)) in words, words


@pytest.mark.slow
def test_a_read_only_disk_is_refused(small_disk, single):
    disk = small_disk(600)
    single.data = disk / "data"
    assert single.format()[0] == 0
    subprocess.run(["mount", "-o", "remount,ro", str(disk)], check=True)
    code, words = single.serve()
    assert code != 0 and str(single.data) in words and "read-only" in words.lower(), words


def test_a_disk_that_is_full_at_the_start_is_refused(small_disk, single):
    disk = small_disk(1)
    single.data = disk / "data"
    code, words = single.format()
    if code == 0:
        code, words = single.serve()
    assert code != 0 and "no space" in words.lower() and "data" in words, words


@pytest.mark.slow
@pytest.mark.essential
def test_a_leader_with_a_full_disk_is_replaced(small_disk, new_cluster):
    """Without a watermark, the leader's write fails. The node exits and names the file and the error; another leads.

    It does not start while the disk is full, and catches up once there is space. No acknowledged record is lost.
    """
    cluster, disks = on_small_disks(new_cluster, small_disk, 400, "--min-free-bytes", 0)
    create_topic(kafka_ports(cluster), "much", 3)
    victim = cluster.leader()
    disk = disks[victim.number]
    leave_room(disk, 40)
    writer = Writer(cluster.bootstrap, "much", 3, size=10_000)
    writer.allowed = 15_000
    writer.start()

    def assert_ended():
        wait_until(lambda: victim.pid is None, 60, "the node with the full disk to exit")
        said = victim.log_tail(5)
        assert re.search(r"\b[\w-]+/\S+ failed: No space left on device \(errno 28\)", said), said
        assert victim.child.returncode == 1

    assert_ended()
    others = [node for node in cluster.nodes if node is not victim]
    assert wait_until(cluster.leader, 60, "another leader") in others
    victim.start()
    assert_ended()
    writer.finish(120)
    assert not writer.refused, list(writer.refused.items())[:3]
    verdict = judge(writer.acknowledged, writer.allowed, writer.size, read_all(cluster.bootstrap, "much", 3, 120))
    assert verdict.good and verdict.acknowledged == writer.allowed, str(verdict)

    subprocess.run(["mount", "-o", "remount,size=400m", str(disk)], check=True)
    victim.start()
    cluster.wait_ready(120)
    assert cluster.stop_all() == {1: 0, 2: 0, 3: 0}
    code, words = run("verify", *(node.data for node in cluster.nodes))
    assert code == 0, words


def log_files(data):
    return sorted(path for path in Path(data).rglob("*.log") if path.is_file())


def marks(path):
    """Positions of the test's records in a segment."""
    data, found, at = path.read_bytes(), [], -1
    while (at := data.find(MARK, at + 1)) >= 0:
        found.append(at)
    return found


def fill(cluster, count=3000, topic="marked"):
    """Writes `count` records in many entries of the log, not in a few large ones."""
    from confluent_kafka import Producer

    create_topic(kafka_ports(cluster), topic, 1)
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "acks": "all", "batch.num.messages": 10})
    failures = []
    for number in range(count):
        producer.produce(
            topic,
            MARK + b" %d " % number + b"x" * 500,
            b"%d" % number,
            partition=0,
            on_delivery=lambda error, _: failures.append(str(error)) if error else None,
        )
        producer.poll(0)
        if number % 100 == 99:
            assert producer.flush(60) == 0
    assert producer.flush(60) == 0 and not failures, failures[:3]


def flip(path):
    at = marks(path)[len(marks(path)) // 2]
    with open(path, "r+b") as segment:
        segment.seek(at)
        byte = segment.read(1)[0]
        segment.seek(at)
        segment.write(bytes([byte ^ 0x10]))


def zero(path):
    at = marks(path)[len(marks(path)) // 2] & ~4095
    with open(path, "r+b") as segment:
        segment.seek(at)
        segment.write(bytes(4096))


def cut(path):
    os.truncate(path, marks(path)[len(marks(path)) // 2])


def damaged(node):
    """Indexes of the entries that the node reported as damaged when it started."""
    found = re.findall(r"(?:entry|entries) (\d+)(?: to (\d+))?: ", node.log_tail(400))
    return {entry for first, last in found for entry in range(int(first), int(last or first) + 1)}


def last_entry(node):
    """Index of the last entry in the node's log when it started last."""
    return int(re.findall(r"event=recovered .*?last=(\d+)", node.log_tail(400))[-1])


def repaired(node):
    """Indexes of the entries that the node reports as repaired, in one or several ranges."""
    found = re.findall(r'"damaged entries repaired" first=(\d+) last=(\d+)', node.log_tail(400))
    return {entry for first, last in found for entry in range(int(first), int(last) + 1)}


@pytest.mark.slow
@pytest.mark.parametrize("damage", [flip, zero, cut], ids=["bit flipped", "block zeroed", "cut short"])
@pytest.mark.essential
def test_a_damaged_segment_is_repaired(new_cluster, damage):
    """`verify` and the node itself name the damaged file. The other nodes keep serving and send the lost entries."""
    cluster = new_cluster()
    fill(cluster)
    assert cluster.stop_all() == {1: 0, 2: 0, 3: 0}
    victim = cluster.node(1)
    code, words = run("verify", victim.data)
    assert code == 0, words
    segment = max(log_files(victim.data), key=lambda path: len(marks(path)))
    assert marks(segment), f"no record of the test is stored in clear in {log_files(victim.data)}"
    damage(segment)
    code, words = run("verify", victim.data)
    assert code != 0 and segment.name in words, words

    for node in cluster.nodes:
        node.start()
    others = [node for node in cluster.nodes if node is not victim]
    cluster.wait_ready(60, others)
    leader_port([node.kafka_port for node in others], "marked")
    found = read_all(",".join(node.bootstrap for node in others), "marked", 1)[0]
    assert [int(key) for _, key, _ in found] == list(range(3000))
    assert all(value == MARK + b" %d " % i + b"x" * 500 for i, (_, _, value) in enumerate(found))
    wait_until(lambda: damaged(victim), 60, "the damaged node to read its log")
    assert segment.name in victim.log_tail(400)
    # A node that was elected while all of them stopped may have an entry that no other node has.
    shared = set(range(1, max(map(last_entry, others)) + 1))
    wait_until(lambda: damaged(victim) & shared <= repaired(victim), 60, "the damaged node to be repaired")
    cluster.wait_ready(60)
    assert cluster.stop_all() == {1: 0, 2: 0, 3: 0}
    code, words = run("verify", victim.data)
    assert code == 0, words


def noops(path):
    """Positions of the first entries of leaders in a segment, in order. Each has a term of its own."""
    content = path.read_bytes()
    found = [match.start() for match in re.finditer(b"HFe1", content)]
    return [at for at in found if content[at + 88] == 0]


@pytest.mark.slow
def test_damage_that_hides_terms_is_repaired(new_cluster):
    """The node cannot know the terms of the entries that it lost. Once it has them, it opens its log again."""
    cluster = new_cluster()
    fill(cluster, 100)
    for _ in range(6):
        target = next(node for node in cluster.nodes if node is not cluster.leader())
        cluster.change("transfer", "--to", target.number)
    fill(cluster, 100, "later")
    assert cluster.stop_all() == {1: 0, 2: 0, 3: 0}
    victim = cluster.node(1)
    segment = log_files(victim.data)[-1]
    starts = noops(segment)
    with open(segment, "r+b") as handle:
        handle.seek(starts[1])
        handle.write(bytes(starts[5] - starts[1]))
    for node in cluster.nodes:
        node.start()
    process = victim.pid
    wait_until(lambda: "node restarting" in victim.log_tail(400), 60, "the node to restart")
    cluster.wait_ready(60)
    assert victim.pid == process and " repaired" in victim.log_tail(400)
    for topic in "marked", "later":
        assert [int(key) for _, key, _ in read_all(cluster.bootstrap, topic, 1)[0]] == list(range(100))
    assert cluster.stop_all() == {1: 0, 2: 0, 3: 0}
    code, words = run("verify", victim.data)
    assert code == 0, words


def test_verify_refuses_a_folder_without_a_log(scratch):
    code, words = run("verify", scratch)
    assert code != 0 and str(scratch) in words
    code, words = run("verify", scratch / "nowhere")
    assert code != 0 and "nowhere" in words


@pytest.mark.slow
def test_verify_accepts_the_logs_of_all_nodes(new_cluster):
    """The leader was killed in between, and all nodes were stopped cleanly."""
    cluster = new_cluster()
    fill(cluster, 500)
    cluster.leader().kill()
    wait_until(cluster.leader, 60, "a new leader")
    for node in cluster.nodes:
        node.start()
    cluster.wait_ready(60)
    fill(cluster, 500)
    assert cluster.stop_all() == {1: 0, 2: 0, 3: 0}
    code, words = run("verify", *(node.data for node in cluster.nodes))
    assert code == 0, words
