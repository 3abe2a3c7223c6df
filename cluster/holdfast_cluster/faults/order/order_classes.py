"""The classes of cluster/dev/measure order. Each breaks the node that the clients use, unless it says otherwise."""

from __future__ import annotations

import signal
import time
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, NamedTuple

from holdfast_cluster.nodes import Node

if TYPE_CHECKING:
    from holdfast_cluster.faults.order.order_run import OrderRun


# Longest time for a planned stop, in seconds
STOP_SECONDS = 120


class OrderClass(NamedTuple):
    """`inject` gets the `OrderRun`. It returns after the fault, which the run then heals."""

    words: str
    inject: Callable[[OrderRun], None]
    starts_at_leader: bool
    allows_errors: bool = True


def kill(run: OrderRun, node: Node | None = None) -> None:
    (node or run.used).kill()
    time.sleep(run.seconds)


def freeze(run: OrderRun) -> None:
    run.used.signal(signal.SIGSTOP)
    time.sleep(run.seconds)


def cut(run: OrderRun, clients: Sequence[str] = ()) -> None:
    run.cut([run.used_place], [*run.other_places, *clients])
    time.sleep(run.seconds)


def restart_each(run: OrderRun) -> None:
    for node in (run.used, *run.others):
        # `stop` repeats the signal, so the node would not drain.
        node.signal(signal.SIGTERM)
        node.wait_gone(STOP_SECONDS)
        node.start()
        run.cluster.wait_ready(60)


FAULTS = {
    "kill": ("is killed", kill),
    "freeze": ("is frozen", freeze),
    "cut": ("is cut off from its peers", cut),
    "silence": ("is cut off from peers and clients", lambda run: cut(run, run.CLIENT_PLACES)),
}
CLASSES = {
    **{
        f"{name}-{role}": OrderClass(f"the clients' node, {article} {role}, {words}", inject, role == "leader")
        for name, (words, inject) in FAULTS.items()
        for article, role in (("the", "leader"), ("a", "follower"))
    },
    "kill-other": OrderClass(
        "the leader is killed, and the clients use a follower", lambda run: kill(run, run.leader), False
    ),
    "rolling-restart": OrderClass("each node is stopped with SIGTERM, and started again", restart_each, False, False),
}
