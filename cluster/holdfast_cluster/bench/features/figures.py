"""Turns the results of the features into ratios and growth, and orders them.

A result has `plain`, the name of its plain path, and a cell for each scale and place, such as "usual alone". A cell has
the totals of one operation: `units` of work, `processor_us`, `commits`, `bytes`, `elapsed_us` and `publisher_wait_us`.
A feature that waits for timers has no cells beside the publisher, and its commits are None. With --quick,
those of the large size are None, too.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

Cell = Mapping[str, Any]
Result = Mapping[str, Any]

# Prefix of the section's series in `Bench.raw`
SERIES = "feature "
USUAL, LARGE, ALONE, BESIDE = "usual", "large", "alone", "beside"
CELLS = [f"{scale} {place}" for place in (ALONE, BESIDE) for scale in (USUAL, LARGE)]
FACTOR = 10
COSTS = {"processor_us": "processor", "commits": "commits", "bytes": "bytes"}
# A path that writes nothing counts as if it wrote this much for each unit, so that a ratio to it exists.
LEAST_BYTES = 100
# A node sometimes saves a few blocks by itself, so an operation is compared with at least this many bytes.
STRAY_BYTES = 16_384
# Smaller growth is within the noise. A write awaits one commit or two, depending on whether it shares the
# publisher's sync. Bytes depend on how many requests happen to share a padded write.
NOTABLE_GROWTH = {"processor_us": 1.5, "commits": 2, "bytes": 2.5}
# Labels and keys of the figures that --beside compares
COMPARED = {
    "processor time for a unit, µs": "usual_us",
    "at ten times the size": "large_us",
    "awaited commits beside a publisher, at least 1": "usual_commits",
    f"bytes for a unit at ten times the size, at least {LEAST_BYTES}": "large_bytes",
}


def least(cost: str, units: int) -> float:
    """Smallest total that an operation is compared with. For time and commits, it is 1 µs and one commit."""
    return max(LEAST_BYTES * units, STRAY_BYTES) if cost == "bytes" else 1


def ratio(cost: str, cell: Cell, *others: Cell) -> float | None:
    """Cost of `cell`, divided by the most that one of `others` needs for as many units. None if it was not counted."""
    if cell[cost] is None:
        return None
    expected = [(other[cost] or 0) * cell["units"] / other["units"] for other in others]
    return cell[cost] / max(least(cost, cell["units"]), *expected)


def ratios_to_plain(cost: str, result: Result, plain: Result) -> list[float | None]:
    """The ratio for each of `CELLS`.

    A plain path can share its syncs with the publisher, so that little remains after the subtraction. So it counts with
    at least its cost alone.
    """
    return [
        ratio(cost, result[name], plain[name.replace(BESIDE, ALONE)], *[plain[name]] if name in plain else [])
        if name in result
        else None
        for name in CELLS
    ]


def growth(cost: str, result: Result) -> float | None:
    """Cost of a unit at the large size, divided by that at the usual size.

    Only commits also count beside the publisher, because they need no subtraction. One more commit is no growth: it
    depends on the moment at which a sync begins.
    """
    found = []
    for place in (ALONE, BESIDE) if cost == "commits" else (ALONE,):
        usual, large = result.get(f"{USUAL} {place}"), result.get(f"{LARGE} {place}")
        if usual and large and None not in (usual[cost], large[cost]):
            found.append(ratio(cost, large, {**usual, cost: usual[cost] + (cost == "commits")}) or 0)
    return max(found, default=None)


@dataclass(frozen=True)
class Line:
    name: str
    result: Result
    # Both by the keys of `COSTS`
    ratios: dict[str, list[float | None]]
    growths: dict[str, float | None]

    @property
    def worst(self) -> float:
        return max(value or 0 for values in self.ratios.values() for value in values)

    @property
    def outgrowing(self) -> list[str]:
        """Words for each cost that grows faster than the work."""
        grown = [cost for cost, value in self.growths.items() if value and value > NOTABLE_GROWTH[cost]]
        return [f"{COSTS[cost]} {number(self.growths[cost])} ×" for cost in grown]


def ranked(results: Mapping[str, Result]) -> list[Line]:
    """A line for each result, with the worst ratio first."""
    lines = [
        Line(
            name,
            result,
            {cost: ratios_to_plain(cost, result, results[result["plain"]]) for cost in COSTS},
            {cost: growth(cost, result) for cost in COSTS},
        )
        for name, result in results.items()
    ]
    return sorted(lines, key=lambda line: -line.worst)


def compared_values(result: Result) -> dict[str, float]:
    """The values of `COMPARED`."""
    usual, large = result[f"{USUAL} {ALONE}"], result[f"{LARGE} {ALONE}"]
    return {
        "usual_us": usual["processor_us"] / usual["units"],
        "large_us": large["processor_us"] / large["units"],
        "usual_commits": max(result.get(f"{USUAL} {BESIDE}", usual)["commits"] or 0, 1),
        "large_bytes": max(large["bytes"] / large["units"], LEAST_BYTES),
    }


def number(value: float | None) -> str:
    return "-" if value is None else "0" if value < 0.05 else f"{value:.1f}" if value < 9.95 else f"{value:.0f}"


def table(lines: list[Line]) -> list[tuple[str, ...]]:
    """The first two rows are the heading."""
    labels = [f"{label} ×" for label in COSTS.values()]
    rows = [
        ("feature", "size", "worst", *labels, "µs for", "growth", "publisher", ""),
        ("", "", "", *["alone | beside"] * len(COSTS), "a unit", "", "waits, ms", "plain path"),
    ]
    for line in lines:
        values, beside = compared_values(line.result), line.result.get(f"{LARGE} {BESIDE}")
        rows.append(
            (
                line.name,
                str(line.result["size"]),
                number(line.worst),
                *("{} {} | {} {}".format(*map(number, ratios)) for ratios in line.ratios.values()),
                f"{number(values['usual_us'])} {number(values['large_us'])}",
                number(line.growths["processor_us"]) + " !" * bool(line.outgrowing),
                number(beside["publisher_wait_us"] / 1e3 if beside else None),
                line.result["plain"],
            )
        )
    return rows
