"""Malformed AMQP input gets the reply code that RabbitMQ gives, and other clients do not notice it."""

import socket
import struct

import pytest
from pamqp.commands import Basic, Channel, Confirm, Connection, Exchange, Queue, Tx
from pamqp.heartbeat import Heartbeat

from holdfast_cluster.testing.amqp_client import bodies
from holdfast_cluster.testing.amqp_wire import (
    BODY,
    CHANNELS,
    FRAME_BYTES,
    GREETING,
    HANG_UP,
    HEARTBEAT,
    METHOD,
    RawConnection,
    frame,
    header,
    method,
    sized,
)

QUEUE = "test-bad-input"
PUBLISH = method(Basic.Publish(routing_key=QUEUE))
QOS = method(Basic.Qos(prefetch_count=1))
# A table with a field of each kind whose length varies, and of some whose length is fixed.
FIELDS = [
    b"\1aS" + sized(b"text"),
    b"\1bl" + bytes(8),
    b"\1cA" + sized(b"t\1V"),
    b"\1dF" + sized(b"\1eD" + bytes(5)),
    b"\1fx" + sized(b"\xff"),
    b"\1gd" + bytes(8),
]


def with_headers(table):
    return PUBLISH + header(0, b"\x20\0" + table)


def with_arguments(table):
    """basic.consume with these arguments."""
    return frame(METHOD, 1, struct.pack(">HHHB", 60, 20, 0, len(QUEUE)) + QUEUE.encode() + b"\0\0" + table)


def nested(depth, kind):
    value = b"V"
    for _ in range(depth):
        value = kind + sized(b"\0" + value if kind == b"F" else value)
    return sized(b"\0" + value)


@pytest.fixture
def raw(amqp):
    """A socket to the broker. Afterwards, an older connection must still work, and QUEUE must be empty."""
    amqp.names.append(QUEUE)
    amqp.channel.queue_declare(QUEUE, durable=True)
    with RawConnection(amqp.port) as connection:
        yield connection
    amqp.publish(QUEUE, b"after")
    assert bodies(amqp.drain(QUEUE)) == [b"after"]


AFTER_LOGIN = {
    "frame beyond the negotiated size": (PUBLISH + header(9000) + frame(BODY, 1, bytes(9000)), "connection", 501),
    "frame of 4 GiB": (struct.pack(">BHI", BODY, 1, 2**32 - 1), "connection", 501),
    "wrong end of frame": (QOS[:-1] + b"\0", "connection", 501),
    "unknown frame type": (frame(9, 1, b""), "connection", 501),
    "heartbeat on a channel": (frame(HEARTBEAT, 1, b""), "connection", 505),
    "method cut short": (frame(METHOD, 1, QOS[7:-3]), "connection", 501),
    "method with surplus bytes": (frame(METHOD, 1, QOS[7:-1] + b"more"), "connection", 501),
    "empty method": (frame(METHOD, 1, b""), "connection", 501),
    "method that only servers send": (method(Basic.QosOk()), "connection", 503),
    "header without a method": (header(1), "connection", 505),
    "body without a header": (PUBLISH + frame(BODY, 1, b"a"), "connection", 505),
    "method instead of a header": (PUBLISH + QOS, "connection", 505),
    "method instead of a body": (PUBLISH + header(1) + QOS, "connection", 505),
    "header of another class": (PUBLISH + header(0, class_id=50), "connection", 505),
    "content on channel 0": (header(0, channel=0), "connection", 505),
    "channel method on channel 0": (method(Basic.Qos(), 0), "connection", 504),
    "connection method on a channel": (method(Connection.Open("/")), "connection", 503),
    "second connection.open": (method(Connection.Open("/"), 0), "connection", 504),
    "channel never opened": (method(Basic.Qos(), 2), "connection", 504),
    "channel opened twice": (method(Channel.Open()), "connection", 504),
    "consumer tag used twice": (method(Basic.Consume(queue=QUEUE, consumer_tag="a")) * 2, "connection", 530),
    "immediate": (method(Basic.Publish(routing_key=QUEUE, immediate=True)) + header(0), "connection", 540),
    "prefetch in bytes": (method(Basic.Qos(prefetch_size=1)), "connection", 540),
    "recover without requeue": (method(Basic.Recover(requeue=False)), "connection", 540),
    "unknown tag in ack": (method(Basic.Ack(7)), "channel", 406),
    "unknown tag in multiple ack": (method(Basic.Ack(7, multiple=True)), "channel", 406),
    "unknown tag in nack": (method(Basic.Nack(2**63 - 1)), "channel", 406),
    "unknown tag in reject": (frame(METHOD, 1, struct.pack(">HHQ?", 60, 90, 2**64 - 1, True)), "channel", 406),
    "unknown tag in a transaction": (method(Tx.Select()) + method(Basic.Ack(7)) + method(Tx.Commit()), "channel", 406),
    "no queue named or declared": (method(Basic.Get(queue="")), "channel", 404),
}


@pytest.mark.slow
@pytest.mark.parametrize("case", AFTER_LOGIN)
def test_bad_frames_get_their_code(raw, case):
    sent, *expected = AFTER_LOGIN[case]
    raw.open().send(sent)
    assert raw.ending() == tuple(expected)


# Input for which RabbitMQ 3.10 has no code: it waits, accepts it, hangs up or reports an internal error.
WITHOUT_MODEL = {
    "body longer than declared": (PUBLISH + header(3) + frame(BODY, 1, b"four"), "connection", 501),
    "second body frame too long": (PUBLISH + header(3) + frame(BODY, 1, b"ab") * 2, "connection", 501),
    "body of 2 GiB": (PUBLISH + header(2**31), "channel", 406),
    "body of the largest size": (PUBLISH + header(2**64 - 1), "channel", 406),
    "unknown method": (frame(METHOD, 1, struct.pack(">HH", 60, 999)), "connection", 540),
    "unknown type of field": (with_headers(sized(b"\1a?")), "connection", 501),
    "text of 4 GiB": (with_headers(sized(b"\1aS\xff\xff\xff\xff")), "connection", 501),
    "table of 4 GiB": (with_headers(b"\xff\xff\xff\xff"), "connection", 501),
    "deep tables in headers": (with_headers(nested(1300, b"F")), "connection", 501),
    "deep arrays in arguments": (with_arguments(nested(1300, b"A")), "connection", 501),
}


@pytest.mark.slow
@pytest.mark.parametrize("case", WITHOUT_MODEL)
def test_other_bad_frames_get_the_code_of_the_specification(raw, cluster, case):
    sent, *expected = WITHOUT_MODEL[case]
    raw.open().send(sent)
    assert raw.ending() == tuple(expected)


@pytest.mark.slow
def test_a_table_that_is_cut_at_any_byte_is_refused(raw, amqp, cluster):
    """RabbitMQ 3.10 hangs up without a code."""
    table, whole = b"".join(FIELDS), [len(b"".join(FIELDS[:count])) for count in range(len(FIELDS))]
    for length in sorted(set(range(len(table))) - set(whole)):
        with RawConnection(amqp.port) as connection:
            connection.open().send(with_arguments(sized(table[:length])))
            assert connection.ending() == ("connection", 501), length


def test_a_closed_channel_takes_no_methods(raw):
    raw.open().ask(Channel.Close(200, "", 0, 0), Channel.CloseOk)
    raw.send(QOS)
    assert raw.ending() == ("connection", 504)


def test_channels_beyond_the_negotiated_number_are_refused(raw):
    raw.open().send(*(method(Channel.Open(), number) for number in range(2, CHANNELS + 2)))
    assert raw.ending() == ("connection", 530)


def test_a_channel_ignores_methods_until_its_error_is_answered(raw):
    raw.open().send(method(Basic.Ack(7)))
    assert raw.ending() == ("channel", 406)
    raw.send(QOS, PUBLISH, header(1), frame(BODY, 1, b"a"), method(Channel.CloseOk()))
    raw.ask(Channel.Open(), Channel.OpenOk)


def test_an_ack_counts_once(raw, amqp):
    amqp.publish(QUEUE, b"")
    tag = raw.open().ask(Basic.Get(queue=QUEUE), Basic.GetOk).delivery_tag
    raw.send(method(Basic.Ack(tag)) * 2)
    assert raw.ending() == ("channel", 406)


def test_half_a_message_is_not_stored(raw):
    raw.open().send(PUBLISH, header(2), frame(BODY, 1, b"a"))
    raw.socket.shutdown(socket.SHUT_WR)
    assert raw.ending() == HANG_UP


def test_frames_may_arrive_byte_by_byte_and_channels_may_interleave(raw, amqp):
    raw.open().ask(Channel.Open(), Channel.OpenOk, 2)
    raw.ask(Confirm.Select(), Confirm.SelectOk)
    for byte in b"".join(
        (
            PUBLISH,
            method(Basic.Qos(), 2),
            header(2),
            frame(HEARTBEAT, 0, b""),
            frame(BODY, 1, b"a"),
            frame(BODY, 1, b"b"),
        )
    ):
        raw.send(bytes([byte]))
    assert {type(raw.receive()), type(raw.receive())} == {Basic.QosOk, Basic.Ack}
    assert bodies(amqp.drain(QUEUE)) == [b"ab"]


def test_methods_without_answers_take_effect_in_order(raw, amqp):
    name = amqp.name()
    raw.open().send(
        method(Exchange.Declare(exchange=name, exchange_type="fanout", nowait=True)),
        method(Queue.Declare(queue=name, nowait=True)),
        method(Queue.Bind(exchange=name, nowait=True)),
        method(Basic.Publish(exchange=name)),
        header(0),
    )
    raw.ask(Basic.Get(), Basic.GetOk)


def test_a_deletion_is_answered_before_its_consumers_are_cancelled(raw, amqp):
    name = amqp.queue()
    raw.open().ask(Basic.Consume(queue=name), Basic.ConsumeOk)
    raw.ask(Queue.Delete(queue=name), Queue.DeleteOk)
    raw.expect(Basic.Cancel)


def test_a_rejection_counts_although_its_exclusive_queue_ends_at_once(raw, amqp, cluster):
    name, arguments = amqp.name(), {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": QUEUE}
    raw.open().ask(Queue.Declare(queue=name, exclusive=True, arguments=arguments), Queue.DeclareOk)
    amqp.publish(name, b"rejected")
    tag = raw.ask(Basic.Get(queue=name), Basic.GetOk).delivery_tag
    raw.send(method(Basic.Reject(tag, requeue=False)), method(Connection.Close(200, "", 0, 0), 0))
    amqp.wait_ready(QUEUE, 1)
    assert bodies(amqp.drain(QUEUE)) == [b"rejected"]


@pytest.mark.parametrize("prefix", (b"", b"a"))
def test_an_error_may_quote_a_long_name(raw, cluster, prefix):
    """The reply text has 255 bytes at most. It must not end inside a character, for clients decode it as UTF-8."""
    name = prefix + "\u00e9".encode() * 127
    raw.open().send(frame(METHOD, 1, struct.pack(">HHHB", 60, 70, 0, len(name)) + name + b"\0"))
    assert raw.ending() == ("channel", 404)


@pytest.mark.parametrize("greeting", (b"AMQP\0\0\x09\x02", b"GET / HTTP/1.1\r\n\r\n"))
def test_another_protocol_is_told_the_right_one(raw, greeting):
    raw.send(greeting)
    assert raw.input.read(8) == GREETING


def test_a_large_frame_before_the_login_ends_the_connection(raw, cluster):
    raw.greet().send(struct.pack(">BHI", METHOD, 0, 8193))
    assert raw.ending() in (HANG_UP, ("connection", 501))


BEFORE_OPEN = {
    "channel before the login": (RawConnection.greet, method(Channel.Open())),
    "open before the login": (RawConnection.greet, method(Connection.Open("/"), 0)),
    "unknown mechanism": (RawConnection.greet, method(Connection.StartOk(mechanism="NONE"), 0)),
    "tiny frames": (RawConnection.log_in, method(Connection.TuneOk(CHANNELS, 8, 0), 0)),
    "huge frames": (RawConnection.log_in, method(Connection.TuneOk(CHANNELS, 2**32 - 1, 0), 0)),
    "too many channels": (RawConnection.log_in, method(Connection.TuneOk(65535, FRAME_BYTES, 0), 0)),
}


@pytest.mark.parametrize("case", BEFORE_OPEN)
def test_a_wrong_handshake_opens_nothing(raw, case):
    begin, sent = BEFORE_OPEN[case]
    begin(raw).send(sent, method(Connection.Open("/"), 0))
    assert isinstance(raw.receive(), (Connection.Close, type(None)))


@pytest.mark.slow
def test_a_silent_client_gets_heartbeats_and_then_loses_its_messages(raw, amqp):
    amqp.publish(QUEUE, b"held")
    # The client may be silent for only 2 s, so it sends all its methods at once.
    raw.log_in().send(
        method(Connection.TuneOk(CHANNELS, FRAME_BYTES, heartbeat=1), 0),
        method(Connection.Open("/"), 0),
        method(Channel.Open()),
        method(Basic.Get(queue=QUEUE)),
    )
    assert any(isinstance(received, Heartbeat) for received in list(iter(raw.receive, None)))
    amqp.wait_ready(QUEUE, 1)
    assert amqp.drain(QUEUE)[0].method.redelivered
