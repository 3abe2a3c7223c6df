"""Fault classes for five nodes, of which any two may fail."""

import signal

from holdfast_cluster.faults.catalogue import fault
from holdfast_cluster.faults.cuts import both_ways, cut, fired, place
from holdfast_cluster.faults.rounds import Round
from holdfast_cluster.faults.storms import storm
from holdfast_cluster.nodes import Node


def leader_and_follower(round_: Round) -> tuple[Node, Node]:
    """Picks the two nodes that the fault hits."""
    pair = round_.leader(), round_.pick(round_.followers())
    round_.hits_only(*pair)
    return pair


@fault("five-kill-two", "kill -9 of the leader and a follower of five nodes; the other three continue", stage="five")
def five_kill_two(round_: Round) -> None:
    leader, follower = leader_and_follower(round_)
    round_.injected(f"kill -9 of node {leader.number}, the leader, and of node {follower.number}")
    for node in (leader, follower):
        node.signal(signal.SIGKILL)
    for node in (leader, follower):
        node.wait_gone(10)
    round_.await_failover()
    round_.hold(0, 2)


@fault(
    "five-split",
    "the leader and a follower of five nodes are cut off together; the other three continue",
    stage="five",
    needs={"cut"},
    control_loses=True,
)
def five_split(round_: Round) -> None:
    leader, follower = leader_and_follower(round_)
    cut(
        round_,
        f"node {leader.number}, the leader, and node {follower.number} cut off together",
        both_ways([place(leader), place(follower)], [place(node) for node in round_.others(leader, follower)]),
    )
    round_.await_failover()
    round_.hold(0.5, 3)
    fired(round_)


@fault(
    "five-storm",
    "random cuts, kills and pauses of five nodes on top of each other for 10 s",
    stage="five",
    needs={"cut"},
)
def five_storm(round_: Round) -> None:
    storm(round_, 10, 0.8)
