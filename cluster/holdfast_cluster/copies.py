"""Copies the data of a node, and restores it later."""

from __future__ import annotations

import re
import shutil
import signal
from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path

from holdfast_cluster.nodes import Node
from holdfast_cluster.waiting import wait_until


def restart_and_meet(node: Node, other: Node) -> None:
    """Kills and starts the node. Waits until it is ready and connected to `other`."""

    def meetings() -> int:
        return len(re.findall(rf"peer connected.* peer={node.number}\b", other.log.read_text()))

    node.kill()
    before = meetings()
    node.start()
    wait_until(lambda: meetings() > before and node.ready(), 30, f"node {node.number} to meet node {other.number}")


@contextmanager
def paused(node: Node) -> Generator[None]:
    """Stops all threads of the process, so that its files do not change meanwhile."""

    def is_paused() -> bool:
        tasks = Path(f"/proc/{node.pid}/task").glob("*/stat")
        return all(task.read_text().rpartition(")")[2].split()[0] == "T" for task in tasks)

    node.signal(signal.SIGSTOP)
    try:
        wait_until(is_paused, 30, f"node {node.number} to pause")
        yield
    finally:
        node.signal(signal.SIGCONT)


def copy_data(node: Node) -> Path:
    """Copies the data directory while the process is paused. Returns the path of the copy."""
    with paused(node):
        return shutil.copytree(node.data, node.directory / "copy")


def restore_data(node: Node, copy: Path, as_image: bool) -> None:
    """Replaces the data of the stopped node by `copy`. With `as_image`, the state file keeps its creation time, as
    on a restored image of the disk."""
    if as_image:
        state = Path("group-0") / "term-and-vote"
        shutil.copyfile(copy / state, node.data / state)
        (node.data / state).replace(copy / state)
    shutil.rmtree(node.data)
    copy.rename(node.data)
