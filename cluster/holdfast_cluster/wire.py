"""A small Kafka client written by hand, for requests that no client library would send. Standard library only.

It uses only versions without compact fields, which keeps the decoder short. Numbers are big-endian.
"""

from __future__ import annotations

import builtins
import socket
import struct
import time
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any, TypeVar

if TYPE_CHECKING:
    from typing import Self


T = TypeVar("T")

PRODUCE, FETCH, LIST_OFFSETS, METADATA, OFFSET_COMMIT, OFFSET_FETCH, API_VERSIONS = 0, 1, 2, 3, 8, 9, 18
CREATE_TOPICS, INIT_PRODUCER_ID, OFFSET_FOR_LEADER_EPOCH = 19, 22, 23

NO_ERROR = 0
OFFSET_OUT_OF_RANGE = 1
CORRUPT_MESSAGE = 2
UNKNOWN_TOPIC_OR_PARTITION = 3
LEADER_NOT_AVAILABLE = 5
NOT_LEADER_OR_FOLLOWER = 6
REQUEST_TIMED_OUT = 7
MESSAGE_TOO_LARGE = 10
NOT_ENOUGH_REPLICAS = 19
NOT_ENOUGH_REPLICAS_AFTER_APPEND = 20
UNSUPPORTED_VERSION = 35
TOPIC_ALREADY_EXISTS = 36
NOT_CONTROLLER = 41
OUT_OF_ORDER_SEQUENCE = 45
INVALID_RECORD = 87

RETRIABLE = {
    LEADER_NOT_AVAILABLE,
    NOT_LEADER_OR_FOLLOWER,
    REQUEST_TIMED_OUT,
    NOT_ENOUGH_REPLICAS,
    NOT_ENOUGH_REPLICAS_AFTER_APPEND,
}


class WireError(Exception):
    """The broker did not answer, or its answer does not follow the protocol."""


class Closed(WireError):
    """The broker closed the connection."""


def _crc_table() -> list[int]:
    table = []
    for value in range(256):
        for _ in range(8):
            value = (value >> 1) ^ (0x82F63B78 if value & 1 else 0)
        table.append(value)
    return table


_TABLE = _crc_table()


def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc = (crc >> 8) ^ _TABLE[(crc ^ byte) & 0xFF]
    return crc ^ 0xFFFFFFFF


def varint(value: int) -> bytes:
    zigzag = (value << 1) ^ (value >> 63)
    out = bytearray()
    while zigzag >= 0x80:
        out.append(zigzag & 0x7F | 0x80)
        zigzag >>= 7
    out.append(zigzag)
    return bytes(out)


def string(text: str) -> bytes:
    data = text.encode()
    return struct.pack(">h", len(data)) + data


def record(index: int, value: bytes, key: bytes | None = None) -> bytes:
    body = b"\0" + varint(0) + varint(index)
    body += varint(-1) if key is None else varint(len(key)) + key
    body += varint(len(value)) + value + varint(0)
    return varint(len(body)) + body


def batch(
    values: Sequence[bytes],
    producer_id: int = -1,
    epoch: int = -1,
    sequence: int = -1,
    timestamp: int | None = None,
    attributes: int = 0,
) -> bytes:
    """An uncompressed record batch (magic 2) as a producer sends it."""
    timestamp = int(time.time() * 1000) if timestamp is None else timestamp
    records = b"".join(record(i, value) for i, value in enumerate(values))
    tail = (
        struct.pack(
            ">hiqqqhii", attributes, len(values) - 1, timestamp, timestamp, producer_id, epoch, sequence, len(values)
        )
        + records
    )
    return struct.pack(">qiibI", 0, len(tail) + 9, -1, 2, crc32c(tail)) + tail


def produce_body(topic: str, partition: int, records: bytes, acks: int = -1, timeout_ms: int = 10000) -> bytes:
    """Body of a Produce request for one partition, versions 3 to 8."""
    return (
        struct.pack(">hhi", -1, acks, timeout_ms)
        + struct.pack(">i", 1)
        + string(topic)
        + struct.pack(">iii", 1, partition, len(records))
        + records
    )


def fetch_body(
    topic: str, partition: int, offset: int, max_wait_ms: int = 0, min_bytes: int = 1, max_bytes: int = 1 << 20
) -> bytes:
    """Body of a Fetch request for one partition, version 4."""
    return (
        struct.pack(">iiiib", -1, max_wait_ms, min_bytes, 1 << 26, 0)
        + struct.pack(">i", 1)
        + string(topic)
        + struct.pack(">iiqi", 1, partition, offset, max_bytes)
    )


class Reader:
    """Reads a response body front to back."""

    def __init__(self, data: builtins.bytes) -> None:
        self.data = data
        self.at = 0

    def take(self, layout: str) -> Any:
        values = struct.unpack_from(">" + layout, self.data, self.at)
        self.at += struct.calcsize(">" + layout)
        return values[0] if len(values) == 1 else values

    def string(self) -> str | None:
        length = self.take("h")
        return None if length < 0 else self.raw(length).decode()

    def bytes(self) -> builtins.bytes:
        length = self.take("i")
        return b"" if length < 0 else self.raw(length)

    def raw(self, count: int) -> builtins.bytes:
        if count > len(self.data) - self.at:
            raise WireError(f"{count} bytes announced, {len(self.data) - self.at} left")
        self.at += count
        return self.data[self.at - count : self.at]

    def array(self, read: Callable[[], T]) -> list[T]:
        return [read() for _ in range(self.take("i"))]


class Connection:
    """One TCP connection to one node."""

    def __init__(self, port: int, host: str = "127.0.0.1", seconds: float = 30) -> None:
        self.socket = socket.create_connection((host, port), timeout=seconds)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.correlation = 0

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self.socket.close()

    def frame(self, key: int, version: int, body: bytes) -> bytes:
        """A request with its length prefix, under the next correlation id."""
        self.correlation += 1
        header = struct.pack(">hhi", key, version, self.correlation) + string("test")
        return struct.pack(">i", len(header) + len(body)) + header + body

    def send(self, data: bytes) -> None:
        self.socket.sendall(data)

    def receive(self) -> Reader:
        """Reads the next response, checks its correlation id, and returns a reader of its body."""
        length = struct.unpack(">i", self._exactly(4))[0]
        if not 4 <= length <= 1 << 28:
            raise WireError(f"the broker announces a response of {length} bytes")
        reader = Reader(self._exactly(length))
        correlation = reader.take("i")
        if correlation != self.correlation:
            raise WireError(f"the response is to request {correlation}, not to {self.correlation}")
        return reader

    def _exactly(self, count: int) -> bytes:
        data = bytearray()
        while len(data) < count:
            try:
                piece = self.socket.recv(count - len(data))
            except ConnectionError as error:
                raise Closed(str(error)) from error
            if not piece:
                raise Closed(f"closed after {len(data)} of {count} bytes")
            data += piece
        return bytes(data)

    def ask(self, key: int, version: int, body: bytes = b"") -> Reader:
        self.send(self.frame(key, version, body))
        return self.receive()

    def wait_closed(self) -> bytes:
        """Reads until the broker closes the connection. Returns the bytes; raises TimeoutError if it stays open."""
        data = bytearray()
        while True:
            try:
                piece = self.socket.recv(65536)
            except ConnectionError:
                return bytes(data)
            if not piece:
                return bytes(data)
            data += piece

    def api_versions(self) -> dict[int, tuple[int, int]]:
        """Versions that the broker serves, as {api key: (lowest, highest)}. Uses version 0."""
        reader = self.ask(API_VERSIONS, 0)
        error = reader.take("h")
        if error:
            raise WireError(f"ApiVersions was answered with error {error}")
        return {key: (low, high) for key, low, high in reader.array(lambda: reader.take("hhh"))}

    def metadata(self, topics: Sequence[str] | None = None) -> dict[str, Any]:
        """Metadata, version 4, of `topics` or of all topics, without creating any.

        {"brokers": {id: port}, "addresses": {id: "host:port"}, "controller": id,
         "topics": {name: (error, {partition: (error, leader)})}}
        """
        body = (
            struct.pack(">i", -1)
            if topics is None
            else (struct.pack(">i", len(topics)) + b"".join(string(topic) for topic in topics))
        )
        reader = self.ask(METADATA, 4, body + b"\0")
        reader.take("i")
        addresses = {}

        def broker() -> tuple[int, int]:
            number, host, port, _ = reader.take("i"), reader.string(), reader.take("i"), reader.string()
            addresses[number] = f"{host}:{port}"
            return number, port

        def partition() -> tuple[int, tuple[int, int]]:
            error, index, leader = reader.take("hii")
            reader.array(lambda: reader.take("i"))
            reader.array(lambda: reader.take("i"))
            return index, (error, leader)

        def topic() -> tuple[str | None, tuple[int, dict[int, tuple[int, int]]]]:
            error, name, _ = reader.take("h"), reader.string(), reader.take("b")
            return name, (error, dict(reader.array(partition)))

        brokers = dict(reader.array(broker))
        reader.string()
        controller = reader.take("i")
        return {
            "brokers": brokers,
            "addresses": addresses,
            "controller": controller,
            "topics": dict(reader.array(topic)),
        }

    def create_topic(self, name: str, partitions: int, replication: int = -1, timeout_ms: int = 15000) -> int:
        """Creates a topic with CreateTopics, version 2. Returns the error code."""
        body = (
            struct.pack(">i", 1)
            + string(name)
            + struct.pack(">ihii", partitions, replication, 0, 0)
            + struct.pack(">i", timeout_ms)
            + b"\0"
        )
        reader = self.ask(CREATE_TOPICS, 2, body)
        reader.take("ii")
        reader.string()
        return reader.take("h")

    def produce(
        self, topic: str, partition: int, records: bytes, acks: int = -1, timeout_ms: int = 10000, version: int = 7
    ) -> tuple[int, int]:
        """Writes to one partition. Returns (error code, base offset)."""
        reader = self.ask(PRODUCE, version, produce_body(topic, partition, records, acks, timeout_ms))
        return read_produce(reader)

    def fetch(self, topic: str, partition: int, offset: int, **limits: int) -> tuple[int, int, bytes]:
        """Reads from one partition. Returns (error code, high watermark, bytes of the batches)."""
        reader = self.ask(FETCH, 4, fetch_body(topic, partition, offset, **limits))
        reader.take("ii")
        reader.string()
        reader.take("i")
        _, error, high_watermark, _ = reader.take("ihqq")
        reader.array(lambda: reader.take("qq"))
        return error, high_watermark, reader.bytes()

    def list_offset(self, topic: str, partition: int, timestamp: int) -> tuple[int, int, int]:
        """Looks up an offset by time, in ms; -1 means the end and -2 the start. Uses ListOffsets, version 1.

        Returns (error code, timestamp, offset).
        """
        reader = self.ask(
            LIST_OFFSETS, 1, struct.pack(">ii", -1, 1) + string(topic) + struct.pack(">iiq", 1, partition, timestamp)
        )
        reader.take("i")
        reader.string()
        reader.take("ii")
        return reader.take("hqq")

    def init_producer_id(self) -> tuple[int, int, int]:
        """Gets a producer id without a transactional id. Returns (error code, producer id, epoch)."""
        reader = self.ask(INIT_PRODUCER_ID, 0, struct.pack(">hi", -1, 60000))
        reader.take("i")
        return reader.take("hqh")

    def offset_for_leader_epoch(self, topic: str, partition: int, epoch: int) -> tuple[int, int, int]:
        """Looks up where a leader epoch ends. Returns (error code, epoch, end offset)."""
        reader = self.ask(
            OFFSET_FOR_LEADER_EPOCH,
            2,
            struct.pack(">i", 1) + string(topic) + struct.pack(">iiii", 1, partition, -1, epoch),
        )
        reader.take("ii")
        reader.string()
        reader.take("i")
        error, _, leader_epoch, end = reader.take("hiiq")
        return error, leader_epoch, end


def read_produce(reader: Reader) -> tuple[int, int]:
    """Reads a Produce response for one partition, versions 2 to 7. Returns (error code, base offset)."""
    reader.take("i")
    reader.string()
    reader.take("i")
    _, error, base = reader.take("ihq")
    return error, base


def batches(data: bytes) -> list[tuple[int, int, int]]:
    """(base offset, leader epoch, record count) of each whole batch in fetched bytes."""
    found, at = [], 0
    while len(data) - at >= 61:
        base, length, epoch = struct.unpack_from(">qii", data, at)
        if len(data) - at < length + 12:
            break
        found.append((base, epoch, struct.unpack_from(">i", data, at + 57)[0]))
        at += length + 12
    return found


def until(deadline_seconds: float, what: str, attempt: Callable[[], T | None]) -> T:
    """Retries `attempt()` until its result is not None, and returns that. Raises WireError when the time is up."""
    deadline = time.monotonic() + deadline_seconds
    last = "no attempt was made"
    while True:
        try:
            result = attempt()
            if result is not None:
                return result
            last = "not yet"
        except (OSError, WireError) as error:
            last = repr(error)
        if time.monotonic() >= deadline:
            raise WireError(f"{what} did not happen within {deadline_seconds} s; last: {last}")
        time.sleep(0.02)


def leader_port(ports: Sequence[int], topic: str, partition: int = 0, seconds: float = 60) -> int:
    """Kafka port of the partition's leader, according to the first node that answers.

    A node names a dead leader until it notices the death. So the port counts only if a connection to it succeeds.
    """

    def attempt() -> int | None:
        for port in ports:
            try:
                with Connection(port, seconds=5) as connection:
                    seen = connection.metadata([topic])
            except (OSError, WireError):
                continue
            error, leader = seen["topics"][topic][1].get(partition, (LEADER_NOT_AVAILABLE, -1))
            if error == NO_ERROR and leader in seen["brokers"]:
                Connection(seen["brokers"][leader], seconds=5).close()
                return seen["brokers"][leader]
        return None

    return until(seconds, f"a leader for {topic}-{partition}", attempt)


def produce_to_leader(
    ports: Sequence[int], topic: str, partition: int, records: bytes, seconds: float = 60
) -> tuple[int, int]:
    """Writes to the partition's leader, again after each retriable error. Returns (error code, base offset)."""

    def attempt() -> tuple[int, int] | None:
        with Connection(leader_port(ports, topic, partition, seconds)) as connection:
            answer = connection.produce(topic, partition, records)
        return None if answer[0] in RETRIABLE else answer

    return until(seconds, f"an answer of {topic}-{partition} that is not retriable", attempt)


def create_topic(ports: Sequence[int], name: str, partitions: int, seconds: float = 60) -> None:
    """Creates a topic through the first node that accepts it, and waits until each partition has a leader."""

    def attempt() -> bool | None:
        for port in ports:
            with Connection(port, seconds=5) as connection:
                error = connection.create_topic(name, partitions)
            if error in (NO_ERROR, TOPIC_ALREADY_EXISTS):
                return True
            if error not in RETRIABLE and error != NOT_CONTROLLER:
                raise ValueError(f"creating topic {name} was answered with error {error}")
        return None

    until(seconds, f"creating topic {name}", attempt)
    for partition in range(partitions):
        leader_port(ports, name, partition, seconds)


def commit_body(group: str, topic: str, partitions: int, offset: int) -> bytes:
    """Body of OffsetCommit, version 2, from a client outside the group: one offset for each partition."""
    rows = b"".join(struct.pack(">iq", partition, offset + partition) + string("") for partition in range(partitions))
    return (
        string(group)
        + struct.pack(">i", -1)
        + string("")
        + struct.pack(">qi", -1, 1)
        + string(topic)
        + struct.pack(">i", partitions)
        + rows
    )


def commit(connection: Connection, group: str, topic: str, partitions: int, offset: int) -> None:
    reader = connection.ask(OFFSET_COMMIT, 2, commit_body(group, topic, partitions, offset))
    reader.take("i")
    reader.string()
    errors = {error for _, error in reader.array(lambda: reader.take("ih"))}
    if errors != {NO_ERROR}:
        raise WireError(f"OffsetCommit of {group} was answered with errors {sorted(errors)}")


def committed(connection: Connection, group: str, topic: str, partitions: int) -> dict[int, int]:
    """Committed offsets of the group as {partition: offset}, read with OffsetFetch, version 1."""
    body = (
        string(group)
        + struct.pack(">i", 1)
        + string(topic)
        + struct.pack(">i", partitions)
        + struct.pack(f">{partitions}i", *range(partitions))
    )
    reader = connection.ask(OFFSET_FETCH, 1, body)
    reader.take("i")
    reader.string()

    def row() -> tuple[int, int]:
        partition, offset = reader.take("iq")
        reader.string()
        reader.take("h")
        return partition, offset

    return dict(reader.array(row))


def create_topics(ports: Sequence[int], names: Sequence[str], partitions: int, seconds: int = 120) -> None:
    """Creates all of `names` with one CreateTopics request, sent to each node until one accepts it."""
    body = (
        struct.pack(">i", len(names))
        + b"".join(string(name) + struct.pack(">ihii", partitions, -1, 0, 0) for name in names)
        + struct.pack(">i", seconds * 1000)
        + b"\0"
    )

    def attempt() -> bool | None:
        for port in ports:
            with Connection(port, seconds=seconds) as connection:
                reader = connection.ask(CREATE_TOPICS, 2, body)
                reader.take("i")

                def answer() -> int:
                    reader.string()
                    error = reader.take("h")
                    reader.string()
                    return error

                errors = set(reader.array(answer))
            if errors == {NO_ERROR}:
                return True
            if not errors <= {NOT_CONTROLLER, *RETRIABLE}:
                raise ValueError(f"CreateTopics was answered with errors {sorted(errors)}")
        return None

    until(seconds, f"creating {len(names)} topics", attempt)
