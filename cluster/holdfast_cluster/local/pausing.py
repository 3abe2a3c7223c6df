"""Freezes nodes with SIGSTOP. The kernel keeps their connections open, as on a hung machine."""

from __future__ import annotations

import signal

from holdfast_cluster.nodes import Cluster, Node
from holdfast_cluster.waiting import wait_until


def active_nodes(cluster: Cluster) -> list[Node]:
    return [node for node in cluster.running() if not node.is_paused]


def pause_node(node: Node) -> None:
    node.signal(signal.SIGSTOP)
    wait_until(lambda: node.is_paused, 10, f"{node} to pause")


def resume_nodes(nodes: list[Node]) -> bool:
    """Returns whether any of them was paused."""
    paused = [node for node in nodes if node.is_paused]
    for node in paused:
        node.signal(signal.SIGCONT)
        print(f"resumed {node}")
    return bool(paused)
