"""Processor time by thread. The busiest thread limits a node on a machine with many cores."""

from collections import Counter
from collections.abc import Generator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from holdfast_cluster.bench.context import Bench
from holdfast_cluster.nodes import Node

# Name for the first thread of a process, which runs a node's event loop
LOOP = "loop"


def thread_nanoseconds(pid: int | None) -> Counter[str]:
    """Processor time so far by the name of the thread. The threads of a pool share a name, and count together.

    /proc/PID/stat counts in steps of 10 ms, which is often too coarse.
    """
    used = Counter()
    for task in Path(f"/proc/{pid}/task").iterdir():
        with suppress(FileNotFoundError, ProcessLookupError):  # The thread has just exited.
            name = LOOP if task.name == str(pid) else (task / "comm").read_text().strip()
            used[name] += int((task / "schedstat").read_text().split()[0])
    return used


@contextmanager
def timed_threads(nodes: Sequence[Node]) -> Generator[list[Counter[str]]]:
    """Yields a list. After the block, it has the nanoseconds that the threads of each node have used in it."""
    before, used = [thread_nanoseconds(node.pid) for node in nodes], []
    yield used
    used += (thread_nanoseconds(node.pid) - earlier for node, earlier in zip(nodes, before))


def divided(used: Mapping[str, int], divisor: float) -> dict[str, float]:
    """Nanoseconds by thread for each of `divisor` units, the busiest thread first. For bytes, that is s/GB."""
    return {name: round(nanoseconds / divisor, 3) for name, nanoseconds in Counter(used).most_common()}


def report_by_thread(bench: Bench, costs: Mapping[str, float], unit: str) -> None:
    """Adds a row for each thread of the leader that has at least 1 % of its processor time."""
    total = sum(costs.values())
    for name, cost in costs.items():
        if cost >= total / 100:
            bench.row(f"    the leader's thread {name}", f"{cost:.2f} {unit}, {cost / total:.0%}")
