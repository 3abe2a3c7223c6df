"""The alert rules and the dashboard in docker/monitoring, compared with what a running cluster serves."""

import json
import re
import subprocess
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor

import pytest
import yaml
from confluent_kafka import Consumer, TopicPartition

from holdfast_cluster import remoting
from holdfast_cluster.paths import REPOSITORY, require_binary
from holdfast_cluster.spools import Spool
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import Connection, batch, commit, produce_to_leader

MONITORING = REPOSITORY / "docker" / "monitoring"
RULES = MONITORING / "holdfast-alerts.yml"
# Prometheus adds these labels to all series, and makes the metric `up` itself.
ADDED_LABELS = {"job", "instance"}
STRING = r"""(?:"(?:[^"\\]|\\.)*"|'[^']*')"""


def alerts():
    """(name, expression, text with labels) of each rule."""
    for group in yaml.safe_load(RULES.read_text())["groups"]:
        for rule in group["rules"]:
            yield rule["alert"], rule["expr"], " ".join(rule["annotations"].values())


def panels():
    """(title, expression, legend) of each query of the dashboard."""
    dashboard = json.loads((MONITORING / "holdfast-dashboard.json").read_text())
    for variable in dashboard["templating"]["list"]:
        if variable["type"] == "query":
            metric, label = re.fullmatch(r"label_values\((\w+), (\w+)\)", variable["query"]).groups()
            yield variable["label"], metric, f"{{{{{label}}}}}"
    for panel in dashboard["panels"]:
        for target in panel.get("targets", []):
            yield panel["title"], target["expr"].replace("$__rate_interval", "1m"), target.get("legendFormat", "")


def series(text):
    """(metric, {label: value}) of each line of /metrics."""
    for name, labels in re.findall(r"^(\w+)(?:\{(.*)\})? \S+$", text, re.MULTILINE):
        yield name, {label: value[1:-1] for label, value in re.findall(rf"(\w+)=({STRING})", labels)}


def metrics_of(node):
    status, body = node.get("/metrics")
    assert status == 200
    return body.decode()


def unserved(expression, text, pages):
    """Metrics, labels and values of labels that the expression or its text uses, and that none of `pages` has."""
    served = defaultdict(lambda: defaultdict(set), up={})
    for name, labels in series("\n".join(pages)):
        known = served[name]
        for label, value in labels.items():
            known[label].add(value)
    selectors = re.findall(r"\b(up|holdfast_\w+)\b(?:\{(.*?)\})?", expression)
    missing = [name for name, _ in selectors if name not in served] if selectors else ["any metric"]
    for name, matchers in selectors:
        for label, operator, value in re.findall(rf"(\w+) *([=!~]+) *({STRING})", matchers):
            pattern = value[1:-1] if "~" in operator else re.escape(value[1:-1])
            values = served.get(name, {}).get(label, ())
            if label not in ADDED_LABELS and not any(re.fullmatch(pattern, one) for one in values):
                missing.append(f"{label}={value}")
    grouping = " ".join(re.findall(r"\b(?:by|on|without|ignoring) *\((.*?)\)", expression))
    used = re.findall(r"\w+", grouping) + re.findall(r"\{\{ *(?:\$labels\.)?(\w+) *\}\}", text)
    labels = ADDED_LABELS.union(*(served.get(name, ()) for name, _ in selectors))
    return missing + [label for label in used if label not in labels]


@pytest.mark.parametrize(
    "expression, text, missing",
    [
        ('sum by (job, a) (holdfast_x{a="1"})', "{{ $labels.a }} {{ $value }}", []),
        ("holdfast_x + holdfast_y", "", ["holdfast_y"]),
        ("holdfast_x{a='2'}", "", ["a='2'"]),
        ("holdfast_x{a=~'[0-9]'} + holdfast_x{a!~'[a-z]'}", "", ["a='[a-z]'"]),
        ("sum by(b)(holdfast_x)", "{{c}} {{ $labels.d }}", ["b", "c", "d"]),
        ("holdfats_x", "", ["any metric"]),
    ],
)
def test_the_comparison_finds_what_is_not_served(expression, text, missing):
    assert unserved(expression, text, ['holdfast_x{a="1"} 5']) == missing


@pytest.mark.slow
def test_every_metric_and_label_of_rules_and_dashboard_is_served(cluster, topic, amqp):
    name = topic()
    subprocess.run([require_binary(), "produce", name, "--bootstrap", cluster.bootstrap], input=b"a\nb\n", check=True)
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "monitored"})
    consumer.commit(offsets=[TopicPartition(name, 0, 1)], asynchronous=False)
    consumer.close()
    with remoting.Connection(cluster.leader().rocketmq_port) as client:
        client.commit("monitored-rocketmq", name, 0, 1).ok()
    wait_until(lambda: "holdfast_group_dead_letters" in metrics_of(cluster.leader()), 30, "the RocketMQ group")
    # Some rules leave out the queues in which spools keep their progress.
    amqp.names.append("holdfast.spool.monitored")
    amqp.channel.queue_declare(amqp.names[-1], durable=True)
    pages = [metrics_of(node) for node in cluster.nodes]
    spool = Spool(cluster)
    try:
        pages += re.findall(r"^holdfast_spool_.*", metrics_of(spool.start()), re.MULTILINE)
    finally:
        spool.delete()
    queries = [*alerts(), *panels()]
    assert len(queries) > 40
    assert [(title, missing) for title, *query in queries if (missing := unserved(*query, pages))] == []


def test_all_nodes_serve_the_same_buckets(cluster):
    """Otherwise the sum of their histograms would be wrong. Only the leader has values in some of them."""
    buckets = [
        [(name, labels["le"]) for name, labels in series(metrics_of(node)) if name.endswith("_bucket")]
        for node in cluster.nodes
    ]
    assert ("holdfast_commit_seconds_bucket", "+Inf") in buckets[0]
    assert buckets[0] == buckets[1] == buckets[2]


@pytest.mark.slow
def test_scrapes_at_the_same_time_all_get_the_lag_of_each_partition_and_topic(cluster, topic):
    leader, wide, narrow = cluster.leader(), topic(100), topic(1)
    group = f"reads-{wide}"
    for name, partition, count in ((wide, 0, 2), (wide, 99, 103), (narrow, 0, 5)):
        produce_to_leader([leader.kafka_port], name, partition, batch([b"x"] * count))
    with Connection(leader.kafka_port) as connection:
        # The offset of each partition is its number.
        commit(connection, group, wide, 100, 0)
        commit(connection, group, narrow, 1, 0)
    with ThreadPoolExecutor(8) as pool:
        for page in pool.map(metrics_of, [leader] * 24):
            assert page.count(f'holdfast_group_lag{{group="{group}",') == 101
            assert f'holdfast_group_lag{{group="{group}",topic="{wide}",partition="99"}} 4\n' in page
            sums = re.findall(rf'holdfast_group_topic_lag{{group="{group}",topic="(.*)"}} (\d+)', page)
            assert sorted(sums) == sorted([(wide, "6"), (narrow, "5")])


def test_the_scrape_configuration_fits_the_rules():
    configuration = yaml.safe_load((MONITORING / "prometheus.yml").read_text())
    assert configuration["rule_files"] == [RULES.name]
    [pattern] = set(re.findall(r'job=~"(.*?)"', RULES.read_text()))
    clusters, spools = (job["job_name"] for job in configuration["scrape_configs"])
    assert re.fullmatch(pattern, clusters) and not re.fullmatch(pattern, spools)
    assert f'job="{spools}"' in RULES.read_text()


def promtool(prometheus, *words):
    done = subprocess.run([prometheus / "promtool", *words], capture_output=True, text=True, timeout=100)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.slow
def test_prometheus_accepts_the_rules_and_the_queries_of_the_dashboard(prometheus, scratch):
    rules = [{"record": f"query{number}", "expr": query} for number, (_, query, _) in enumerate(panels())]
    (scratch / "panels.yml").write_text(json.dumps({"groups": [{"name": "panels", "rules": rules}]}))
    promtool(prometheus, "check", "rules", RULES, scratch / "panels.yml")


@pytest.mark.parametrize(
    "up, lag, firing",
    [
        ("111", 2, []),
        ("110", 2, ["NodeDown"]),
        ("000", 2, ["ClusterDown", "NodeDown"]),
        ("111", 3, ["GroupFallsBehind"]),
    ],
)
@pytest.mark.slow
def test_the_right_alerts_fire(up, lag, firing, prometheus, scratch):
    """`up` has a digit for each node. A group has an old lag of `lag` records in two partitions."""
    values = {
        "holdfast_topic_partitions{job='holdfast',topic='t'}": 2,
        "holdfast_group_topic_lag{job='holdfast',topic='t',group='g'}": lag,
        "holdfast_group_topic_lag_seconds{job='holdfast',topic='t',group='g'}": 5000,
    }
    for node in range(3):
        values[f"up{{job='holdfast',instance='{node}'}}"] = up[node]
    assert_firing(firing, values, 20, prometheus, scratch)


@pytest.mark.parametrize(
    "job, counts, firing", [("holdfast", "000", []), ("holdfast", "010", ["Alarm"]), ("spools", "1", ["SpoolAlarm"])]
)
@pytest.mark.slow
def test_any_alarm_of_any_node_fires_an_alert(job, counts, firing, prometheus, scratch):
    values = {
        f"holdfast_alarm{{job='{job}',instance='{node}',code='of-a-later-version',level='red'}}": count
        for node, count in enumerate(counts)
    }
    assert_firing(firing, values, 5, prometheus, scratch)


@pytest.mark.parametrize("leads, firing", [(1, []), (0, ["Alarm"]), ("1 0 0 0 " * 5 + "0", ["Alarm"])])
@pytest.mark.slow
def test_a_node_without_a_leader_pages_only_if_no_other_leads(leads, firing, prometheus, scratch):
    values = {
        "holdfast_alarm{job='holdfast',instance='1',code='no-leader',level='red'}": 1,
        "holdfast_role{job='holdfast',instance='2',role='leader'}": leads,
        "holdfast_role{job='holdfast.other',instance='9',role='leader'}": 1,
    }
    assert_firing(firing, values, 5, prometheus, scratch)


def test_each_alarm_and_each_alert_has_its_section_in_the_handbook(cluster):
    page = (REPOSITORY / "Sources" / "Handbook" / "Operations" / "Troubleshooting.md").read_text()
    sections = sorted(re.findall(r"^### `(.*)`$", page, re.MULTILINE))
    assert re.findall(r"\[`(.*?)`]", page.split("## Alarm codes")[1].split("\n## ")[0]) == sections
    for node in cluster.nodes:
        served = [labels for name, labels in series(metrics_of(node)) if name == "holdfast_alarm"]
        assert sorted(labels["code"] for labels in served if labels["level"] == "red") == sections
    assert "\n## Other alerts\n" in page
    for name, _, text in alerts():
        assert re.search(r"Operations/Troubleshooting.md#(other-alerts|\{\{ \$labels.code }})$", text), name


def chart_rules(folder, *values):
    """Writes the rules of the release `shop` in the namespace `a` to a file, and returns its path."""
    helm = REPOSITORY / ".build/helm/bin/helm"
    if not helm.exists():
        pytest.skip("Helm is missing; --release gets it with micromamba")
    values = ",".join(["image=i,monitoring.enabled=true,monitoring.tokenSecret=t", *values])
    text = subprocess.check_output([helm, "template", "shop", REPOSITORY / "docker/helm", "-n=a", "--set", values])
    rules = [item for item in yaml.safe_load_all(text) if item and item["kind"] == "PrometheusRule"]
    path = folder / "chart.yml"
    path.write_text(json.dumps({"groups": [group for item in rules for group in item["spec"]["groups"]]}))
    return path


# Values of `up`, one for each minute.
UP, GONE, NEVER = "1x2000", "1x10 stale", "_"


@pytest.mark.parametrize(
    "nodes, minutes, plain, chart",
    [
        ((UP, UP, UP), 20, [], []),
        ((UP, UP, "1x18 stale 1x10"), 20, [], []),
        ((UP, UP, GONE), 20, ["NodeMissing"], ["NodeMissing"]),
        ((UP, UP, NEVER), 20, [], ["NodeMissing"]),
        ((UP, GONE, GONE), 20, ["MajorityDown", "NodeMissing"], ["MajorityDown", "NodeMissing"]),
        ((GONE, GONE, GONE), 13, ["ClusterDown"], ["ClusterDown"]),
        ((GONE, GONE, GONE), 300, ["ClusterDown"], ["ClusterDown"]),
        ((NEVER, NEVER, NEVER), 5, [], ["ClusterDown"]),
    ],
)
@pytest.mark.slow
def test_vanished_nodes_fire_alerts_beside_a_healthy_cluster(nodes, minutes, plain, chart, prometheus, scratch):
    values = {f"up{{job='holdfast-shop.a',instance='{node}'}}": up for node, up in enumerate(nodes)}
    values |= {f"up{{job='holdfast-shop.b',instance='{node}'}}": UP for node in range(3)}
    values["holdfast_role{job='holdfast-shop.b',instance='1',role='leader'}"] = UP
    assert_series_fire(plain, values, "1m", minutes, RULES, prometheus, scratch)
    assert_series_fire(chart, values, "1m", minutes, chart_rules(scratch), prometheus, scratch)


@pytest.mark.slow
def test_a_prometheus_without_any_node_pages(prometheus, scratch):
    assert_series_fire(["NoTargets"], {}, "1m", 5, RULES, prometheus, scratch)
    assert_series_fire(["ClusterDown"], {}, "1m", 5, chart_rules(scratch), prometheus, scratch)


@pytest.mark.slow
def test_a_release_without_alert_rules_still_records_its_size(scratch):
    [group] = json.loads(chart_rules(scratch, "monitoring.rules=false,replicas=5").read_text())["groups"]
    assert [(rule["expr"], rule["labels"]) for rule in group["rules"]] == [("vector(5)", {"job": "holdfast-shop.a"})]


@pytest.mark.slow
def test_a_leader_proves_that_nodes_which_cannot_be_scraped_are_running(prometheus, scratch):
    values = {f"up{{job='holdfast',instance='{node}'}}": up for node, up in enumerate("100")}
    assert_firing(["MajorityDown", "NodeDown"], values, 5, prometheus, scratch)
    values["holdfast_role{job='holdfast',instance='0',role='leader'}"] = "1"
    assert_firing(["NodeDown"], values, 5, prometheus, scratch)


def assert_firing(firing, values, minutes, prometheus, scratch):
    """Checks the alerts for constant `values`. Another cluster is healthy."""
    values = {"up{job='holdfast.healthy',instance='1'}": 1, **values}
    series = {name: f"{value}+0x{4 * minutes}" for name, value in values.items()}
    assert_series_fire(firing, series, "15s", minutes, RULES, prometheus, scratch)


def assert_series_fire(firing, series, interval, minutes, rules, prometheus, scratch):
    (scratch / "test.yml").write_text(
        json.dumps(
            {
                "rule_files": [str(rules)],
                "tests": [
                    {
                        "interval": interval,
                        "input_series": [{"series": name, "values": values} for name, values in series.items()],
                        "promql_expr_test": [
                            {
                                "expr": "group by (alertname) (ALERTS{alertstate='firing'})",
                                "eval_time": f"{minutes}m",
                                "exp_samples": [
                                    {"labels": f"{{alertname='Holdfast{name}'}}", "value": 1} for name in firing
                                ],
                            }
                        ],
                    }
                ],
            }
        )
    )
    promtool(prometheus, "test", "rules", scratch / "test.yml")
