"""holdfast import kafka, from one Holdfast cluster into another."""

import os
import re
import shutil
import signal
from types import SimpleNamespace

import pytest
from confluent_kafka import KafkaError, KafkaException, ShareConsumer, TopicPartition
from confluent_kafka.admin import AdminClient

from holdfast_cluster import remoting
from holdfast_cluster.certificates import SASL, SASL_SSL, secure_options
from holdfast_cluster.share_wire import ShareMember
from holdfast_cluster.testing import tiering
from holdfast_cluster.testing.api_client import Api
from holdfast_cluster.testing.backups import SMALL, restored
from holdfast_cluster.testing.clusters import addresses, metric
from holdfast_cluster.testing.commands import allow, command, holdfast, tool
from holdfast_cluster.testing.compaction import QUICK
from holdfast_cluster.testing.importing import (
    RUNNING_MARK,
    SECONDS,
    Import,
    Story,
    append_at,
    commit,
    committed,
    contents,
    producer,
    reader,
    run_import,
    send,
    sparse_batch,
)
from holdfast_cluster.testing.topics import configure, create, produce
from holdfast_cluster.waiting import wait_until

FAR = 1 << 40
OFFSET_OUT_OF_RANGE, CLUSTER_AUTHORIZATION_FAILED, POLICY_VIOLATION = 1, 31, 44


def admin(cluster):
    return AdminClient({"bootstrap.servers": cluster.bootstrap})


def filled(cluster, *names, count=10, **options):
    client = admin(cluster)
    for name in names:
        create(client, name, **options)
        send(producer(cluster), name, count)
    return client


def far_topic(cluster, name, **config):
    """Creates a topic that begins at `FAR`, with gaps in and between its batches. Returns its offsets."""
    client = admin(cluster)
    create(client, name, config=RUNNING_MARK | {"retention.ms": "-1"} | config)
    port, end, offsets = cluster.leader().kafka_port, FAR, []
    for number in range(7):
        base = end + (5, 0, 2_000_000_000)[number % 3]
        records = sparse_batch(base, {0: b"a", 3: b"b", 4: b"key %d" % number})
        assert append_at(port, name, end, records, is_start=number == 0) == 0
        offsets += [base, base + 3, base + 4]
        end = base + 5
    configure(client, name, holdfast_import="")
    return offsets


def offsets_of(cluster, topic):
    return [record[0] for record in contents(cluster, topic)[0][2]]


@pytest.fixture
def pair(new_cluster):
    return new_cluster(nodes=1), new_cluster(nodes=1)


@pytest.mark.essential
@pytest.mark.slow(seconds=40)
def test_a_migration_keeps_every_offset_through_kills_and_failovers(new_cluster):
    def fail_over(cluster):
        leader = cluster.wait_ready(SECONDS)
        leader.kill()
        cluster.wait_ready(SECONDS, cluster.running())
        leader.start()
        cluster.wait_ready(SECONDS)

    options = (*QUICK, "--group-rebalance-delay-ms", "0")
    source, destination = new_cluster(serve_options=options), new_cluster(serve_options=options)
    Story(source, destination).run(fail_over)
    original, copy = (Api(side.leader())("/topic", name="compressed")["bytes"] for side in (source, destination))
    assert copy <= original, "batches stay compressed"


def test_an_unfinished_topic_is_read_only_and_can_be_abandoned(pair):
    source, destination = pair
    filled(source, "orders", "other", config={"retention.ms": "123456789"})
    commit(source, "billing", "orders", 4)
    commit(source, "debug", "orders", 5)
    selection = ("--topics", "ord.*", "--exclude-groups", "debug")
    (plan,) = run_import(source, destination, *selection, "--dry-run").of_kind("plan")
    assert [topic["name"] for topic in plan["topics"]] == ["orders"] and plan["fits"] is True
    assert (plan["groups"], plan["unselectedGroups"]) == (["billing"], ["debug"])
    client = admin(destination)
    assert not client.list_topics(timeout=SECONDS).topics

    with Import(source, destination, *selection) as run:
        run.await_progress()
        assert contents(destination, "orders") == contents(source, "orders")
        wait_until(lambda: committed(destination, "billing", "orders")[0] == 4, SECONDS, "the group's offset")
        assert "123456789" in command(destination, "topic", "describe", "orders")
        assert metric(destination.leader(), "holdfast_topics_importing") == 1
        assert "being imported" in holdfast(destination, "alarm", "list", "--admin", destination.admin)

        assert produce(destination, "orders", b"too early") == KafkaError.POLICY_VIOLATION
        with remoting.Connection(destination.leader().rocketmq_port) as raw:
            for properties in ({}, {"DELAY": "1"}):
                assert "being imported" in raw.send("orders", b"too early", properties=properties).remark
        transactional = producer(destination, **{"transactional.id": "early"})
        transactional.init_transactions(SECONDS)
        transactional.begin_transaction()
        transactional.produce("orders", b"too early")
        with pytest.raises(KafkaException):
            transactional.commit_transaction(SECONDS)
        assert contents(destination, "orders")[0][1] == 10

        assert "deleted the copy of 'orders'" in command(destination, "import", "kafka", "--abandon", "--yes")
        assert run.wait() == 1 and "its import was abandoned" in run.text
    assert not client.list_topics(timeout=SECONDS).topics


@pytest.mark.essential
@pytest.mark.slow(seconds=20)
def test_each_obstacle_fails_its_topic_and_no_other(new_cluster):
    source, destination = new_cluster(nodes=1), new_cluster(nodes=1, **SMALL)
    names = ("good", "large", "deleted", "recreated", "gone", "taken")
    client = filled(source, *names, config={"max.message.bytes": "5000000"})
    filled(destination, "taken")
    with Import(source, destination, "--exclude-topics", "taken") as run:
        run.await_progress()
        run.process.send_signal(signal.SIGINT)
        assert run.wait() == 0

    assert produce(source, "large", os.urandom(2_000_000)) is None
    for name in ("good", "deleted"):
        send(producer(source), name, 10)
    for future in client.delete_records([TopicPartition("deleted", 0, 15)]).values():
        future.result(SECONDS)
    for future in client.delete_topics(["recreated", "gone"]).values():
        future.result(SECONDS)
    filled(source, "recreated", count=30)
    expected = {
        "large": "partition 0: the batch at offset 10 has 2000",
        "deleted": "partition 0: the source deleted the offsets 10 to 14 before they were copied",
        "recreated": "the source has deleted and recreated it",
        "gone": "the source has deleted it",
        "taken": "Holdfast already has a topic or a queue of this name",
    }
    with Import(source, destination) as run:
        run.await_progress(lambda report: report["topics"] == 1 and report["lag"] == 0)
        run.process.terminate()
        assert run.wait() == 1
    for name, reason in expected.items():
        assert f"topic '{name}': {reason}" in run.text
    assert offsets_of(destination, "good") == list(range(20))
    assert offsets_of(destination, "deleted") == offsets_of(destination, "recreated") == list(range(10))
    run_import(source, destination, "--finish", code=1)
    assert produce(destination, "good", b"too early") == KafkaError.POLICY_VIOLATION
    commit(source, "late", "good", 7)
    selection = ("--finish", "--topics", "good|deleted")
    accepted = run_import(source, destination, *selection, "--accept-deletions", "--exclude-groups", "late")
    assert expected["deleted"] in accepted.text and contents(destination, "deleted") == contents(source, "deleted")
    assert produce(destination, "good", b"now") is None
    run_import(source, destination, *selection)
    assert committed(destination, "late", "good")[0] == 7
    assert produce(source, "good", b"forgotten") is None
    assert "has got records since the cutover" in run_import(source, destination, *selection, code=1).text
    assert "the same cluster" in run_import(source, source, code=1).text


@pytest.mark.essential
@pytest.mark.slow(seconds=15)
def test_the_source_decides_what_a_compacted_topic_keeps(new_cluster):
    source, destination = (new_cluster(nodes=1, serve_options=QUICK) for _ in range(2))
    client = filled(source, "keeps", "buries", config={"segment.ms": "1", "min.cleanable.dirty.ratio": "0"})
    for future in client.delete_records([TopicPartition("keeps", 0, 5)]).values():
        future.result(SECONDS)
    for name in ("keeps", "buries"):
        configure(client, name, cleanup_policy="compact", delete_retention_ms="0")
    with Import(source, destination) as run:
        run.await_progress()
        configure(client, "keeps", cleanup_policy="delete")
        send(producer(source), "keeps", 20, keys=2)
        run.await_progress()

    assert produce(source, "buries", None, key=b"key 0") is None

    def has_removed_the_tombstone():
        assert produce(source, "buries", b"value", key=b"other") is None
        return not {0, 10} & set(offsets_of(source, "buries"))

    wait_until(has_removed_the_tombstone, SECONDS, "a compaction")
    failure = "topic 'buries': partition 0: the source has deleted 1 of the copied keys"
    assert failure in run_import(source, destination, "--finish", code=1).text
    configure(client, "buries", cleanup_policy="delete", delete_retention_ms="86400000")
    assert failure in run_import(source, destination, "--finish", code=1).text
    (result,) = run_import(source, destination, "--finish", "--accept-deletions").of_kind("finished")
    assert result["topicsWithDeletedKeys"] == ["buries"]
    assert offsets_of(destination, "keeps") == list(range(5, 30))


def test_a_group_that_has_read_ahead_in_the_copy_needs_a_decision(new_cluster):
    source, destination = (new_cluster(nodes=1, serve_options=("--group-rebalance-delay-ms", "0")) for _ in range(2))
    filled(source, "orders")
    for group in ("trial", "deleted"):
        commit(source, group, "orders", 2)
    with Import(source, destination):
        wait_until(lambda: committed(destination, "trial", "orders")[0] == 2, SECONDS, "the offset")
        wait_until(lambda: committed(destination, "deleted", "orders")[0] == 2, SECONDS, "the offset")
    command(source, "group", "delete", "deleted", "--yes")
    member = reader(destination, "trial")
    member.subscribe(["orders"])
    member.commit(member.poll(SECONDS), asynchronous=False)
    member.close()
    refusal = run_import(source, destination, "--finish", code=1).text
    assert "orders-0 (3 in Holdfast, 2 in the source)" in refusal
    command(destination, *re.findall("'holdfast (group .*?)'", refusal)[0].split())
    run_import(source, destination, "--finish")
    assert committed(destination, "deleted", "orders")[0] < 0, "the group starts as it would in the source"
    assert committed(destination, "trial", "orders")[0] == 2


def test_a_later_cutover_names_a_group_that_the_source_no_longer_has(pair):
    source, destination = pair
    filled(source, "orders")
    commit(source, "billing", "orders", 2)
    run_import(source, destination, "--finish")
    command(source, "group", "delete", "billing", "--yes")
    refusal = run_import(source, destination, "--finish", code=1).text
    assert "group 'billing' has offsets in orders-0 that the source does not have" in refusal
    run_import(source, destination, "--finish", "--exclude-groups", "billing")
    assert committed(destination, "billing", "orders")[0] == 2


@pytest.mark.slow(seconds=15)
def test_a_member_of_a_share_group_holds_up_the_cutover_of_its_topic(pair):
    source, destination = pair
    filled(source, "shared", "other")
    with ShareMember(source.leader().kafka_port, "sharers", "shared") as member:
        member.heartbeat()
        refusal = run_import(source, destination, "--finish", code=1).text
        assert "group 'sharers' has active members" in refusal, refusal
        run_import(source, destination, "--finish", "--topics", "other")
        member.heartbeat(-1)
        run_import(source, destination, "--finish")


def test_a_source_that_has_replaced_copied_records_is_noticed(pair, scratch):
    source, destination = pair
    filled(source, "orders")
    node = source.nodes[0]
    node.stop()
    shutil.copytree(node.data, scratch / "old")
    node.start()
    source.wait_ready(SECONDS)
    send(producer(source), "orders", 10)
    with Import(source, destination) as run:
        run.await_progress()
    node.stop()
    shutil.rmtree(node.data)
    (scratch / "old").rename(node.data)
    node.start()
    source.wait_ready(SECONDS)
    assert "no longer has the records that were copied" in run_import(source, destination, "--dry-run", code=1).text
    send(producer(source), "orders", 10, size=5)
    assert "has other records at offset 1" in run_import(source, destination, "--finish", code=1).text


def test_both_sides_take_tls_and_sasl_and_the_source_only_read_permissions(new_cluster, certificates, scratch):
    options = ("--authorization", "true", "--super-users", "User:ANONYMOUS", *secure_options(certificates))
    source, destination = (new_cluster(nodes=1, serve_options=options) for _ in range(2))
    filled(source, "orders")
    commit(source, "billing", "orders", 4)
    for cluster, user in ((source, "reader"), (destination, "mover")):
        tool(cluster, "user", "set", user, stdin=f"{user}-secret\n")
        (scratch / user).write_text(f"{user}-secret\n")
    for operation in ("read", "describe-configs"):
        allow(source, "--user", "reader", "--operation", operation, "--topic", "*")
    allow(source, "--user", "reader", "--operation", "describe", "--group", "*")
    allow(source, "--user", "reader", "--operation", "describe", "--cluster")
    for resource in ("--topic", "--group"):
        allow(destination, "--user", "mover", "--operation", "all", resource, "*")
    sides = (
        SimpleNamespace(bootstrap=addresses(source, SASL_SSL)),
        SimpleNamespace(bootstrap=addresses(destination, SASL), binary=destination.binary),
    )
    flags = (
        *("--from-tls-ca", certificates / "ca.crt", "--from-client-certificate", certificates / "client.crt"),
        *("--from-client-key", certificates / "client.key", "--from-login", "reader"),
        *("--from-password-file", scratch / "reader", "--login", "mover", "--password-file", scratch / "mover"),
        "--finish",
    )
    allow(destination, "--user", "mover", "--operation", "describe-configs", "--cluster")
    assert "cluster-action" in run_import(*sides, *flags, code=1).text
    allow(destination, "--user", "mover", "--operation", "cluster-action", "--cluster")
    last = source.leader().status()["last"]
    run_import(*sides, *flags)
    assert source.leader().status()["last"] == last, "nothing is written to the source"
    assert contents(destination, "orders") == contents(source, "orders")
    assert committed(destination, "billing", "orders")[0] == 4


def test_only_the_permission_to_import_fills_or_opens_a_topic(new_cluster):
    cluster = new_cluster(
        nodes=1, serve_options=("--authorization", "true", "--allow-without-acl", "true", "--plain-listener=true")
    )
    client, port = admin(cluster), cluster.leader().kafka_port

    def rule(*words):
        allow(cluster, "--user", "ANONYMOUS", *words)

    rule("--operation", "alter", "--cluster")
    rule("--operation", "all", "--topic", "*")
    with pytest.raises(KafkaException, match="CLUSTER_AUTHORIZATION_FAILED"):
        create(client, "orders", config=RUNNING_MARK)
    rule("--operation", "cluster-action", "--cluster")
    create(client, "orders", config=RUNNING_MARK)
    create(client, "ordinary")
    records = sparse_batch(7, {0: b"a"})
    assert append_at(port, "ordinary", 0, records) == POLICY_VIOLATION
    assert append_at(port, "orders", 7, records) == OFFSET_OUT_OF_RANGE
    rule("--operation", "cluster-action", "--cluster", "--deny")
    assert append_at(port, "orders", 0, records) == CLUSTER_AUTHORIZATION_FAILED
    with pytest.raises(KafkaException, match="CLUSTER_AUTHORIZATION_FAILED"):
        configure(client, "orders", holdfast_import="")


@pytest.mark.slow(seconds=30)
def test_every_feature_works_on_a_topic_that_starts_far_away(new_cluster, scratch):
    source, cluster = new_cluster(nodes=1), new_cluster(nodes=1, **SMALL)
    offsets = far_topic(source, "far")
    run_import(source, cluster, "--finish")
    assert contents(cluster, "far") == contents(source, "far") and offsets_of(cluster, "far") == offsets
    assert produce(cluster, "far", b"value", key=b"a") is None
    offsets.append(offsets[-1] + 1)

    with remoting.Connection(cluster.leader().rocketmq_port) as raw:
        assert [message.offset for message in raw.read("far", len(offsets), offset=FAR)] == offsets
        popped = []

        def has_popped_all():
            popped.extend(raw.pop("far", "poppers", initMode=0).messages())
            return len(popped) >= len(offsets)

        wait_until(has_popped_all, SECONDS, "all messages")
        assert [message.offset for message in popped] == offsets
    with ShareMember(cluster.leader().kafka_port, "sharers", "far") as member:
        member.configure(auto_offset_reset="earliest", heartbeat_interval_ms=100)
    with ShareConsumer({"bootstrap.servers": cluster.bootstrap, "group.id": "sharers"}) as consumer:
        consumer.subscribe(["far"])
        shared = []
        wait_until(lambda: shared.extend(consumer.poll(0.1)) or len(shared) >= len(offsets), SECONDS, "all records")
        assert [record.offset() for record in shared] == offsets

    holdfast(cluster, "backup", "--to", scratch / "backup", "--admin", cluster.admin)
    copy = restored(new_cluster, scratch / "backup", 1, serve_options=QUICK)
    assert contents(copy, "far") == contents(cluster, "far")
    holdfast(copy, "restore-topic", "far", "--as", "near", "--from", scratch / "backup", "--admin", copy.admin)
    assert offsets_of(copy, "near") == list(range(len(offsets)))

    # The second compaction meets the long rows that the first has joined.
    configure(admin(copy), "far", cleanup_policy="compact", segment_ms="1", min_cleanable_dirty_ratio="0")
    kept = offsets[2::3]
    for _ in range(3):
        assert produce(copy, "far", b"value", key=b"a") is None
        assert produce(copy, "far", b"value", key=b"b") is None
        offsets += [offsets[-1] + 1, offsets[-1] + 2]
        wait_until(lambda: offsets_of(copy, "far") == kept + offsets[-2:], SECONDS, "a compaction")
    tiering.restart_leader(copy)
    assert offsets_of(copy, "far") == kept + offsets[-2:]


@pytest.mark.slow(seconds=15)
def test_tiered_storage_takes_a_topic_that_starts_far_away(new_cluster, bucket):
    options = (*SMALL["serve_options"], *bucket.serve_options, *tiering.QUICK, "--remote-segment-bytes=64KiB")
    source = new_cluster(nodes=1)
    cluster = new_cluster(nodes=1, format_options=SMALL["format_options"], serve_options=options)
    far_topic(source, "old")
    send(producer(source), "old", 300, size=10_000)
    run_import(source, cluster, "--finish")
    wait_until(lambda: cluster.nodes[0].status()["continuousBackup"]["timeline"], SECONDS, "the timeline")
    configure(admin(cluster), "old", remote_storage_enable="true", local_retention_ms="1")
    original = contents(source, "old")
    tiering.await_local_start(cluster, original[0][1] - 200)
    tiering.restart_leader(cluster)
    assert contents(cluster, "old") == original
