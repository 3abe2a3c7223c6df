"""The fault suite without a broker: unexplained exits of nodes, histories, options, seeds and leaks."""

import asyncio
import itertools
import os
from types import SimpleNamespace

import pytest

from holdfast_cluster.faults import resources, rounds
from holdfast_cluster.faults.catalogue import FAMILIES, FAULTS, classes_of
from holdfast_cluster.faults.main import parse
from holdfast_cluster.faults.placed import PlacedNode
from holdfast_cluster.faults.proxied import ProxyNetwork
from holdfast_cluster.faults.proxy import Proxy
from holdfast_cluster.faults.report import command
from holdfast_cluster.faults.resources import Resources
from holdfast_cluster.faults.sites import ClientSite
from holdfast_cluster.faults.stage import Stage
from holdfast_cluster.faults.storage import ForgetfulStorage, PlainStorage, build_forgetful, why_no_fuse
from holdfast_cluster.nodes import Cluster
from holdfast_cluster.paths import default_root
from holdfast_cluster.ports import free_ports
from holdfast_cluster.testing.port_blocks import next_offset
from holdfast_cluster.waiting import wait_until

FOREVER = "exec sleep infinity"


class ScriptedNode(PlacedNode):
    """A node whose process runs a shell script instead of holdfast."""

    script = FOREVER

    def serve_command(self):
        return ["sh", "-c", self.script]


@pytest.fixture
def node(scratch):
    cluster = Cluster.create(
        scratch / "cluster",
        1,
        free_ports(next_offset()),
        "none",
        ephemeral=True,
        node_type=lambda cluster, number: ScriptedNode(cluster, number, None),
    )
    cluster.nodes[0].directory.mkdir()
    yield cluster.nodes[0]
    cluster.kill_all()


def run_until_exit(node, script):
    """Runs `script` as the node until it exits, then starts the next process, as healing does."""
    node.script = script
    node.start()
    node.wait_gone(60)
    node.script = FOREVER
    node.start()


@pytest.mark.parametrize(
    "script, words",
    [
        ("echo Fatal error; kill -ILL $$", "signal SIGILL; its log ends:\nFatal error"),
        ("kill -KILL $$", "signal SIGKILL"),
        ("echo log diverged; exit 1", "exit code 1; its log ends:\nlog diverged"),
        ("echo No space left; echo log diverged; exit 1", "log diverged"),
        ("echo No space left; exit 3", "exit code 3"),
        ("exit 0", "exit code 0"),
    ],
)
def test_an_unexplained_exit_is_reported_once(node, script, words):
    node.may_stop("No space left")
    run_until_exit(node, script)
    exits = node.take_unexplained_exits()
    assert len(exits) == 1 and f"node {node.number} exited by itself" in exits[0] and words in exits[0], exits
    assert node.take_unexplained_exits() == []


def test_an_end_is_reported_even_if_the_node_is_not_started_again(node):
    node.script = "exit 1"
    node.start()
    node.wait_gone(60)
    assert len(node.take_unexplained_exits()) == 1
    node.script = FOREVER
    node.start()
    assert node.take_unexplained_exits() == []


def test_ends_caused_by_faults_are_not_reported(node):
    node.may_stop("No space left")
    run_until_exit(node, "echo No space left on device; exit 1")
    node.kill()
    node.start()
    node.kill()
    assert node.take_unexplained_exits() == []


def test_the_end_of_a_removed_node_is_not_reported(node):
    node.script = "exit 0"
    node.start()
    node.leaves()
    node.wait_gone(60)
    node.script = FOREVER
    node.start()
    assert node.take_unexplained_exits() == []


def test_allowed_reasons_hold_for_one_round(node):
    node.may_stop("No space left")
    node.take_unexplained_exits()
    run_until_exit(node, "echo No space left on device; exit 1")
    assert len(node.take_unexplained_exits()) == 1


def test_reasons_allowed_for_one_process_do_not_hold_for_the_next(node):
    node.script = "echo No space left on device; exit 1"
    node.start()
    node.may_stop_now("No space left")
    node.wait_gone(60)
    node.start()
    node.wait_gone(60)
    assert len(node.take_unexplained_exits()) == 1


def test_a_node_must_exit_with_code_0_at_sigterm(node):
    node.start()
    assert node.stop() != 0
    assert "signal SIGTERM" in node.take_unexplained_exits()[0]


@pytest.fixture
def stage(scratch, monkeypatch):
    """A stage with one client site and no nodes that could answer it."""
    monkeypatch.setenv("CLUSTER_ROOT", str(scratch))
    monkeypatch.setattr(rounds, "LIVENESS_SECONDS", 0.5)
    network = ProxyNetwork(3, 1)
    stage = Stage("links", network, PlainStorage(), "none", free_ports(next_offset()), rate=100)
    stage.cluster.nodes.clear()
    stage.leader = lambda: wait_until(stage.cluster.leader, 0, "a leader")
    site = ClientSite("c1", [], stage.directory / "client-1.log")
    stage.records.sites.append(site)
    site.ask(
        "begin",
        site="c1",
        writer=1,
        acks="all",
        idempotent=True,
        rate=100,
        size=100,
        bootstrap="127.0.0.1:1",
        topic="none",
        partitions=3,
        bases=[0] * 3,
    )
    yield stage
    stage.close()
    network.close()


@pytest.mark.slow
def test_histories_are_taken_wherever_a_round_failed(stage):
    def has_sent():
        unanswered = stage.sites[0].ask("pause", patience=0)["left"]
        stage.sites[0].ask("resume")
        return unanswered

    wait_until(has_sent, 60, "the first record")
    outcome = rounds.Round(stage, SimpleNamespace(name="none"), 1).play()
    assert "no acknowledgement" in outcome.problem and "records" not in outcome.complete, outcome.problem
    (history,) = outcome.histories["records"]["sites"]
    assert history["until"] > 0 and set(history["places"]) == {-1}


@pytest.mark.slow
def test_a_client_that_has_exited_fails_its_round(stage):
    stage.sites[0].process.kill()
    stage.sites[0].process.wait()
    outcome = rounds.Round(stage, SimpleNamespace(name="none"), 1).play()
    assert "client site c1 exited" in outcome.problem and "records" not in outcome.histories


def test_the_command_that_repeats_a_run_has_every_option():
    given = parse("--brief --proxy --lying-disks --rate 500 --only delay --only crash --rounds 3 --seed 0".split())
    assert parse(command(given, parse([])).split()[1:]) == given
    assert (
        command(given, parse([]), only=None, rounds=1, seed=1, rate=None)
        == "cluster/faults --brief --lying-disks --proxy"
    )


@pytest.mark.parametrize(
    "words, problem",
    [
        ("--hold 5", "needs --producer"),
        ("--consumer x --brief", "--brief cannot be used with"),
        ("--example spool --producer x", "--producer cannot be used with"),
    ],
)
def test_options_of_rounds_and_of_applications_do_not_mix(words, problem, capsys):
    with pytest.raises(SystemExit):
        parse(words.split())
    assert problem in capsys.readouterr().err


def test_the_families_divide_all_classes():
    families = [classes_of([family]) for family in FAMILIES]
    assert sorted(name for names in families for name in names) == sorted(FAULTS) and all(families)
    assert {"isolate-leader", "kill-all"} < set(classes_of(["partition", "kill-all"]))


def delays_and_swaps(seed, pieces_of_others):
    async def draw():
        proxy = Proxy()
        await proxy.obey({"do": "seed", "seed": seed})
        await proxy.obey({"do": "rules", "cuts": [], "delays": {"n1>n2": (0, 5), "n2>n1": (0, 5)}, "swap": 0.5})
        for _ in range(pieces_of_others):
            proxy.rules.delay("n2>n1")
        return [(proxy.rules.delay("n1>n2"), proxy.rules.swaps("n1>n2")) for _ in range(20)]

    return asyncio.run(draw())


def test_delays_and_swaps_depend_on_the_seed_alone():
    assert delays_and_swaps("delay 1", 0) == delays_and_swaps("delay 1", 7)
    assert delays_and_swaps("delay 1", 0) != delays_and_swaps("delay 2", 0)


@pytest.mark.slow
def test_losses_at_a_power_cut_depend_on_its_seed_alone(node):
    """The number of earlier mounts of a disk must not matter."""
    reason = "not root" if os.geteuid() != 0 else why_no_fuse()
    if reason:
        pytest.skip(reason)
    storage = ForgetfulStorage(build_forgetful(default_root() / "faults-build"))

    def lost(seed):
        (storage.points[1] / f"file-{next(numbers)}").write_bytes(b"x" * (400 * 4096))
        return storage.cut_power([node], seed)

    numbers = itertools.count()
    try:
        storage.prepare(node.cluster)
        first, other, again = lost(3), lost(4), lost(3)
    finally:
        storage.close()
    assert first == again != other, (first, other, again)


class HoldingNode:
    """A node that reports given numbers of descriptors and bytes of memory."""

    number = 1

    def __init__(self, data):
        self.data = data
        self.holds = {"holdfast_open_descriptors": 16, "holdfast_resident_bytes": 30 << 20}

    def metric(self, name):
        return self.holds[name]


def test_leaks_are_reported(scratch):
    node = HoldingNode(scratch)
    held = Resources(SimpleNamespace(running=lambda: [node]))
    most = 16 + resources.CONNECTIONS
    node.holds["holdfast_open_descriptors"] = most
    assert held.leaks(0) == []
    node.holds["holdfast_open_descriptors"] = most + 1
    assert f"node 1: holdfast_open_descriptors is {most + 1}, at most {most}" in held.leaks(0)[0]
    # Each segment allows one more descriptor.
    (scratch / "1.log").touch()
    assert held.leaks(0) == []
    node.holds["holdfast_resident_bytes"] = resources.RESIDENT_BYTES + 1
    assert "holdfast_resident_bytes" in held.leaks(0)[0]
