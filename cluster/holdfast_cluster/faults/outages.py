"""Fault classes that outlast the default timeouts of sessions. --brief does not shorten them."""

import signal
import time

from holdfast_cluster.faults.catalogue import fault
from holdfast_cluster.faults.crashes import new_leader
from holdfast_cluster.faults.cuts import both_ways, cut, fired, node_pairs, place
from holdfast_cluster.faults.disks import cut_power
from holdfast_cluster.faults.narrowing import narrow, required
from holdfast_cluster.faults.rounds import Round
from holdfast_cluster.faults.storage import ForgetfulStorage
from holdfast_cluster.faults.testbed import LIVENESS_SECONDS
from holdfast_cluster.nodes import Node

OUTAGE_SECONDS = 60


def hold_outage(round_: Round) -> None:
    time.sleep(max(required(round_.injected_at) + OUTAGE_SECONDS - time.monotonic(), 0))


def serve_through_outage(round_: Round) -> None:
    """The other nodes must serve soon after the start of the outage, and still at its end."""
    round_.await_failover()
    round_.await_other_clients()
    hold_outage(round_)
    round_.stage.records.wait_served(time.monotonic(), LIVENESS_SECONDS)


def isolate(round_: Round, node: Node, role: str) -> None:
    round_.hits_only(node)
    cut(
        round_,
        f"{node}, {role}, cut off from its peers for {OUTAGE_SECONDS} s",
        both_ways([place(node)], map(place, round_.others(node))),
    )
    serve_through_outage(round_)
    fired(round_)


@fault("long-cut-leader", f"the leader is cut off from the other nodes for {OUTAGE_SECONDS} s", needs={"cut"})
def long_cut_leader(round_: Round) -> None:
    isolate(round_, round_.leader(), "the leader")


@fault("long-cut-follower", f"a follower is cut off from the other nodes for {OUTAGE_SECONDS} s", needs={"cut"})
def long_cut_follower(round_: Round) -> None:
    isolate(round_, round_.pick(round_.followers()), "a follower")


@fault("long-cut-all", f"no node reaches another for {OUTAGE_SECONDS} s", needs={"cut"})
def long_cut_all(round_: Round) -> None:
    cut(round_, f"all links between nodes cut for {OUTAGE_SECONDS} s", node_pairs(round_))
    hold_outage(round_)
    fired(round_)


@fault(
    "disk-hang",
    f"the disk of the leader never responds again; its machine is reset after {OUTAGE_SECONDS} s",
    stage="forgetful",
    needs={"fuse"},
)
def disk_hang(round_: Round) -> None:
    leader, storage = round_.leader(), narrow(round_.stage.storage, ForgetfulStorage)
    round_.injected(f"disk of {leader}, the leader, hangs")
    storage.stall(leader, True)
    round_.say(f"{new_leader(round_, leader)} is the leader")
    serve_through_outage(round_)
    # A process cannot exit while it waits for this file system. After SIGKILL, it no longer sees the answers.
    leader.signal(signal.SIGKILL)
    storage.stall(leader, False)
    cut_power(round_, [leader], round_.seed)
