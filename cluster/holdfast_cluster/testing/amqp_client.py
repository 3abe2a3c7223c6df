"""A pika client with short words for what the AMQP tests do most."""

import uuid
from contextlib import contextmanager, suppress
from typing import NamedTuple

import pika
import pytest
from pika.exceptions import AMQPConnectionError, ChannelClosedByBroker, UnroutableError

from holdfast_cluster.waiting import wait_until

SECONDS = 30


class Message(NamedTuple):
    method: object
    properties: pika.BasicProperties
    body: bytes

    @property
    def tag(self):
        return self.method.delivery_tag

    @property
    def headers(self):
        return self.properties.headers or {}


def bodies(messages):
    return [message.body for message in messages]


@contextmanager
def refused(code, text=None):
    """Expects that the broker closes the channel with `code`."""
    with pytest.raises(ChannelClosedByBroker, match=text) as caught:
        yield
    assert caught.value.reply_code == code, caught.value


class Consumer:
    """A consumer on a channel of its own."""

    def __init__(self, client, queue, prefetch=0, **options):
        self.channel, self.queue, self.received = client.connection.channel(), queue, []
        self.channel.basic_qos(prefetch_count=prefetch)
        self.tag = self.subscribe(queue, **options)

    def subscribe(self, queue, **options):
        return self.channel.basic_consume(queue, lambda _, *parts: self.received.append(Message(*parts)), **options)

    def so_far(self):
        """Returns all messages that have arrived before the answer to a new request."""
        self.channel.exchange_declare("amq.direct", passive=True)
        self.channel.connection.process_data_events()
        return self.received

    def wait(self, count):
        """Returns all messages, when there are at least `count`."""
        wait_until(lambda: len(self.so_far()) >= count, SECONDS, f"{count} messages from {self.queue}")
        return self.so_far()


class Client:
    """One connection. `channel` has publisher confirms, and is opened again after the broker has closed it."""

    def __init__(self, port, **parameters):
        self.port, self.names = port, []
        # pika sends no heartbeats while the test does something else.
        parameters = {"heartbeat": 0, "socket_timeout": SECONDS, "stack_timeout": 2 * SECONDS, **parameters}
        self.connection = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", port, **parameters))
        self._channel = None

    def __enter__(self):
        return self

    def __exit__(self, *_):
        with suppress(AMQPConnectionError):  # The test has ended the connection.
            self.connection.close()

    @property
    def channel(self):
        if self._channel is None or not self._channel.is_open:
            self._channel = self.connection.channel()
            self._channel.confirm_delivery()
        return self._channel

    def name(self):
        """A new name. `remove_all` deletes the queue and the exchange of that name."""
        self.names.append(f"test-{uuid.uuid4().hex[:12]}")
        return self.names[-1]

    def queue(self, exclusive=False, auto_delete=False, **arguments):
        """Declares a queue and returns its name. The argument max_length=1 stands for x-max-length, and so on."""
        table = {"x-" + key.replace("_", "-"): value for key, value in arguments.items()}
        return self.channel.queue_declare(
            self.name(), durable=not exclusive, exclusive=exclusive, auto_delete=auto_delete, arguments=table
        ).method.queue

    def queue_with_dead_letters(self, **options):
        """Declares a queue, and another one for its dead letters. Returns both names."""
        dead = self.queue()
        return self.queue(dead_letter_exchange="", dead_letter_routing_key=dead, **options), dead

    def exchange(self, kind, **options):
        name = self.name()
        self.channel.exchange_declare(name, kind, **options)
        return name

    def bound_queue(self, exchange, key="", arguments=None, **options):
        queue = self.queue(**options)
        self.channel.queue_bind(queue, exchange, key, arguments)
        return queue

    def publish(self, key, *contents, exchange="", mandatory=False, **properties):
        for body in contents:
            self.channel.basic_publish(exchange, key, body, pika.BasicProperties(**properties), mandatory)

    def is_routed(self, key, exchange="", **properties):
        """Publishes a mandatory message. Returns whether a queue took it."""
        try:
            self.publish(key, b"", exchange=exchange, mandatory=True, **properties)
        except UnroutableError:
            return False
        return True

    def ready(self, queue):
        return self.channel.queue_declare(queue, passive=True).method.message_count

    def wait_ready(self, queue, count):
        wait_until(
            lambda: self.has_queue(queue) and self.ready(queue) == count, SECONDS, f"{count} ready messages in {queue}"
        )

    def has_queue(self, queue):
        try:
            self.ready(queue)
        except ChannelClosedByBroker as error:
            return error.reply_code != 404
        return True

    def get(self, queue, channel=None, auto_ack=False):
        """The next message, or None."""
        message = Message(*(channel or self.channel).basic_get(queue, auto_ack))
        return message if message.method else None

    def take(self, queue, channel=None):
        """Waits for the next message. Does not acknowledge it."""
        return wait_until(lambda: self.get(queue, channel), SECONDS, f"a message in {queue}")

    def drain(self, queue):
        """Removes all ready messages and returns them."""
        return list(iter(lambda: self.get(queue, auto_ack=True), None))

    def remove_all(self, names):
        for name in names:
            self.channel.queue_delete(name)
            self.channel.queue_delete(f"dlq.{name}")
            self.channel.exchange_delete(name)
