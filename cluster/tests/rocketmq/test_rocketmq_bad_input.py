"""Wrong input gets RocketMQ's code or a closed connection, and other clients notice nothing."""

import json
import struct
import zlib
from contextlib import contextmanager, suppress

import pytest

from holdfast_cluster import remoting
from holdfast_cluster.remoting import (
    COMPRESSED,
    MESSAGE_ILLEGAL,
    NO_TOPIC,
    NOT_SUPPORTED,
    OFFSET_MOVED,
    PULL,
    SEND,
    SYSTEM_ERROR,
    Connection,
    encode_batch,
    pull_fields,
    raw_frame,
    send_fields,
)
from holdfast_cluster.testing.clusters import follower, neighbour, wait_applied
from holdfast_cluster.testing.rocketmq_clients import bodies, stored
from holdfast_cluster.wire import Closed

FRAMES = {
    "empty frame": bytes(4),
    "negative length": struct.pack(">i", -1),
    "frame over 16 MiB": struct.pack(">II", (16 << 20) + 1, 2),
    "header longer than the frame": struct.pack(">II", 6, 100) + b"{}",
    "unknown encoding": raw_frame(b"{}", encoding=7),
    "no JSON": raw_frame(b"code=10"),
    "deep JSON": raw_frame(b'{"extFields":' + b"[" * 100_000),
    "code out of range": raw_frame(b'{"code":1e99,"opaque":1}'),
    "short binary header": raw_frame(b"\0\x0a\0", encoding=1),
    "binary header with a false length": raw_frame(struct.pack(">hBhiii", 10, 0, 0, 1, 0, 2**31 - 1), encoding=1),
    "HTTP": b"GET / HTTP/1.1\r\nHost: broker\r\n\r\n",
}


@contextmanager
def undisturbed(cluster, name):
    """Yields a follower's RocketMQ port. A pull waits there meanwhile, and must get only the neighbour's records."""
    port = follower(cluster).rocketmq_port
    with Connection(port) as other:
        with neighbour(cluster, name):
            wait_applied(cluster)
            waiting = other.begin(PULL, pull_fields(name, 0, 1, wait_ms=60_000))
            yield port
        assert other.response(waiting).ok().messages()[0].body == b"after"
    assert bodies(stored(cluster.leader(), name)) == [b"before", b"after", b"fresh"]


@pytest.mark.slow
def test_a_malformed_frame_closes_its_connection(cluster, topic):
    with undisturbed(cluster, topic()) as port:
        for what, data in FRAMES.items():
            with Connection(port) as raw:
                with suppress(ConnectionError):  # The node need not read all of it.
                    raw.socket.sendall(data)
                with pytest.raises(Closed):
                    pytest.fail(f"{what}: {raw.receive()}")


@pytest.mark.slow
def test_a_wrong_request_gets_its_code_and_the_connection_stays(cluster, topic):
    name = topic()
    half = {"producerGroup": "g", "tranStateTableOffset": 2**63 - 1, "commitLogOffset": -1, "commitOrRollback": 8}
    cases = {
        "unknown request": (NOT_SUPPORTED, 9999, {}, b""),
        "route of an unknown topic": (NO_TOPIC, remoting.ROUTE, {"topic": "unknown"}, b""),
        "send without fields": (SYSTEM_ERROR, SEND, {}, b"x"),
        "send to an unknown topic": (NO_TOPIC, SEND, send_fields("unknown", defaultTopic="none"), b"x"),
        "partition is no number": (SYSTEM_ERROR, SEND, send_fields(name, "first"), b"x"),
        "partition overflows": (SYSTEM_ERROR, SEND, send_fields(name, 2**64), b"x"),
        "unknown partition": (SYSTEM_ERROR, SEND, send_fields(name, 2**31 - 1), b"x"),
        "body over 4 MiB": (MESSAGE_ILLEGAL, SEND, send_fields(name), bytes((4 << 20) + 1)),
        "properties over 32 KiB": (MESSAGE_ILLEGAL, SEND, send_fields(name, 0, {"a": "b" * 40_000}), b"x"),
        "body is no zlib": (MESSAGE_ILLEGAL, SEND, send_fields(name, sysFlag=COMPRESSED), b"plain"),
        "zlib bomb": (MESSAGE_ILLEGAL, SEND, send_fields(name, sysFlag=COMPRESSED), zlib.compress(bytes(8 << 20), 1)),
        "cut batch": (MESSAGE_ILLEGAL, SEND, send_fields(name, batch="true"), encode_batch([b"one", b"two"])[:-3]),
        "delay over a year": (MESSAGE_ILLEGAL, SEND, send_fields(name, 0, {"TIMER_DELAY_SEC": 2**63 - 1}), b"x"),
        "pull of an unknown topic": (NO_TOPIC, PULL, pull_fields("unknown"), b""),
        "pull of an unknown partition": (SYSTEM_ERROR, PULL, pull_fields(name, -1), b""),
        "pull beyond the end": (OFFSET_MOVED, PULL, pull_fields(name, 0, 2**63 - 1), b""),
        "heartbeat is no JSON": (SYSTEM_ERROR, remoting.HEARTBEAT, {}, b"\xff{"),
        "lock of no list": (SYSTEM_ERROR, remoting.LOCK, {}, json.dumps({"mqSet": 7}).encode()),
        "send-back of nothing": (SYSTEM_ERROR, remoting.SEND_BACK, {"group": "g", "offset": -1, "delayLevel": 0}, b""),
        "end of no message": (SYSTEM_ERROR, remoting.END_TRANSACTION, half, b""),
    }
    with undisturbed(cluster, name) as port, Connection(port) as raw:
        got = {what: raw.call(*request).code for what, (_, *request) in cases.items()}
        assert got == {what: case[0] for what, case in cases.items()}
