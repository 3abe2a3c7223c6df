"""Draws the samples of a long run, with the limits that the rule gives them."""

from collections.abc import Container, Iterable, Sequence
from pathlib import Path

from matplotlib.axes import Axes
from matplotlib.figure import Figure

from holdfast_cluster.faults.soak.levels import CHECKER, COMPARISONS, CURVES, OUTAGE, Sample
from holdfast_cluster.faults.timeline import FAULT, LEADER, RED

COLOURS = {"node 1": "#0072b2", "node 2": "#e69f00", "node 3": "#009e73", CHECKER: LEADER}


def span(samples: Sequence[Sample], parts: Container[int]) -> list[float]:
    """MiB that had passed at the start and the end of these parts; empty if the run has not reached them."""
    passed = [one.passed for one in samples if one.part in parts]
    return passed[:1] + passed[-1:]


def plot(axes: Axes, samples: Sequence[Sample], processes: Iterable[str], field: str) -> None:
    """A line has a gap while its process is down."""
    passed = {one.seconds: one.passed for one in samples}
    for process in processes:
        values = {one.seconds: getattr(one, field) for one in samples if one.process == process}
        axes.plot(
            list(passed.values()),
            [values.get(at, float("nan")) for at in passed],
            color=COLOURS[process],
            lw=1,
            label=process,
        )


def draw(samples: Sequence[Sample], restarts: Sequence[tuple[float, float]], title: str, path: Path) -> None:
    figure = Figure(figsize=(12, 12), dpi=110, layout="constrained")
    panels = figure.subplots(len(CURVES) + 1, sharex=True, height_ratios=(3, 3, 3, 2, 2, 2))
    for axes, curve in zip(panels, CURVES):
        plot(axes, samples, sorted({one.process for one in curve.samples(samples)}), curve.field)
        for comparison, colour in zip(COMPARISONS, (RED, "#7b4fb5", "black")):
            if levels := comparison.levels(curve, samples):
                axes.hlines(
                    levels[-1],
                    *span(samples, comparison.later),
                    color=colour,
                    ls="--",
                    lw=1.2,
                    label=f"limit {comparison.when}",
                )
        axes.axhline(curve.ceiling, color=RED, ls=":", lw=1.2, label="ceiling", zorder=1)
        highest = max(getattr(one, curve.field) for one in curve.samples(samples))
        axes.set_title(curve.title, loc="left", fontsize=10)
        axes.set(ylim=(0, 1.2 * (highest + curve.slack)))
    panels[-1].plot(*zip(*restarts), "o-", color=LEADER, lw=1)
    panels[-1].set_title("restart time (s)", loc="left", fontsize=10)
    panels[-1].set(xlabel="acknowledged messages (MiB)", ylim=(0, None), xlim=(0, None))
    for axes in panels:
        if outage := span(samples, OUTAGE):
            axes.axvspan(*outage, color=FAULT, alpha=0.2, lw=0, label="a follower is down")
        axes.spines[["top", "right"]].set_visible(False)
        axes.grid(axis="y", color="#e3e5e8", lw=0.6)
    figure.suptitle(title)
    figure.legend(*panels[0].get_legend_handles_labels(), loc="outside lower center", ncols=4, frameon=False)
    figure.savefig(path)
