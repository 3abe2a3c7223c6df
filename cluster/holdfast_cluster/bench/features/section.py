"""The functions of the section `features`."""

from holdfast_cluster.bench.context import Bench
from holdfast_cluster.bench.features.figures import FACTOR, SERIES, ranked, table


def measure_features(bench: Bench) -> None:
    # These modules need Python packages, and the other sections and --help must work without them.
    from holdfast_cluster.bench.features.catalogue import chosen
    from holdfast_cluster.bench.features.harness import measure_all

    measure_all(bench, chosen(bench.arguments.features))


def report_features(bench: Bench) -> None:
    lines = ranked({name.removeprefix(SERIES): runs[0] for name, runs in bench.raw.items() if name.startswith(SERIES)})
    outgrowing = [(line.name, ", ".join(line.outgrowing)) for line in lines if line.outgrowing]
    bench.row("features above 10 times their plain path", f"{sum(line.worst > 10 for line in lines)} of {len(lines)}")
    bench.row("features whose cost grows faster than their work", str(len(outgrowing)), "0", not outgrowing)
    bench.tables["features"] = table(lines)
    bench.tables["features: legend"] = [
        (f"Each pair is for the usual size and for {FACTOR} times that. Growth is that of a unit's processor time.",)
    ]
    if outgrowing:
        bench.tables["features: growth"] = [("! grows faster than its work", "cost for a unit"), *outgrowing]
