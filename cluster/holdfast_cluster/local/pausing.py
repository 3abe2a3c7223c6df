"""Freezes nodes with SIGSTOP. The kernel keeps their connections open, as on a hung machine."""

from __future__ import annotations

import signal
from pathlib import Path

from holdfast_cluster.nodes import Cluster, Node
from holdfast_cluster.waiting import wait_until


def is_paused(node: Node) -> bool:
    try:
        return "\nState:\tT" in Path(f"/proc/{node.pid}/status").read_text()
    except (FileNotFoundError, ProcessLookupError):
        return False


def active_nodes(cluster: Cluster) -> list[Node]:
    return [node for node in cluster.running() if not is_paused(node)]


def pause_node(node: Node) -> None:
    node.signal(signal.SIGSTOP)
    wait_until(lambda: is_paused(node), 10, f"{node} to pause")


def resume_nodes(nodes: list[Node]) -> bool:
    """Returns whether any of them was paused."""
    paused = list(filter(is_paused, nodes))
    for node in paused:
        node.signal(signal.SIGCONT)
        print(f"resumed {node}")
    return bool(paused)
