"""Draws latency against offered load as SVG: two panels with logarithmic axes, and a legend."""

import io
import math
import re
import textwrap
from collections.abc import Sequence
from typing import NamedTuple

SYNC_WORDS = {True: "syncs", False: "does not sync", None: "does not sync by default"}
OUR_COLOURS = ("#0b4f9e", "#3fa3e0", "#6a51c4")
OTHER_COLOURS = ("#d55e00", "#777777", "#009e73", "#cc79a7", "#b8920a", "#000000")


class Curve(NamedTuple):
    title: str
    syncs: bool | None
    # Median and 99th percentile in ms, by messages per second
    points: dict
    is_ours: bool


def chart(curves, rates, conditions):
    """The figure. Both panels have the same scale."""
    # cluster/bench has matplotlib only with --against, but always imports this module.
    from matplotlib.figure import Figure

    figure = Figure(figsize=(9, 5.5), layout="constrained")
    figure.suptitle(
        "Time from the planned send to the acknowledgement\n"
        "Lower is better. A line ends at the last rate with which the broker kept up."
    )
    above, below = figure.subfigures(2, height_ratios=(3, 1.2))
    panels = above.subplots(1, 2, sharey=True)
    for place, (panel, title) in enumerate(zip(panels, ("Median", "99th percentile"))):
        ours, others = iter(OUR_COLOURS), iter(OTHER_COLOURS)
        for curve in curves:
            syncs = "syncs before it acknowledges" if curve.syncs else SYNC_WORDS[curve.syncs]
            panel.loglog(
                list(curve.points),
                [point[place] for point in curve.points.values()],
                "o-" if curve.syncs else "o--",
                color=next(ours if curve.is_ours else others),
                markersize=4,
                linewidth=2.2 if curve.is_ours else 1.5,
                zorder=3 if curve.is_ours else 2,
                label=f"{curve.title}\n{syncs}",
            )
        panel.set(title=title, xlabel="offered load, 1,000 messages/s")
        panel.set_xticks(rates, [f"{rate / 1000:g}" for rate in rates])
        panel.yaxis.set_major_formatter("{x:,g} ms")
        panel.minorticks_off()
        panel.grid(color="#e3e6ea")
    values = [value for curve in curves for point in curve.points.values() for value in point]
    panels[0].set_ylim(10 ** math.floor(math.log10(min([1, *values]))), 10 ** math.ceil(math.log10(max([10, *values]))))
    below.legend(handles=panels[0].lines, loc="upper center", ncols=3, frameon=False, fontsize=9)
    figure.supxlabel(textwrap.fill(conditions, 100), fontsize=9)
    return figure


def draw(curves: Sequence[Curve], rates: Sequence[int], conditions: str) -> str:
    """The text of an SVG file, with lines that are short enough for the repository."""
    from matplotlib import rc_context

    svg = io.StringIO()
    with rc_context({"svg.fonttype": "none", "svg.hashsalt": "", "font.sans-serif": ["DejaVu Sans"]}):
        chart(curves, rates, conditions).savefig(svg, format="svg", metadata={"Date": None})
    # A line must not end within a text that is shown, so the spaces of those are hidden from `fill`.
    hidden = re.sub(r">[^<]*</text>", lambda text: " " + text[0].replace(" ", "\0"), " ".join(svg.getvalue().split()))
    return textwrap.fill(hidden, 120, break_on_hyphens=False, break_long_words=False).replace("\0", " ") + "\n"
