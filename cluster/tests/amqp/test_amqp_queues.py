"""Queues with an unmodified AMQP client: their life, delivery, consumers, expiry, limits and dead letters."""

import datetime
import decimal
import socket

import pytest
from pamqp.commands import Basic, Queue
from pika.exceptions import NackError, ProbableAccessDeniedError

from holdfast_cluster.testing.amqp_client import SECONDS, Client, Consumer, bodies, refused
from holdfast_cluster.testing.amqp_wire import BODY, RawConnection, frame, header, method
from holdfast_cluster.testing.clusters import follower
from holdfast_cluster.waiting import wait_until

# Exclusive queues are in the leader's memory and all others in the log, so much has to work twice.
both_kinds = pytest.mark.parametrize("exclusive", (False, True), ids=("stored", "exclusive"))


def numbered(count):
    return [b"%d" % number for number in range(count)]


def deaths(message):
    return [(death["queue"], death["reason"], death["count"]) for death in message.headers["x-death"]]


def wait_deleted(amqp, queue):
    wait_until(lambda: not amqp.has_queue(queue), SECONDS, f"{queue} to be deleted")


@both_kinds
def test_messages_arrive_as_they_were_sent(amqp, exclusive):
    queue = amqp.queue(exclusive)
    headers = {
        "text": "é",
        "big": -(2**40),
        "flag": True,
        "none": None,
        "bytes": b"\xff\0",
        "list": [1, "a", {"b": 2}],
        "price": decimal.Decimal("1.25"),
    }
    properties = dict(
        content_type="a/b",
        content_encoding="c",
        headers=headers,
        delivery_mode=2,
        priority=3,
        correlation_id="d",
        reply_to="e",
        expiration="600000",
        message_id="f",
        timestamp=7,
        type="g",
        user_id="guest",
        app_id="h",
        cluster_id="i",
    )
    contents = [b"", b"x", bytes(range(256)) * 2000, b"y"]
    amqp.publish(queue, *contents, **properties)
    received = Consumer(amqp, queue).wait(4)
    assert bodies(received) == contents
    for message in received:
        assert vars(message.properties) == properties
        assert (message.method.exchange, message.method.routing_key, message.method.redelivered) == ("", queue, False)


@pytest.mark.slow
def test_names_are_bytes(amqp):
    """The first two names are the same letter in two encodings. Kafka allows none of these names beside the others."""
    prefix = amqp.name()
    names = [prefix + rest for rest in ("\u00e9", "e\u0301", "a.b", "a_b", "a/b", "a%2Fb", " ", "\u00e9" * 115)]
    amqp.names += names
    for name in names:
        amqp.channel.queue_declare(name, durable=True)
        amqp.publish(name, name.encode())
    assert [bodies(amqp.drain(name)) for name in names] == [[name.encode()] for name in names]


def test_a_second_declaration_must_be_equivalent(amqp):
    queue = amqp.queue(max_length=5)
    amqp.publish(queue, b"kept")
    same = dict(durable=True, arguments={"x-max-length": 5})
    for change in ({"durable": False}, {"auto_delete": True}, {"arguments": {}}, {"arguments": {"x-max-length": 6}}):
        with refused(406, "inequivalent arg"):
            amqp.channel.queue_declare(queue, **{**same, **change})
    assert amqp.channel.queue_declare(queue, **same).method.message_count == 1


@pytest.mark.slow
def test_wrong_declarations_are_refused(amqp):
    for arguments in (
        {"message_ttl": -1},
        {"message_ttl": "soon"},
        {"expires": 0},
        {"max_length": -1},
        {"max_length_bytes": "many"},
        {"overflow": "explode"},
        {"queue_type": "pile"},
        {"dead_letter_exchange": 7},
        {"dead_letter_routing_key": "without-exchange"},
        {"message_ttl": 2**62},
        {"expires": 2**63 - 1},
    ):
        with refused(406):
            amqp.queue(**arguments)
    with refused(403):
        amqp.channel.queue_declare("amq.mine")
    with refused(404):
        amqp.ready(amqp.name())


def test_an_exclusive_queue_belongs_to_its_connection(amqp):
    with Client(amqp.port) as owner:
        queue = owner.channel.queue_declare("", exclusive=True).method.queue
        assert queue.startswith("amq.gen-")
        for attempt in (
            amqp.ready,
            amqp.get,
            lambda name: Consumer(amqp, name),
            lambda name: amqp.channel.queue_purge(name),
            lambda name: amqp.channel.queue_delete(name),
            lambda name: amqp.channel.queue_bind(name, "amq.direct"),
        ):
            with refused(405):
                attempt(queue)
        amqp.publish(queue, b"anybody may publish")
        assert bodies(owner.drain(queue)) == [b"anybody may publish"]
    wait_deleted(amqp, queue)


@both_kinds
def test_an_auto_delete_queue_ends_with_its_last_consumer(amqp, exclusive):
    queue = amqp.queue(exclusive, auto_delete=True)
    assert amqp.get(queue) is None
    first, second = Consumer(amqp, queue), Consumer(amqp, queue)
    first.channel.basic_cancel(first.tag)
    assert amqp.has_queue(queue)
    second.channel.close()
    wait_deleted(amqp, queue)


@pytest.mark.slow
def test_a_queue_expires_only_without_consumers(amqp):
    used = amqp.name()
    with RawConnection(amqp.port) as raw:
        # Both methods go at once, so that the queue cannot expire between them.
        raw.open().send(
            method(Queue.Declare(queue=used, durable=True, arguments={"x-expires": 1000}, nowait=True)),
            method(Basic.Consume(queue=used)),
        )
        raw.expect(Basic.ConsumeOk)
        # Asking for a queue counts as using it, so the test watches a message return instead.
        unused = amqp.queue(expires=1000)
        wait_until(lambda: not amqp.is_routed(unused), SECONDS, "the unused queue to expire")
        assert amqp.has_queue(used) and not amqp.has_queue(unused)


@both_kinds
def test_purge_and_delete_count_ready_messages(amqp, exclusive):
    queue = amqp.queue(exclusive)
    amqp.publish(queue, *numbered(4))
    holder = amqp.connection.channel()
    amqp.take(queue, holder)
    assert amqp.channel.queue_purge(queue).method.message_count == 3
    holder.close()
    amqp.wait_ready(queue, 1)
    with refused(406):
        amqp.channel.queue_delete(queue, if_empty=True)
    consumer = Consumer(amqp, queue, prefetch=1)
    (held,) = consumer.wait(1)
    with refused(406):
        amqp.channel.queue_delete(queue, if_unused=True)
    amqp.publish(queue, b"a", b"b")
    assert amqp.channel.queue_delete(queue).method.message_count == 2
    wait_until(lambda: consumer.so_far() and not consumer.channel.consumer_tags, SECONDS, "basic.cancel")

    # An ack for the deleted queue must not touch a new queue of the same name.
    amqp.channel.queue_declare(queue, durable=not exclusive, exclusive=exclusive)
    amqp.publish(queue, b"new")
    consumer.channel.basic_ack(held.tag)
    consumer.channel.close()
    assert bodies(amqp.drain(queue)) == [b"new"]


@both_kinds
def test_unacknowledged_messages_return_to_their_places(amqp, exclusive):
    queue = amqp.queue(exclusive)
    amqp.publish(queue, *numbered(7))
    channel = amqp.connection.channel()
    tags = [amqp.take(queue, channel).tag for _ in range(6)]
    channel.basic_ack(tags[1], multiple=True)
    channel.basic_nack(tags[5])
    channel.basic_ack(tags[3])
    channel.close()
    amqp.wait_ready(queue, 4)
    again = [(message.body, message.method.redelivered) for message in amqp.drain(queue)]
    assert again == [(b"2", True), (b"4", True), (b"5", True), (b"6", False)]


def test_recover_delivers_again(amqp):
    queue = amqp.queue()
    amqp.publish(queue, b"a", b"b")
    consumer = Consumer(amqp, queue)
    consumer.wait(2)
    consumer.channel.basic_recover(requeue=True)
    assert [(message.body, message.method.redelivered) for message in consumer.wait(4)[2:]] == [
        (b"a", True),
        (b"b", True),
    ]


@both_kinds
def test_prefetch_limits_each_consumer(amqp, exclusive):
    queue = amqp.queue(exclusive)
    consumer = Consumer(amqp, queue, prefetch=2)
    consumer.subscribe(queue)
    amqp.publish(queue, *numbered(9))
    assert (len(consumer.wait(4)), amqp.ready(queue)) == (4, 5)
    consumer.channel.basic_ack(3, multiple=True)
    assert (len(consumer.wait(7)), amqp.ready(queue)) == (7, 2)


def test_global_prefetch_limits_the_channel(amqp):
    first, second = amqp.queue(), amqp.queue()
    consumer = Consumer(amqp, first)
    consumer.channel.basic_qos(prefetch_count=2, global_qos=True)
    consumer.subscribe(second)
    amqp.publish(first, b"a", b"b")
    consumer.wait(2)
    amqp.publish(second, *numbered(3))
    assert amqp.ready(second) == 3
    # Acks for one queue make room for the other.
    consumer.channel.basic_ack(0, multiple=True)
    assert (len(consumer.wait(4)), amqp.ready(second)) == (4, 1)
    consumer.channel.basic_qos(prefetch_count=3, global_qos=True)
    consumer.wait(5)


def test_consumers_take_turns(amqp):
    queue = amqp.queue()
    first, second = Consumer(amqp, queue, auto_ack=True), Consumer(amqp, queue, auto_ack=True)
    amqp.publish(queue, *numbered(6))
    assert sorted(bodies(first.wait(3) + second.wait(3))) == numbered(6)
    first.channel.close()
    assert amqp.ready(queue) == 0


def test_a_consumer_of_higher_priority_is_served_until_it_is_full(amqp):
    queue = amqp.queue()
    low, high = Consumer(amqp, queue), Consumer(amqp, queue, prefetch=3, arguments={"x-priority": 5})
    amqp.publish(queue, *numbered(5))
    assert (bodies(high.wait(3)), bodies(low.wait(2))) == ([b"0", b"1", b"2"], [b"3", b"4"])


@both_kinds
def test_messages_of_higher_priority_go_first(amqp, exclusive):
    queue = amqp.queue(exclusive, max_priority=5)
    for body, priority in ((b"none", None), (b"low", 1), (b"top", 5), (b"above top", 200), (b"low again", 1)):
        amqp.publish(queue, body, priority=priority)
    amqp.channel.basic_nack(amqp.take(queue).tag)
    assert bodies(amqp.drain(queue)) == [b"top", b"above top", b"low", b"low again", b"none"]


def test_an_exclusive_consumer_is_alone(amqp):
    queue = amqp.queue()
    only = Consumer(amqp, queue, exclusive=True)
    with refused(403):
        Consumer(amqp, queue)
    only.channel.basic_cancel(only.tag)
    Consumer(amqp, queue)
    with refused(403):
        Consumer(amqp, queue, exclusive=True)


def test_a_single_active_consumer_is_replaced_when_it_ends(amqp):
    queue = amqp.queue(single_active_consumer=True)
    active, waiting = Consumer(amqp, queue, prefetch=2), Consumer(amqp, queue)
    amqp.publish(queue, *numbered(4))
    assert (len(active.wait(2)), amqp.ready(queue), waiting.so_far()) == (2, 2, [])
    active.channel.basic_ack(1)
    active.channel.close()
    assert sorted(bodies(waiting.wait(3))) == [b"1", b"2", b"3"]


@both_kinds
def test_a_rejected_message_is_a_dead_letter_with_its_history(amqp, exclusive):
    queue, dead = amqp.queue_with_dead_letters(exclusive=exclusive)
    amqp.publish(queue, b"bad", headers={"own": 1}, expiration="600000", message_id="id")
    amqp.channel.basic_reject(amqp.take(queue).tag, requeue=False)
    letter = amqp.take(dead)
    (death,) = letter.headers["x-death"]
    assert isinstance(death.pop("time"), datetime.datetime)
    assert death == {
        "queue": queue,
        "reason": "rejected",
        "count": 1,
        "exchange": "",
        "routing-keys": [queue],
        "original-expiration": "600000",
    }
    first = [letter.headers[f"x-first-death-{key}"] for key in ("queue", "reason", "exchange")]
    assert first == [queue, "rejected", ""]
    assert (letter.body, letter.headers["own"], letter.properties.message_id) == (b"bad", 1, "id")
    assert (letter.properties.expiration, letter.method.routing_key, letter.method.redelivered) == (None, dead, False)
    assert amqp.ready(queue) == 0


@pytest.mark.slow
def test_a_forged_history_does_no_harm(amqp, cluster):
    queue, dead = amqp.queue_with_dead_letters()
    known = {"queue": queue, "reason": "rejected"}
    for history in ("text", [], [1], [{}], [{**known, "count": 2**63 - 1}], [{**known, "count": "many"}]):
        amqp.publish(queue, b"forged", headers={"x-death": history})
        amqp.channel.basic_reject(amqp.take(queue).tag, requeue=False)
        assert amqp.take(dead).headers["x-death"][0]["queue"] == queue


@pytest.mark.slow
@both_kinds
def test_messages_expire_without_a_consumer(amqp, exclusive):
    """The shorter of the queue's and the message's time counts."""
    short, dead = amqp.queue_with_dead_letters(exclusive=exclusive, message_ttl=20)
    long = amqp.queue(exclusive, message_ttl=600000, dead_letter_exchange="", dead_letter_routing_key=dead)
    amqp.publish(short, b"by queue", expiration="600000")
    amqp.publish(long, b"by message", expiration="20")
    amqp.publish(long, b"stays")
    letters = {letter.body: deaths(letter) for letter in Consumer(amqp, dead).wait(2)}
    assert letters == {b"by queue": [(short, "expired", 1)], b"by message": [(long, "expired", 1)]}
    assert (bodies(amqp.drain(short)), bodies(amqp.drain(long))) == ([], [b"stays"])


@both_kinds
def test_a_time_of_zero_delivers_at_once_or_never(amqp, exclusive):
    queue, dead = amqp.queue_with_dead_letters(exclusive=exclusive, message_ttl=0)
    amqp.publish(queue, b"nobody waits")
    assert amqp.take(dead).body == b"nobody waits"
    consumer = Consumer(amqp, queue)
    amqp.publish(queue, b"somebody waits")
    assert bodies(consumer.wait(1)) == [b"somebody waits"]


def test_a_wrong_expiration_is_refused(amqp):
    queue = amqp.queue()
    for expiration in ("soon", "-1", "1.5", "", "9" * 30, str(2**63 - 1)):
        with refused(406):
            amqp.publish(queue, b"", expiration=expiration)


def test_retries_through_a_waiting_queue_are_counted(amqp):
    waiting = amqp.name()
    queue = amqp.queue(dead_letter_exchange="", dead_letter_routing_key=waiting)
    amqp.channel.queue_declare(
        waiting, arguments={"x-message-ttl": 10, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue}
    )
    amqp.publish(queue, b"again")
    for _ in range(2):
        amqp.channel.basic_nack(amqp.take(queue).tag, requeue=False)
    assert deaths(amqp.take(queue)) == [(waiting, "expired", 2), (queue, "rejected", 2)]


def test_a_cycle_without_a_rejection_ends(amqp):
    exchange = amqp.exchange("fanout")
    queue = amqp.bound_queue(exchange, message_ttl=1, dead_letter_exchange=exchange)
    witness = amqp.bound_queue(exchange)
    amqp.publish(queue, b"first")
    amqp.wait_ready(witness, 1)
    amqp.publish(queue, b"second")
    assert bodies(Consumer(amqp, witness).wait(2)) == [b"first", b"second"]


@pytest.mark.slow
def test_dead_letters_that_multiply_do_not_stall_the_leader(amqp, cluster):
    """Each queue passes the message to all that have not had it. That would end after 10^18 copies."""
    exchange, (queue, dead) = amqp.exchange("fanout"), amqp.queue_with_dead_letters()
    amqp.publish(queue, b"other")
    tag = amqp.take(queue).tag
    for _ in range(20):
        amqp.bound_queue(exchange, exclusive=True, max_length=0, dead_letter_exchange=exchange)
    amqp.publish("", b"", exchange=exchange)
    amqp.channel.basic_reject(tag, requeue=False)
    assert amqp.take(dead).body == b"other"


@both_kinds
@pytest.mark.parametrize("limit", ({"max_length": 2}, {"max_length_bytes": 25}), ids=("count", "bytes"))
def test_a_full_queue_drops_its_head(amqp, exclusive, limit):
    queue, dead = amqp.queue_with_dead_letters(exclusive=exclusive, **limit)
    contents = [body * 10 for body in numbered(5)]
    amqp.publish(queue, *contents)
    letters = Consumer(amqp, dead).wait(3)
    assert (bodies(letters), deaths(letters[0])) == (contents[:3], [(queue, "maxlen", 1)])
    assert bodies(amqp.drain(queue)) == contents[3:]


@both_kinds
@pytest.mark.parametrize("limit", ({"max_length": 2}, {"max_length_bytes": 25}), ids=("count", "bytes"))
def test_a_full_queue_can_refuse_instead(amqp, exclusive, limit):
    queue = amqp.queue(exclusive, overflow="reject-publish", **limit)
    contents = [body * 10 for body in numbered(4)]
    amqp.publish(queue, *contents[:2])
    with pytest.raises(NackError):
        amqp.publish(queue, contents[2])
    # A message that a consumer holds does not count.
    amqp.take(queue)
    amqp.publish(queue, contents[3])
    assert bodies(amqp.drain(queue)) == [contents[1], contents[3]]


def test_publishes_behind_a_declaration_outlast_the_end_of_the_input(amqp):
    queue = amqp.queue()
    declare = method(Queue.Declare(queue=queue, passive=True, nowait=True))
    publish = method(Basic.Publish(routing_key=queue)) + header(1) + frame(BODY, 1, b"x")
    with RawConnection(amqp.port) as raw:
        raw.open().send((declare + publish) * 5)
        raw.socket.shutdown(socket.SHUT_WR)
        assert raw.receive() is None
    amqp.wait_ready(queue, 5)


def fail_until_gone(amqp, queue, dead):
    """Rejects each delivery until the message is in `dead`. Returns the header x-delivery-count of each."""
    counts = []

    def is_gone():
        while message := amqp.get(queue):
            counts.append(message.headers.get("x-delivery-count", 0))
            amqp.channel.basic_reject(message.tag, requeue=True)
        return amqp.has_queue(dead) and amqp.ready(dead)

    wait_until(is_gone, SECONDS, f"the message to reach {dead}")
    return counts


def test_a_message_that_keeps_failing_is_a_dead_letter(amqp):
    queue, dead = amqp.queue_with_dead_letters(queue_type="quorum", delivery_limit=2)
    amqp.publish(queue, b"poison")
    assert fail_until_gone(amqp, queue, dead) == [0, 1, 2]
    assert deaths(amqp.take(dead)) == [(queue, "delivery_limit", 1)]


def test_in_a_quorum_queue_such_a_message_moves_to_a_queue_of_its_own(amqp, cluster):
    queue = amqp.queue(queue_type="quorum")
    amqp.publish(queue, b"poison")
    assert fail_until_gone(amqp, queue, f"dlq.{queue}") == list(range(21))
    assert deaths(amqp.take(f"dlq.{queue}")) == [(queue, "delivery_limit", 1)]


def test_a_closed_channel_counts_as_a_failure_and_a_nack_does_not(amqp, cluster):
    queue = amqp.queue(delivery_limit=1)
    amqp.publish(queue, b"poison")
    for _ in range(3):
        amqp.channel.basic_nack(amqp.take(queue).tag, requeue=True)
    for _ in range(2):
        amqp.take(queue)
        amqp.channel.close()
    amqp.wait_ready(f"dlq.{queue}", 1)


def test_a_dead_letter_without_a_route_is_kept(amqp, cluster):
    queue, plain = amqp.queue(dead_letter_exchange=amqp.name()), amqp.queue()
    for name in (plain, queue):
        amqp.publish(name, b"rejected")
        amqp.channel.basic_reject(amqp.take(name).tag, requeue=False)
    amqp.wait_ready(f"dlq.{queue}", 1)
    amqp.wait_ready(f"dlq.{plain}", 1)
    assert amqp.ready(plain) == amqp.ready(queue) == 0


def test_an_unknown_virtual_host_is_refused(amqp):
    with pytest.raises(ProbableAccessDeniedError, match="530.*vhost typo not found"):
        Client(amqp.port, virtual_host="typo")


def test_virtual_hosts_have_their_own_names(amqp, cluster):
    queue = amqp.queue()
    with Client(amqp.port, virtual_host="odd host") as other:
        assert not other.has_queue(queue)
        other.channel.queue_declare(queue)
        other.publish(queue, b"there")
        assert (amqp.ready(queue), other.channel.queue_delete(queue).method.message_count) == (0, 1)


@pytest.mark.slow
def test_a_new_leader_goes_on_where_the_killed_one_was(amqp, cluster):
    exchange = amqp.exchange("fanout")
    queue, private = amqp.bound_queue(exchange), amqp.bound_queue(exchange, exclusive=True)
    delaying, late = amqp.queue_with_dead_letters(message_ttl=500)
    amqp.publish("", *numbered(5), exchange=exchange)
    channel = amqp.connection.channel()
    channel.tx_select()
    tags = [amqp.take(queue, channel).tag for _ in range(4)]
    for tag in (tags[0], tags[2]):
        channel.basic_ack(tag)
    channel.tx_commit()
    amqp.publish(delaying, b"delayed")

    leader = cluster.leader()
    leader.kill()
    with Client(follower(cluster).amqp_port) as second:
        second.publish("", b"new", exchange=exchange)
        received = second.drain(queue)
        assert bodies(received) == [b"4", b"new"] and not received[1].method.redelivered
        channel.close()
        assert [(one.body, one.method.redelivered) for one in second.drain(queue)] == [(b"1", True), (b"3", True)]
        assert second.take(late).body == b"delayed"
        assert bodies(amqp.drain(private)) == [*numbered(5), b"new"]
    leader.start()
    cluster.wait_ready(60)
