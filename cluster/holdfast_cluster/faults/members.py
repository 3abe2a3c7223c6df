"""Fault classes in which nodes leave and join."""

import shutil
import threading
import time
from collections.abc import Sequence

from holdfast_cluster.copies import copy_data, restart_and_meet, restore_data
from holdfast_cluster.faults.catalogue import fault
from holdfast_cluster.faults.cuts import both_ways, place
from holdfast_cluster.faults.links import Pair
from holdfast_cluster.faults.lost_entries import await_rejoining, start_intact_node_last
from holdfast_cluster.faults.placed import placed
from holdfast_cluster.faults.rounds import Round
from holdfast_cluster.waiting import wait_until


@fault(
    "lost-disk",
    "one node loses its data: it refuses to start, then gets the data again from the other nodes",
    needs={"join"},
)
def lost_disk(round_: Round) -> None:
    node = round_.pick(round_.cluster.nodes)
    round_.hits_only(node)
    node.kill()
    shutil.rmtree(node.data)
    round_.injected(f"data of node {node.number} deleted")
    placed(node).may_stop(f"{node.data} does not exist")
    node.start()
    wait_until(lambda: node.pid is None, 20, f"node {node.number} to refuse to start without its data")
    round_.await_failover()
    round_.cluster.reseed(node)
    round_.say(f"node {node.number} has rejoined, and copied its data from the other nodes")


@fault("old-copy", "one node is restored from an older copy, while the only other node with the newest records is down")
def old_copy(round_: Round) -> None:
    behind, restored, keeper = round_.random.sample(round_.cluster.nodes, 3)
    # With an image of the disk, only the peers can recognise the copy. They must have seen a later start.
    as_image = round_.random.random() < 0.5
    round_.injected(
        f"node {restored.number} restored from an older {'image' if as_image else 'copy'}, "
        f"node {behind.number} is missing records, node {keeper.number} is down"
    )
    copy = copy_data(restored)
    if as_image:
        restart_and_meet(restored, behind)
    behind.stop()
    round_.stage.records.wait_served(time.monotonic(), 30)
    restored.kill()
    keeper.kill()
    restore_data(restored, copy, as_image)
    start_intact_node_last(round_, keeper)
    await_rejoining(restored)


class Nuisance(threading.Thread):
    """Cuts links for a moment, up to CUTS times or until `stop`.

    `die_with_parent` must not be used in this thread: the kernel kills such processes when the thread ends.
    """

    CUTS = 12

    def __init__(self, round_: Round, pairs: Sequence[Pair]) -> None:
        super().__init__(daemon=True)
        self.round, self.pairs, self.count = round_, pairs, 0
        self.is_over = threading.Event()

    def run(self) -> None:
        while self.count < self.CUTS and not self.is_over.is_set():
            self.round.network.cut(*self.pairs)
            self.count += 1
            self.is_over.wait(self.round.random.uniform(0.05, 0.5))
            self.round.network.heal()
            self.is_over.wait(self.round.random.uniform(0.1, 0.5))

    def stop(self) -> None:
        self.is_over.set()
        self.join(10)


@fault(
    "members-under-cuts",
    "one node is removed, emptied and added again while links of another break and heal",
    needs={"cut", "join"},
)
def members_under_cuts(round_: Round) -> None:
    node, other = round_.random.sample(round_.cluster.nodes, 2)
    nuisance = Nuisance(round_, both_ways([place(other)], map(place, round_.others(other))))
    nuisance.start()
    try:
        round_.injected(f"node {node.number} leaves and joins, node {other.number} comes and goes")
        placed(node).leaves()
        round_.cluster.reseed(node)
    finally:
        nuisance.stop()
    round_.say(f"{nuisance.count} cuts meanwhile")
    round_.outcome.fired = round_.network.fired()


@fault("hand-over", "leadership is handed over by command", second=False)
def hand_over(round_: Round) -> None:
    heir = round_.pick(round_.followers())
    round_.hits_only()
    round_.injected(f"leadership to node {heir.number}")
    round_.cluster.change("transfer", "--to", heir.number)
    round_.await_failover()
