"""Live data, write amplification and refusals of a long run, from the nodes' metrics."""

from collections.abc import Hashable, Sequence
from statistics import fmean
from typing import NamedTuple

from holdfast_cluster.faults.placed import metric_sums
from holdfast_cluster.faults.report import Row
from holdfast_cluster.faults.soak.levels import PARTS
from holdfast_cluster.nodes import Node


class Reading(NamedTuple):
    """The cluster at one time. Sizes are in bytes. `proposed`, `moved` and `refusals` count since the last reading."""

    part: int
    are_all_up: bool
    live: float
    proposed: float
    moved: float
    refusals: int


class SpaceMeter:
    def __init__(self) -> None:
        self.readings, self.counters = [], {}

    def growth(self, key: Hashable, value: float) -> float:
        earlier, self.counters[key] = self.counters.get(key, 0), value
        return value - earlier

    def read(self, nodes: Sequence[Node], part: int, are_all_up: bool, refusals: int) -> None:
        """`refusals` is the clients' total. A leader that blocks all writes counts as one more."""
        pages = {node.pid: page for node in nodes if (page := metric_sums(node))}
        # Only the leader reports the topics.
        if not any("topic_bytes" in page for page in pages.values()):
            return
        proposed, moved = (
            sum(self.growth((pid, name), page[name]) for pid, page in pages.items())
            for name in ("proposed_bytes_total", "moved_bytes_total")
        )
        refusals = int(self.growth("refusals", refusals)) + any(page["intake_stopped"] for page in pages.values())
        live = max(page.get("topic_bytes", 0) for page in pages.values())
        self.readings.append(Reading(part, are_all_up, live, proposed, moved, refusals))


def judge_space(readings: Sequence[Reading], usable_bytes: float) -> tuple[list[Row], list[str]]:
    """Returns the rows of a table, and objections. `usable_bytes` is the space above `min-free-bytes`."""
    rows = [("part", "live data", "write amplification", "refusals")]
    for name, parts in [*((str(part), [part]) for part in PARTS), (f"2 to {PARTS[-1]}", PARTS[1:])]:
        if some := [one for one in readings if one.part in parts]:
            proposed, moved = sum(one.proposed for one in some), sum(one.moved for one in some)
            rows.append(
                (
                    name,
                    f"{100 * fmean(one.live for one in some) / usable_bytes:.0f} %",
                    f"{proposed / max(proposed - moved, 1):.2f}",
                    str(sum(one.refusals for one in some)),
                )
            )
    refused = [one for one in readings if one.refusals and one.are_all_up]
    return rows, [
        f"Producers were refused with all nodes up, first in part {one.part} with "
        f"{100 * one.live / usable_bytes:.0f} % live data."
        for one in refused[:1]
    ]
