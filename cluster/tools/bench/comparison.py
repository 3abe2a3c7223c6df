"""cluster/bench --beside: compares two builds. They run in turn, so that changes of the machine's speed affect both."""

import statistics

from bench.sections import SECTIONS


def compare(builds, arguments, measure, note):
    """Measures both `builds` in turn, as often as --runs says. Returns the lines of a table.

    `measure(binary)` measures the chosen sections once and returns {series: [result]}.
    """
    seen = [{}, {}]
    for number in range(arguments.runs):
        for build, results in zip(builds, seen):
            note(f"\nRound {number + 1} of {arguments.runs}: {build}")
            for series, values in measure(build).items():
                results.setdefault(series, []).extend(values)

    def medians(series, key):
        return [statistics.median(result[key] for result in results[series]) for results in seen]

    lines = [("section", "figure", "other", "this", "times better")]
    for name in arguments.sections:
        for figure in SECTIONS[name].beside:
            other, this = medians(figure.series, figure.key)
            better = this / other if figure.more_is_better else other / this
            lines.append((name, figure.label, f"{other:,.0f}", f"{this:,.0f}", f"{better:.2f}"))
            if "written_per_byte" in seen[1][figure.series][0]:
                written = (f"{one:.2f}" for one in medians(figure.series, "written_per_byte"))
                lines.append((name, "    written to disk per byte produced, each node", *written, ""))
    return lines
