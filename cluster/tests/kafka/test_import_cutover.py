"""holdfast import kafka: the plan's rehearsal, the groups, and what the copy keeps after the cutover."""

from types import SimpleNamespace

import pytest
from confluent_kafka import ConsumerGroupTopicPartitions, ShareConsumer, TopicPartition
from confluent_kafka.admin import AdminClient

from holdfast_cluster.certificates import SASL, secure_options
from holdfast_cluster.share_wire import ACCEPT, ShareMember
from holdfast_cluster.testing.api_client import Api
from holdfast_cluster.testing.clusters import addresses
from holdfast_cluster.testing.commands import allow, command, tool
from holdfast_cluster.testing.importing import (
    SECONDS,
    Import,
    commit,
    committed,
    contents,
    producer,
    run_import,
    send,
)
from holdfast_cluster.testing.topics import create
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import Connection


def admin(cluster):
    return AdminClient({"bootstrap.servers": cluster.bootstrap})


def fill(cluster, name, count=10, **config):
    client = admin(cluster)
    create(client, name, config={key.replace("_", "."): value for key, value in config.items()})
    send(producer(cluster), name, count)


@pytest.fixture
def pair(new_cluster):
    options = ("--retention-check-ms", "200")
    return new_cluster(nodes=1), new_cluster(nodes=1, serve_options=options)


@pytest.mark.essential
def test_the_cutover_deletes_no_unread_record_and_ages_count_on(pair):
    def start(topic):
        with Connection(destination.leader().kafka_port) as link:
            return link.list_offset(topic, 0, -2)[2]

    source, destination = pair
    fill(source, "sized", 500, retention_ms="-1", retention_bytes="1000")
    fill(source, "behind", retention_ms="3600000")
    fill(source, "visits", retention_ms="3600000")
    commit(source, "nightly", "behind", 4)
    (plan,) = run_import(source, destination, "--finish").of_kind("plan")
    assert "the records of behind, visits that are older" in plan["changes"][0]
    # Retention has visited the topics in the order of their names.
    wait_until(lambda: start("visits") == 10, SECONDS, "the expiry")
    assert [start(name) for name in ("behind", "sized")] == [4, 0]
    commit(destination, "nightly", "behind", 10)
    wait_until(lambda: start("behind") == 10, SECONDS, "the expiry of what is read")


@pytest.mark.essential
def test_a_share_group_gets_its_backlog(pair):
    source, destination = pair
    fill(source, "jobs", 20, retention_ms="-1")
    with ShareMember(source.leader().kafka_port, "workers", "jobs") as member:
        member.configure(auto_offset_reset="earliest")
        member.heartbeat()
        member.share_fetch()
        assert member.acknowledge((0, 6, [ACCEPT])) == 0
        member.heartbeat(-1)
    (plan,) = run_import(source, destination, "--finish").of_kind("plan")
    assert plan["changes"] == ["run 'holdfast group configure workers share.auto.offset.reset=earliest'"]
    command(source, "group", "reset-offsets", "workers", "--topic", "jobs", "--to", "9", "--yes")
    assert "jobs-0 (7 in Holdfast, 9 in the source)" in run_import(source, destination, "--finish", code=1).text
    command(destination, "group", "reset-offsets", "workers", "--topic", "jobs", "--to", "12", "--yes")
    run_import(source, destination, "--finish")
    with ShareConsumer({"bootstrap.servers": destination.bootstrap, "group.id": "workers"}) as consumer:
        consumer.subscribe(["jobs"])
        jobs = []
        wait_until(lambda: jobs.extend(consumer.poll(0.1)) or len(jobs) >= 8, SECONDS, "the backlog")
    assert [job.offset() for job in jobs] == list(range(12, 20))


@pytest.mark.essential
def test_a_later_cutover_updates_only_groups_that_have_not_committed_here(pair):
    source, destination = pair
    fill(source, "orders", retention_ms="-1")
    groups = ("idle", "ahead", "both")
    for group in groups:
        commit(source, group, "orders", 2)
    run_import(source, destination, "--finish")
    client = admin(destination)
    (copied,) = client.list_consumer_group_offsets([ConsumerGroupTopicPartitions("idle")]).values()
    assert copied.result(SECONDS).topic_partitions[0].leader_epoch in (None, -1), "clients see no mark of the import"
    for cluster, group, offset in ((source, "idle", 8), (destination, "ahead", 5), (source, "both", 9)):
        commit(cluster, group, "orders", offset)
    commit(destination, "both", "orders", 2)
    refusal = run_import(source, destination, "--finish", code=1).text
    assert "group 'both'" in refusal and "orders-0 (2 in Holdfast, 9 in the source)" in refusal
    assert [committed(destination, group, "orders")[0] for group in groups] == [8, 5, 2]
    run_import(source, destination, "--finish", "--exclude-groups", "both")
    send(producer(source), "orders", 1)
    for flags in ([], ["--dry-run"]):
        assert "has got records since the cutover" in run_import(source, destination, *flags, code=1).text


def test_mistakes_in_a_selection_and_a_trial_of_the_copy_are_noticed(pair):
    source, destination = pair
    for name in ("a", "b", "c"):
        fill(source, name, retention_ms="-1")
    commit(source, "billing", "a", 2)
    assert (
        "topic 'x': the source has no such topic"
        in run_import(source, destination, "--topics=a|x", "--dry-run", code=1).text
    )
    assert "no group 'biling'" in run_import(source, destination, "--groups=biling", "--dry-run").text
    with Import(source, destination) as run:
        run.await_progress()
    assert committed(destination, "billing", "a")[0] == 2
    commit(destination, "billing", "b", 7)
    cutover = (source, destination, "--topics=a, b", "--finish")
    assert "b-0 (7 in Holdfast, none in the source)" in run_import(*cutover, code=1).text
    commit(destination, "billing", "b", 0)
    assert "stay read-only: c" in run_import(*cutover).text


@pytest.mark.essential
def test_a_follower_deletes_nothing_after_the_cutover(pair):
    source, destination = pair
    fill(source, "orders", retention_ms="-1")
    with Import(source, destination) as run:
        run.await_progress()
        run_import(source, destination, "--finish")
        client = admin(source)
        for future in client.delete_records([TopicPartition("orders", 0, 10)]).values():
            future.result(SECONDS)
        assert run.wait() == 0, run.text
    assert contents(destination, "orders")[0][:2] == (0, 10)


def test_an_open_transaction_counts_as_lag(pair):
    source, destination = pair
    client = admin(source)
    create(client, "payments")
    payer = producer(source, **{"transactional.id": "payer"})
    payer.init_transactions(SECONDS)
    payer.begin_transaction()
    send(payer, "payments", 5)
    with Import(source, destination) as run:
        run.await_progress(lambda report: report["lag"] == 5)
        assert all(report["lag"] != 0 for report in run.of_kind("progress"))
        payer.commit_transaction(SECONDS)
        run.await_progress()


def test_the_plan_names_a_queue_of_the_same_name(pair):
    source, destination = pair
    fill(source, "orders")
    command(destination, "queue", "declare", "orders")
    assert "a queue of this name" in run_import(source, destination, "--dry-run", code=1).text


def test_our_own_commands_raise_no_finding(pair):
    def findings():
        return [sorted(finding["code"] for finding in Api(side.leader())("/doctor")["findings"]) for side in pair]

    source, destination = pair
    fill(source, "orders", retention_ms="-1")
    commit(source, "billing", "orders", 4)
    before = findings()
    run_import(source, destination, "--dry-run")
    with Import(source, destination) as run:
        run.await_progress()
        commit(source, "billing", "orders", 9)
        run_import(source, destination, "--finish")
    command(destination, "group", "list")
    assert findings() == before


@pytest.mark.essential
def test_a_dry_run_fails_for_each_missing_permission(new_cluster, certificates, scratch):
    options = ("--authorization", "true", "--super-users", "User:ANONYMOUS", *secure_options(certificates))
    source, destination = (new_cluster(nodes=1, serve_options=options) for _ in range(2))
    for name in ("orders", "secret"):
        fill(source, name, retention_ms="-1")
    commit(source, "billing", "orders", 4)
    (scratch / "password").write_text("secret\n")
    for cluster in (source, destination):
        tool(cluster, "user", "set", "mover", stdin="secret\n")
    sides = [SimpleNamespace(bootstrap=addresses(one, SASL), binary=one.binary) for one in (source, destination)]
    login = ("--from-login=mover", "--from-password-file", scratch / "password", "--login=mover")
    login += ("--password-file", scratch / "password")

    def grant(cluster, operations, *resource):
        for operation in operations.split():
            allow(cluster, "--user", "mover", "--operation", operation, *resource)

    def refusal(*selection):
        return run_import(*sides, *login, "--dry-run", *selection, code=1).text

    grant(source, "describe describe-configs", "--topic", "orders")
    grant(destination, "cluster-action describe describe-configs", "--cluster")
    grant(destination, "create describe-configs read write alter alter-configs", "--topic", "*")
    assert "describe all topics, so some may be hidden" in refusal()
    assert "describe all groups, so some may be hidden" in refusal("--topics", "orders")
    assert "topic 'secret': the source does not let this user describe it" in refusal("--topics", "orders|secret")
    named = ("--topics", "orders", "--groups", "billing")
    assert "an import needs all permissions on the topic" in refusal(*named)
    grant(destination, "delete", "--topic", "*")
    assert "group 'billing': the source: " in refusal(*named)
    grant(source, "describe", "--group", "billing")
    text = refusal(*named)
    assert "topic 'orders': the source: fetching records" in text and "group 'billing': Holdfast: " in text, text
    grant(source, "read", "--topic", "orders")
    grant(destination, "read", "--group", "billing")
    last = [cluster.leader().status()["last"] for cluster in (source, destination)]
    run_import(*sides, *login, "--dry-run", *named)
    assert [cluster.leader().status()["last"] for cluster in (source, destination)] == last
    run_import(*sides, *login, "--finish", *named)
    assert committed(destination, "billing", "orders")[0] == 4

    grant(source, "read describe-configs", "--topic", "*")
    grant(source, "describe", "--group", "*")
    grant(source, "describe", "--topic", "secret", "--deny")
    assert "a deny rule may hide topics or groups" in refusal()
    grant(source, "describe", "--cluster")
    assert "topic 'secret': the source does not let this user describe it" in refusal()
