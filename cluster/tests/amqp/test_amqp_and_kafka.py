"""Kafka clients and AMQP clients on the same queue."""

import time

import confluent_kafka
import pytest
from confluent_kafka import KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewPartitions

from holdfast_cluster.share_wire import Refused, ShareMember
from holdfast_cluster.testing.amqp_client import SECONDS, Consumer, bodies, refused
from holdfast_cluster.testing.clients import CODECS, Kcat, records
from holdfast_cluster.testing.clusters import kafka_ports
from holdfast_cluster.testing.topics import read_first
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import NO_ERROR, batch, leader_port, produce_to_leader


@pytest.fixture
def new_queue(amqp, cluster):
    """Function that declares a queue and waits until every node knows its topic."""

    def make(**arguments):
        queue = amqp.queue(**arguments)
        for port in kafka_ports(cluster):
            leader_port([port], queue)
        return queue

    return make


def producer(cluster, **settings):
    return confluent_kafka.Producer({"bootstrap.servers": cluster.leader().bootstrap, "linger.ms": 0, **settings})


def write(writer, topic, value, **parts):
    errors = []
    writer.produce(topic, value, on_delivery=lambda error, _: errors.append(error), **parts)
    assert writer.flush(SECONDS) == 0 and errors == [None]


@pytest.mark.slow
@pytest.mark.essential
def test_a_kafka_record_is_an_amqp_message(amqp, cluster, new_queue):
    queue, writer = new_queue(), producer(cluster)
    write(writer, queue, b"value", key=b"key", headers=[("trace", b"abc"), ("empty", None)])
    write(writer, queue, None)
    full, empty = Consumer(amqp, queue).wait(2)
    assert (full.body, full.headers) == (b"value", {"x-record-key": "key", "trace": "abc", "empty": None})
    assert (full.method.exchange, full.method.routing_key) == ("", queue)
    assert (empty.body, empty.headers) == (b"", {})


@pytest.mark.slow
@pytest.mark.essential
def test_an_amqp_message_is_a_kafka_record(amqp, cluster, new_queue):
    queue, before = new_queue(), time.time()
    amqp.publish(queue, b"body", headers={"x-record-key": "key", "own": 1}, timestamp=7, content_type="text/plain")
    amqp.publish(queue, b"no key")
    after = time.time()
    keyed, plain = read_first(cluster, queue, 2)
    assert [(record.key(), record.value()) for record in (keyed, plain)] == [(b"key", b"body"), (None, b"no key")]
    kind, milliseconds = keyed.timestamp()
    assert kind == confluent_kafka.TIMESTAMP_LOG_APPEND_TIME and before - 1 <= milliseconds / 1000 <= after + 1
    assert amqp.ready(queue) == 2, "reading by Kafka removes nothing"

    # A Kafka client that copies the record with its headers copies the properties, too.
    assert keyed.headers()[0][0] == "hf.amqp" and keyed.headers()[1:] == [("own", b"1")]
    copy = new_queue()
    write(producer(cluster), copy, keyed.value(), key=keyed.key(), headers=keyed.headers())
    assert vars(amqp.take(copy).properties) == vars(amqp.take(queue).properties)


@pytest.mark.slow
def test_headers_are_headers_for_kafka_also_in_a_dead_letter(amqp, cluster, new_queue):
    dead = new_queue()
    queue = new_queue(dead_letter_exchange="", dead_letter_routing_key=dead)
    sent = {"hf.history": "forged", "large": "x" * 20_000, "list": [1], b"\xff": "odd", "traceparent": "00-1", "n": 7}
    amqp.publish(queue, b"order", headers=sent)
    assert read_first(cluster, queue, 1)[0].headers()[1:] == [("traceparent", b"00-1"), ("n", b"7")]
    message = amqp.take(queue)
    assert list(message.headers.items()) == list(sent.items())
    amqp.channel.basic_reject(message.tag, requeue=False)
    [letter] = read_first(cluster, dead, 1)
    assert [name for name, _ in letter.headers()][:4] == ["hf.amqp", "hf.history", "traceparent", "n"]

    # A tracing library replaces the header when its application passes the record on.
    changed = [(name, b"00-2" if name == "traceparent" else value) for name, value in letter.headers()]
    write(producer(cluster), queue, b"again", headers=[*changed, ("CC", b"other")])
    headers = amqp.take(queue).headers
    assert (headers["traceparent"], headers["n"], headers["list"]) == ("00-2", 7, [1]) and "CC" not in headers


@pytest.mark.slow
def test_a_stream_filter_selects_the_messages_of_both_protocols(amqp, cluster, new_queue):
    stream, name = new_queue(queue_type="stream"), "x-stream-filter-value"
    for value in ("a", "b"):
        amqp.publish(stream, value.encode(), headers={name: value})
    amqp.publish(stream, b"-")
    write(producer(cluster), stream, b"c", headers={name: "c"})
    for wanted, others, expected in (("c", False, b"c"), (["a", "c"], False, b"ac"), (["b", "c"], True, b"b-c")):
        consumer = Consumer(
            amqp,
            stream,
            arguments={"x-stream-offset": "first", "x-stream-filter": wanted, "x-stream-match-unfiltered": others},
        )
        assert b"".join(bodies(consumer.wait(len(expected)))) == expected


@pytest.mark.slow
def test_arguments_that_would_not_select_or_protect_are_refused(amqp):
    stream = amqp.queue(queue_type="stream")
    for queue, name, value in (
        (amqp.queue(), "x-stream-filter", "a"),
        (stream, "x-stream-filter", [1]),
        (stream, "x-stream-filter", ["a"] * 65),
        (stream, "x-stream-sql-filter", "a = 1"),
    ):
        with refused(406, name):
            Consumer(amqp, queue, arguments={name: value})
    for name, value in (("message-deduplication", True), ("min-insync-replicas", 3), ("delayed-retry-type", "all")):
        with refused(406, name):
            amqp.queue(**{name: value})


@pytest.mark.slow
def test_a_share_consumer_learns_that_it_cannot_read_a_queue(cluster, new_queue):
    queue = new_queue()
    with ShareMember(cluster.leader().kafka_port, queue, queue) as member:
        with pytest.raises(Refused, match=f"{queue}: a share group cannot read a queue"):
            member.heartbeat()
        assert member.share_fetch(wait_ms=10).error == -1, "Java logs this code; it fails at one that it does not know"


def test_headers_that_amqp_cannot_carry_do_not_block_a_queue(amqp, cluster, new_queue):
    """The cases: a damaged hf.amqp, and a name of more than 255 bytes."""
    (queue, dead), writer = amqp.queue_with_dead_letters(), producer(cluster)
    leader_port(kafka_ports(cluster), queue)
    cases = ([("hf.amqp", b"\1\xff")], [("hf.amqp", None)], [("n" * 300, b"v")])
    for headers in cases:
        write(writer, queue, b"odd", headers=headers)
    consumer = Consumer(amqp, queue)
    assert bodies(consumer.wait(len(cases))) == [b"odd"] * len(cases)
    consumer.channel.basic_nack(0, multiple=True, requeue=False)
    assert bodies(Consumer(amqp, dead).wait(len(cases))) == [b"odd"] * len(cases)


@pytest.mark.parametrize("codec", ("none", "zstd"))
def test_a_record_whose_headers_exceed_a_frame_is_refused(amqp, cluster, new_queue, codec):
    queue, errors = new_queue(), []
    writer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "compression.type": codec})
    leader_port(kafka_ports(cluster), queue)
    writer.produce(queue, b"x", headers={"trace": bytes(200_000)}, on_delivery=lambda error, _: errors.append(error))
    assert writer.flush(SECONDS) == 0
    assert [error.name() for error in errors] == ["MSG_SIZE_TOO_LARGE"] and amqp.ready(queue) == 0


@pytest.mark.slow
def test_compressed_batches_are_delivered_record_by_record(amqp, cluster, new_queue):
    queue, pairs = new_queue(), records(40)
    for codec in CODECS:
        Kcat().write(cluster.leader().bootstrap, queue, pairs, codec)
    first = Consumer(amqp, queue, prefetch=50)
    first.wait(50)
    first.channel.basic_ack(45, multiple=True)
    first.channel.close()
    rest = (pairs * len(CODECS))[45:]
    assert [
        (message.headers["x-record-key"].encode(), message.body) for message in Consumer(amqp, queue).wait(len(rest))
    ] == rest


@pytest.mark.slow
def test_only_committed_kafka_transactions_are_delivered(amqp, cluster, new_queue):
    queue = new_queue()
    writer = producer(cluster, **{"transactional.id": queue})
    writer.init_transactions(SECONDS)
    writer.begin_transaction()
    write(writer, queue, b"aborted")
    writer.abort_transaction(SECONDS)
    writer.begin_transaction()
    write(writer, queue, b"committed")
    amqp.publish(queue, b"behind the open transaction")
    assert amqp.get(queue) is None
    consumer = Consumer(amqp, queue, auto_ack=True)
    writer.commit_transaction(SECONDS)
    amqp.publish(queue, b"last")
    assert bodies(consumer.wait(3)) == [b"committed", b"behind the open transaction", b"last"]
    assert amqp.ready(queue) == 0


def test_limits_and_expiry_apply_to_kafka_records(amqp, cluster, new_queue):
    dead = amqp.queue()
    for reason, arguments in (("maxlen", {"max_length": 0}), ("expired", {"message_ttl": 1})):
        queue = new_queue(dead_letter_exchange="", dead_letter_routing_key=dead, **arguments)
        assert produce_to_leader(kafka_ports(cluster), queue, 0, batch([b"a", b"b"]))[0] == NO_ERROR
        letters = [amqp.take(dead), amqp.take(dead)]
        assert bodies(letters) == [b"a", b"b"] and letters[0].headers["x-first-death-reason"] == reason


def test_kafka_cannot_make_a_queue_lose_messages(amqp, cluster, new_queue):
    queue, admin = new_queue(), AdminClient({"bootstrap.servers": cluster.leader().bootstrap})
    for name, value in (
        ("retention.ms", "1000"),
        ("retention.bytes", "1"),
        ("cleanup.policy", "compact"),
        ("message.timestamp.type", "CreateTime"),
        ("retention.ms", None),
    ):
        operation = AlterConfigOpType.SET if value else AlterConfigOpType.DELETE
        resource = ConfigResource(
            "topic", queue, incremental_configs=[ConfigEntry(name, value, incremental_operation=operation)]
        )
        with pytest.raises(KafkaException, match="queue"):
            admin.incremental_alter_configs([resource])[resource].result(SECONDS)
    # The older request sets all that it does not name to the default.
    resource = ConfigResource("topic", queue, set_config={})
    with pytest.raises(KafkaException, match="queue"):
        admin.alter_configs([resource])[resource].result(SECONDS)
    with pytest.raises(KafkaException, match="queue"):
        admin.create_partitions([NewPartitions(queue, 2)])[queue].result(SECONDS)


def test_kafka_can_purge_and_delete_a_queue(amqp, cluster, new_queue):
    queue, admin = new_queue(), AdminClient({"bootstrap.servers": cluster.leader().bootstrap})
    amqp.publish(queue, b"0", b"1", b"2", b"3")
    consumer = Consumer(amqp, queue, prefetch=1)
    consumer.wait(1)
    for future in admin.delete_records([TopicPartition(queue, 0, 3)]).values():
        future.result(SECONDS)
    consumer.channel.basic_nack(1, requeue=True)
    assert bodies(consumer.wait(2)) == [b"0", b"3"]
    admin.delete_topics([queue])[queue].result(SECONDS)
    wait_until(lambda: consumer.so_far() and not consumer.channel.consumer_tags, SECONDS, "basic.cancel")
    assert not amqp.has_queue(queue)


def test_a_kafka_topic_is_not_a_queue(amqp, cluster, topic):
    name = topic()
    with refused(406):
        amqp.channel.queue_declare(name, durable=True)
    assert not amqp.is_routed(name)
    amqp.channel.queue_delete(name)
    assert produce_to_leader(kafka_ports(cluster), name, 0, batch([b"still there"])) == (NO_ERROR, 0)


def test_a_reader_does_not_take_the_name_of_a_deleted_queue(amqp, cluster, new_queue):
    queue = new_queue()
    amqp.channel.queue_delete(queue)
    asker = producer(cluster)
    wait_until(lambda: asker.list_topics(queue, SECONDS).topics[queue].error is None, SECONDS, "the automatic topic")
    amqp.channel.queue_declare(queue, durable=True, arguments={"x-message-ttl": 60_000})


@pytest.mark.slow
def test_both_protocols_read_a_stream_by_the_same_offsets(amqp, cluster, new_queue):
    stream, values = new_queue(queue_type="stream"), [b"by AMQP", b"compressed" * 100]
    amqp.publish(stream, values[0])
    write(producer(cluster, **{"compression.type": "zstd"}), stream, values[1])
    for offset in (0, 1):
        consumer = Consumer(amqp, stream, prefetch=10, arguments={"x-stream-offset": offset})
        assert bodies(consumer.wait(2 - offset)) == values[offset:]
        consumer.channel.basic_ack(multiple=True)
        consumer.channel.close()
    assert [(record.offset(), record.value()) for record in read_first(cluster, stream, 2)] == list(enumerate(values))


@pytest.mark.slow
def test_the_last_message_of_a_stream_may_lie_before_markers_and_aborted_records(amqp, cluster, new_queue):
    stream = new_queue(queue_type="stream")
    writer, consumers = producer(cluster, **{"transactional.id": stream}), []
    writer.init_transactions(SECONDS)
    for values, end in (
        ([b"x"], writer.abort_transaction),
        ([b"a", b"b"], writer.commit_transaction),
        ([b"x"] * 20, writer.abort_transaction),
    ):
        writer.begin_transaction()
        for value in values:
            write(writer, stream, value)
        end(SECONDS)
        consumers.append(Consumer(amqp, stream, arguments={"x-stream-offset": "last"}))
    amqp.publish(stream, b"c")
    for consumer, expected in zip(consumers, (b"abc", b"bc", b"bc")):
        assert b"".join(bodies(consumer.wait(len(expected)))) == expected
