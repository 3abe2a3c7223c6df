"""Draws latency against offered load as SVG: two panels with logarithmic axes, and a legend."""

import math
import textwrap
from html import escape
from typing import NamedTuple

SYNC_WORDS = {True: "syncs", False: "does not sync", None: "does not sync by default"}
OUR_COLOURS = ("#0b4f9e", "#3fa3e0", "#6a51c4")
OTHER_COLOURS = ("#d55e00", "#777777", "#009e73", "#cc79a7", "#b8920a", "#000000")
WIDTH, PANEL_WIDTH, TOP, BOTTOM, LEGEND_COLUMNS, LEGEND_ROW = 900, 350, 96, 336, 3, 40


class Curve(NamedTuple):
    title: str
    syncs: bool | None
    # Median and 99th percentile in ms, by messages per second
    points: dict
    is_ours: bool


def text(x, y, words, anchor="start", size=12, bold=False):
    style = 'font-weight="bold" fill="#1f2328"' if bold else 'fill="#50575e"'
    return f'<text x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}" font-size="{size}" {style}>{escape(words)}</text>'


def line(points, style='stroke="#e3e6ea"'):
    places = " ".join(f"{x:.0f},{y:.0f}" for x, y in points)
    return f'<polyline fill="none" {style} points="{places}"/>'


def stroke(curve, colour):
    dashes = "" if curve.syncs else ' stroke-dasharray="6 4"'
    return f'stroke="{colour}" stroke-width="{3 if curve.is_ours else 2}"{dashes}'


def panel(left, title, place, coloured, rates):
    """Yields the elements for the value at `place` of each point. Both panels have the same scale."""
    values = [value for curve, _ in coloured for point in curve.points.values() for value in point]
    low, high = math.floor(math.log10(min([1, *values]))), math.ceil(math.log10(max([10, *values])))

    def x(rate):
        return left + PANEL_WIDTH * math.log(rate / rates[0], rates[-1] / rates[0])

    def y(milliseconds):
        return BOTTOM - (BOTTOM - TOP) * (math.log10(milliseconds) - low) / (high - low)

    yield text(left, TOP - 12, title, size=14, bold=True)
    for value in (10 ** power for power in range(low, high + 1)):
        yield line([(left, y(value)), (left + PANEL_WIDTH, y(value))])
        yield text(left - 8, y(value) + 4, f"{value:,g} ms", "end")
    for rate in rates:
        yield line([(x(rate), TOP), (x(rate), BOTTOM)])
        yield text(x(rate), BOTTOM + 18, f"{rate / 1000:g}", "middle")
    yield text(left + PANEL_WIDTH / 2, BOTTOM + 38, "offered load, 1,000 messages/s", "middle")
    for curve, colour in reversed(coloured):
        points = [(x(rate), y(point[place])) for rate, point in curve.points.items()]
        yield line(points, stroke(curve, colour))
        yield from (f'<circle cx="{across:.0f}" cy="{down:.0f}" r="3.5" fill="{colour}"/>' for across, down in points)


def legend(coloured):
    for number, (curve, colour) in enumerate(coloured):
        row, column = divmod(number, LEGEND_COLUMNS)
        x, y = 24 + column * 290, BOTTOM + 72 + row * LEGEND_ROW
        yield line([(x, y - 4), (x + 26, y - 4)], stroke(curve, colour))
        yield text(x + 34, y, curve.title, size=13, bold=True)
        yield text(x + 34, y + 16, "syncs before it acknowledges" if curve.syncs else SYNC_WORDS[curve.syncs])


def draw(curves, rates, conditions):
    """The text of an SVG file. It has its own background, so that it is also readable on a dark page."""
    ours, others = iter(OUR_COLOURS), iter(OTHER_COLOURS)
    coloured = [(curve, next(ours if curve.is_ours else others)) for curve in curves]
    height = BOTTOM + 92 + math.ceil(len(curves) / LEGEND_COLUMNS) * LEGEND_ROW
    elements = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" width="{WIDTH}"',
        '  font-family="Helvetica, Arial, sans-serif">', '<rect width="100%" height="100%" rx="8" fill="#fff"/>',
        text(24, 32, "Time from the planned send to the acknowledgement", size=17, bold=True),
        text(24, 52, "Lower is better. A line ends at the last rate with which the broker kept up."),
        *panel(80, "Median", 0, coloured, rates), *panel(520, "99th percentile", 1, coloured, rates),
        *legend(coloured), text(24, height - 16, conditions), "</svg>"]
    # The lines of a file in the repository have a limit. A continued line begins with the space that it replaces.
    wrapper = textwrap.TextWrapper(120, subsequent_indent=" ", break_on_hyphens=False, break_long_words=False)
    return "".join(wrapper.fill(element) + "\n" for element in elements)
