"""Messages in /api/v1/: browsing, searching, sending and tracing."""

import base64
import gzip
import struct
import time

import confluent_kafka
import pytest

from holdfast_cluster.testing.api_client import stored, values, walk
from holdfast_cluster.testing.clients import CODECS, SECONDS, Confluent, records
from holdfast_cluster.testing.topics import write_batch
from holdfast_cluster.wire import batch, crc32c, varint


@pytest.mark.slow
def test_messages_of_all_partitions_are_merged_by_time_and_paged_without_gaps(api, cluster, topic):
    name, now = topic(3), int(time.time() * 1000) - 100_000
    for number in range(20):
        write_batch(
            cluster,
            name,
            number % 7 % 2,
            batch([b"%d" % (2 * number), b"%d" % (2 * number + 1)], timestamp=now + number),
        )
    stored(api, name, 40)
    expected = [str(number) for number in range(40)]
    for limit in (1, 3, 50):
        assert values({"messages": walk(api, topic=name, limit=limit)}) == expected[::-1]
        assert values({"messages": walk(api, topic=name, limit=limit, order="oldest")}) == expected
    assert values(api("/messages", topic=name, time=now + 17, order="oldest")) == expected[34:]
    assert values(api("/messages", topic=name, partition=1, from_=1, before=3)) == ["6", "3"]
    assert values(api("/messages", topic=name, time=now + 20)) == []

    cursor = api("/messages", topic=name, limit=2)["before"]
    assert values(api("/messages", topic=name, from_=cursor)) == []
    api("/message/send", topic=name, partition=2, value="live")
    assert values(api("/messages", topic=name, from_=cursor)) == ["live"]


def test_messages_are_found_by_key_and_text_in_every_compression(api, cluster, topic):
    name, pairs = topic(), records(200)
    for codec in CODECS:
        Confluent().write(cluster.bootstrap, name, pairs, codec)
    stored(api, name, 1000)
    found = walk(api, topic=name, key="key-9", order="oldest")
    assert [one["value"]["data"].encode() for one in found] == [v for k, v in pairs if k == b"key-9"] * len(CODECS)
    assert {one["compression"] for one in found} == set(CODECS)
    assert [one["offset"] for one in walk(api, topic=name, contains="150 a broker")] == [950, 750, 550, 350, 150]


def test_a_message_is_sent_shown_as_bytes_and_traced(api, cluster, topic):
    name = topic(5)
    sent = api("/message/send", topic=name, key="foobar", value="<i>é</i>" * 2000, headers={"a": "<b>"})
    assert sent == {"topic": name, "partition": (-790_332_482 & 0x7FFFFFFF) % 5, "offset": 0}  # As Java's murmur2.
    [message] = api("/messages", topic=name, maxBytes=4)["messages"]
    assert message["value"] == {"size": 18_000, "cut": True, "encoding": "utf8", "data": "<i>"}
    assert [(one["name"], one["value"]["data"]) for one in message["headers"]] == [("a", "<b>")]
    data = base64.b64encode(b"\xff\0").decode()
    api("/message/send", topic=name, partition=sent["partition"], key=data, value=None, encoding="base64")
    message = api("/messages", topic=name)["messages"][0]
    assert (message["key"], message["value"]) == ({"size": 2, "cut": False, "encoding": "base64", "data": data}, None)

    trace = api.until(lambda answer: all(node["onDisk"] for node in answer["nodes"]), "/trace", **sent)
    assert (trace["state"], trace["majority"], len(trace["nodes"])) == ("committed", 2, 3)
    trace = api("/trace", **{**sent, "offset": 2})
    assert (trace["state"], trace["index"], trace["nodes"][0]["onDisk"]) == ("absent", None, None)


@pytest.mark.slow
def test_transactions_are_marked_and_the_producer_leads_to_the_outcome(api, cluster, topic):
    name = topic()
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "transactional.id": name})
    producer.init_transactions(SECONDS)
    for end in (producer.commit_transaction, producer.abort_transaction, None):
        producer.begin_transaction()
        producer.produce(name, b"x")
        assert producer.flush(SECONDS) == 0
        if end:
            end(SECONDS)
    stored(api, name, 5)
    found = api("/messages", topic=name, order="oldest")["messages"]
    traced = [api("/trace", topic=name, offset=offset)["transaction"] for offset in range(5)]
    producer.abort_transaction(SECONDS)
    assert traced == ["committed", "marker", "aborted", "marker", "open"]
    # Only a marker follows the last record.
    stored(api, name, 6)
    api("/group/reset-offsets", name=name, topic=name, to=5)
    assert {"lag": 0, "lagMilliseconds": 0}.items() <= api("/group", name=name).items()
    assert [(one["offset"], one["transaction"]) for one in found] == [(0, "committed"), (2, "aborted"), (4, "open")]
    origin = found[0]["producer"]
    outcome = api(
        "/outcome",
        topic=name,
        partition=0,
        epoch=origin["epoch"],
        sequence=origin["sequence"],
        **{"producer-id": origin["id"]},
    )
    trace = api("/trace", topic=name, offset=0)
    assert (outcome["outcome"], outcome["index"], outcome["term"]) == ("committed", trace["index"], trace["entryTerm"])


def one_record_batch(body, attributes=0):
    """A batch of one record whose bytes, or their compressed form, are `body`."""
    tail = batch([b""], attributes=attributes)[21:61] + body
    return struct.pack(">qiibI", 0, len(tail) + 9, -1, 2, crc32c(tail)) + tail


@pytest.mark.slow
def test_hostile_batches_are_skipped_or_cut(api, cluster, topic):
    name = topic()
    crowded = b"\0\0\0\1\2v" + varint(1_000_000) + b"\0\0" * 1_000_000
    for body in (b"no gzip", gzip.compress(bytes(40 << 20)), gzip.compress(varint(len(crowded)) + crowded)):
        write_batch(cluster, name, 0, one_record_batch(body, attributes=1))
    stored(api, name, 3)
    answer = api("/messages", topic=name, order="oldest")
    assert (answer["messages"], answer["unreadable"], answer["more"], answer["before"]) == ([], 2, True, "2")
    [message] = api("/messages", topic=name, from_=2)["messages"]
    assert (message["value"]["data"], message["headers"], message["headersCut"]) == ("v", [], True)
    many = b"\0\0\0\1" + varint(50) + b"x" * 50 + varint(1000) + b"\0\0" * 1000
    write_batch(cluster, name, 0, one_record_batch(varint(len(many)) + many))
    stored(api, name, 4)
    assert [one["headersCut"] for one in api("/messages", topic=name, from_=3, contains="xx")["messages"]] == [True]
    # The stored length of the value is the byte "d".
    assert api("/messages", topic=name, from_=3, contains="d")["messages"] == []


@pytest.mark.slow
def test_a_key_is_found_among_many_partitions_and_a_queue_is_no_topic_to_delete(api, topic, amqp):
    name = topic(100)
    sent = api("/message/send", topic=name, key="b", value="v")
    answer = api("/messages", topic=name, key="b")
    assert sent["partition"] >= 64 and values(answer) == ["v"] and answer["partitionsLeftOut"] == 36
    api("/topic/delete", 409, name=amqp.queue())
