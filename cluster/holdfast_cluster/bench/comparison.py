"""cluster/bench --beside: compares two builds. They run in turn, so that changes of the machine's speed affect both."""

import statistics
import time
from argparse import Namespace
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from holdfast_cluster.bench.peers.loads import figure as figure_text
from holdfast_cluster.bench.sections import SECTIONS

HEADING = ("section", "figure", "other", "this", "times better", "single runs")


def figures_of(name, results):
    """The figures of a section. Those without a series are repeated for each series of `results`."""
    figures = SECTIONS[name].beside
    general = [figure for figure in figures if figure.series is None]
    return [figure for figure in figures if figure.series] + [
        replace(figure, series=series, label=f"    {figure.label}" if index else f"{series}: {figure.label}")
        for series in results
        for index, figure in enumerate(general)
    ]


def compared_lines(name, other, this):
    """Yields the lines of the table for a section. `other` and `this` are the results of each build, by series."""
    for figure in figures_of(name, this):
        runs = [[result[figure.key] for result in results[figure.series]] for results in (other, this)]

        def better(theirs, ours):
            larger, smaller = (ours, theirs) if figure.more_is_better else (theirs, ours)
            return larger / smaller if smaller else float("nan")

        medians, single = list(map(statistics.median, runs)), list(map(better, *runs))
        yield (
            name,
            figure.label,
            *map(figure_text, medians),
            f"{better(*medians):.2f}",
            f"{min(single):.2f} to {max(single):.2f}",
        )


def compare(
    builds: Sequence[Path | str],
    arguments: Namespace,
    measure: Callable[[Path | str, str], dict[str, Any]],
    note: Callable[[str], None],
) -> Iterator[tuple[str, ...]]:
    """Measures each section with both `builds` in turn, as often as --runs says. Yields the lines of a table.

    `measure(binary, name)` measures a section once and returns {series: [result]}.
    """
    for name in arguments.sections:
        seen, began = [{}, {}], time.monotonic()
        for run in range(arguments.runs):
            for build, results in zip(builds, seen):
                note(f"\nRound {run + 1} of {arguments.runs}: {build}")
                for series, values in measure(build, name).items():
                    results.setdefault(series, []).extend(values)
        note(f"\n{name} took {time.monotonic() - began:.0f} s")
        yield from compared_lines(name, *seen)
