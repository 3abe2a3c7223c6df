"""cluster/cut and cluster/heal, as a user who is not root."""

import json
import re
import signal

import pytest

from holdfast_cluster.browser import address, chromium, new_tab
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.history import read_all
from holdfast_cluster.link_cuts import directions, set_cuts
from holdfast_cluster.testing.checkouts import temporary_checkout
from holdfast_cluster.testing.clusters import fail_if_crashed, kafka_ports, metric
from holdfast_cluster.testing.commands import run
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import NO_ERROR, RETRIABLE, Connection, batch, create_topic, produce_to_leader

SECONDS = 60
pytestmark = [pytest.mark.slow(seconds=60), pytest.mark.xdist_group("cuts")]


@pytest.fixture(scope="module")
def started():
    with temporary_checkout() as checkout:
        checkout.shell("cluster/up")
        create_topic(kafka_ports(checkout.cluster), "cuts", 1)
        yield checkout


@pytest.fixture
def local(started):
    started.shell("cluster/up")
    yield started
    fail_if_crashed(started.cluster)


def overview(node):
    return json.loads(node.get("/api/v1/overview")[1])


def broken_links(node):
    return [alarm["text"] for alarm in overview(node)["alarms"] if alarm["code"] == "link-broken"]


def is_acknowledged(node, value):
    """Whether `node` acknowledges a record with acks=all."""
    with Connection(node.kafka_port, seconds=SECONDS) as connection:
        error, _ = connection.produce("cuts", 0, batch([value]), timeout_ms=1500)
    assert error in (NO_ERROR, *RETRIABLE)
    return error == NO_ERROR


@pytest.mark.parametrize(
    "words, minority, links",
    [
        ("leader", "L", []),
        ("{A}", "A", []),
        ("{L} {A}", "", ["between nodes {L} and {A}"]),
        ("{A} {B}", "", ["between nodes {A} and {B}"]),
        ("leader --one-way", "L", []),
        ("{A} --one-way", "A", []),
        ("leader {A} --one-way", "", ["from node {L} to node {A}"]),
        ("{A} leader --one-way", "", ["from node {A} to node {L}"]),
    ],
)
def test_the_majority_goes_on_and_the_minority_acknowledges_nothing(local, words, minority, links):
    """L leads before the cut, and A and B follow. The majority cannot learn which peers a cut-off node reaches."""
    cluster = local.cluster
    leader = cluster.wait_ready(SECONDS)
    nodes = dict(zip("LAB", [leader, *(node for node in cluster.nodes if node is not leader)]))
    numbers = {name: node.number for name, node in nodes.items()}
    local.shell("cluster/cut " + words.format(**numbers))
    for name in minority:
        assert not is_acknowledged(nodes[name], b"minority")
    majority = [node.kafka_port for name, node in nodes.items() if name not in minority]
    assert produce_to_leader(majority, "cuts", 0, batch([words.encode()]), SECONDS)[0] == NO_ERROR
    for name in minority:
        assert not is_acknowledged(nodes[name], b"minority")
    expected = {
        re.sub(r"(\d) and (\d)", lambda ends: " and ".join(sorted(ends.groups())), link.format(**numbers))
        for link in links
    }
    status = local.shell("cluster/status", code=1)
    verdict, table, _ = status.split("\n\n")
    assert re.fullmatch(r"(yellow|red): .*", verdict)
    assert [line.split()[0] for line in table.splitlines()] == ["NODE", "1", "2", "3"]
    assert set(re.findall(r"ALARM: The link (.*) is broken", status)) == expected
    assert re.findall(r"ALARM: Node (.) is cut off", status) == [str(numbers[name]) for name in minority]
    assert "healed" in local.shell("cluster/heal")
    wait_until(lambda: len({str(node.digest()) for node in cluster.nodes}) == 1, SECONDS, "equal logs and states")
    values = [value for _, _, value in read_all(cluster.bootstrap, "cuts", 1)[0]]
    assert words.encode() in values
    wait_until(lambda: overview(leader)["health"] == "green", SECONDS, "no alarm")


def test_the_web_ui_names_a_cut_link_and_does_not_call_a_node_down(local):
    one, two, three = local.cluster.nodes
    local.shell("cluster/cut 1 2")
    for node in (one, two, three):
        wait_until(
            lambda node=node: (
                [alarm["text"] for alarm in overview(node)["alarms"]] == ["The link between nodes 1 and 2 is broken."]
            ),
            SECONDS,
            f"one alarm at {node}",
        )
    assert [metric(node, "holdfast_unreachable_peers") for node in (one, two, three)] == [1, 1, 0]
    with chromium() as browser:
        tab = new_tab(browser)
        tab.goto(address(one))
        tab.locator(".verdict.warning", has_text="The link between nodes 1 and 2 is broken.").wait_for()
        tab.locator("tr", has_text="Node 2").filter(has_text="Cannot reach node 1").wait_for()


def test_commands_prefer_the_leaders_answer_to_that_of_a_node_that_is_cut_off(local):
    cluster = local.cluster
    alone = cluster.wait_ready(SECONDS)
    local.shell("cluster/cut leader")
    others = [node for node in cluster.nodes if node is not alone]
    wait_until(lambda: overview(alone)["leader"] is None and cluster.wait_ready(SECONDS, others), SECONDS, "a leader")
    code, out, _ = run("alarm", "list", "--admin", alone.admin)
    assert code == 1 and out.startswith(f"red: Node {alone.number} has no leader") and "recover" not in out
    addresses = ",".join(node.admin for node in (alone, *others))
    code, out, _ = run("alarm", "list", "--admin", addresses)
    assert code == 0 and out.startswith("yellow")
    code, out, _ = run("status", "--admin", addresses)
    header, *rows = out.splitlines()
    assert code == 0 and "red:" not in out and rows[alone.number - 1][header.index("LAG") :].startswith("- ")


def test_cuts_add_up_and_outlast_a_restart(local):
    assert "no link to itself" in local.shell("cluster/cut 2 2", code=1)
    assert "there is no node 7" in local.shell("cluster/cut 7", code=1)
    assert "no link is cut" in local.shell("cluster/heal")
    local.shell("cluster/cut 1 2; cluster/cut 3 2; cluster/kill 2")
    assert "stay cut" in local.shell("cluster/start 2")
    two = local.cluster.node(2)
    assert [(link["reachable"], link["cut"]) for link in wait_until(two.status, SECONDS, "node 2")["links"]] == [
        (False, True)
    ] * 2
    assert "healed" in local.shell("cluster/up") and two.ready()


def test_idle_followers_reach_each_other_but_not_a_stopped_node(local):
    cluster = local.cluster
    leader = cluster.wait_ready(SECONDS)
    first, second = (node for node in cluster.nodes if node is not leader)

    def reaches_second():
        return next(link["reachable"] for link in first.status()["links"] if link["node"] == second.number)

    second.signal(signal.SIGSTOP)
    try:
        wait_until(lambda: not reaches_second(), SECONDS, "the stopped node to become unreachable")
        assert broken_links(first) == []
    finally:
        second.signal(signal.SIGCONT)
    wait_until(reaches_second, SECONDS, "a keepalive frame")


@pytest.mark.long
def test_a_paused_leader_is_replaced_and_the_other_commands_know_of_it(local):
    old = local.cluster.wait_ready(SECONDS).number
    assert re.search(rf"node (?!{old})\d is the leader", local.shell("cluster/pause leader"))
    assert re.search(rf"^{old} +paused +no ", local.shell("cluster/status", code=1), re.MULTILINE)
    assert "cluster/resume" in local.shell(f"cluster/reseed {old}", code=1)
    assert "no node is paused" in local.shell("cluster/resume; cluster/resume")
    for command in (f"cluster/start {old}", "cluster/up", "cluster/down; cluster/up"):
        assert f"resumed node {old}" in local.shell(f"cluster/pause {old}; {command}")


def test_a_node_without_the_setting_cannot_be_cut(cluster, monkeypatch):
    monkeypatch.setattr(
        "holdfast_cluster.link_cuts.wait_until", lambda condition, _, what: wait_until(condition, 1, what)
    )
    with pytest.raises(ClusterError, match="without the setting unsafe-cut-file"):
        set_cuts(cluster, directions(cluster.node(1), cluster.nodes))
    assert not any(link["cut"] for node in cluster.nodes for link in node.status()["links"])
    code, out, _ = run("status", "--admin", cluster.admin)
    assert code == 0 and "PEERS" in out
