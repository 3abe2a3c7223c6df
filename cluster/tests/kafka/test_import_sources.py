"""holdfast import kafka, from imitations of older releases and other products."""

import time

import pytest
from confluent_kafka.admin import AdminClient, ConfigResource

from holdfast_cluster.testing.clusters import metric
from holdfast_cluster.testing.imitated_kafka import ImitatedKafka, Log
from holdfast_cluster.testing.importing import SECONDS, Import, committed, contents, producer, run_import
from holdfast_cluster.wire import OFFSET_OUT_OF_RANGE

UNKNOWN_SERVER_ERROR = -1
UNLIMITED = str(2**63 - 1)


@pytest.fixture
def destination(new_cluster):
    return new_cluster(nodes=1)


def values(cluster, topic):
    return [record[3] for record in contents(cluster, topic)[0][2]]


def filled(count, prefix=b"value", log=None):
    log = log or Log()
    for _ in range(count):
        log.append(b"%s %d" % (prefix, len(log.values)))
    return log


def test_old_releases_and_other_products_are_copied_with_their_behaviour(destination, scratch):
    with ImitatedKafka(brokers=3) as source:
        old = source.logs["old"] = Log({"message.timestamp.difference.max.ms": UNLIMITED})
        for number in range(30):
            old.append_in_format_1(b"%d" % number)
        filled(3, log=old)
        redpanda = {"cleanup.policy": "compact", "delete.retention.ms": "-1", "segment.ms": "-1"}
        source.logs["redpanda"] = filled(3, log=Log(redpanda))
        tiered = source.logs["tiered"] = Log({"remote.storage.enable": "true"}, read_ms=2000)
        for _ in range(30):
            tiered.append(bytes(10_000))
        source.logs["__amazon_msk_canary"] = filled(1)
        source.groups = {f"team-{number}": {"old": 10 + number} for number in range(6)}
        (scratch / "password").write_text("secret\n")
        login = ("--from-login=reader", "--from-sasl-mechanism=PLAIN", "--from-password-file", scratch / "password")

        (plan,) = run_import(source, destination, *login, "--dry-run").of_kind("plan")
        assert [topic["name"] for topic in plan["topics"]] == ["old", "redpanda", "tiered"]
        assert 300_000 < plan["neededBytes"] < 310_000 and plan["topics"][2]["estimated"]
        with Import(source, destination, *login) as run:
            run.await_progress()
            with source.lock:
                tiered.errors = [UNKNOWN_SERVER_ERROR] * 2 + [OFFSET_OUT_OF_RANGE] * 4
                filled(5, log=tiered)
            run_import(source, destination, *login, "--finish")
            assert run.wait() == 0, run.text

    for name in ("old", "redpanda", "tiered"):
        assert values(destination, name) == source.logs[name].values
    assert [committed(destination, group, "old")[0] for group in source.groups] == list(range(10, 16))
    admin = AdminClient({"bootstrap.servers": destination.bootstrap})
    (settings,) = admin.describe_configs([ConfigResource("topic", "redpanda")]).values()
    assert settings.result(SECONDS)["delete.retention.ms"].value == UNLIMITED
    client, errors = producer(destination), []
    client.produce("old", b"ahead", timestamp=int(time.time() + 7200) * 1000, on_delivery=lambda e, _: errors.append(e))
    assert client.flush(SECONDS) == 0 and errors == [None]


@pytest.mark.essential
@pytest.mark.parametrize("is_running", [True, False], ids=["following", "stopped"])
def test_an_unclean_election_fails_the_topic_for_good(destination, is_running):
    def replace_records():
        with source.lock:
            log.elect_uncleanly(10)
            filled(2, b"other", log)
            # The last records are the same again, so only the leader epoch shows the change.
            filled(18, log=log)

    with ImitatedKafka() as source:
        log = source.logs["events"] = filled(30)
        with Import(source, destination) as run:
            run.await_progress()
            if is_running:
                replace_records()
                assert run.wait() == 1 and "has other records at offset 10" in run.text
                assert not any(report["lag"] == 0 and report["failures"] for report in run.of_kind("progress"))
        if not is_running:
            replace_records()
        assert "has other records at offset 10" in run_import(source, destination, "--finish", code=1).text
        assert metric(destination.leader(), "holdfast_topics_import_failed") == 1
        source.logs["events"] = filled(30)
        for flags in (["--dry-run"], ["--finish", "--accept-deletions"]):
            assert "--abandon --topics events" in run_import(source, destination, *flags, code=1).text


def test_a_missing_coordinator_holds_up_the_cutover(destination):
    with ImitatedKafka(brokers=3) as source:
        source.logs["orders"] = filled(5)
        source.groups, source.offline = {name: {"orders": 3} for name in "abc"}, 2
        assert (
            "__consumer_offsets has no leader"
            in run_import(source, destination, "--finish", "--timeout=2s", code=1).text
        )


def test_the_groups_of_event_hubs_must_be_named(destination):
    with ImitatedKafka(cluster_id="shop.servicebus.windows.net") as source:
        source.logs["orders"] = filled(5)
        source.groups, source.lists_groups = {"billing.v1": {"orders": 3}}, False
        assert "name each one" in run_import(source, destination, "--dry-run", code=1).text
        run_import(source, destination, "--finish", "--groups", "billing.v1|unused")
    assert committed(destination, "billing.v1", "orders")[0] == 3


def test_a_deny_rule_of_a_source_without_disks_is_noticed(destination):
    with ImitatedKafka() as source:
        source.logs = {name: filled(1) for name in ("orders", "salaries", "audit-eu")}
        source.denied = [("salaries", False), ("audit-", True)]
        refusal = run_import(source, destination, "--dry-run", code=1).text
        assert "topic 'salaries': the source does not let" in refusal and "that begin with 'audit-'" in refusal
        run_import(source, destination, "--finish", "--exclude-topics", "salaries|audit-.*")
    assert values(destination, "orders") == source.logs["orders"].values
