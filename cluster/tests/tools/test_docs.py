"""cluster/dev/docs: the generated reference is up to date, and the site has no broken link."""

import subprocess

import pytest

from holdfast_cluster.docs import metrics, reference
from holdfast_cluster.docs.pages import indent_lists, navigation, replace_links
from holdfast_cluster.paths import REPOSITORY, require_binary

STALE = "the reference is out of date; run: cluster/dev/docs reference"


def test_the_reference_of_settings_and_commands_is_up_to_date():
    committed = reference.committed()
    del committed["Metrics.md"]
    assert reference.pages(require_binary()) == committed, STALE


@pytest.mark.slow
def test_the_reference_of_metrics_is_up_to_date(new_shards):
    shards = new_shards(*metrics.SHARD_SIZES, prepare=metrics.enable_features)
    assert metrics.page(shards[0]) == reference.committed()["Metrics.md"], STALE


@pytest.mark.slow
def test_a_metric_that_no_node_has_reported_is_noticed():
    missing = metrics.missing(metrics.declared(), ["holdfast_term", "holdfast_kafka_connections"])
    assert {"holdfast_shard_up", "holdfast_amqp_.+"} <= set(missing)
    assert not {"holdfast_term", "holdfast_kafka_.+"} & set(missing)


def test_the_navigation_has_each_page_of_the_index_once():
    index = "[changes](C.md)\n## One\n- [A](A.md), [part](B.md#part)\n## Two\n| [B](B.md) | [again](A.md) |\n"
    home, *sections = navigation(index)
    assert home["Home"][-1] == {"Changes": "Sources/Handbook/C.md"}
    assert sections == [{"One": [{"A": "Sources/Handbook/A.md"}]}, {"Two": [{"B": "Sources/Handbook/B.md"}]}]


def test_only_relative_links_outside_code_are_replaced():
    others = " [b](#b) [c](https://c) `d[0](e)`\n```\nf[0](g)\n```\n"
    assert replace_links("[`a`](a.md#a)" + others, str.upper) == "[`a`](A.MD#a)" + others


def test_lists_are_indented_and_code_keeps_its_layout():
    given = "Steps:\n1. one\n   - inner\n2. two\n   ```\n   - a\n     b\n   ```\n"
    assert indent_lists(given) == "Steps:\n\n1. one\n    - inner\n2. two\n    ```\n    - a\n      b\n    ```\n"


@pytest.mark.slow
def test_the_site_builds_without_broken_links():
    if not (REPOSITORY / ".build" / "mkdocs" / "installed").exists():
        pytest.skip("MkDocs is missing; cluster/test --release installs it")
    done = subprocess.run([REPOSITORY / "cluster/dev/docs", "build"], capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, done.stderr
    site = REPOSITORY / ".build" / "site"
    assert "fonts.g" not in (site / "index.html").read_text(), "the site loads no external fonts"
    assert "retention.ms" in (site / "search" / "search_index.json").read_text()
    assert (site / "Sources/Core/Raft/Raft.docc/Raft.html").exists() and any(site.rglob("*.swift.txt"))
