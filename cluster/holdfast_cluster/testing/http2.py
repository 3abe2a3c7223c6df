"""A gRPC client of raw HTTP/2 frames (RFC 9113), which may break every rule."""

import socket
import struct
from collections import Counter, defaultdict
from contextlib import suppress
from urllib.parse import unquote

import hpack

DATA, HEADERS, PRIORITY, RESET, SETTINGS, _, PING, GOAWAY, WINDOW_UPDATE, CONTINUATION = range(10)
END_STREAM, ACK, END_HEADERS = 1, 1, 4
PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
WINDOW, FRAME_BYTES = 65_535, 16_384


def frame(kind, stream=0, payload=b"", flags=0):
    return struct.pack(">IBI", len(payload) << 8 | kind, flags, stream) + payload


def header_block(method, content_type="application/grpc"):
    """Headers of a call. They leave HPACK's table alone, so they can be sent any number of times."""
    fields = {
        ":method": "POST",
        ":scheme": "http",
        ":path": f"/apache.rocketmq.v2.MessagingService/{method}",
        ":authority": "broker",
        "content-type": content_type,
        "x-mq-client-id": "raw",
    }
    return b"".join(
        b"\0%c%s%c%s" % (len(name), name.encode(), len(value), value.encode()) for name, value in fields.items()
    )


def prefixed(message, length=None):
    return struct.pack(">BI", 0, len(message) if length is None else length) + message


class Ended(Exception):
    """The node has closed the connection."""


class Client:
    def __init__(self, port, tls=None, window=WINDOW):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=30)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls is not None:
            self.socket = tls.wrap_socket(self.socket, server_hostname="127.0.0.1")
        self.headers, self.data, self.resets = defaultdict(dict), defaultdict(bytes), {}
        self.windows, self.counts = defaultdict(lambda: WINDOW), Counter()
        self.goaway = None
        self._input, self._decoder, self._stream = self.socket.makefile("rb"), hpack.Decoder(), -1
        self.send(PREFACE + frame(SETTINGS, payload=struct.pack(">HI", 4, window)))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._input.close()
        self.socket.close()

    def send(self, data):
        with suppress(ConnectionError):  # The node need not read all of it.
            self.socket.sendall(data)

    def begin(self, method, **options):
        self._stream += 2
        self.send(frame(HEADERS, self._stream, header_block(method, **options), END_HEADERS))
        return self._stream

    def write(self, streams, data, end=True):
        """Sends `data` on each stream, in turns and within the windows, until the stream has a result."""
        rests = {stream: memoryview(data) for stream in streams}
        while rests:
            self.until(lambda: any(one in self.resets or min(self.windows[0], self.windows[one]) for one in rests))
            for stream, rest in list(rests.items()):
                size = min(len(rest), FRAME_BYTES, self.windows[0], self.windows[stream])
                if size or not rest:
                    self.send(frame(DATA, stream, rest[:size], END_STREAM if end and size == len(rest) else 0))
                self.windows[0] -= size
                self.windows[stream] -= size
                rests[stream] = rest[size:]
                if not rests[stream] or stream in self.resets:
                    del rests[stream]

    def start(self, method, data, end=True, **options):
        stream = self.begin(method, **options)
        self.write([stream], data, end)
        return stream

    def result(self, stream):
        """gRPC's status and its text."""
        headers = self.headers[stream]
        self.until(lambda: "grpc-status" in headers)
        return int(headers["grpc-status"]), unquote(headers.get("grpc-message", ""))

    def ping(self):
        """Returns when the node has read all earlier frames."""
        before = self.counts[PING]
        self.send(frame(PING, payload=bytes(8)))
        self.until(lambda: self.counts[PING] > before)

    def last_words(self):
        """Code and text of the GOAWAY frame, once the connection has ended."""
        with suppress(Ended):
            self.until(lambda: False)
        return self.goaway

    def until(self, condition):
        while not condition():
            head, flags, stream = struct.unpack(">IBI", self._read(9))
            kind, payload = head & 0xFF, self._read(head >> 8)
            self.counts[kind] += 1
            if kind == DATA:
                self.data[stream] += payload
            elif kind == HEADERS:
                self.headers[stream].update(self._decoder.decode(payload))
            elif kind == RESET:
                self.resets[stream] = int.from_bytes(payload, "big")
            elif kind == WINDOW_UPDATE:
                self.windows[stream] += int.from_bytes(payload, "big")
            elif kind == SETTINGS and not flags & ACK:
                self.send(frame(SETTINGS, flags=ACK))
            elif kind == GOAWAY:
                self.goaway = int.from_bytes(payload[4:8], "big"), payload[8:].decode()

    def _read(self, count):
        with suppress(ConnectionError):
            if len(data := self._input.read(count)) == count:
                return data
        raise Ended(self.goaway)
