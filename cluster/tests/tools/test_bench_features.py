"""The section `features` of cluster/bench: its ratios, growth and order, and its choice of features."""

import sys

import pytest

from holdfast_cluster.bench.comparison import compare
from holdfast_cluster.bench.context import Bench
from holdfast_cluster.bench.features.catalogue import FEATURES, chosen
from holdfast_cluster.bench.features.figures import CELLS, SERIES, compared_values, ranked
from holdfast_cluster.bench.features.harness import steps
from holdfast_cluster.bench.features.section import report_features
from holdfast_cluster.bench.options import parse
from holdfast_cluster.errors import ClusterError


def result(processor_us=(1000, 10_000) * 2, commits=(0,) * 4, written=(0,) * 4, units=(100, 1000) * 2):
    """Each argument has a total for each of `CELLS`. With fewer than four, the later cells are missing."""
    cells = {
        name: {"units": count, "processor_us": time, "commits": awaited, "bytes": size, "publisher_wait_us": 2500}
        for name, count, time, awaited, size in zip(CELLS, units, processor_us, commits, written)
    }
    return {"plain": "plain", "size": units[0], **cells}


def line_of(feature, plain=None):
    return next(line for line in ranked({"plain": plain or result(), "feature": feature}) if line.name == "feature")


def test_a_ratio_compares_units_of_work():
    plain = result(commits=(2, 20, 4, 40), written=(100_000, 1_000_000) * 2)
    feature = result((1500, 15_000, 3000, 30_000), (5, 50, 6, 60), (200_000, 2_000_000) * 2, units=(50, 500) * 2)
    assert line_of(feature, plain).ratios == {"processor_us": [3, 3, 6, 6], "commits": [5, 5, 3, 3], "bytes": [4] * 4}


def test_a_plain_path_that_stores_nothing_counts_with_one_commit_and_a_few_bytes():
    ratios = line_of(result(commits=(0, 0, 20, 200), written=(4096, 300_000, 0, 0))).ratios
    assert ratios["commits"] == [0, 0, 20, 200] and ratios["bytes"] == [0.25, 3, 0, 0]


def test_a_plain_path_is_never_cheaper_beside_the_publisher():
    assert line_of(result(), result((1000, 10_000, 0, 20_000))).ratios["processor_us"] == [1, 1, 1, 0.5]


def test_a_feature_with_timers_has_only_ratios_alone_and_no_commits():
    line = line_of(result((2000, 20_000), commits=(None, None)))
    assert line.ratios["processor_us"] == [2, 2, None, None] and line.ratios["commits"] == [None] * 4
    assert line.worst == 2 and line.growths["commits"] is None


@pytest.mark.parametrize(
    "feature, words",
    (
        (result(), []),
        (result((1000, 14_000) * 2), []),
        (result((1000, 100_000) * 2), ["processor 10 ×"]),
        # The size is that of something else, and the work stays the same.
        (result(units=(100,) * 4), ["processor 10 ×"]),
        # The time beside the publisher is too uncertain.
        (result((1000, 10_000, 10, 10_000)), []),
        (result((1000,) * 4, commits=(1, 2, 2, 3), units=(100,) * 4), []),
        (result(commits=(1, 10, 1, 60)), ["commits 3.0 ×"]),
        (result(commits=(1, None, 1, None)), []),
        (result(written=(50_000, 2_000_000) * 2), ["bytes 4.0 ×"]),
    ),
)
def test_only_a_cost_that_grows_faster_than_the_work_is_marked(feature, words):
    assert line_of(feature).outgrowing == words


def test_the_table_begins_with_the_worst_ratio_of_any_cost():
    bench = Bench(parse(["--sections", "features"]), sys.executable)
    results = {
        "plain": result(),
        "slow": result((1000, 50_000) * 2),
        "waits": result(commits=(0, 0, 3, 30)),
        "writes": result(written=(0, 0, 0, 700_000)),
    }
    bench.raw = {"latency": [{}], **{SERIES + name: [one] for name, one in results.items()}}
    report_features(bench)
    rows = bench.tables["features"][2:]
    assert [(row[0], row[2]) for row in rows] == [("waits", "30"), ("writes", "7.0"), ("slow", "5.0"), ("plain", "1.0")]
    assert rows[2][3:] == ("1.0 5.0 | 1.0 5.0", "0 0 | 0 0", "0 0 | 0 0", "10 50", "5.0 !", "2.5", "plain")
    assert bench.tables["features: growth"][1:] == [("slow", "processor 5.0 ×")]
    assert [(row.ours, row.met) for row in bench.rows] == [("1 of 4", None), ("1", False)]


def test_two_builds_are_compared_for_each_feature():
    def measure(build, _):
        changed = result((4000, 20_000) * 2, (0, 0, 20, 200)) if build == "old" else result()
        return {"same": [compared_values(result())], "changed": [compared_values(changed)]}

    arguments = parse(["--beside", sys.executable, "--sections", "features"])
    lines = list(compare(("old", "new"), arguments, measure, print))
    assert [line[4] for line in lines] == ["1.00"] * 4 + ["4.00", "2.00", "20.00", "1.00"]
    assert lines[4][1].startswith("changed: processor time")


def test_each_feature_has_a_name_of_its_own_and_a_plain_path():
    names = {feature.name for feature in FEATURES}
    assert len(names) == len(FEATURES) and {feature.plain for feature in FEATURES} <= names


def test_a_chosen_feature_brings_its_plain_paths():
    names = [feature.name for feature in chosen(parse(["--features", "^amqp: fanout"]).features)]
    assert names == ["Kafka: produce", "AMQP: publish", "AMQP: fanout to N queues"]
    assert chosen(None) == FEATURES
    with pytest.raises(ClusterError, match="matches none of these:\nKafka: produce\n"):
        chosen(parse(["--features", "unknown"]).features)


@pytest.mark.parametrize("arguments", (["--features", "("], ["--features", "a", "--sections", "latency"]))
def test_a_wrong_choice_of_features_is_refused(arguments, capsys):
    with pytest.raises(SystemExit):
        parse(arguments)
    assert "--features" in capsys.readouterr().err.splitlines()[-1]


@pytest.mark.parametrize("cluster, scales", (("", ["usual", "large"] * 2), ("queues", ["usual"] * 2 + ["large"] * 2)))
def test_a_listing_at_the_usual_size_never_sees_the_large_one(cluster, scales):
    features = [feature for feature in FEATURES if feature.cluster == cluster][:2]
    assert [scale for _, scale in steps(features)] == scales
