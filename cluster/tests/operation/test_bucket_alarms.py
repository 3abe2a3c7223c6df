"""The status, the metrics, the web UI and the alarms tell how the continuous backup fares."""

import json

import pytest

from holdfast_cluster.browser import chromium
from holdfast_cluster.keys import admin_token
from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.testing.api_client import Api
from holdfast_cluster.testing.buckets import error
from holdfast_cluster.testing.clusters import metric
from holdfast_cluster.testing.commands import holdfast
from holdfast_cluster.testing.web_ui_tab import Tab
from holdfast_cluster.waiting import wait_until


def codes(overview):
    return {alarm["code"] for alarm in overview["alarms"]}


@pytest.mark.slow
def test_a_refusing_bucket_is_an_alarm_until_the_upload_has_caught_up(new_cluster, bucket):
    cluster = new_cluster(
        serve_options=(*bucket.serve_options, "--backup-upload-interval-ms=100", "--backup-alarm-age-ms=2000")
    )
    leader = cluster.leader()
    api = Api(leader, admin_token(cluster))
    api.until(lambda overview: overview["backup"]["continuous"]["baseBackups"] == 1, "/overview")
    wait_until(lambda: metric(leader, "holdfast_backup_verified_age_seconds") >= 0, 30, "the verification")
    timeline = leader.status()["continuousBackup"]["timeline"]
    status = holdfast(cluster, "status", "--admin", cluster.admin)
    assert f"backup to {bucket.url}: " in status and f" s ago, timeline {timeline}\n" in status

    bucket.proxy.refuse()
    api("/topic/create", name="t", partitions=1)
    api.until(lambda overview: codes(overview) >= {"backup-behind", "bucket-fails"}, "/overview")
    assert metric(leader, "holdfast_backup_age_seconds") >= metric(leader, "holdfast_backup_max_age_seconds") == 2
    assert leader.status()["continuousBackup"]["error"]
    assert "last bucket error: " in holdfast(cluster, "status", "--admin", cluster.admin)

    bucket.proxy.heal()
    api.until(lambda overview: not codes(overview) & {"backup-behind", "bucket-fails", "backup-broken"}, "/overview")
    wait_until(
        lambda: all(metric(node, "holdfast_backup_age_seconds") == 0 for node in cluster.nodes),
        30,
        "the backup to catch up",
    )
    with chromium() as browser:
        tab = Tab(browser)
        tab.open(leader)
        tab.sees(".verdict", f"The backup in the bucket is up to date. Its timeline is {timeline}.")


@pytest.mark.slow
def test_a_node_that_has_lost_its_setting_is_an_alarm_unless_the_backup_is_off(new_cluster, bucket):
    cluster = new_cluster(nodes=1, serve_options=bucket.serve_options)
    wait_until(lambda: cluster.leader().status()["continuousBackup"]["baseBackups"], 30, "the first base backup")
    others = [option for option in cluster.serve_options if option not in bucket.serve_options]
    for options, is_raised in (([], True), (["--object-store=off"], False)):
        cluster.kill_all()
        cluster.serve_options = others + options
        cluster.nodes[0].start()
        cluster.wait_ready()
        assert ("bucket-fails" in codes(Api(cluster.leader())("/overview"))) == is_raised


@pytest.mark.slow
def test_a_versioned_bucket_is_a_notice_until_it_has_the_rule_of_the_handbook(new_cluster, any_bucket):
    bucket = any_bucket
    page = (REPOSITORY / "Sources/Handbook/Operations/ObjectStorage.md").read_text()
    [rule] = json.loads(page.split("--lifecycle-configuration '")[1].split("'")[0])["Rules"]
    cluster = new_cluster(
        nodes=1, serve_options=(*bucket.serve_options, "--base-backup-interval-ms=200", "--backup-keep-ms=600000")
    )
    api = Api(cluster.leader())

    def expect(is_raised):
        def checks():
            return sum("?versioning" in request.path for request in list(bucket.proxy.requests))

        # The first of these checks has begun after the change, and has ended before the second.
        earlier = checks()
        wait_until(lambda: checks() >= earlier + 2, 60, "the check of the bucket")

        def is_expected():
            overview = api("/overview")
            assert "bucket-fails" not in codes(overview)
            return ("bucket-keeps-versions" in [notice["code"] for notice in overview["notices"]]) == is_raised

        wait_until(is_expected, 60, "the notice" if is_raised else "the end of the notice")

    def set_rule(prefix):
        rules = {"Rules": [{**rule, "Filter": {"Prefix": prefix}}]}
        bucket.client.put_bucket_lifecycle_configuration(Bucket=bucket.name, LifecycleConfiguration=rules)

    expect(False)
    bucket.client.put_bucket_versioning(Bucket=bucket.name, VersioningConfiguration={"Status": "Enabled"})
    expect(True)
    for query in ("?versioning", "?lifecycle"):
        bucket.proxy.fault = lambda request, body, query=query: (
            error(403, "AccessDenied") if query in request.path else bucket.proxy.forward(request, body)
        )
        expect(False)
    bucket.proxy.heal()
    set_rule("others/")
    expect(True)
    set_rule(bucket.prefix)
    expect(False)
