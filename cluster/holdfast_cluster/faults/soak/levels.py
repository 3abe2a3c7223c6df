"""The rule by which a curve levels off. A run has eight parts, and a follower is down in the parts 3 to 6."""

from __future__ import annotations

from collections.abc import Container, Sequence
from typing import NamedTuple

from holdfast_cluster.faults.report import Row

PARTS, OUTAGE = range(1, 9), range(3, 7)
# Name of the process that has the clients and this checker
CHECKER = "checker"
# A level is this quantile of the samples. It follows the peaks of a sawtooth, and ignores a short spike.
QUANTILE = 0.9
# Factor by which a level may rise, in addition to the slack of its curve
TOLERANCE = 1.1
# Slack of the restart time, in seconds
RESTART_SLACK = 2


class Sample(NamedTuple):
    """One running process at one time. Sizes are in MiB; the checker has no disk.

    passed: size of all messages that were acknowledged until then
    """

    seconds: float
    part: int
    process: str
    disk: float
    memory: float
    descriptors: int
    passed: float
    snapshot: float = 0


class Comparison(NamedTuple):
    """The level of the parts `later` is compared with that of the parts `earlier`."""

    when: str
    earlier: tuple
    later: tuple
    has_follower: bool = False

    def levels(self, curve: Curve, samples: Sequence[Sample]) -> tuple[float, float, float] | None:
        """The earlier level, the later one, and the limit of the later one. None if the run has ended before."""
        stayed = {one.process for one in samples if one.part in OUTAGE}
        samples = [one for one in samples if self.has_follower or one.process in stayed]
        earlier, later = curve.level(samples, self.earlier), curve.level(samples, self.later)
        return None if earlier is None or later is None else (earlier, later, earlier * TOLERANCE + curve.slack)


class Curve(NamedTuple):
    """`field` is that of `Sample`. No sample may be above `ceiling`: a full disk is level, too."""

    title: str
    field: str
    slack: float
    ceiling: float
    is_checker: bool = False

    def samples(self, samples: Sequence[Sample]) -> list[Sample]:
        return [one for one in samples if (one.process == CHECKER) == self.is_checker]

    def level(self, samples: Sequence[Sample], parts: Container[int]) -> float | None:
        """Level of the highest process, because an election moves the load to another node. None without samples."""
        values = {}
        for one in self.samples(samples):
            if one.part in parts:
                values.setdefault(one.process, []).append(getattr(one, self.field))
        return max((sorted(its)[int(QUANTILE * (len(its) - 1))] for its in values.values()), default=None)


# Part 1 is for warming up. The follower returns as a new process, and keeps the memory that it needs to catch up.
COMPARISONS = (
    Comparison("during the outage", (3, 4), (5, 6)),
    Comparison("over the run", (2,), (8,)),
    Comparison("after the return", (7,), (8,), has_follower=True),
)
# The ceiling of the disk is the space above `min-free-bytes`.
CURVES = (
    Curve("disk (MiB)", "disk", 16, 212),
    Curve("memory (MiB)", "memory", 24, 256),
    Curve("descriptors", "descriptors", 16, 256),
    Curve("snapshot (MiB)", "snapshot", 0.5, 8),
    Curve("checker's memory (MiB)", "memory", 32, 256, True),
)


def judge_restarts(restarts: Sequence[tuple[float, float]]) -> list[str]:
    """Returns objections. `restarts` has (MiB passed, seconds); the last time is compared with the earlier ones."""
    if len(restarts) < 2:
        return []
    *earlier, last = (seconds for _, seconds in restarts)
    limit = max(earlier) * TOLERANCE + RESTART_SLACK
    return [f"The last restart took {last:.1f} s; the limit is {limit:.1f} s."] * (last > limit)


def judge(samples: Sequence[Sample]) -> tuple[list[Row], list[str]]:
    """Returns the rows of a table, and objections. Parts without samples are not judged."""
    rows: list[Row] = [("curve", "when", "earlier", "later", "limit", "")]
    objections = []
    for curve in CURVES:
        found = [(one.when, *levels) for one in COMPARISONS if (levels := one.levels(curve, samples))]
        peak = max((getattr(one, curve.field) for one in curve.samples(samples)), default=0)
        for when, earlier, later, limit in [*found, ("at its peak", None, peak, curve.ceiling)]:
            figures = ("-" if value is None else f"{value:.1f}" for value in (earlier, later, limit))
            rows.append((curve.title, when, *figures, "FAILED" * (later > limit)))
            if later > limit:
                objections.append(f"The curve '{curve.title}' reaches {later:.1f} {when}; the limit is {limit:.1f}.")
    return rows, objections
