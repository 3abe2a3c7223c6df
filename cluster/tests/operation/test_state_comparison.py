"""Nodes compare their states, and name the one that differs."""

import socket

import pytest

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.testing.api_client import Api
from holdfast_cluster.testing.clusters import leader_and_followers, metric
from holdfast_cluster.testing.commands import holdfast
from holdfast_cluster.testing.wrong_state import FREQUENT_SNAPSHOTS, make_state_differ
from holdfast_cluster.waiting import wait_until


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
