"""Nodes compare their states, and name the one that differs."""

import re
import socket

import pytest

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.testing.api_client import Api
from holdfast_cluster.testing.backups import SEGMENTS, SMALL, read, write
from holdfast_cluster.testing.clusters import leader_and_followers, metric
from holdfast_cluster.testing.commands import command, holdfast
from holdfast_cluster.testing.wrong_state import FILLER, FREQUENT_SNAPSHOTS, make_state_differ
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import create_topic


def alarms(node):
    return [one for one in Api(node)("/overview")["alarms"] if one["code"] == "states-differ"]


def has_agreed(node):
    return 0 <= metric(node, "holdfast_state_agreement_age_seconds") < 10


@pytest.mark.slow(seconds=15)
def test_a_node_with_another_state_is_named_until_it_is_replaced(new_cluster, scratch):
    cluster = new_cluster(serve_options=FREQUENT_SNAPSHOTS)
    wait_until(lambda: all(map(has_agreed, cluster.nodes)), 30, "a comparison")
    assert not alarms(cluster.wait_ready())

    odd = leader_and_followers(cluster)[1]
    make_state_differ(cluster, odd)
    for node in cluster.nodes:
        wait_until(lambda: f"Node {odd.number} has a different state" in node.log.read_text(), 30, f"the log of {node}")
    wait_until(lambda: [(one["node"], one["level"]) for one in alarms(odd)] == [(odd.number, "red")], 60, "the alarm")
    assert not has_agreed(odd)

    with pytest.raises(ClusterError, match="different state from the majority"):
        cluster.change("transfer", "--to", odd.number)
    wait_until(lambda: "closing the client ports" in odd.log.read_text(), 30, "closed ports")
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection((odd.host, odd.rocketmq_port))
    holdfast(cluster, "backup", "--to", scratch / "backup", "--admin", f"{odd.admin},{cluster.leader().admin}")
    assert "backup started" not in odd.log.read_text()
    # After a restart beside only one other node, no majority could tell which state is right.
    healthy, third = (node for node in cluster.nodes if node is not odd)
    cluster.kill_all()
    odd.start()
    healthy.start()
    wait_until(lambda: healthy.ready() and cluster.leader() is healthy, 60, "a leader with the right state")
    assert b"its state differs" in odd.get("/health/ready")[1]
    odd.stop()
    assert "state differed" in holdfast(cluster, "recover", "--data", odd.data, "--salvage", "--to", scratch / "new")
    odd.start()
    third.start()

    cluster.reseed(odd)
    wait_until(lambda: has_agreed(odd) and not alarms(healthy), 30, "equal states")


@pytest.mark.slow(seconds=40)
@pytest.mark.parametrize("way_out", ["start", "recover"])
def test_a_diverged_state_is_not_served_even_if_no_other_is_left(new_cluster, way_out):
    cluster = new_cluster(serve_options=(*SMALL["serve_options"], *FREQUENT_SNAPSHOTS))
    odd = leader_and_followers(cluster)[1]
    make_state_differ(cluster, odd)
    wait_until(lambda: f"Node {odd.number} has a different state" in odd.log.read_text(), 60, "the verdict")
    leader = cluster.wait_ready(nodes=[node for node in cluster.nodes if node is not odd])
    behind = next(node for node in cluster.nodes if node not in (odd, leader))
    missed = behind.status()["last"]
    behind.stop()

    def has_deleted_missed_entries():
        command(cluster, "topic", "create", "ballast")
        holdfast(cluster, "produce", "ballast", "--bootstrap", cluster.bootstrap, given=("x" * 100_000 + "\n") * 50)
        command(cluster, "topic", "delete", "ballast", "--yes")
        return odd.status()["first"] > missed + 1

    command(cluster, "topic", "delete", FILLER, "--yes")
    wait_until(has_deleted_missed_entries, 120, "a log that the stopped node cannot follow")
    create_topic([leader.kafka_port], "t", 1)
    values = write(cluster, 5)
    leader.kill()
    behind.start()

    wait_until(lambda: odd.status()["role"] == "leader", 60, "the election of the only complete log")
    # The overview has this alarm only while a leader is known, and the first term may be short.
    wait_until(lambda: "run 'holdfast recover' on node" in str(alarms(odd)), 60, "the advice")
    long_lag = re.compile(r"is ((1[2-9]|[2-5]\d) s|\d+ min.*?) behind")
    wait_until(lambda: long_lag.search(str(Api(odd)("/overview"))), 60, "a long outage")
    assert "commits-stalled" not in str(Api(odd)("/overview")), "the disks are not to blame"
    assert not odd.ready() and not behind.ready()

    if way_out == "start":
        leader.start()
        cluster.wait_ready(nodes=[leader, behind])
    else:
        behind.stop()
        odd.stop()
        holdfast(cluster, "recover", "--data", odd.data, "--admin", cluster.admin, *SEGMENTS, "--accept-loss")
        odd.start()
        cluster.wait_ready(nodes=[odd])
    assert read(cluster) == values
