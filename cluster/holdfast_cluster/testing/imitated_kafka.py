"""An imitation of the sources that `holdfast import kafka` meets, but that no package here has.

Like Kafka 2.3, it knows ApiVersions only up to 2. Like a hosted service, it shows no internal topic and no disks. Each
topic has one partition on the first broker, and the groups are spread over all brokers.
"""

import socketserver
import struct
import threading
import zlib
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Any, Self

from holdfast_cluster.wire import (
    API_VERSIONS,
    OFFSET_OUT_OF_RANGE,
    UNKNOWN_TOPIC_OR_PARTITION,
    UNSUPPORTED_VERSION,
    Reader,
    batch,
    string,
)

NO_COORDINATOR = 15
TOPIC_REFUSED = 29
NULL = struct.pack(">h", -1)


def pack(layout: str, *values: Any) -> bytes:
    return struct.pack(">" + layout, *values)


def array(elements: Iterable[bytes]) -> bytes:
    found = list(elements)
    return pack("i", len(found)) + b"".join(found)


@dataclass
class Log:
    """A partition. An entry is a batch or an old message: its first offset, its leader epoch and its bytes."""

    settings: dict[str, str] = field(default_factory=dict)
    entries: list[tuple[int, int, bytes]] = field(default_factory=list)
    values: list[bytes] = field(default_factory=list)
    epoch: int = 0
    # Error codes of the next fetches.
    errors: list[int] = field(default_factory=list)
    # A fetch that may not wait so long gets no records, as from tiered storage in Kafka 3.6.
    read_ms: int = 0

    def append(self, *values: bytes) -> None:
        stored = batch(values)
        self._add(values, pack("q", len(self.values)) + stored[8:12] + pack("i", self.epoch) + stored[16:], self.epoch)

    def append_in_format_1(self, value: bytes) -> None:
        body = pack("bbqii", 1, 0, 1_700_000_000_000, -1, len(value)) + value
        self._add((value,), pack("qiI", len(self.values), len(body) + 4, zlib.crc32(body)) + body, -1)

    def _add(self, values: tuple[bytes, ...], stored: bytes, epoch: int) -> None:
        self.entries.append((len(self.values), epoch, stored))
        self.values += values

    def elect_uncleanly(self, end: int) -> None:
        """The new leader has only the offsets before `end`."""
        self.epoch += 1
        self.entries = [entry for entry in self.entries if entry[0] < end]
        del self.values[end:]

    def fetch(self, offset: int, wait_ms: int) -> bytes:
        end = len(self.values)
        error = self.errors.pop(0) if self.errors else OFFSET_OUT_OF_RANGE if offset > end else 0
        ends = [*(entry[0] for entry in self.entries[1:]), end]
        found = [entry[2] for entry, after in zip(self.entries, ends, strict=False) if after > offset]
        records = b"" if error or wait_ms < self.read_ms else b"".join(found[:20])
        return pack("ihqqqii", 0, error, end, end, 0, 0, len(records)) + records

    def end_of_epoch(self, wanted: int) -> bytes:
        epoch = max((entry[1] for entry in self.entries if entry[1] <= wanted), default=wanted)
        end = min((entry[0] for entry in self.entries if entry[1] > wanted), default=len(self.values))
        return pack("hiiq", 0, 0, epoch, end)


class ImitatedKafka:
    """Hold `lock` to change several things at once."""

    def __init__(self, brokers: int = 1, cluster_id: str = "imitation") -> None:
        self.cluster_id = cluster_id
        self.logs: dict[str, Log] = {}
        # Committed offsets, by group and topic.
        self.groups: dict[str, dict[str, int]] = {}
        self.lists_groups = True
        # Deny rules for topics: a name, and whether it is a prefix.
        self.denied: list[tuple[str, bool]] = []
        # A broker whose groups have no coordinator.
        self.offline: int | None = None
        self.lock = threading.Condition()
        self._apis: dict[int, tuple[int, Callable[[Reader, int], bytes]]] = {
            1: (5, self._fetch),
            2: (1, self._list_offsets),
            3: (7, self._metadata),
            9: (2, self._committed),
            10: (0, self._coordinator),
            15: (0, self._describe_groups),
            16: (0, self._list_groups),
            17: (1, lambda *_: pack("h", 0) + array([string("PLAIN")])),
            23: (3, self._end_of_epoch),
            29: (1, self._deny_rules),
            32: (1, self._settings),
            36: (0, lambda *_: pack("hhi", 0, -1, 0)),
        }
        self._servers = [self._listen(broker) for broker in range(brokers)]
        self.bootstrap = f"127.0.0.1:{self._servers[0].server_address[1]}"

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for server in self._servers:
            server.shutdown()
            server.server_close()

    def _listen(self, broker: int) -> socketserver.ThreadingTCPServer:
        respond = self._respond

        class Handler(socketserver.StreamRequestHandler):
            def handle(self) -> None:
                try:
                    while length := self.rfile.read(4):
                        response = respond(Reader(self.rfile.read(int.from_bytes(length))), broker)
                        self.wfile.write(pack("i", len(response)) + response)
                except ConnectionError:
                    return

        server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler)
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        return server

    def _respond(self, request: Reader, broker: int) -> bytes:
        key, version, correlation = request.take("hhi")
        request.string()
        if key != API_VERSIONS:
            with self.lock:
                return pack("i", correlation) + self._apis[key][1](request, broker)
        if version > 2:
            return pack("ihi", correlation, UNSUPPORTED_VERSION, 0)
        ranges = [pack("hhh", key, only, only) for key, (only, _) in self._apis.items()]
        return pack("ih", correlation, 0) + array([*ranges, pack("hhh", API_VERSIONS, 0, 2)]) + bytes(4 * (version > 0))

    def _address(self, broker: int) -> bytes:
        return pack("i", broker) + string("127.0.0.1") + pack("i", self._servers[broker].server_address[1])

    def _metadata(self, request: Reader, _: int) -> bytes:
        def topic(name: str) -> bytes:
            if self._is_denied(name):
                return pack("h", TOPIC_REFUSED) + string(name) + b"\0" + array([])
            logs = [self.logs[name]] if name in self.logs else []
            partitions = array(pack("hiiiiii", 0, 0, 0, log.epoch, 0, 0, 0) for log in logs)
            return pack("h", 0 if logs else UNKNOWN_TOPIC_OR_PARTITION) + string(name) + b"\0" + partitions

        count = request.take("i")
        visible = [name for name in self.logs if not self._is_denied(name)]
        names = visible if count < 0 else [request.string() or "" for _ in range(count)]
        brokers = array(self._address(broker) + NULL for broker in range(len(self._servers)))
        return pack("i", 0) + brokers + string(self.cluster_id) + pack("i", 0) + array(map(topic, names))

    def _is_denied(self, topic: str) -> bool:
        return any(topic.startswith(name) if is_prefix else topic == name for name, is_prefix in self.denied)

    def _deny_rules(self, _: Reader, __: int) -> bytes:
        rule = array([string("User:*") + string("*") + pack("bb", 2, 2)])
        resources = (pack("b", 2) + string(name) + pack("b", 3 + is_prefix) + rule for name, is_prefix in self.denied)
        return pack("ih", 0, 0) + NULL + array(resources)

    def _for_partitions(self, request: Reader, layout: str, respond: Callable[..., bytes]) -> bytes:
        """Responds for each partition of the request. `layout` has the fields after its index."""

        def topic() -> bytes:
            name = request.string() or ""
            return string(name) + array(
                request.array(lambda: respond(self.logs[name], *request.take("i" + layout)[1:]))
            )

        return array(request.array(topic))

    def _list_offsets(self, request: Reader, _: int) -> bytes:
        request.take("i")
        return self._for_partitions(
            request, "q", lambda log, timestamp: pack("ihqq", 0, 0, -1, len(log.values) if timestamp == -1 else 0)
        )

    def _fetch(self, request: Reader, _: int) -> bytes:
        wait_ms = request.take("iiiib")[1]
        # An idle import must not spin.
        self.lock.wait(min(wait_ms, 20) / 1000)
        return pack("i", 0) + self._for_partitions(request, "qqi", lambda log, offset, *_: log.fetch(offset, wait_ms))

    def _end_of_epoch(self, request: Reader, _: int) -> bytes:
        request.take("i")
        return pack("i", 0) + self._for_partitions(request, "ii", lambda log, _, epoch: log.end_of_epoch(epoch))

    def _settings(self, request: Reader, _: int) -> bytes:
        def resource() -> bytes:
            kind, name = request.take("b"), request.string() or ""
            request.array(request.string)
            settings = self.logs[name].settings.items()
            configs = array(string(key) + string(value) + pack("bbbi", 0, 5, 0, 0) for key, value in settings)
            return pack("h", 0) + NULL + pack("b", kind) + string(name) + configs

        return pack("i", 0) + array(request.array(resource))

    def _broker_of(self, group: str) -> int:
        return sum(group.encode()) % len(self._servers)

    def _list_groups(self, _: Reader, broker: int) -> bytes:
        names = [name for name in self.groups if self.lists_groups and self._broker_of(name) == broker != self.offline]
        return pack("h", 0) + array(string(name) + string("consumer") for name in names)

    def _coordinator(self, request: Reader, _: int) -> bytes:
        broker = self._broker_of(request.string() or "")
        return pack("h", NO_COORDINATOR if broker == self.offline else 0) + self._address(broker)

    def _committed(self, request: Reader, _: int) -> bytes:
        offsets = self.groups.get(request.string() or "", {}).items()
        return array(string(topic) + array([pack("iqhh", 0, offset, 0, 0)]) for topic, offset in offsets) + pack("h", 0)

    def _describe_groups(self, request: Reader, _: int) -> bytes:
        state = string("Empty") + string("consumer") + string("") + array([])
        return array(pack("h", 0) + string(name or "") + state for name in request.array(request.string))
