"""Draws rounds over time: latency and result of the writes, the faults, and the leaders with their terms."""

import io
from collections.abc import Container, Sequence

from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.lines import Line2D
from matplotlib.patches import Patch
from matplotlib.ticker import FuncFormatter, NullLocator

from holdfast_cluster.faults.checkers import ACKNOWLEDGED, LOST, UNANSWERED, Operation
from holdfast_cluster.faults.outcomes import CONTROL, Outcome
from holdfast_cluster.faults.properties import WORKLOADS

COLOURS = {
    CONTROL: "#e69f00",
    "records": "#0072b2",
    "transactions": "#7b4fb5",
    "queues": "#009e73",
    "rocketmq": "#56b4e9",
}
FAULT, FAILED, RED, LEADER = "#8a8f98", "#d62728", "#c1121f", "#34495e"
# Range of the latency axis in milliseconds, and the height at which writes without an answer are marked
LOWEST, HIGHEST, UNANSWERED_AT = 0.2, 100_000, 50_000

Leadership = tuple[int, int, float, float]


def leaderships(outcomes: Sequence[Outcome]) -> list[Leadership]:
    """(node, term, start, end) of each time in which a node took itself for the leader, by the nodes' logs."""
    found = []
    for stage in dict.fromkeys(outcome.stage for outcome in outcomes):
        rounds = [outcome for outcome in outcomes if outcome.stage == stage]
        changes = sorted(change for outcome in rounds for change in outcome.roles)
        elections = [(time, node, term) for time, node, role, term in changes if role == "leader"]
        for start, node, term in elections:
            end, role = next(
                ((time, role) for time, other, role, _ in changes if other == node and time > start),
                (rounds[-1].ended, "started"),
            )
            # A killed leader logs no end. Its time is over at the next election, or at its own restart.
            if role == "started":
                end = min([end, *(time for time, _, later in elections if later > term)])
            found.append((node, term, start, end))
    return found


def draw(rounds: Sequence[Outcome], leaders: list[Leadership], origin: float) -> bytes:
    """Returns a PNG of consecutive rounds. `leaders` is from `leaderships`; `origin` is the time of second 0."""
    figure = Figure(figsize=(12, 4.6), dpi=110)
    latency, roles = figure.subplots(2, sharex=True, height_ratios=(12, rounds[0].nodes))
    figure.subplots_adjust(left=0.075, right=0.99, top=0.93, bottom=0.21, hspace=0.06)
    limits = rounds[0].began - origin, rounds[-1].ended - origin
    roles.set_xlim(*limits)
    draw_faults(latency, roles, rounds, origin)
    draw_writes(latency, [one for outcome in rounds for one in outcome.operations], origin)
    draw_leaders(roles, leaders, origin, limits, range(1, rounds[0].nodes + 1))
    for axes in (latency, roles):
        axes.spines[["top", "right"]].set_visible(False)
        axes.tick_params(labelsize=9)
    figure.legend(handles=legend(rounds), loc="lower center", ncols=4, frameon=False, fontsize=9)
    picture = io.BytesIO()
    figure.savefig(picture, format="png")
    return picture.getvalue()


def draw_faults(latency: Axes, roles: Axes, rounds: Sequence[Outcome], origin: float) -> None:
    for outcome in rounds:
        for start, end in outcome.faults:
            for axes in (latency, roles):
                axes.axvspan(start - origin, end - origin, color=FAULT if outcome.good else FAILED, alpha=0.2, lw=0)
        middle = sum(outcome.faults[0] if outcome.faults else (outcome.began, outcome.ended)) / 2
        latency.text(
            middle - origin,
            1.02,
            outcome.fault + ("" if outcome.good else ": FAILED"),
            ha="center",
            transform=latency.get_xaxis_transform(),
            fontsize=9,
            color="black" if outcome.good else RED,
        )


def draw_writes(axes: Axes, operations: Sequence[Operation], origin: float) -> None:
    def points(result: str, workloads: Container[str]) -> tuple[list[float], list[float]]:
        chosen = [one for one in operations if one.result == result and one.workload in workloads]
        return (
            [one.sent - origin for one in chosen],
            [UNANSWERED_AT if one.latency is None else max(1000 * one.latency, LOWEST * 1.1) for one in chosen],
        )

    for workload, colour in COLOURS.items():
        axes.scatter(*points(ACKNOWLEDGED, [workload]), s=4, color=colour, linewidths=0, alpha=0.75)
        axes.scatter(*points(UNANSWERED, [workload]), s=30, color=colour, marker="|", linewidths=0.8)
    axes.scatter(*points(LOST, [CONTROL]), s=28, color=RED, marker="x", linewidths=1.1)
    axes.scatter(*points(LOST, COLOURS.keys() - {CONTROL}), s=70, color="black", marker="X", linewidths=0)
    axes.set(yscale="log", ylim=(LOWEST, HIGHEST), yticks=[1, 10, 100, 1000, 10_000, UNANSWERED_AT])
    names = {1000: "1 s", 10_000: "10 s", UNANSWERED_AT: "no ack"}
    axes.yaxis.set_major_formatter(FuncFormatter(lambda value, _: names.get(value, f"{value:g} ms")))
    axes.yaxis.set_minor_locator(NullLocator())
    axes.grid(axis="y", color="#e3e5e8", lw=0.6)
    axes.set_axisbelow(True)
    axes.set_ylabel("latency", labelpad=2)


def draw_leaders(
    axes: Axes, leaders: list[Leadership], origin: float, limits: tuple[float, float], nodes: range
) -> None:
    for node, term, start, end in leaders:
        start, end = max(start - origin, limits[0]), min(end - origin, limits[1])
        if start < end:
            axes.barh(node, end - start, left=start, height=0.8, color=LEADER, lw=0)
        if (share := (end - start) / (limits[1] - limits[0])) > 0.015:
            axes.text(
                (start + end) / 2,
                node,
                f"term {term}" if share > 0.05 else str(term),
                color="white",
                fontsize=8,
                ha="center",
                va="center_baseline",
            )
    axes.set(ylim=(nodes[-1] + 0.6, 0.4), yticks=nodes, yticklabels=[f"node {n}" for n in nodes], ylabel="leader")
    axes.set_xlabel("seconds since the start of the run", fontsize=9, labelpad=1)


def legend(rounds: Sequence[Outcome]) -> list[Line2D | Patch]:
    def mark(label: str, colour: str, marker: str) -> Line2D:
        return Line2D([], [], label=label, color=colour, marker=marker, ls="", markersize=6)

    has_lost = any(one.result == LOST and one.workload != CONTROL for outcome in rounds for one in outcome.operations)
    return [
        *(mark(WORKLOADS[name].title, colour, "o") for name, colour in COLOURS.items()),
        Patch(label="fault", color=FAULT, alpha=0.3, lw=0),
        mark("control: acknowledged, then lost", RED, "x"),
        *[mark("acks=all: acknowledged, then lost", "black", "X")] * has_lost,
    ]
