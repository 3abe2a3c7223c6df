"""The commands in cluster/."""

import json
import os
import socket
import subprocess
from contextlib import ExitStack
from dataclasses import replace

import pytest

from holdfast_cluster.nodes import Node
from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.ports import BLOCK, KINDS, Ports, block, free_ports, port_is_free
from holdfast_cluster.testing.port_blocks import next_offset

COMMANDS = sorted(
    path
    for pattern in ("cluster/*", "cluster/dev/*")
    for path in REPOSITORY.glob(pattern)
    if path.is_file() and not path.suffix
)


@pytest.mark.slow
def test_scripts_refuse_wrong_arguments_by_name():
    for script in (
        "up",
        "down",
        "status",
        "kill",
        "start",
        "demo",
        "bench",
        "test",
        "cut",
        "heal",
        "faults",
        "holdfast",
        "dev/screenshots",
        "dev/fuzz",
        "dev/planted",
        "dev/check-incremental",
    ):
        command = str(REPOSITORY / "cluster" / script)
        node = ["1"] if script in ("kill", "start", "cut") else []
        done = subprocess.run([command, *node, "--no-such-flag"], capture_output=True, text=True, timeout=60)
        assert done.returncode == 2 and "--no-such-flag" in done.stderr, script
        done = subprocess.run([command, "--help"], capture_output=True, text=True, timeout=60)
        assert done.returncode == 0 and f"cluster/{script}" in done.stdout, script


def test_the_pages_name_every_command_and_folder():
    pages = (
        "cluster/README.md",
        "Sources/Handbook/GettingStarted/LocalCluster.md",
        "Sources/Handbook/Internals/BuildTestDebug.md",
    )
    text = "".join((REPOSITORY / page).read_text() for page in pages)
    paths = [*REPOSITORY.glob("cluster/holdfast_cluster/*"), *REPOSITORY.glob("cluster/tests/*")]
    folders = [path for path in paths if path.is_dir() and any(path.glob("*.py"))]
    names = [str(path.relative_to(REPOSITORY)) for path in COMMANDS]
    names += [f"{path.parent.name}/{path.name}/" for path in folders]
    assert len(names) > 30 and [name for name in names if f"`{name}" not in text] == []


@pytest.mark.parametrize("words", ["--quick Nod", "--quick --only swift", "--only swift --select x", "--workers 0"])
@pytest.mark.slow
def test_cluster_test_refuses_what_it_cannot_do(words):
    done = subprocess.run([REPOSITORY / "cluster" / "test", *words.split()], capture_output=True, text=True, timeout=60)
    assert done.returncode == 2 and words.split()[0] in done.stderr.splitlines()[-1]


@pytest.mark.slow
def test_a_wrong_size_is_refused_before_anything_is_built():
    done = subprocess.run([REPOSITORY / "cluster" / "up", "--nodes", "12"], capture_output=True, text=True, timeout=60)
    assert done.returncode == 2 and "--nodes" in done.stderr and "building" not in done.stderr


def test_the_ports_of_other_protocols_move_with_the_kafka_port():
    assert [Ports().of("rocketmq", node) for node in (1, 2, 3)] == [9876, 9877, 9878]
    assert Ports(kafka=19092) == Ports(kafka=19092, amqp=15672, rocketmq=19876)
    assert [Ports().of("broker", node) for node in (1, 2, 3)] == [10911, 10912, 10913]


def test_the_blocks_of_temporary_clusters_share_no_port():
    ports = [port for number in range(20) for port in block(number * BLOCK)]
    assert len(set(ports)) == len(ports)


@pytest.mark.parametrize("moment", ["before the check", "after the check"])
def test_a_temporary_cluster_moves_if_another_program_takes_a_port_during_its_start(new_cluster, moment):
    taken = []

    class RacingNode(Node):
        def check_ports(self):
            if moment == "after the check":
                super().check_ports()
            if self.number == 2 and not taken:
                taken.append(sockets.enter_context(socket.create_server((self.host, self.peer_port))))
            if moment == "before the check":
                super().check_ports()

    with ExitStack() as sockets:
        cluster = new_cluster(node_type=RacingNode)
        port = taken[0].getsockname()[1]
    assert cluster.node(2).peer_port > port and len(cluster.running()) == 3
    assert port_is_free(port - 1), "node 1 of the first start still runs"


def scripts_for(scratch, ports):
    """Function that runs a command of cluster/ on a cluster in `scratch` with these ports."""
    environment = {
        **os.environ,
        "CLUSTER_ROOT": str(scratch),
        "CLUSTER_NAME": "mine",
        "CLUSTER_PORT_OFFSET": str(ports.offset),
        **{f"CLUSTER_{kind.upper()}_PORT": str(getattr(ports, kind)) for kind in KINDS},
    }

    def script(name, *arguments):
        return subprocess.run(
            [str(REPOSITORY / "cluster" / name), *arguments],
            capture_output=True,
            text=True,
            timeout=120,
            env=environment,
        )

    return script


@pytest.mark.slow(seconds=15)
def test_up_down_kill_and_start_can_be_repeated(scratch):
    ports = free_ports(next_offset())
    script = scripts_for(scratch, ports)
    try:
        for _ in range(2):
            done = script("up")
            assert done.returncode == 0, done.stderr
            assert all(f"127.0.0.1:{ports.of(kind, 3)}" in done.stdout for kind in KINDS)
            assert "cluster/holdfast --name mine produce" in done.stdout
        assert not any(port_is_free(port) for _, _, port in ports.all(3))
        assert script("status").returncode == 0
        assert "not between" not in script("kill", "leader").stdout
        assert script("status").returncode == 1
        assert "there is no node 7" in script("kill", "7").stderr
        assert script("up").returncode == 0
        assert script("kill", "2").returncode == 0 and "was not running" in script("kill", "2").stdout
        for _ in range(2):
            assert script("start", "2").returncode == 0
        assert script("status").returncode == 0
        refused = script("up", "--nodes", "5")
        assert refused.returncode == 1 and "--nodes 5" in refused.stderr
        for _ in range(2):
            assert script("down").returncode == 0
        refused = script("up", "--fresh", "--kafka-port", str(ports.admin - 1))
        assert refused.returncode == 1 and "would be both" in refused.stderr
        assert (scratch / "mine" / "cluster.json").exists()
        assert script("up", "--fresh").returncode == 0
    finally:
        gone = script("down", "--delete")
        assert gone.returncode == 0, gone.stderr


@pytest.mark.long
@pytest.mark.slow(seconds=10)
def test_a_cluster_gets_a_second_shard_and_the_commands_reach_each(scratch):
    ports = free_ports(next_offset())
    script = scripts_for(scratch, ports)

    def check(code, *words):
        done = script(*words)
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    # In a block of ports, the admin ports follow those of the peers too closely for two shards.
    assert "both in shard 0 and in shard 1" in check(1, "up", "--shards", "2")
    ports = replace(ports, peer=ports.kafka + 20, admin=ports.kafka + 60)
    # The brokers will leave the block. They go to the highest ports, which no other test has.
    ports = replace(ports, rocketmq=64260 - ports.offset)
    script = scripts_for(scratch, ports)
    try:
        check(0, "up", "--nodes", "1")
        assert "there is no shard 1" in check(1, "kill", "--shard", "1", "1")
        assert "cluster/down --name mine" in check(1, "up", "--shards", "2")
        check(0, "down")
        assert f"127.0.0.1:{ports.of('rocketmq', 1)};127.0.0.1:{ports.of('rocketmq', 11)}" in check(
            0, "up", "--shards", "2"
        )
        assert "all 2 nodes are already running" in check(0, "up")
        check(0, "holdfast", "--shard", "1", "topic", "create", "second")
        assert "second" not in check(0, "holdfast", "topic", "list")
        assert "cannot remove" in check(1, "up", "--shards", "1")
        assert "leave out --shard" in check(2, "down", "--shard", "1", "--delete")
        for kill, start in ((["all"], ["up"]), (["1"], ["start", "1"])):
            assert "--name mine --shard 1" in check(0, "kill", "--shard", "1", *kill)
            assert "Shard 1:" in check(1, "status")
            check(0, "status", "--shard", "0")
            check(0, *start, "--shard", "1")
            shards = json.loads(script("status", "--shard", "1", "--json").stdout)["shards"]
            assert [(one["shard"], one["own"]) for one in shards] == [(0, False), (1, True)]
        assert check(0, "heal").count("no link is cut") == 2
        check(0, "down")
        assert all(port_is_free(ports.of("admin", node)) for node in (1, 11))
    finally:
        check(0, "down", "--delete")
    assert list(scratch.glob("mine*")) == []
