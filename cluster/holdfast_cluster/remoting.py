"""A small client for RocketMQ's remoting protocol, for exact cases and wrong input. Standard library only.

It never retries a request and follows no route: the caller chooses the node and sees every response.
"""

from __future__ import annotations

import base64
import hmac
import itertools
import json
import socket
import ssl
import struct
import time
import uuid
import zlib
from collections import deque
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

from holdfast_cluster.wire import Closed, Reader, WireError

if TYPE_CHECKING:
    from typing import Self


# Requests of clients
SEND, PULL, QUERY_OFFSET, UPDATE_OFFSET, SEARCH_OFFSET, MAX_OFFSET, MIN_OFFSET = 10, 11, 14, 15, 29, 30, 31
HEARTBEAT, UNREGISTER, SEND_BACK, END_TRANSACTION, MEMBERS, LOCK, UNLOCK, ROUTE = 34, 35, 36, 37, 38, 41, 42, 105
VIEW_MESSAGE, CHECK_FILTER, SEND_V2, SEND_BATCH = 33, 46, 310, 320
QUERY_ASSIGNMENT, SET_REQUEST_MODE, POP, ACK, CHANGE_INVISIBLE_TIME = 400, 401, 200050, 200051, 200053
# Requests of the broker
CHECK_TRANSACTION, MEMBERS_CHANGED = 39, 40
# Responses
SUCCESS, SYSTEM_ERROR, NOT_SUPPORTED, MESSAGE_ILLEGAL, NOT_AVAILABLE, NO_PERMISSION, NO_TOPIC = 0, 1, 3, 13, 14, 16, 17
NO_NEW_MESSAGE, PULL_AGAIN, OFFSET_MOVED, NOT_FOUND = 19, 20, 21, 22
BAD_FILTER, NO_SUBSCRIPTION, OLD_SUBSCRIPTION, NO_MESSAGE, POLLING_TIMEOUT = 23, 24, 25, 208, 210
# Bits of a frame's flag
RESPONSE, ONEWAY = 1, 2
# Values of a message's system flag. The last three also end a transaction.
COMPRESSED, HALF, UNKNOWN, COMMIT, ROLLBACK = 1, 4, 0, 8, 12

TEMPLATE_TOPIC = "TBW102"
_MAGIC, _LONG_TOPIC_MAGIC = 0xDAA320A7, 0xDAA320AB


class Message(NamedTuple):
    topic: str
    partition: int
    offset: int
    # Clients know this number as commitLogOffset.
    locator: int
    flag: int
    born_ms: int
    stored_ms: int
    retries: int
    body: bytes
    properties: dict[str, str]


class Command(NamedTuple):
    """A request or a response."""

    code: int
    fields: dict[str, str]
    body: bytes
    remark: str
    opaque: int
    flag: int

    def ok(self) -> Command:
        """Returns the response. Raises WireError unless its code is SUCCESS."""
        if self.code != SUCCESS:
            raise WireError(f"the response has code {self.code}: {self.remark}")
        return self

    def number(self, name: str) -> int:
        return int(self.fields[name])

    def json(self) -> Any:
        return json.loads(self.ok().body)

    def messages(self) -> list[Message]:
        """The messages in the response to a pull, or in a check."""
        reader, found = Reader(self.body), []
        while reader.at < len(self.body):
            found.append(_read_message(reader))
        return found


def _read_message(reader: Reader) -> Message:
    start = reader.at
    size, magic, checksum, partition, flag, offset, locator, system_flag, born_ms = reader.take("iIIiiqqiq")
    reader.raw(20 if system_flag & 16 else 8)
    stored_ms = reader.take("q")
    reader.raw(20 if system_flag & 32 else 8)
    retries, _ = reader.take("iq")
    body = reader.bytes()
    topic = reader.raw(reader.take("H" if magic == _LONG_TOPIC_MAGIC else "B")).decode()
    properties = dict(pair.split("\x01", 1) for pair in reader.raw(reader.take("H")).decode().split("\x02") if pair)
    if reader.at - start != size or magic not in (_MAGIC, _LONG_TOPIC_MAGIC):
        raise WireError(f"message {offset} has {reader.at - start} bytes, the size {size} and the magic {magic:x}")
    if checksum != zlib.crc32(body) & 0x7FFFFFFF:
        raise WireError(f"message {offset} has a wrong checksum")
    body = zlib.decompress(body) if system_flag & COMPRESSED else body
    return Message(topic, partition, offset, locator, flag, born_ms, stored_ms, retries, body, properties)


def raw_frame(header: bytes, body: bytes = b"", encoding: int = 0) -> bytes:
    """A frame with any bytes as its header. `encoding` is 0 for JSON and 1 for the binary form."""
    return struct.pack(">II", 4 + len(header) + len(body), encoding << 24 | len(header)) + header + body


def encode_properties(properties: Mapping[str, Any]) -> str:
    return "".join(f"{name}\x01{value}\x02" for name, value in properties.items())


def encode_batch(bodies: Iterable[bytes]) -> bytes:
    """Body of a batch send."""
    return b"".join(struct.pack(">5i", 22 + len(body), 0, 0, 0, len(body)) + body + b"\0\0" for body in bodies)


def send_fields(
    topic: str, partition: int = 0, properties: Mapping[str, Any] | None = None, **changes: Any
) -> dict[str, Any]:
    """Fields of a SEND request. It makes a missing topic, with four partitions."""
    return {
        "producerGroup": "producers",
        "topic": topic,
        "defaultTopic": TEMPLATE_TOPIC,
        "defaultTopicQueueNums": 4,
        "queueId": partition,
        "sysFlag": 0,
        "bornTimestamp": int(time.time() * 1000),
        "flag": 0,
        "properties": encode_properties(properties or {}),
        **changes,
    }


def pull_fields(
    topic: str,
    partition: int = 0,
    offset: int = 0,
    group: str = "readers",
    wait_ms: int = 0,
    tags: str = "*",
    **changes: Any,
) -> dict[str, Any]:
    """Fields of a PULL request. With `wait_ms` it waits for a message."""
    return {
        "consumerGroup": group,
        "topic": topic,
        "queueId": partition,
        "queueOffset": offset,
        "maxMsgNums": 32,
        "sysFlag": 6 if wait_ms else 4,
        "commitOffset": 0,
        "suspendTimeoutMillis": wait_ms,
        "subscription": tags,
        "subVersion": 0,
        **changes,
    }


def pop_fields(
    topic: str, group: str, count: int = 32, invisible_ms: int = 600_000, wait_ms: int = 20_000, **changes: Any
) -> dict[str, Any]:
    """Fields of a POP request."""
    return {
        "consumerGroup": group,
        "topic": topic,
        "queueId": -1,
        "maxMsgNums": count,
        "invisibleTime": invisible_ms,
        "pollTime": wait_ms,
        "bornTime": int(time.time() * 1000),
        "initMode": 0,
        **changes,
    }


class Connection:
    """One TCP connection to one node.

    `credentials` are access key and secret; they sign every request. `tls` is an ssl.SSLContext. After `seconds`
    without bytes, a wait raises TimeoutError, and the connection stays usable.
    """

    def __init__(
        self,
        port: int,
        host: str = "127.0.0.1",
        seconds: float = 30,
        credentials: tuple[str, str] | None = None,
        tls: ssl.SSLContext | None = None,
    ) -> None:
        self.socket = socket.create_connection((host, port), timeout=seconds)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls is not None:
            self.socket = tls.wrap_socket(self.socket, server_hostname=host)
        self.credentials = credentials
        self.client_id = uuid.uuid4().hex
        # Requests of the broker that have arrived, and that nobody has taken
        self.requests = deque()
        self._opaques = itertools.count(1)
        self._input = bytearray()
        self._responses = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self.socket.close()

    # Frames

    def frame(
        self, code: int, fields: Mapping[str, Any] | None = None, body: bytes = b"", flag: int = 0
    ) -> tuple[int, bytes]:
        """Returns the number of a new request, and its bytes. A field with the value None is left out."""
        fields = {name: str(value) for name, value in (fields or {}).items() if value is not None}
        if self.credentials:
            fields["AccessKey"], secret = self.credentials
            signed = "".join(fields[name] for name in sorted(fields)).encode() + body
            fields["Signature"] = base64.b64encode(hmac.digest(secret.encode(), signed, "sha1")).decode()
        opaque = next(self._opaques)
        header = {"code": code, "language": "JAVA", "version": 0, "opaque": opaque, "flag": flag, "extFields": fields}
        return opaque, raw_frame(json.dumps(header).encode(), body)

    def begin(self, code: int, fields: Mapping[str, Any] | None = None, body: bytes = b"", flag: int = 0) -> int:
        """Sends a request without waiting. Returns its number, for `response`."""
        opaque, data = self.frame(code, fields, body, flag)
        self.socket.sendall(data)
        return opaque

    def call(self, code: int, fields: Mapping[str, Any] | None = None, body: bytes = b"") -> Command:
        return self.response(self.begin(code, fields, body))

    def response(self, opaque: int) -> Command:
        while opaque not in self._responses:
            self._sort(self.receive())
        return self._responses.pop(opaque)

    def next_request(self, code: int) -> Command:
        """Waits for a request of the broker with this code. Drops earlier requests with other codes."""
        while True:
            while not self.requests:
                self._sort(self.receive())
            if (request := self.requests.popleft()).code == code:
                return request

    def _sort(self, command: Command) -> None:
        if command.flag & RESPONSE:
            self._responses[command.opaque] = command
        else:
            self.requests.append(command)

    def receive(self) -> Command:
        """Reads the next frame. Raises Closed at the end of the connection."""
        data = self._input
        while len(data) < 4 or len(data) < (end := 4 + int.from_bytes(data[:4], "big")):
            try:
                piece = self.socket.recv(1 << 16)
            except ConnectionError as error:
                raise Closed(f"the broker reset the connection: {error}") from error
            if not piece:
                raise Closed("the broker closed the connection")
            data += piece
        body_start = 8 + int.from_bytes(data[5:8], "big")
        header, body = json.loads(data[8:body_start]), bytes(data[body_start:end])
        del data[:end]
        return Command(
            header["code"],
            header.get("extFields") or {},
            body,
            header.get("remark") or "",
            header["opaque"],
            header["flag"],
        )

    # Routes and producers

    def route(self, topic: str) -> Command:
        return self.call(ROUTE, {"topic": topic})

    def brokers(self, topic: str) -> dict[str, str]:
        """Addresses in the route of `topic`, by broker name."""
        return {one["brokerName"]: one["brokerAddrs"]["0"] for one in self.route(topic).json()["brokerDatas"]}

    def send(
        self, topic: str, body: bytes, partition: int = 0, properties: Mapping[str, Any] | None = None, **changes: Any
    ) -> Command:
        return self.call(SEND, send_fields(topic, partition, properties, **changes), body)

    def send_all(self, requests: Iterable[tuple[Mapping[str, Any], bytes]], window: int = 500) -> list[Command]:
        """Sends (fields, body) of many SEND requests, `window` at a time. Returns the responses in the same order."""
        requests, responses = iter(requests), []
        while frames := [self.frame(SEND, *request) for request in itertools.islice(requests, window)]:
            self.socket.sendall(b"".join(data for _, data in frames))
            responses += [self.response(opaque) for opaque, _ in frames]
        return responses

    def send_half(
        self,
        topic: str,
        body: bytes,
        group: str,
        partition: int = 0,
        properties: Mapping[str, Any] | None = None,
        **changes: Any,
    ) -> dict[str, Any]:
        """Sends a half message. Returns the fields for `end`; a check has the same."""
        key = uuid.uuid4().hex.upper()
        properties = {"TRAN_MSG": "true", "PGROUP": group, "UNIQ_KEY": key, **(properties or {})}
        sent = self.send(topic, body, partition, properties, producerGroup=group, sysFlag=HALF, **changes).ok()
        return {
            "tranStateTableOffset": sent.fields["queueOffset"],
            "msgId": key,
            "transactionId": key,
            "commitLogOffset": int(sent.fields["msgId"][-16:], 16),
        }

    def end(self, half: Mapping[str, Any], group: str, outcome: int, from_check: bool = False) -> Command:
        """Ends a half message with COMMIT, ROLLBACK or UNKNOWN, and waits for the response."""
        fields = {name: half[name] for name in ("tranStateTableOffset", "commitLogOffset", "msgId", "transactionId")}
        return self.call(
            END_TRANSACTION,
            {
                **fields,
                "producerGroup": group,
                "commitOrRollback": outcome,
                "fromTransactionCheck": str(from_check).lower(),
            },
        )

    # Consumers

    def heartbeat(
        self,
        producer_group: str | None = None,
        consumer_group: str | None = None,
        topic: str | None = None,
        tags: str = "*",
        language: str = "TAG",
    ) -> Command:
        """Joins a producer group, or a consumer group with a subscription."""
        subscription = {
            "topic": topic,
            "subString": tags,
            "subVersion": 1,
            "expressionType": language,
            "tagsSet": [] if tags == "*" else [tag.strip() for tag in tags.split("||")],
        }
        consumer = {
            "groupName": consumer_group,
            "consumeType": "CONSUME_PASSIVELY",
            "messageModel": "CLUSTERING",
            "consumeFromWhere": "CONSUME_FROM_LAST_OFFSET",
            "subscriptionDataSet": [subscription],
        }
        data = {
            "clientID": self.client_id,
            "consumerDataSet": [consumer] if consumer_group else [],
            "producerDataSet": [{"groupName": producer_group}] if producer_group else [],
        }
        return self.call(HEARTBEAT, body=json.dumps(data).encode())

    def members(self, group: str) -> Command:
        return self.call(MEMBERS, {"consumerGroup": group})

    def pull(self, topic: str, partition: int = 0, offset: int = 0, **options: Any) -> Command:
        return self.call(PULL, pull_fields(topic, partition, offset, **options))

    def read(
        self, topic: str, count: int, partition: int = 0, offset: int = 0, seconds: float = 30, **options: Any
    ) -> list[Message]:
        """Pulls until it has at least `count` messages, and returns all that it has."""
        found, deadline = [], time.monotonic() + seconds
        while len(found) < count:
            pulled = self.pull(topic, partition, offset, wait_ms=1000, **options)
            if pulled.code not in (SUCCESS, NO_NEW_MESSAGE, PULL_AGAIN) or time.monotonic() > deadline:
                raise WireError(f"{topic} gave {len(found)} of {count} messages, then {pulled.code}: {pulled.remark}")
            found += pulled.messages()
            offset = pulled.number("nextBeginOffset")
        return found

    def pop(self, topic: str, group: str, **options: Any) -> Command:
        return self.call(POP, pop_fields(topic, group, **options))

    def ack(self, message: Message, group: str, invisible_ms: int | None = None) -> Command:
        """Acknowledges a popped message, or with `invisible_ms` changes its invisible time."""
        receipt = message.properties["POP_CK"]
        partition, offset = receipt.split(" ")[6:8]
        return self.call(
            ACK if invisible_ms is None else CHANGE_INVISIBLE_TIME,
            {
                "consumerGroup": group,
                "topic": message.topic,
                "queueId": partition,
                "offset": offset,
                "extraInfo": receipt,
                "invisibleTime": invisible_ms,
            },
        )

    def end_offset(self, topic: str, partition: int = 0) -> int:
        return self.call(MAX_OFFSET, {"topic": topic, "queueId": partition}).ok().number("offset")

    def offset(self, group: str, topic: str, partition: int = 0) -> Command:
        """Requests the group's offset. The response has it in the field `offset`."""
        return self.call(QUERY_OFFSET, {"consumerGroup": group, "topic": topic, "queueId": partition})

    def commit(self, group: str, topic: str, partition: int, offset: int) -> Command:
        return self.call(
            UPDATE_OFFSET, {"consumerGroup": group, "topic": topic, "queueId": partition, "commitOffset": offset}
        )

    def send_back(self, message: Message, group: str, level: int = 0, **changes: Any) -> Command:
        """Returns a message that the consumer has failed on. A negative `level` makes it a dead letter."""
        return self.call(SEND_BACK, {"group": group, "offset": message.locator, "delayLevel": level, **changes})

    def lock(self, group: str, topic: str, partitions: Iterable[int], code: int = LOCK) -> Command:
        """Requests locks, or with the code UNLOCK gives them back. The response has the held ones in `lockOKMQSet`."""
        queues = [{"topic": topic, "brokerName": "holdfast-0", "queueId": partition} for partition in partitions]
        data = {"consumerGroup": group, "clientId": self.client_id, "mqSet": queues}
        return self.call(code, body=json.dumps(data).encode())
