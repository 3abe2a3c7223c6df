"""An AMQP connection over a plain socket, to send what no client would. pamqp encodes and decodes the methods."""

import socket
import struct

import pamqp.frame
from pamqp.commands import Channel, Connection

GREETING = b"AMQP\0\0\x09\x01"
METHOD, HEADER, BODY, HEARTBEAT = 1, 2, 3, 8
FRAME_BYTES, CHANNELS = 8192, 10
HANG_UP = ("socket", None)


def frame(kind, channel, payload):
    return struct.pack(">BHI", kind, channel, len(payload)) + payload + b"\xce"


def method(value, channel=1):
    return pamqp.frame.marshal(value, channel)


def header(size, properties=b"\0\0", channel=1, class_id=60):
    return frame(HEADER, channel, struct.pack(">HHQ", class_id, 0, size) + properties)


def sized(content):
    """A table, an array or a long string with this content."""
    return struct.pack(">I", len(content)) + content


class RawConnection:
    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=30)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = self.socket.makefile("rb")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.input.close()
        self.socket.close()

    def send(self, *parts):
        self.socket.sendall(b"".join(parts))

    def receive(self):
        """The next frame, decoded. None if the broker has closed the socket."""
        try:
            start = self.input.read(7)
            return pamqp.frame.unmarshal(start + self.input.read(int.from_bytes(start[3:]) + 1))[2] if start else None
        except ConnectionResetError:
            return None

    def expect(self, kind):
        received = self.receive()
        assert isinstance(received, kind), (received, dict(received) if hasattr(received, "attributes") else "")
        return received

    def ask(self, request, kind, channel=1):
        self.send(method(request, channel))
        return self.expect(kind)

    def greet(self):
        self.send(GREETING)
        self.expect(Connection.Start)
        return self

    def log_in(self):
        capabilities = {"consumer_cancel_notify": True, "authentication_failure_close": True}
        self.greet().ask(
            Connection.StartOk({"capabilities": capabilities}, response="\0guest\0guest"), Connection.Tune, 0
        )
        return self

    def open(self):
        """Opens the connection and channel 1."""
        self.log_in().send(method(Connection.TuneOk(CHANNELS, FRAME_BYTES, heartbeat=0), 0))
        self.ask(Connection.Open("/"), Connection.OpenOk, 0)
        self.ask(Channel.Open(), Channel.OpenOk)
        return self

    def ending(self):
        """Reads until the broker closes something. Returns ("channel" or "connection", code), or HANG_UP."""
        while (received := self.receive()) is not None:
            if isinstance(received, (Channel.Close, Connection.Close)):
                return "channel" if isinstance(received, Channel.Close) else "connection", received.reply_code
        return HANG_UP
