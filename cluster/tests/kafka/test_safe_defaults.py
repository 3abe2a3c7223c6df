"""With default settings, a group skips nothing after its first start, and gets no record of a spool twice."""

import os
from contextlib import closing

import kafka
import pytest
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from kafka import KafkaConsumer

from holdfast_cluster import remoting
from holdfast_cluster.faults.machines import SHIFT, SHIFTED_CLOCK, overwrite
from holdfast_cluster.faults.storage import compile_c
from holdfast_cluster.testing.amqp_client import Client
from holdfast_cluster.testing.api_client import Api
from holdfast_cluster.testing.commands import command
from holdfast_cluster.waiting import wait_until

pytestmark = pytest.mark.essential
SECONDS = 60


def send(cluster, topic, *values):
    producer, errors = Producer({"bootstrap.servers": cluster.bootstrap}), []
    for value in values:
        producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(SECONDS) == 0 and not any(errors)


def member(cluster, topic, assigns=False, **settings):
    own = {"group.id": topic, "client.id": topic, "enable.auto.commit": False, "enable.partition.eof": True}
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "fetch.wait.max.ms": 50, **own, **settings})
    if assigns:
        consumer.assign([TopicPartition(topic, 0)])
    else:
        consumer.subscribe([topic])
    return closing(consumer)


def read_to_end(consumer):
    values = []

    def is_at_end():
        message = consumer.poll(0.1)
        if message is not None and not message.error():
            values.append(message.value())
        return message is not None and message.error() and message.error().code() == KafkaError._PARTITION_EOF

    wait_until(is_at_end, SECONDS, "the end of the partition")
    return values


def delete_before(cluster, topic, offset):
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    for future in admin.delete_records([TopicPartition(topic, 0, offset)]).values():
        future.result(SECONDS)


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_a_restart_before_the_first_commit_goes_on_where_the_group_began(cluster, topic, protocol):
    name = topic()
    send(cluster, name, b"old")
    with member(cluster, name, **{"group.protocol": protocol}) as consumer:
        assert read_to_end(consumer) == []
        assert consumer.committed([TopicPartition(name, 0)], SECONDS)[0].offset < 0
    send(cluster, name, b"first", b"second")
    with member(cluster, name, **{"group.protocol": protocol}) as consumer:
        assert read_to_end(consumer) == [b"first", b"second"]


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_a_topic_that_a_consumer_has_waited_for_is_read_from_its_beginning(cluster, topic, protocol):
    name = topic()
    with member(cluster, name, **{"group.protocol": protocol}) as consumer:
        assert read_to_end(consumer) == []
        later = topic()
        send(cluster, later, b"first")
        consumer.subscribe([later])
        assert read_to_end(consumer) == [b"first"]


def test_a_start_holds_although_the_leader_sees_no_fetch(cluster, topic):
    """franz-go fetches on another connection than it lists offsets, and other consumers fetch from a follower."""
    name = topic()
    send(cluster, name, b"old")
    key = kafka.TopicPartition(name, 0)

    def start():
        class Pauser(kafka.ConsumerRebalanceListener):
            def on_partitions_assigned(self, assigned):
                consumer.pause(*assigned)

            def on_partitions_revoked(self, revoked):
                return None

        with closing(
            KafkaConsumer(bootstrap_servers=cluster.bootstrap, group_id=name, enable_auto_commit=False)
        ) as consumer:
            consumer.subscribe([name], listener=Pauser())
            wait_until(lambda: consumer.poll(100) or consumer.assignment(), SECONDS, "the assignment")
            return consumer.position(key)

    assert start() == 1
    send(cluster, name, b"first")
    assert start() == 1


def test_a_start_is_skipped_only_with_consent(cluster, topic):
    name = topic()
    with member(cluster, name) as consumer:
        assert read_to_end(consumer) == []
    send(cluster, name, b"first", b"second")
    for words in (("delete", name), ("reset-offsets", name, "--topic", name, "--to", "latest")):
        assert " 2 " in command(cluster, "group", *words, code=1)


def test_a_neighbour_with_the_same_client_id_does_not_move_a_start(cluster, topic):
    name = topic()
    send(cluster, name, b"old")
    key = TopicPartition(name, 0)
    with member(cluster, name, **{"group.id": name + "-neighbour"}) as neighbour:
        assert read_to_end(neighbour) == []
        for _ in range(2):
            with member(cluster, name, **{"auto.offset.reset": "earliest"}) as consumer:

                def has_record():
                    neighbour.get_watermark_offsets(key, SECONDS)
                    message = consumer.poll(0)
                    assert not (message and message.error())
                    return message

                wait_until(has_record, SECONDS, "the old record")


def test_neither_a_seek_nor_a_reader_without_a_group_moves_a_start(cluster, topic):
    name = topic()
    send(cluster, name, b"old", b"new")
    key, settings = kafka.TopicPartition(name, 0), {"bootstrap_servers": cluster.bootstrap, "enable_auto_commit": False}

    class Pauser(kafka.ConsumerRebalanceListener):
        def on_partitions_revoked(self, _):
            pass

        def on_partitions_assigned(self, keys):
            consumer.pause(*keys)

    with closing(KafkaConsumer(group_id=name, auto_offset_reset="earliest", **settings)) as consumer:
        consumer.subscribe([name], listener=Pauser())
        wait_until(lambda: consumer.poll(100) or consumer.paused(), SECONDS, "the assignment")
        assert consumer.position(key) == 0
        with closing(KafkaConsumer(**settings)) as tail:
            tail.assign([key])
            wait_until(lambda: tail.poll(100) or tail.highwater(key), SECONDS, "a fetch at the end")
        consumer.seek(key, 1)
        consumer.resume(key)
        wait_until(lambda: consumer.poll(100), SECONDS, "the second record")
    with member(cluster, name) as restarted:
        assert read_to_end(restarted) == [b"old", b"new"]


def test_a_topic_that_was_made_anew_is_read_from_its_beginning(cluster, topic):
    name, admin = topic(), AdminClient({"bootstrap.servers": cluster.bootstrap})
    with member(cluster, name) as consumer:
        assert read_to_end(consumer) == []
        consumer.commit(offsets=[TopicPartition(name, 0, 0)], asynchronous=False)
    admin.delete_topics([name])[name].result(SECONDS)
    admin.create_topics([NewTopic(name, 1)])[name].result(SECONDS)
    send(cluster, name, b"first")
    with member(cluster, name) as consumer:
        assert read_to_end(consumer) == [b"first"]


@pytest.mark.slow
def test_a_kafka_consumer_cannot_take_over_a_group_whose_retry_is_not_due(cluster, topic):
    name = topic()
    with remoting.Connection(cluster.leader().rocketmq_port) as raw:
        raw.send(name, b"failed").ok()
        fields = {"group": name, "offset": raw.read(name, 1)[0].locator, "delayLevel": 18}
        raw.call(remoting.SEND_BACK, fields).ok()
    with member(cluster, name) as consumer:
        assert consumer.poll(SECONDS).error().code() == KafkaError.INCONSISTENT_GROUP_PROTOCOL


def test_a_month_on_a_small_disk(new_cluster, small_disk, scratch):
    """The topic `events` gets more than the disk holds."""
    disk, clock = small_disk(160), scratch / "clock"
    clock.write_bytes(SHIFT.pack(0, 0))
    library = compile_c(SHIFTED_CLOCK, scratch / "clock.so", "-shared", "-fPIC", "-ldl")

    def place(cluster):
        (node,) = cluster.nodes
        node.directory.mkdir(parents=True)
        node.data.symlink_to(disk)
        command = node.serve_command
        node.serve_command = lambda: ["env", f"LD_PRELOAD={library}", f"SHIFTED_CLOCK_FILE={clock}", *command()]

    segments = ("--segment-bytes", str(4 << 20))
    options = (*segments, "--max-request-bytes=2MiB", "--retention-check-ms=100", "--group-rebalance-delay-ms=0")
    cluster = new_cluster(nodes=1, prepare=place, format_options=segments, serve_options=options)
    for name in ("orders", "events", "notices", "payments"):
        send(cluster, name, b"before")
    with Client(cluster.nodes[0].amqp_port) as amqp:
        amqp.publish(jobs := amqp.queue(delivery_limit=0), b"spare", b"dead")
        for requeues in (False, True):
            amqp.channel.basic_reject(amqp.take(jobs).tag, requeue=requeues)
        Api(cluster.nodes[0]).until(lambda queues: queues["total"] == 2 and queues["messages"] == 2, "/queues")

    def await_dead_letters(ready, spare):
        Api(cluster.nodes[0]).until(
            lambda queue: (queue["ready"], queue["spare"]) == (ready, spare), "/queue", name=f"dlq.{jobs}"
        )

    puller = remoting.Connection(cluster.nodes[0].rocketmq_port)
    puller.heartbeat(consumer_group="payers", topic="payments").ok()
    puller.commit("payers", "payments", 0, 0).ok()
    with member(cluster, "events") as abandoned:
        assert read_to_end(abandoned) == []
        abandoned.commit(offsets=[TopicPartition("events", 0, 0)], asynchronous=False)
    with member(cluster, "orders") as stuck, member(cluster, "notices") as listener:
        assert read_to_end(stuck) == [] and read_to_end(listener) == []
        stuck.commit(offsets=[TopicPartition("orders", 0, 1)], asynchronous=False)
        stuck.pause(stuck.assignment())
        days = [b"%d" % day for day in range(1, 31)]
        for day in days:
            overwrite(clock, SHIFT.pack(int(day) * 86_400, 0))
            send(cluster, "events", *(os.urandom(100_000) for _ in range(55)))
            send(cluster, "orders", day)
            send(cluster, "notices", day)
            assert read_to_end(listener) == [day]
            if day in (b"6", b"10"):
                await_dead_letters(*((2, 1) if day == b"6" else (1, 0)))
        # A consumer that restarts keeps its records, although the disk is now so full that all spare ones go.
        puller.close()
        send(cluster, "events", *(os.urandom(100_000) for _ in range(250)))

        def first_offset(name):
            return stuck.get_watermark_offsets(TopicPartition(name, 0), SECONDS)[0]

        wait_until(lambda: first_offset("events") > 21 * 55 and first_offset("notices") > 21, SECONDS, "retention")
        assert first_offset("events") <= 1 + 23 * 55 and first_offset("payments") == 0
        stuck.resume(stuck.assignment())
        stuck.seek(TopicPartition("orders", 0, 1))
        assert read_to_end(stuck) == days
    with member(cluster, "notices") as listener:
        assert read_to_end(listener) == []
    assert Api(cluster.nodes[0])("/group", name="events")["counts"]["missed"] > 21 * 55


@pytest.mark.parametrize("kind", ["member", "uncommitted", "assigned"])
def test_a_group_that_retention_has_passed_goes_on_at_the_oldest_record(cluster, topic, kind):
    name = topic()
    with member(cluster, name, assigns=kind == "assigned") as consumer:
        assert read_to_end(consumer) == []
        if kind != "uncommitted":
            consumer.commit(offsets=[TopicPartition(name, 0, 0)], asynchronous=False)
        consumer.pause(consumer.assignment())
        send(cluster, name, b"deleted", b"kept")
        delete_before(cluster, name, 1)
        consumer.resume(consumer.assignment())
        consumer.seek(TopicPartition(name, 0, 0))
        assert read_to_end(consumer) == [b"kept"]
    with member(cluster, name) as consumer:
        assert read_to_end(consumer) == [b"kept"]


@pytest.mark.parametrize("fetch_bytes", [1, 1 << 20])
def test_no_reader_gets_the_aborted_records_of_a_spool(cluster, topic, fetch_bytes):
    name = topic()
    for owner in ("holdfast.spool.", "application."):
        producer = Producer({"bootstrap.servers": cluster.bootstrap, "transactional.id": owner + name})
        producer.init_transactions(SECONDS)
        for end in (producer.abort_transaction, producer.commit_transaction):
            producer.begin_transaction()
            for _ in range(2):
                producer.produce(name, owner + end.__name__)
                assert producer.flush(SECONDS) == 0
            end(SECONDS)
    settings = {"auto_offset_reset": "earliest", "max_partition_fetch_bytes": fetch_bytes}
    with closing(
        KafkaConsumer(name, bootstrap_servers=cluster.bootstrap, consumer_timeout_ms=60_000, **settings)
    ) as got:
        values = [next(got).value.decode() for _ in range(6)]
    kinds = ["holdfast.spool.commit_transaction", "application.abort_transaction", "application.commit_transaction"]
    assert values == [kind for kind in kinds for _ in range(2)]


def test_a_topic_cannot_be_created_in_the_place_of_a_queue(cluster, amqp):
    name = amqp.queue()
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    with pytest.raises(KafkaException, match="is the name of an AMQP queue") as refusal:
        admin.create_topics([NewTopic(name, 6)])[name].result(SECONDS)
    assert refusal.value.args[0].code() == KafkaError.TOPIC_EXCEPTION
