"""holdfast spool: a local agent that takes records while the cluster is away."""

import os
import shutil
import signal
import subprocess
import sys
from collections import defaultdict

import pytest

from holdfast_cluster.certificates import SASL_SSL, TLSNode, make_certificates, secure_options
from holdfast_cluster.nodes import Node
from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.spools import Spool
from holdfast_cluster.testing.amqp_client import Client, bodies, refused
from holdfast_cluster.testing.backups import damage, restored
from holdfast_cluster.testing.clients import CODECS
from holdfast_cluster.testing.clusters import addresses, amqp_addresses, follower, start_all
from holdfast_cluster.testing.commands import allow, holdfast, run, tool
from holdfast_cluster.testing.spooling import SECONDS, Writer, numbered, read, restart, values, write
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import Connection, batch, create_topic

DEAD = "holdfast.spool.dead"
NOWHERE = "127.0.0.1:1"
KAFKA_STORAGE_ERROR = 56


@pytest.fixture
def spool():
    """Function that starts a spool for a cluster. It takes the arguments of `Spool`."""
    started = []

    def make(cluster, *options, **named):
        small = () if "--max-bytes" in options else ("--max-bytes", 128 << 20)
        started.append(Spool(cluster, *small, *options, number=9 + len(started), **named))
        return started[-1].start()

    yield make
    for one in started:
        print(f"the log of the spool ends:\n{one.log_tail(25)}")
        one.delete()


@pytest.mark.slow
@pytest.mark.essential
def test_every_record_arrives_once_and_in_order_though_spool_and_leader_are_killed(new_cluster, spool):
    cluster = new_cluster()
    create_topic([node.kafka_port for node in cluster.nodes], "orders", 6)
    # The quota keeps the spool from emptying, so that the kills happen in the middle of that.
    quota = ("quota", "set", "--client", "holdfast-spool", "--bootstrap", cluster.bootstrap)
    holdfast(cluster, *quota, "producer_byte_rate=200000")
    one = spool(cluster)
    one.wait_empty()
    cluster.stop_all()
    writer, count = Writer(one), 100_000
    for number in range(count):
        writer.send("orders", b"%d " % number + bytes(100), b"key-%d" % (number % 997))
        if number in (30_000, 70_000):
            wait_until(lambda: writer.client.poll(0) >= 0 and len(writer.client) < number // 2, SECONDS, "some acks")
            restart(one)
    writer.flush()
    figures = one.wait_for(lambda figures: figures["backlog"]["oldestMs"] > 0, "the age of the oldest record")
    assert (figures["backlog"]["records"], figures["reachable"]) == (count, False)
    assert figures["backlog"]["bytes"] > count * 100
    code, text = one.command()
    assert code == 1 and "not reachable" in text and "100,000 records" in text and "this machine's disk alone" in text
    assert one.metric("holdfast_spool_backlog_records") == count
    assert b"This spool cannot deliver. 100,000 records are waiting" in one.get("/api/v1/overview")[1]

    def wait_for_fewer_than(before):
        left = one.wait_for(lambda figures: figures["backlog"]["records"] < before, "progress")["backlog"]["records"]
        assert left > 0, "the spool was empty before the fault"
        return left

    leader = start_all(cluster)
    left = wait_for_fewer_than(count)
    leader.kill()
    wait_for_fewer_than(left)
    one.kill()
    start_all(cluster)
    holdfast(cluster, *quota, "--delete", "producer_byte_rate")
    one.start()
    assert one.wait_empty()["refused"]["records"] == 0
    by_key, partitions = defaultdict(list), defaultdict(set)
    for message in read(cluster, "orders"):
        by_key[message.key()].append(int(message.value().split()[0]))
        partitions[message.key()].add(message.partition())
    assert by_key == {b"key-%d" % key: list(range(key, count, 997)) for key in range(997)}
    assert {len(some) for some in partitions.values()} == {1} and len(set.union(*partitions.values())) == 6
    assert one.command()[0] == 0
    assert one.stop() == 0


@pytest.mark.slow
def test_records_keep_their_fields_and_topics_are_made_alike(cluster, topic, spool):
    one = spool(cluster)
    one.wait_empty()
    # The spool has copied the cluster's topics before this one exists.
    known, own = topic(5), f"{topic()}-own"
    assert (
        run(
            "topic",
            "create",
            own,
            "--partitions",
            "3",
            "--config",
            "retention.ms=1",
            "--config",
            "message.timestamp.type=CreateTime",
            "--bootstrap",
            one.bootstrap,
        )[0]
        == 0
    )
    assert run("topic", "configure", own, "retention.ms=86400000000", "--bootstrap", one.bootstrap)[0] == 0
    for target in (cluster, one):
        for codec in CODECS:
            writer = Writer(target, **{"compression.type": codec})
            for number in range(20):
                fields = {"headers": [("a", b"1"), ("a", None), ("é", b"")], "timestamp": 1_700_000_000_000 + number}
                writer.send(known, None if number == 3 else b"value " * number, b"%d" % number, **fields)
            writer.send(own if target is one else known + "-direct", codec, partition=2 if target is one else 0)
            writer.flush()
    one.wait_empty()
    by_partition = defaultdict(list)
    for message in read(cluster, known):
        fields = (message.key(), message.value(), message.headers(), message.timestamp())
        by_partition[message.partition()].append(fields)
    assert sum(map(len, by_partition.values())) == 200
    for records in by_partition.values():
        assert records[: len(records) // 2] == records[len(records) // 2 :]
    assert [(got.partition(), got.value().decode()) for got in read(cluster, own)] == [(2, name) for name in CODECS]
    assert "86400000000" in run("topic", "describe", own, "--bootstrap", cluster.bootstrap)[1]


@pytest.mark.slow
def test_only_committed_transactions_are_delivered(cluster, topic, spool):
    name, other, one = topic(), topic(), spool(cluster, "--through", "--away-ms", 600_000)
    one.wait_for(lambda figures: figures["delivering"] and figures["acknowledgedBy"] == "cluster", "the cluster")
    writer = Writer(one, **{"transactional.id": "payer"})
    writer.client.list_topics(name, SECONDS)
    writer.client.init_transactions(SECONDS)
    for value in (b"first", b"aborted", b"second"):
        writer.client.begin_transaction()
        writer.send(name, value)
        writer.flush()
        # The open transaction does not hold up acknowledgements in other partitions.
        write(one, other, [value])
        (writer.client.abort_transaction if value == b"aborted" else writer.client.commit_transaction)(SECONDS)
    assert values(cluster, name) == [b"first", b"second"]


@pytest.mark.slow
def test_a_crash_between_the_commit_and_the_deletion_repeats_nothing_and_a_copy_loses_nothing(cluster, topic, spool):
    name, queue = topic(), topic() + "-queue"
    one = spool(cluster, "--to-amqp", amqp_addresses(cluster))
    one.wait_empty()
    reachable, away = list(one.options), [*one.options[:-1], NOWHERE]

    def take_while_away(some):
        one.kill()
        one.options, one.to = away, NOWHERE
        one.start()
        write(one, name, some)
        with Client(one.amqp_port) as client:
            client.channel.queue_declare(queue, durable=True)
            client.publish(queue, *some)
        assert one.stop() == 0

    def deliver():
        one.options, one.to = reachable, cluster.bootstrap
        one.start().wait_empty()
        assert one.stop() == 0

    def go_back_to(copy):
        shutil.rmtree(one.data)
        shutil.copytree(one.directory / copy, one.data)

    one.stop()
    shutil.copytree(one.data, one.directory / "empty")
    take_while_away(numbered(0, 5))
    shutil.copytree(one.data, one.directory / "undelivered")
    deliver()
    # The cluster has the records, and the spool has not deleted them.
    go_back_to("undelivered")
    deliver()
    assert values(cluster, name) == numbered(0, 5)
    # Other records now have the offsets that the cluster's progress names.
    go_back_to("empty")
    take_while_away(numbered(5, 5))
    deliver()
    assert values(cluster, name) == numbered(0, 10)
    with Client(cluster.nodes[0].amqp_port) as client:
        assert bodies(client.drain(queue)) == numbered(0, 10)
    assert one.log.read_text().count("another one has delivered under its name") == 2


@pytest.mark.slow
def test_unroutable_messages_stay_though_the_spool_misses_their_return(cluster, amqp, spool):
    queue, one = amqp.queue(), spool(cluster, "--to-amqp", amqp_addresses(cluster))
    progress = one.wait_empty()["names"]
    reachable = one.options[-1]
    one.options[-1] = NOWHERE
    restart(one)
    with Client(one.amqp_port) as client:
        for key, body in ((queue, b"routed"), ("nobody", b"returned")):
            client.publish(key, body, mandatory=True)
        client.publish("nobody", b"dropped")
    assert one.stop() == 0
    shutil.copytree(one.data, one.directory / "undelivered")
    one.options[-1] = reachable

    def dead_letters_after_a_crash():
        """Starts the spool as it was before the commit."""
        one.kill()
        shutil.rmtree(one.data)
        shutil.copytree(one.directory / "undelivered", one.data)
        one.start().wait_empty()
        return values(one, DEAD)

    assert dead_letters_after_a_crash() == dead_letters_after_a_crash() == [b"returned"]
    # Without the outcome in the progress, every mandatory message stays.
    one.kill()
    name = next(name for name in progress if amqp.has_queue(name))
    amqp.publish(name, amqp.drain(name)[-1].body)
    assert dead_letters_after_a_crash() == [b"routed", b"returned"]
    assert bodies(amqp.drain(queue)) == [b"routed"]


@pytest.mark.slow
def test_damage_stops_the_spool_only_if_it_hits_a_waiting_record(cluster, topic, spool):
    name, one = topic(), spool(cluster)
    write(one, name, [b"delivered long ago"])
    one.wait_empty()
    restart(one, to=NOWHERE)
    for value in (b"first", b"waits and is lost", b"last"):
        write(one, name, [value])
    # The background check finds this damage while the spool runs.
    damage(one.data, b"delivered long ago")
    wait_until(lambda: "was rebuilt" in one.log.read_text(), SECONDS, "a new log")
    one.wait_for(lambda figures: (figures["backlog"] or {}).get("records") == 3, "the spool to go on")
    one.kill()
    damage(one.data, b"waits and is lost")
    Node.start(one)
    wait_until(lambda: "once with --give-up-damaged" in one.log.read_text(), SECONDS, "the refusal")
    assert f"lost: offset 2 of topic {name}, partition 0" in one.log.read_text()
    restart(one, "--give-up-damaged", to=cluster.bootstrap)
    one.wait_empty()
    assert values(cluster, name) == [b"delivered long ago", b"first", b"last"]


@pytest.mark.slow
def test_a_spool_delivers_half_of_a_damaged_transaction_only_on_request(cluster, topic, spool):
    queue, one = topic() + "-queue", spool(cluster, "--to-amqp", NOWHERE)
    with Client(one.amqp_port) as client:
        client.channel.queue_declare(queue, durable=True)
        channel = client.connection.channel()
        channel.tx_select()
        for body in (b"the debit", b"the credit"):
            channel.basic_publish("", queue, body)
        channel.tx_commit()
        client.publish(queue, b"later")
    one.kill()
    damage(one.data, b"the credit")
    one.options = [*one.options, "--give-up-damaged"]
    Node.start(one)
    wait_until(lambda: "and --give-up-atomicity" in one.log.read_text(), SECONDS, "the refusal")
    restart(one, "--give-up-atomicity")
    one.wait_for(lambda figures: (figures["backlog"] or {}).get("records"), "the spool to go on")


@pytest.mark.slow
def test_a_full_spool_refuses_with_a_retriable_error_and_drops_nothing(cluster, topic, spool):
    name, bound = topic(), 64 << 20
    one = spool(cluster, "--max-bytes", bound, to=NOWHERE)
    # Neither retention nor compaction may remove a record that waits.
    assert (
        run(
            "topic",
            "create",
            name,
            "--config",
            "retention.bytes=1",
            "--config",
            "holdfast.flush=async",
            "--bootstrap",
            one.bootstrap,
        )[0]
        == 0
    )
    writer = Writer(one, **{"retry.backoff.ms": 20, "retry.backoff.max.ms": 100})
    sent = [b"%d " % number + bytes(100_000) for number in range(800)]
    for value in sent:
        writer.send(name, value)
    # The spool may stop early for a moment, until it has measured its files again.
    one.wait_for(lambda figures: figures["full"] and figures["logBytes"] > bound - (8 << 20), "a full spool")
    assert bound * 0.6 < one.figures()["backlog"]["bytes"] < one.disk_bytes() <= bound
    with Connection(one.kafka_port) as connection:
        assert connection.produce(name, 0, batch([b"refused"]))[0] == KAFKA_STORAGE_ERROR
    code, text = one.command()
    assert code == 1 and "FULL" in text
    assert one.metric("holdfast_relaxed_entries_total") == 0
    restart(one, to=cluster.bootstrap)
    writer.flush()
    assert not one.wait_empty()["full"]
    assert values(cluster, name) == sent


@pytest.mark.slow
def test_refused_records_become_dead_letters_and_the_others_go_on(cluster, topic, spool):
    small, keyed = topic(), topic()
    for name, setting in ((small, "max.message.bytes=5000"), (keyed, "cleanup.policy=compact")):
        assert run("topic", "configure", name, setting, "--bootstrap", cluster.bootstrap)[0] == 0
    one = spool(cluster, "--default-partitions", 2, to=NOWHERE)
    sent = [bytes([number]) * (6000 if number in (0, 41, 42, 99) else 300) for number in range(100)]
    write(one, small, sent, **{"linger.ms": 100})
    writer = Writer(one, **{"compression.type": "zstd", "linger.ms": 100})
    for number in range(30):
        # The cluster has only partition 0.
        writer.send(keyed, b"value" * 20, None if number == 7 else b"%d" % number, partition=1, headers={"own": b"1"})
    writer.flush()
    restart(one, to=cluster.bootstrap)
    assert one.wait_empty()["refused"]["records"] == one.metric("holdfast_spool_refused_records_total") == 5
    assert values(cluster, small) == [value for value in sent if len(value) == 300]
    assert [message.key() for message in read(cluster, keyed)] == [b"%d" % n for n in range(30) if n != 7]
    dead = {
        (headers["hf.spool.topic"].decode(), int(headers["hf.spool.offset"])): (message.value(), headers)
        for message in read(one, DEAD)
        for headers in [dict(message.headers())]
    }
    assert set(dead) == {(small, 0), (small, 41), (small, 42), (small, 99), (keyed, 7)}
    assert dead[small, 41][0] == sent[41] and b"MESSAGE_TOO_LARGE" in dead[small, 41][1]["hf.spool.reason"]
    assert b"key" in dead[keyed, 7][1]["hf.spool.reason"] and dead[keyed, 7][1]["own"] == b"1"
    assert f"5 records, in the spool's topic {DEAD}" in one.command()[1]

    for name, setting in ((small, "max.message.bytes=10000"), (keyed, "cleanup.policy=delete")):
        assert run("topic", "configure", name, setting, "--bootstrap", cluster.bootstrap)[0] == 0
    page = (REPOSITORY / "Sources/Handbook/Guides/Spool.md").read_text()
    program = page.split("```python")[1].split("```")[0].replace("127.0.0.1:9192", one.bootstrap)
    subprocess.run([sys.executable, "-c", program], check=True, timeout=SECONDS)
    assert one.wait_empty()["refused"]["records"] == 0
    assert values(cluster, small)[96:] == [sent[number] for number in (0, 41, 42, 99)]
    assert read(cluster, keyed)[-1].headers() == [("own", b"1")]
    code, _, error = run("consume", small, "--follow", "--bootstrap", one.bootstrap)
    assert code == 1 and "TOPIC_AUTHORIZATION_FAILED" in error


@pytest.mark.slow
def test_one_topic_or_record_does_not_hold_up_the_others(new_cluster, spool):
    cluster = new_cluster(serve_options=("--max-request-bytes", str(1 << 20)))
    follower(cluster).kill()
    holdfast(
        cluster, "topic", "create", "strict", "--config", "min.insync.replicas=3", "--bootstrap", cluster.bootstrap
    )
    holdfast(cluster, "topic", "create", "tiny", "--config", "max.message.bytes=99", "--bootstrap", cluster.bootstrap)
    one = spool(cluster, "--max-bytes", 64 << 20)
    write(one, "strict", [b"waits"])
    large = {"message.max.bytes": 100 << 20}
    write(one, "t", [b"before", os.urandom(2 << 20), b"after"], **large)
    # Unpacked, these dead letters would exceed the spool's bound.
    write(one, "tiny", [bytes(30 << 20)] * 3, **large, **{"compression.type": "zstd"})
    figures = one.wait_for(
        lambda figures: figures["refused"]["records"] == 4 and figures["backlog"]["records"] == 1,
        "all but one record to leave",
    )
    assert (
        figures["reachable"] and not figures["full"] and "'strict' is not accepting records" in figures["problems"][0]
    )
    holdfast(cluster, "topic", "configure", "strict", "min.insync.replicas=1", "--bootstrap", cluster.bootstrap)
    one.wait_empty()
    assert values(cluster, "strict") == [b"waits"] and values(cluster, "t") == [b"before", b"after"]


@pytest.mark.slow
def test_a_restored_cluster_gets_nothing_until_it_is_accepted(new_cluster, spool, scratch):
    old = new_cluster(nodes=1)
    one = spool(old)
    write(one, "t", numbered(0, 3))
    one.wait_empty()
    holdfast(old, "backup", "--to", scratch / "backup", "--admin", old.admin)
    old.kill_all()
    write(one, "t", numbered(3, 3))
    new = restored(new_cluster, scratch / "backup", 1)
    restart(one, to=new.bootstrap)
    figures = one.wait_for(lambda figures: figures["reachable"], "the new cluster")
    assert not figures["delivering"] and figures["cluster"] == old.shape.cluster_id
    write(one, "t", numbered(6, 3))
    code, text = one.command()
    assert code == 1 and f"--accept-cluster {new.shape.cluster_id}" in text and "6 records" in text
    assert values(new, "t") == numbered(0, 3)
    restart(one, "--accept-cluster", new.shape.cluster_id)
    assert one.wait_empty()["cluster"] == new.shape.cluster_id
    assert values(new, "t") == numbered(0, 9)


@pytest.mark.slow
def test_through_acknowledges_by_the_cluster_and_by_the_local_disk_only_while_it_is_away(new_cluster, spool):
    cluster = new_cluster(nodes=1)
    node = cluster.nodes[0]
    one = spool(cluster, "--through", "--away-ms", 600_000, "--to-amqp", node.amqp)
    one.wait_for(lambda figures: figures["delivering"] and figures["acknowledgedBy"] == "cluster", "the cluster")
    writer = Writer(one)
    writer.client.list_topics("t", SECONDS)
    with Client(one.amqp_port) as client, Client(node.amqp_port) as direct:
        queue = client.queue()
        for number in range(1, 6):
            client.publish(queue, b"")
            assert direct.ready(queue) == number
    node.signal(signal.SIGSTOP)
    writer.send("t", b"held")
    one.wait_for(lambda figures: figures["backlog"]["oldestMs"] > 300, "the record to wait in the spool")
    assert writer.client.flush(0) == 1
    node.signal(signal.SIGCONT)
    writer.flush()
    assert one.figures()["backlog"]["records"] == 0

    one.options[one.options.index("600000")] = "300"
    restart(one)
    one.wait_for(lambda figures: figures["delivering"] and figures["acknowledgedBy"] == "cluster", "the cluster")
    node.signal(signal.SIGSTOP)
    write(one, "t", [b"local"])
    one.wait_for(lambda figures: figures["acknowledgedBy"] == "local-disk", "the local disk to acknowledge")
    assert one.metric("holdfast_spool_acknowledges_locally") == 1
    node.signal(signal.SIGCONT)
    one.wait_for(lambda figures: figures["acknowledgedBy"] == "cluster", "the cluster to acknowledge again")
    assert values(cluster, "t") == [b"held", b"local"]


@pytest.mark.slow
def test_messages_stay_in_the_spool_until_their_queue_has_its_copies(new_cluster, spool):
    cluster = new_cluster()
    leader = cluster.leader()
    lost = next(node for node in cluster.nodes if node is not leader)
    assert run("policy", "set", "safe", "^strict", '{"min-insync-replicas": 3}', "--admin", cluster.admin)[0] == 0
    one = spool(cluster, "--to-amqp", f"127.0.0.1:{leader.amqp_port}")
    with Client(leader.amqp_port) as direct:
        for queue in ("strict", "usual"):
            direct.channel.queue_declare(queue, durable=True)

        def send(body, queue, count):
            with Client(one.amqp_port) as client:
                client.publish(queue, body)
                client.publish("nobody", body, mandatory=True)
            direct.wait_ready(queue, count)

        send(b"0", "strict", 1)
        one.wait_empty()
        lost.kill()
        send(b"1", "strict", 2)
        send(b"2", "usual", 1)
        wait_until(lambda: "min.insync.replicas" in str(one.figures()), SECONDS, "the reason in the status")
        assert one.figures()["backlog"]["records"] == 4
        restart(one)
        send(b"3", "usual", 2)
        assert one.figures()["backlog"]["records"] == 6
        lost.start()
        one.wait_empty()
        assert [bodies(direct.drain(queue)) for queue in ("strict", "usual")] == [[b"0", b"1"], [b"2", b"3"]]
    # A crash can store a dead letter twice.
    assert set(values(one, DEAD)) == {b"0", b"1", b"2", b"3"}


@pytest.mark.slow
@pytest.mark.essential
def test_amqp_messages_are_routed_by_the_cluster(cluster, amqp, spool):
    exchange = amqp.exchange("topic")
    red, hidden, own = amqp.bound_queue(exchange, "red.*"), amqp.bound_queue(exchange, "hidden"), amqp.name()
    one = spool(cluster, "--to-amqp", NOWHERE)
    with Client(one.amqp_port) as client:
        client.channel.queue_declare(own, durable=True, arguments={"x-max-length": 100})
        client.publish("early", b"before the binding", exchange=exchange)
        client.channel.queue_bind(own, exchange, "#")
        client.publish("red.one", b"1", exchange=exchange, expiration="600000", headers={"BCC": ["hidden"], "n": 1})
        client.publish("lost", b"no exchange", exchange="missing")
        client.channel.queue_declare(red, durable=True, arguments={"x-max-length": 1})
        client.publish("nobody", b"dropped")
        client.publish("nobody", b"returned", mandatory=True)
        channel = client.connection.channel()
        channel.tx_select()
        for body, end in ((b"rolled back", channel.tx_rollback), (b"2", channel.tx_commit)):
            channel.basic_publish(exchange, "red.two", body)
            end()
        with refused(403, "connect to the cluster for consumers"):
            client.get(own)
    # A Kafka client cannot forge a message whose headers fit into no frame.
    writer = Writer(one)
    writer.send("holdfast.spool.outbox", b"forged", b"publish", headers={"large": bytes(200_000)})
    assert writer.client.flush(SECONDS) == 0 and [error.name() for error in writer.errors] == ["MSG_SIZE_TOO_LARGE"]
    one.options[-1] = amqp_addresses(cluster)
    restart(one)
    one.wait_empty()
    assert read(cluster, red)[0].headers()[-1] == ("n", b"1")
    first, second = amqp.drain(red)
    assert (first.body, first.headers, first.properties.expiration, second.body) == (b"1", {"n": 1}, "600000", b"2")
    assert (first.method.exchange, first.method.routing_key) == (exchange, "red.one")
    assert bodies(amqp.drain(hidden)) == [b"1"] and bodies(amqp.drain(own)) == [b"1", b"2"]
    reasons = [(message.key(), dict(message.headers())["hf.spool.reason"].decode()) for message in read(one, DEAD)]
    assert [key for key, _ in reasons] == [b"publish", b"method", b"mandatory"]
    for (_, reason), words in zip(reasons, ("no exchange 'missing'", "inequivalent arg", "reached no queue")):
        assert words in reason


@pytest.mark.slow
def test_the_spool_logs_in_with_tls_and_needs_permissions(new_cluster, spool, scratch):
    make_certificates(scratch)
    cluster = new_cluster(
        nodes=1,
        node_type=TLSNode,
        serve_options=("--authorization", "true", "--super-users", "User:ANONYMOUS", *secure_options(scratch)),
    )
    tool(cluster, "user", "set", "alice", stdin="alice-secret\n")
    (scratch / "password").write_text("alice-secret\n")
    trusted = scratch / "trusted.crt"
    trusted.write_text((scratch / "client.crt").read_text())
    one = spool(
        cluster,
        "--tls-ca",
        trusted,
        "--client-certificate",
        scratch / "client.crt",
        "--client-key",
        scratch / "client.key",
        "--login",
        "alice",
        "--password-file",
        scratch / "password",
        "--away-ms",
        100,
        "--to-amqp",
        f"127.0.0.1:{cluster.nodes[0].tls_port}",
        to=addresses(cluster, SASL_SSL),
    )
    one.wait_for(lambda figures: "not trusted" in str(figures["problems"]), "the wrong authority")
    assert "holdfast_certificate_expiry_seconds{" in one.get("/metrics")[1].decode()
    trusted.write_text((scratch / "ca.crt").read_text())
    for name in ("allowed", "forbidden"):
        write(one, name, numbered(0, 3))
    with Client(one.amqp_port) as client:
        client.channel.queue_declare("allowed-queue", durable=True)
        client.publish("allowed-queue", b"message")
    figures = one.wait_for(lambda figures: figures["reachable"], "the refusal")
    assert "TRANSACTIONAL_ID_AUTHORIZATION_FAILED" in figures["problems"][0] and figures["backlog"]["records"] == 8
    for kind, name, operation in (
        ("--topic", "allowed", "all"),
        ("--topic", "holdfast.spool.", "all"),
        ("--transactional-id", "holdfast.spool.", "write"),
    ):
        allow(cluster, "--user", "alice", "--prefix", kind, name, "--operation", operation)
    assert "TOPIC_AUTHORIZATION_FAILED" in one.wait_empty()["refused"]["lastReason"]
    assert values(cluster, "allowed") == values(one, DEAD) == numbered(0, 3)
    assert values(cluster, "allowed-queue") == [b"message"]


@pytest.mark.slow
def test_wrong_arguments_get_a_clear_answer(cluster, scratch):
    data = ("--data", str(scratch / "spool"))
    assert (
        run(
            "format",
            "--data",
            str(scratch / "node"),
            "--cluster-id",
            cluster.shape.cluster_id,
            "--node-id",
            "1",
            "--peers",
            "1=127.0.0.1:1",
            "--segment-bytes",
            str(1 << 20),
        )[0]
        == 0
    )
    for words, code, answer in (
        (data, 2, "--to is required"),
        ((*data, "--to", NOWHERE, "--listen", "0.0.0.0:9192"), 2, "not on loopback"),
        ((*data, "--to", NOWHERE, "--amqp-vhosts", "a"), 2, "needs --to-amqp"),
        ((*data, "--to", NOWHERE, "--tls-ca", "/missing"), 1, "/missing"),
        (("--data", str(scratch / "node"), "--to", NOWHERE), 1, "belongs to a node of a cluster"),
        (("status", "--admin", cluster.nodes[0].admin), 1, "not a spool"),
        (("status", "--admin", NOWHERE), 1, "no spool is responding"),
    ):
        got, _, error = run("spool", *words)
        assert got == code and answer in error, error
