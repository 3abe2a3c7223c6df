"""cluster/bench --beside: compares two builds. They run in turn, so that changes of the machine's speed affect both."""

import statistics

# For each series: its label, the key of the result that is compared, and whether more is better.
FIGURES = {
    "a": ("(a) 1 KB, one in flight: median, µs", "median_us", False),
    "b1024": ("(b) librdkafka producer, 1 KB: MB/s", "mb_per_s", True),
    "b100": ("(b) librdkafka producer, 100 bytes: records/s", "records_per_s", True),
    "c100": ("(c) 100 bytes, 1,000 in flight: acks/s", "records_per_s", True),
    "c1024": ("(c) 1 KB, 1,000 in flight: acks/s", "records_per_s", True),
    "d": ("(d) librdkafka consumer, 1 KB: MB/s", "mb_per_s", True),
    "t": ("(t) a transaction of 100 records: µs", "transaction_us", False),
}


def compare(builds, runs, measure, note):
    """Measures both `builds` in turn, `runs` times. Returns the lines of a table.

    `measure(binary)` measures everything once and returns {series: [result]}.
    """
    seen = [{}, {}]
    for number in range(runs):
        for build, results in zip(builds, seen):
            note(f"\nRound {number + 1} of {runs}: {build}")
            for series, values in measure(build).items():
                results.setdefault(series, []).extend(values)
    lines = [("figure", "other", "this", "times better")]
    for series, (label, key, more_is_better) in FIGURES.items():
        if series not in seen[1]:
            continue
        other, this = (statistics.median(result[key] for result in results[series]) for results in seen)
        better = this / other if more_is_better else other / this
        lines.append((label, f"{other:,.0f}", f"{this:,.0f}", f"{better:.2f}"))
        if "written_per_byte" in seen[1][series][0]:
            written = [statistics.median(result["written_per_byte"] for result in results[series]) for results in seen]
            lines.append(("    written to disk per byte produced, each node", *(f"{one:.2f}" for one in written), ""))
    return lines
