"""An AMQP 0-9-1 connection with one channel, for the queue clients of the suite.

Client libraries wait many seconds for a silent node, and do not tell when they have sent an ack. This one gives up
quickly and sends everything at once.
"""

import select
import socket
import struct
import time

CONNECTION_START, CONNECTION_START_OK, CONNECTION_TUNE, CONNECTION_TUNE_OK = (10, 10), (10, 11), (10, 30), (10, 31)
CONNECTION_OPEN, CONNECTION_CLOSE, CHANNEL_OPEN, CHANNEL_CLOSE = (10, 40), (10, 50), (20, 10), (20, 40)
EXCHANGE_DECLARE, QUEUE_DECLARE, QUEUE_BIND, CONFIRM_SELECT = (40, 10), (50, 10), (50, 20), (85, 10)
QOS, CONSUME, CANCEL, PUBLISH, RETURN, DELIVER, ACK, REJECT, NACK = (
    (60, method) for method in (10, 20, 30, 40, 50, 60, 80, 90, 120)
)
TX_SELECT, TX_COMMIT, TX_ROLLBACK = (90, 10), (90, 20), (90, 30)
METHOD, HEADER, BODY, HEARTBEAT = 1, 2, 3, 8
# Reply code with which a node closes its connections when it stops, or has had no leader for too long
CONNECTION_FORCED = 320
HEARTBEAT_SECONDS = 1
# Largest frame, and the part of a body that fits into it
FRAME_BYTES = 131072
PART_BYTES = FRAME_BYTES - 8


class Refusal(Exception):
    """An answer that no fault explains. A broken connection is an OSError instead."""


def short(text):
    return bytes([len(text)]) + text.encode()


def table(fields):
    """A field table whose values are strings and integers."""

    def value(one):
        if isinstance(one, int):
            return struct.pack(">ci", b"I", one)
        return struct.pack(">cI", b"S", len(one)) + one.encode()

    content = b"".join(short(name) + value(one) for name, one in fields.items())
    return struct.pack(">I", len(content)) + content


def frame(kind, channel, payload):
    return struct.pack(">BHI", kind, channel, len(payload)) + payload + b"\xce"


class Link:
    """A connection, which raises OSError when it has heard nothing, or waited for an answer, for `patience` seconds."""

    def __init__(self, address, patience):
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), patience)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.patience, self.input, self.delivering = patience, bytearray(), None
        # Size of the body that is being delivered, and its parts so far
        self.body_size, self.body = 0, bytearray()
        self.heard = self.spoke = time.monotonic()
        # Called with the arguments of basic.deliver and the body
        self.on_delivery = None

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.socket.close()

    def log_in(self, heartbeat_seconds=HEARTBEAT_SECONDS):
        """Logs in as guest and opens the channel."""
        self._write(b"AMQP\0\0\x09\x01")
        self.expect(CONNECTION_START)
        self.send(CONNECTION_START_OK, bytes(4) + short("PLAIN") + b"\0\0\0\x0c\0guest\0guest" + short("en_US"))
        self.expect(CONNECTION_TUNE)
        self.send(CONNECTION_TUNE_OK, struct.pack(">HIH", 1, FRAME_BYTES, heartbeat_seconds))
        self.call(CONNECTION_OPEN, short("/") + bytes(2))
        self.call(CHANNEL_OPEN, bytes(1))

    def send(self, method, arguments=b"", content=b""):
        channel = 0 if method[0] == CONNECTION_OPEN[0] else 1
        self._write(frame(METHOD, channel, struct.pack(">HH", *method) + arguments) + content)

    def _write(self, data):
        self.socket.sendall(data)
        self.spoke = time.monotonic()

    def call(self, method, arguments=b""):
        """Sends a method and returns the arguments of its answer, which has the next number."""
        self.send(method, arguments)
        return self.expect((method[0], method[1] + 1))

    def expect(self, method):
        deadline = time.monotonic() + self.patience
        while found := self.receive(deadline):
            if found[0] == method:
                return found[1]
        raise TimeoutError(f"no method {method} within {self.patience} s")

    def publish(self, queue, body, exchange="", headers=None):
        """Publishes a persistent, mandatory message. The name of the queue is its routing key."""
        flags, properties = (0x3000, table(headers)) if headers else (0x1000, b"")
        header = struct.pack(">HHQH", PUBLISH[0], 0, len(body), flags) + properties + b"\2"
        parts = b"".join(frame(BODY, 1, body[at : at + PART_BYTES]) for at in range(0, len(body), PART_BYTES))
        self.send(PUBLISH, bytes(2) + short(exchange) + short(queue) + b"\1", frame(HEADER, 1, header) + parts)

    def declare(self, queue, is_passive, arguments=None):
        """Returns the numbers of ready messages and of consumers. The queue never gives up on a message."""
        fields = {"x-queue-type": "quorum", "x-delivery-limit": 10**9, **(arguments or {})}
        answer = self.call(QUEUE_DECLARE, bytes(2) + short(queue) + bytes([2 | is_passive]) + table(fields))
        return struct.unpack(">II", answer[-8:])

    def receive(self, deadline):
        """Returns the next method as (numbers, arguments), or None at `deadline`. Deliveries go to `on_delivery`."""
        while found := self._frame(deadline):
            kind, payload = found
            if kind == HEADER:
                self.body_size, self.body = struct.unpack_from(">Q", payload, 4)[0], bytearray()
            if kind == BODY:
                self.body += payload
                if len(self.body) >= self.body_size:
                    self.on_delivery(self.delivering, bytes(self.body))
            if kind != METHOD:
                continue
            method, arguments = struct.unpack_from(">HH", payload), payload[4:]
            if method == CONNECTION_CLOSE and struct.unpack_from(">H", arguments)[0] == CONNECTION_FORCED:
                raise ConnectionError(f"closed by the broker: {arguments[3:-4]}")
            if method in (CONNECTION_CLOSE, CHANNEL_CLOSE, CANCEL, RETURN, NACK):
                raise Refusal(f"the broker sent method {method}: {arguments}")
            if method != DELIVER:
                return method, arguments
            self.delivering = arguments
        return None

    def _frame(self, deadline):
        while len(self.input) < 7 or len(self.input) < (end := 8 + struct.unpack_from(">I", self.input, 3)[0]):
            now = time.monotonic()
            if now - self.spoke > HEARTBEAT_SECONDS / 4:
                self._write(frame(HEARTBEAT, 0, b""))
            if select.select([self.socket], [], [], min(max(deadline - now, 0), 0.1))[0]:
                if not (data := self.socket.recv(1 << 16)):
                    raise ConnectionError("the connection has ended")
                self.input += data
                self.heard = time.monotonic()
            elif now - self.heard > self.patience:
                raise TimeoutError(f"no heartbeat within {self.patience} s")
            elif time.monotonic() >= deadline:
                return None
        kind, payload = self.input[0], bytes(self.input[7 : end - 1])
        del self.input[:end]
        return kind, payload
