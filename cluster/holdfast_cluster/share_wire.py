"""Requests of Kafka's share groups, written by hand like those of wire.py. They have compact fields (KIP-482).

A layout is a letter of `struct`, "s" for a string, "y" for bytes, "u" for a topic id, a list with the layout of an
array's elements, or a tuple with the layouts of a structure's fields.
"""

import struct
from collections import namedtuple
from typing import Any

from holdfast_cluster.wire import METADATA, Connection, Reader, WireError

Layout = str | list | tuple
Api = tuple[int, int, Layout, Layout]
Acknowledgement = tuple[int, int, list[int]]

GAP, ACCEPT, RELEASE, REJECT, RENEW = range(5)
ACKNOWLEDGEMENTS = [("u", [("i", [("q", "q", ["b"])])])]
LEADER, ENDPOINTS = ("i", "i"), [("i", "s", "i", "s")]
# Key, version, and the layouts of request and response
LIST_GROUPS = 16, 5, (["s"], ["s"]), ("i", "h", [tuple("ssss")])
DELETE_GROUPS = 42, 2, (["s"],), ("i", [("s", "h")])
ALTER_CONFIGS = 44, 1, ([("b", "s", [tuple("sbs")])], "?"), ("i", [tuple("hsbs")])
DESCRIBE = 77, 1, (["s"], "?"), ("i", [(*"hsssiis", [(*"ssiss", ["s"], ([("u", "s", ["i"])],))], "i")])
FETCH = (
    78,
    2,
    (*"ssiiiiiib?", ACKNOWLEDGEMENTS, [("u", ["i"])]),
    (*"ihsi", [("u", [(*"ihshs", LEADER, "y", [tuple("qqh")])])], ENDPOINTS),
)
ACKNOWLEDGE = 79, 2, (*"ssi?", ACKNOWLEDGEMENTS), (*"ihsi", [("u", [(*"ihs", LEADER)])], ENDPOINTS)
DESCRIBE_OFFSETS = 90, 1, ([("s", [("s", ["i"])])],), ("i", [("s", [("s", "u", [tuple("iqiqhs")])], "h", "s")])
ALTER_OFFSETS = 91, 0, ("s", [("s", [("i", "q")])]), (*"ihs", [("s", "u", [tuple("ihs")])])
DELETE_OFFSETS = 92, 0, ("s", [("s",)]), (*"ihs", [tuple("suhs")])
# The layouts of these responses have only the first fields.
HEARTBEAT = 76, 1, (*"ssis", ["s"]), tuple("ihssii")
TOPIC_ID = METADATA, 12, ([("u", "s")], "?", "?"), ("i", ENDPOINTS, "s", "i", [tuple("hsu")])

Fetched = namedtuple("Fetched", "index error message acknowledge_error acknowledge_message leader records acquired")


class Refused(WireError):
    """A whole request was refused. The arguments are error code and message."""


def unsigned(number: int) -> bytes:
    return bytes([number]) if number < 0x80 else bytes([number & 0x7F | 0x80]) + unsigned(number >> 7)


def read_unsigned(reader: Reader) -> int:
    byte = reader.take("B")
    return byte if byte < 0x80 else byte & 0x7F | read_unsigned(reader) << 7


def encode(layout: Layout, value: Any) -> bytes:
    if value is None:
        return b"\0"
    if isinstance(layout, tuple):
        return b"".join(encode(*field) for field in zip(layout, value, strict=True)) + b"\0"
    if isinstance(layout, list):
        return unsigned(len(value) + 1) + b"".join(encode(layout[0], element) for element in value)
    if layout == "s":
        return unsigned(len(value.encode()) + 1) + value.encode()
    return value if layout == "u" else struct.pack(">" + layout, value)


def decode(layout: Layout, reader: Reader) -> Any:
    if isinstance(layout, tuple):
        return tuple(decode(field, reader) for field in (*layout, "B"))[:-1]
    if isinstance(layout, list):
        return [decode(layout[0], reader) for _ in range(read_unsigned(reader) - 1)]
    if layout in "sy":
        data = reader.raw(max(read_unsigned(reader) - 1, 0))
        return data.decode() if layout == "s" else data
    return reader.raw(16) if layout == "u" else reader.take(layout)


class ShareMember(Connection):
    """A member of `group` that reads partition 0 of `topic`. An acknowledgement is (first, last, [type, …])."""

    def __init__(self, port: int, group: str, topic: str, name: str = "member", **options: Any) -> None:
        super().__init__(port, **options)
        self.group, self.topic, self.name, self.epoch = group, topic, name, 0
        self.topic_id = self.call(TOPIC_ID, [(bytes(16), topic)], False, False)[-1][0][2]

    def call(self, api: Api, *fields: Any) -> list[Any]:
        """Sends a request. Returns the fields of the response, without the throttle time."""
        key, version, request, response = api
        reader = self.ask(key, version, b"\0" + encode(request, fields))
        reader.take("B")
        self.throttle_ms, *answer = decode(response, reader)
        return answer

    def checked(self, api: Api, *fields: Any) -> list[Any]:
        error, message, *answer = self.call(api, *fields)
        if error:
            raise Refused(error, message)
        return answer

    def configure(self, **settings: Any) -> None:
        """Changes settings of the group. `isolation_level` stands for `share.isolation.level`."""
        changes = [("share." + name.replace("_", "."), 0, str(value)) for name, value in settings.items()]
        ([(error, message, _, _)],) = self.call(ALTER_CONFIGS, [(32, self.group, changes)], False)
        if error:
            raise Refused(error, message)

    def heartbeat(self, epoch: int = 0) -> int:
        """Returns the member's epoch."""
        return self.checked(HEARTBEAT, self.group, self.name, epoch, None, None if epoch else [self.topic])[1]

    def _in_session(self, api: Api, *fields: Any) -> Any:
        topics = self.checked(api, self.group, self.name, self.epoch, *fields)[1]
        self.epoch += 1
        return topics[0][1][0]

    def share_fetch(
        self, *acknowledgements: Acknowledgement, count: int = 500, strict: bool = True, wait_ms: int = 5000
    ) -> Fetched:
        topics = [(self.topic_id, [(0, acknowledgements)])]
        return Fetched(*self._in_session(FETCH, wait_ms, 1, 1 << 20, count, count, strict, False, topics, []))

    def acknowledge(self, *acknowledgements: Acknowledgement) -> int:
        """Returns the error code of the partition."""
        renews = any(RENEW in types for _, _, types in acknowledgements)
        return self._in_session(ACKNOWLEDGE, renews, [(self.topic_id, [(0, acknowledgements)])])[1]

    def offsets(self) -> list[tuple[int, int]]:
        """(start offset, lag) of each partition that the group reads."""
        ([(_, topics, error, message)],) = self.call(DESCRIBE_OFFSETS, [(self.group, None)])
        if error:
            raise Refused(error, message)
        return [(start, lag) for _, _, partitions in topics for _, start, _, lag, _, _ in partitions]

    def state(self) -> str:
        """State of the group; empty if it is no share group."""
        return self.call(DESCRIBE, [self.group], False)[0][0][3]
