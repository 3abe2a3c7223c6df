"""An AMQP client that sends frames which were encoded beforehand, so that it is about as fast as one in C."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Any

from pamqp.base import Frame
from pamqp.commands import INDEX_MAPPING, Basic, Confirm, Connection, Exchange, Queue
from pamqp.frame import marshal, unmarshal
from pamqp.header import ContentHeader

from holdfast_cluster.bench.authentication import PASSWORD, USER
from holdfast_cluster.testing.amqp_wire import BODY, METHOD, RawConnection, frame, method
from holdfast_cluster.wire import WireError

if TYPE_CHECKING:
    from typing import Self

DELIVERIES = tuple(kind.index.to_bytes(4) for kind in (Basic.Deliver, Basic.GetOk))


def message(key: str, body: bytes, exchange: str = "", **properties: Any) -> bytes:
    """The frames of a persistent message. It is mandatory, so that a scenario without a route fails."""
    header = ContentHeader(body_size=len(body), properties=Basic.Properties(delivery_mode=2, **properties))
    publish = Basic.Publish(exchange=exchange, routing_key=key, mandatory=True)
    return method(publish) + marshal(header, 1) + frame(BODY, 1, body)


def arguments_of(**values: Any) -> dict[str, Any]:
    """max_length=1 stands for x-max-length, and so on."""
    return {"x-" + name.replace("_", "-"): value for name, value in values.items()}


class Link(RawConnection):
    """A connection with one channel."""

    # Messages that were confirmed, and that were delivered. The latter is also the newest delivery tag.
    confirmed = delivered = 0

    def log_in(self) -> Self:
        self.greet().ask(Connection.StartOk(response=f"\0{USER}\0{PASSWORD}"), Connection.Tune, 0)
        return self

    def call(self, request: Frame, channel: int = 1) -> Any:
        """Sends a method and returns its answer, which has the next number."""
        return self.ask(request, INDEX_MAPPING[request.index + 1], channel)

    def say_goodbye(self) -> None:
        self.call(Connection.Close(200, "", 0, 0), 0)

    def with_confirms(self) -> Self:
        self.call(Confirm.Select())
        return self

    def send_without_waits(self, requests: Iterable[Frame]) -> None:
        """Sends methods that have `nowait`, and returns when all have taken effect."""
        self.send(*map(method, requests))
        self.call(Exchange.Declare(exchange="amq.direct", passive=True))

    def declare(self, queue: str, **arguments: Any) -> str:
        self.call(Queue.Declare(queue=queue, durable=True, arguments=arguments_of(**arguments)))
        return queue

    def ready(self, queue: str) -> int:
        return self.call(Queue.Declare(queue=queue, passive=True)).message_count

    def await_confirms(self, count: int) -> None:
        last = self.confirmed + count
        while self.confirmed < last:
            ack = self.expect(Basic.Ack)
            self.confirmed = max(self.confirmed, ack.delivery_tag) if ack.multiple else self.confirmed + 1

    def publish(self, messages: Sequence[bytes]) -> None:
        self.send(*messages)
        self.await_confirms(len(messages))

    def take(self, count: int) -> None:
        """Reads `count` messages, each with one frame of body. It decodes nothing."""
        last = self.delivered + count
        while self.delivered < last:
            start = self.input.read(7)
            if not start:
                raise WireError("the broker has closed the connection")
            rest = self.input.read(int.from_bytes(start[3:]) + 1)
            if start[0] == METHOD and not rest.startswith(DELIVERIES):
                other = unmarshal(start + rest)[2]
                raise WireError(f"the broker sent {other} instead of a message")
            self.delivered += start[0] == BODY

    def consume(self, queue: str, count: int, rejects: bool = False, **arguments: Any) -> None:
        """Subscribes, takes `count` messages, settles them a hundred at a time, and cancels."""
        self.call(Basic.Consume(queue=queue, consumer_tag="reader", arguments=arguments_of(**arguments)))
        for left in range(count, 0, -100):
            self.take(min(left, 100))
            nack = Basic.Nack(self.delivered, multiple=True, requeue=False)
            self.send(method(nack if rejects else Basic.Ack(self.delivered, multiple=True)))
        self.call(Basic.Cancel("reader"))
