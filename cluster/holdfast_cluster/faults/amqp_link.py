"""An AMQP 0-9-1 connection with one channel, for the queue clients of the suite. pamqp encodes and decodes the frames.

Client libraries wait many seconds for an unreachable node, and do not tell when they sent an ack. This one gives up
quickly and sends everything at once.
"""

from __future__ import annotations

import select
import socket
import time
from collections.abc import Callable, Iterator
from typing import Any

from pamqp.base import Frame
from pamqp.body import ContentBody
from pamqp.commands import INDEX_MAPPING, Basic, Channel, Connection, Queue
from pamqp.common import FieldTable
from pamqp.constants import FRAME_HEADER_SIZE
from pamqp.exceptions import UnmarshalingException
from pamqp.frame import FrameTypes, frame_parts, marshal, unmarshal
from pamqp.header import ContentHeader, ProtocolHeader
from pamqp.heartbeat import Heartbeat

# Reply code with which a node closes its connections when it stops, or has had no leader for too long
CONNECTION_FORCED = 320
HEARTBEAT_SECONDS = 1
# Largest frame, the size of its header and end marker, and the part of a body that fits into it
FRAME_BYTES, FRAMING_BYTES = 131072, FRAME_HEADER_SIZE + 1
PART_BYTES = FRAME_BYTES - FRAMING_BYTES


class Refusal(Exception):
    """An answer that no fault explains. A broken connection is an OSError instead."""


class Link:
    """A connection, which raises OSError when it has heard nothing, or waited for an answer, for `patience` seconds."""

    def __init__(self, address: str, patience: float) -> None:
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), patience)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.patience, self.input = patience, bytearray()
        self.delivering: Basic.Deliver | None = None
        # Size of the body that is being delivered, and its parts so far
        self.body_size, self.body = 0, bytearray()
        self.heard = self.spoke = time.monotonic()
        self.on_delivery: Callable[[Basic.Deliver, bytes], object] | None = None

    def __enter__(self) -> Link:
        return self

    def __exit__(self, *_: object) -> None:
        self.socket.close()

    def log_in(self, heartbeat_seconds: int = HEARTBEAT_SECONDS) -> None:
        """Logs in as guest and opens the channel."""
        self._write(0, ProtocolHeader())
        self.expect(Connection.Start)
        self.send(Connection.StartOk(response="\0guest\0guest"))
        self.expect(Connection.Tune)
        self.send(Connection.TuneOk(channel_max=1, frame_max=FRAME_BYTES, heartbeat=heartbeat_seconds))
        self.call(Connection.Open("/"))
        self.call(Channel.Open())

    def send(self, method: Frame, *content: ContentHeader | ContentBody) -> None:
        self._write(0 if method.name.startswith("Connection.") else 1, method, *content)

    def _write(self, channel: int, *frames: FrameTypes) -> None:
        self.socket.sendall(b"".join([marshal(frame, channel) for frame in frames]))
        self.spoke = time.monotonic()

    def call(self, method: Frame) -> Any:
        """Sends a method and returns its answer, which has the next number."""
        self.send(method)
        return self.expect(INDEX_MAPPING[method.index + 1])

    def expect(self, kind: type[Frame]) -> Frame:
        deadline = time.monotonic() + self.patience
        while (method := self.receive(deadline)) is not None:
            if isinstance(method, kind):
                return method
        raise TimeoutError(f"no {kind.name} within {self.patience} s")

    def confirms(self, deadline: float) -> Iterator[Basic.Ack]:
        """Yields the publisher confirms that arrive until `deadline`."""
        while (method := self.receive(deadline)) is not None:
            if isinstance(method, Basic.Ack):
                yield method

    def publish(self, queue: str, body: bytes, exchange: str = "", headers: FieldTable | None = None) -> None:
        """Publishes a persistent, mandatory message. The name of the queue is its routing key."""
        self.send(
            Basic.Publish(exchange=exchange, routing_key=queue, mandatory=True),
            ContentHeader(body_size=len(body), properties=Basic.Properties(headers=headers, delivery_mode=2)),
            *(ContentBody(body[at : at + PART_BYTES]) for at in range(0, len(body), PART_BYTES)),
        )

    def declare(self, queue: str, is_passive: bool, arguments: FieldTable | None = None) -> tuple[int, int]:
        """Returns the numbers of ready messages and of consumers. The queue never gives up on a message."""
        fields: FieldTable = {"x-queue-type": "quorum", "x-delivery-limit": 10**9, **(arguments or {})}
        answer = self.call(Queue.Declare(queue=queue, passive=is_passive, durable=True, arguments=fields))
        return answer.message_count, answer.consumer_count

    def consume(self, queue: str, no_ack: bool = False) -> None:
        """Starts a consumer whose tag is the name of the queue."""
        self.call(Basic.Consume(queue=queue, consumer_tag=queue, no_ack=no_ack))

    def ack(self, deliver: Basic.Deliver) -> None:
        assert deliver.delivery_tag is not None
        self.send(Basic.Ack(deliver.delivery_tag))

    def receive(self, deadline: float) -> Frame | None:
        """Returns the next method, or None at `deadline`. Deliveries go to `on_delivery`."""
        while (frame := self._frame(deadline)) is not None:
            match frame:
                case Basic.Deliver():
                    self.delivering = frame
                case ContentHeader():
                    self.body_size, self.body = frame.body_size, bytearray()
                case ContentBody():
                    if self.delivering is None or self.on_delivery is None:
                        raise Refusal("the broker sent a body that no consumer has asked for")
                    self.body += frame.value
                    if len(self.body) >= self.body_size:
                        self.on_delivery(self.delivering, bytes(self.body))
                case Connection.Close() if frame.reply_code == CONNECTION_FORCED:
                    raise ConnectionError(f"closed by the broker: {frame.reply_text}")
                case Connection.Close() | Channel.Close() | Basic.Cancel() | Basic.Return() | Basic.Nack():
                    raise Refusal(f"the broker sent {frame.name}: {dict(frame)}")
                case Frame():
                    return frame
        return None

    def _frame(self, deadline: float) -> FrameTypes | None:
        while len(self.input) < (end := FRAMING_BYTES + (frame_parts(bytes(self.input[:FRAME_HEADER_SIZE]))[2] or 0)):
            now = time.monotonic()
            if now - self.spoke > HEARTBEAT_SECONDS / 4:
                self._write(0, Heartbeat())
            if select.select([self.socket], [], [], min(max(deadline - now, 0), 0.1))[0]:
                if not (data := self.socket.recv(1 << 16)):
                    raise ConnectionError("the connection was closed")
                self.input += data
                self.heard = time.monotonic()
            elif now - self.heard > self.patience:
                raise TimeoutError(f"no heartbeat within {self.patience} s")
            elif time.monotonic() >= deadline:
                return None
        data = bytes(self.input[:end])
        del self.input[:end]
        try:
            return unmarshal(data)[2]
        except UnmarshalingException as error:
            raise Refusal(f"the broker sent a malformed frame: {data[:100]}") from error
