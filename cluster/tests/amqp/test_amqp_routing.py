"""Exchanges, transactions and replies with an unmodified AMQP client."""

import pika
import pytest
from pika.exceptions import UnroutableError

from holdfast_cluster.testing.amqp_client import Client, Consumer, bodies, refused

REPLY_TO = "amq.rabbitmq.reply-to"


def test_a_direct_exchange_gives_each_queue_one_copy(amqp):
    exchange = amqp.exchange("direct")
    queues = [
        amqp.bound_queue(exchange, "a"),
        amqp.bound_queue(exchange, "a", exclusive=True),
        amqp.bound_queue(exchange, "b"),
    ]
    amqp.channel.queue_bind(queues[0], exchange, "a", {"second": "binding"})
    amqp.publish("a", b"first", exchange=exchange)
    amqp.channel.queue_unbind(queues[1], exchange, "a")
    amqp.publish("a", b"second", exchange=exchange)
    assert [bodies(amqp.drain(queue)) for queue in queues] == [[b"first", b"second"], [b"first"], []]


@pytest.mark.slow
def test_a_topic_exchange_matches_words(amqp):
    keys = ["", "a", "b", "a.b", "a.c", "a..b", "a.b.c", "a.x.y.b", "a."]
    patterns = {
        "#": keys,
        "*": ["a", "b"],
        "": [""],
        "a.*": ["a.b", "a.c", "a."],
        "a.*.b": ["a..b"],
        "a.#.b": ["a.b", "a..b", "a.x.y.b"],
        "#.b.#": ["b", "a.b", "a..b", "a.b.c", "a.x.y.b"],
        "a*": [],
    }
    exchange = amqp.exchange("topic")
    queues = {pattern: amqp.bound_queue(exchange, pattern, exclusive=True) for pattern in patterns}
    for key in keys:
        amqp.publish(key, b"", exchange=exchange)
    assert {
        pattern: [message.method.routing_key for message in amqp.drain(queue)] for pattern, queue in queues.items()
    } == patterns


def test_a_pattern_with_many_wildcards_does_not_stall_the_leader(amqp, cluster):
    exchange = amqp.exchange("topic")
    amqp.bound_queue(exchange, "#.a." * 60 + "b")
    assert not amqp.is_routed("a." * 120 + "c", exchange)


@pytest.mark.slow
def test_a_headers_exchange_matches_all_or_any(amqp):
    exchange = amqp.exchange("headers")
    sent = {b"both": {"a": 1, "b": "x"}, b"one": {"a": 1, "b": "y"}, b"none": None, b"x": {"x-c": 2}}
    queues = [
        amqp.bound_queue(exchange, arguments={"x-match": mode, "a": 1, "b": "x", "x-c": 2})
        for mode in ("all", "any", "all-with-x", "any-with-x")
    ]
    for body, headers in sent.items():
        amqp.publish("", body, exchange=exchange, headers=headers)
    assert [bodies(amqp.drain(queue)) for queue in queues] == [
        [b"both"],
        [b"both", b"one"],
        [],
        [b"both", b"one", b"x"],
    ]
    with refused(406):
        amqp.channel.queue_bind(queues[0], exchange, arguments={"x-match": "most"})


def test_exchanges_can_be_bound_in_a_ring(amqp):
    outer, inner = amqp.exchange("topic"), amqp.exchange("fanout", internal=True)
    amqp.channel.exchange_bind(inner, outer, "a.#")
    amqp.channel.exchange_bind(outer, inner)
    queue = amqp.bound_queue(inner)
    amqp.publish("a.b", b"once", exchange=outer)
    (message,) = amqp.drain(queue)
    assert (message.method.exchange, message.method.routing_key) == (outer, "a.b")
    with refused(403):
        amqp.publish("", b"", exchange=inner)
    amqp.channel.exchange_unbind(inner, outer, "a.#")
    assert not amqp.is_routed("a.b", outer)


def test_an_alternate_exchange_takes_what_has_no_route(amqp):
    alternate = amqp.exchange("fanout")
    exchange = amqp.exchange("direct", arguments={"alternate-exchange": alternate})
    with pytest.raises(UnroutableError) as caught:
        amqp.publish("other", b"back", exchange=exchange, mandatory=True)
    (returned,) = caught.value.messages
    assert (returned.method.reply_code, returned.method.reply_text, returned.body) == (312, "NO_ROUTE", b"back")
    queues = amqp.bound_queue(exchange, "key"), amqp.bound_queue(alternate)
    for key in ("key", "other"):
        amqp.publish(key, key.encode(), exchange=exchange, mandatory=True)
    assert [bodies(amqp.drain(queue)) for queue in queues] == [[b"key"], [b"other"]]


def test_bindings_end_with_their_queue_or_exchange(amqp):
    exchange = amqp.exchange("fanout")
    queue = amqp.bound_queue(exchange)
    assert amqp.is_routed("", exchange)
    amqp.channel.queue_delete(queue)
    amqp.channel.queue_declare(queue)
    assert not amqp.is_routed("", exchange)
    amqp.channel.queue_bind(queue, exchange)
    with refused(406):
        amqp.channel.exchange_delete(exchange, if_unused=True)
    amqp.channel.exchange_delete(exchange)
    amqp.channel.exchange_declare(exchange, "fanout")
    assert not amqp.is_routed("", exchange)


@pytest.mark.parametrize("exclusive", (False, True))
def test_an_auto_delete_exchange_ends_with_its_last_binding(amqp, exclusive):
    exchange = amqp.exchange("direct", auto_delete=True)
    first, second = (amqp.bound_queue(exchange, "key", exclusive=exclusive) for _ in range(2))
    amqp.channel.queue_unbind(first, exchange, "key")
    amqp.channel.exchange_declare(exchange, passive=True)
    amqp.channel.queue_delete(second)
    with refused(404):
        amqp.channel.exchange_declare(exchange, passive=True)


def test_wrong_uses_of_exchanges_are_refused(amqp):
    queue, exchange, missing = amqp.queue(), amqp.exchange("direct"), amqp.name()
    for code, method, *words in (
        (406, "exchange_declare", exchange, "topic"),
        (403, "exchange_declare", "amq.mine", "topic"),
        (403, "exchange_declare", "", "direct"),
        (403, "exchange_delete", "amq.direct"),
        (403, "queue_bind", queue, ""),
        (404, "queue_bind", queue, missing),
        (404, "queue_bind", missing, exchange),
        (404, "exchange_bind", missing, exchange),
        (404, "basic_publish", missing, "", b""),
    ):
        with refused(code):
            getattr(amqp.channel, method)(*words)


def test_cc_and_bcc_add_keys_and_bcc_stays_secret(amqp):
    to, copy, blind = amqp.queue(), amqp.queue(), amqp.queue()
    amqp.publish(to, b"mail", headers={"CC": [copy, to], "BCC": [blind]})
    for queue in (to, copy, blind):
        (message,) = amqp.drain(queue)
        assert (message.method.routing_key, message.headers) == (to, {"CC": [copy, to]})
    with refused(406):
        amqp.publish(to, b"", headers={"CC": "not a list"})


def test_a_user_id_must_be_that_of_the_login(amqp):
    with refused(406, "user_id"):
        amqp.publish(amqp.queue(), b"", user_id="somebody else")


def test_a_direct_reply_reaches_the_channel_that_asked(amqp):
    requests = amqp.queue()
    askers = [Consumer(amqp, REPLY_TO, auto_ack=True) for _ in range(2)]
    for number, asker in enumerate(askers):
        asker.channel.basic_publish("", requests, b"%d" % number, pika.BasicProperties(reply_to=REPLY_TO))
        asker.so_far()
    with Client(amqp.port) as server:
        for request in Consumer(server, requests).wait(2):
            assert request.properties.reply_to.startswith(REPLY_TO + ".")
            server.publish(request.properties.reply_to, b"answer " + request.body)
    assert [bodies(asker.wait(1)) for asker in askers] == [[b"answer 0"], [b"answer 1"]]
    with refused(406):
        Consumer(amqp, REPLY_TO)
    with refused(406):
        amqp.publish(requests, b"nobody listens", reply_to=REPLY_TO)


def transaction(amqp):
    channel = amqp.connection.channel()
    channel.tx_select()
    return channel


def test_a_transaction_publishes_and_acknowledges_at_its_commit(amqp):
    source, targets = amqp.queue(), [amqp.queue(), amqp.queue(), amqp.queue(exclusive=True)]
    amqp.publish(source, b"order")
    channel = transaction(amqp)
    tag = amqp.take(source, channel).tag
    for body, end in ((b"undone", channel.tx_rollback), (b"done", channel.tx_commit)):
        channel.basic_ack(tag)
        for target in targets:
            channel.basic_publish("", target, body)
        assert [amqp.ready(target) for target in targets] == [0, 0, 0]
        end()
    channel.close()
    assert [bodies(amqp.drain(queue)) for queue in (source, *targets)] == [[], [b"done"], [b"done"], [b"done"]]


def test_a_closed_channel_undoes_its_transaction(amqp):
    queue = amqp.queue()
    amqp.publish(queue, b"held")
    channel = transaction(amqp)
    channel.basic_ack(amqp.take(queue, channel).tag)
    channel.basic_publish("", queue, b"never")
    channel.close()
    amqp.wait_ready(queue, 1)
    assert bodies(amqp.drain(queue)) == [b"held"]


def test_a_transaction_that_one_queue_refuses_changes_no_queue(amqp, cluster):
    source, free, full = amqp.queue(), amqp.queue(), amqp.queue(max_length=1, overflow="reject-publish")
    amqp.publish(source, b"held")
    channel = transaction(amqp)
    channel.basic_ack(amqp.take(source, channel).tag)
    for queue in (free, full, full):
        channel.basic_publish("", queue, b"never")
    with refused(406):
        channel.tx_commit()
    amqp.wait_ready(source, 1)
    assert (amqp.ready(free), amqp.ready(full)) == (0, 0)


def test_transactions_and_confirms_exclude_each_other(amqp):
    for attempt in (
        lambda: amqp.channel.tx_select(),
        transaction(amqp).confirm_delivery,
        amqp.connection.channel().tx_commit,
    ):
        with refused(406):
            attempt()
