"""HTTP/2 and TLS on the RocketMQ ports. A hostile client gets a clear error, and other clients notice nothing."""

import socket
import ssl
import struct
from contextlib import ExitStack, contextmanager

import pytest

from holdfast_cluster.certificates import TLSNode, make_certificates
from holdfast_cluster.remoting import Connection
from holdfast_cluster.testing.clusters import follower, metric, neighbour
from holdfast_cluster.testing.http2 import (
    CONTINUATION,
    DATA,
    END_HEADERS,
    HEADERS,
    PING,
    PRIORITY,
    RESET,
    SETTINGS,
    WINDOW_UPDATE,
    Client,
    frame,
    header_block,
    prefixed,
)
from holdfast_cluster.waiting import wait_until

PROTOCOL_ERROR, FLOW_CONTROL_ERROR, FRAME_SIZE_ERROR, COMPRESSION_ERROR, CALM = 1, 3, 6, 9, 11
OK, INVALID_ARGUMENT, EXHAUSTED, UNIMPLEMENTED, INTERNAL, UNAVAILABLE = 0, 3, 8, 12, 13, 14
BLOCK = header_block("Heartbeat")
ARRIVING = "holdfast_kafka_arriving_bytes"


def opening(stream=1, more=b""):
    return frame(HEADERS, stream, BLOCK + more, END_HEADERS)


def number(kind, stream, value):
    return frame(kind, stream, struct.pack(">I", value))


def field(key, data):
    """A protobuf field, with a length of three bytes."""
    return bytes([key << 3 | 2, len(data) & 127 | 128, len(data) >> 7 & 127 | 128, len(data) >> 14]) + data


def route(name, size=1):
    """A request whose response repeats a host name of `size` bytes."""
    return prefixed(field(1, field(2, name.encode())) + field(2, field(2, field(1, b"h" * size))))


def works(client):
    return client.result(client.start("Heartbeat", prefixed(b""))) == (OK, "")


def tls(authority=None, protocols=("grpc-exp", "h2")):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.set_alpn_protocols(protocols)
    if authority:
        context.load_verify_locations(authority)
    else:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


@contextmanager
def undisturbed(cluster, name):
    """Yields a follower. Another client has sent it half a call, and completes it afterwards."""
    node = follower(cluster)
    with Client(node.rocketmq_port) as other, neighbour(cluster, name):
        assert works(other)
        stream = other.start("QueryRoute", route(name)[:3], end=False)
        yield node
        other.write([stream], route(name)[3:])
        assert other.result(stream) == (OK, "") and name.encode() in other.data[stream]


@pytest.mark.slow
def test_a_flood_or_a_wrong_frame_ends_its_connection(cluster, topic):
    streams, many = range(1, 5000, 2), 40_000
    cases = {
        "resets": (CALM, "too many resets", b"".join(opening(one) + number(RESET, one, 8) for one in streams)),
        "provoked resets": (
            CALM,
            "too many resets",
            b"".join(opening(one) + number(WINDOW_UPDATE, one, 2**31 - 1) for one in streams),
        ),
        "CONTINUATION": (CALM, "too many CONTINUATION", frame(HEADERS, 1, BLOCK) + frame(CONTINUATION, 1) * many),
        "PING": (CALM, "too many", frame(PING, payload=bytes(8)) * many),
        "SETTINGS": (CALM, "too many", frame(SETTINGS) * many),
        "empty DATA": (CALM, "without a request", opening() + frame(DATA, 1) * many),
        "PRIORITY": (CALM, "without a request", frame(PRIORITY, 1, bytes(5)) * many),
        "WINDOW_UPDATE": (CALM, "without a request", number(WINDOW_UPDATE, 0, 1) * many),
        # One entry of 3,967 bytes in HPACK's table, and 12,000 references to it.
        "HPACK bomb": (CALM, "exceed 16384", opening(1, b"\x40\x01x\x7f\x80\x1e" + b"x" * 3967 + b"\xbe" * 12_000)),
        "empty headers": (CALM, "exceed 16384", opening(1, b"\0\x01x\0" * 1000)),
        "wrong HPACK index": (COMPRESSION_ERROR, "COMPRESSION", opening(1, b"\xfe")),
        "too many streams": (PROTOCOL_ERROR, "concurrent streams", b"".join(map(opening, streams[:1025]))),
        "frame over 16 KiB": (FRAME_SIZE_ERROR, "too large", opening() + frame(DATA, 1, bytes(16_385))),
        "window overflows": (FLOW_CONTROL_ERROR, "FLOW_CONTROL", number(WINDOW_UPDATE, 0, 2**31 - 1)),
        "trailers": (PROTOCOL_ERROR, "trailers", opening() * 2),
    }
    counter = 'holdfast_dropped_connections_total{reason="http2"}'
    with undisturbed(cluster, topic()) as node:
        before = metric(node, counter)
        for what, (code, words, data) in cases.items():
            with Client(node.rocketmq_port) as client:
                client.ping()
                client.send(data)
                got = client.last_words()
                assert got and got[0] == code and words in got[1], (what, got)
        with socket.create_connection((node.host, node.rocketmq_port), timeout=30) as old:
            old.sendall(b"POST / HTTP/1.1\r\n\r\n")
            assert old.makefile("rb").read().endswith(b"the client does not speak HTTP/2")
        assert metric(node, counter) == before + len(cases) + 1


def test_a_wrong_call_gets_its_status_and_the_connection_stays(cluster, topic):
    cases = [
        (EXHAUSTED, "the limit is 16777216", prefixed(bytes(100_000), (16 << 20) + 1)),
        (EXHAUSTED, "4294967295 bytes", prefixed(b"", 2**32 - 1)),
        (UNIMPLEMENTED, "compressed", b"\1" + bytes(4)),
        *((INTERNAL, "before its message was complete", cut) for cut in (b"", bytes(3), prefixed(b"half", 8))),
    ]
    with undisturbed(cluster, topic()) as node, Client(node.rocketmq_port) as client:
        for status, words, data in cases:
            got = client.result(client.start("SendMessage", data))
            assert got[0] == status and words in got[1], got
        stream = client.begin("Heartbeat", content_type="text/html")
        assert (client.result(stream)[0], client.headers[stream][":status"]) == (INVALID_ARGUMENT, "415")
        assert "100%25 is not" in client.result(client.start("100%25", prefixed(b"")))[1]
        # A client may cancel all its calls at once.
        client.send(b"".join(number(RESET, client.begin("Heartbeat"), 8) for _ in range(1024)))
        assert works(client)


@pytest.mark.slow
def test_large_requests_take_turns_and_responses_wait_for_a_window(cluster, topic):
    name = topic()
    with undisturbed(cluster, name) as node, Client(node.rocketmq_port, tls(), window=0) as client:
        held = client.start("QueryRoute", route(name, 200_000))
        for count, size in ((40, 300_000), (1, 16 << 20)):
            streams = [client.begin("Unknown") for _ in range(count)]
            client.write(streams, prefixed(bytes(size)))
            assert {client.result(one)[0] for one in streams} == {UNIMPLEMENTED}
        assert not client.data
        client.send(number(WINDOW_UPDATE, held, 1 << 20) + number(WINDOW_UPDATE, 0, 1 << 20))
        assert client.result(held) == (OK, "") and b"h" * 200_000 in client.data[held]
        # One stream may carry many windows of small messages.
        settings = prefixed(field(2, b"\x08\x01") + field(15, bytes(5000)))
        for data, status in ((settings * 40, OK), (prefixed(b"") * 1000, INVALID_ARGUMENT)):
            stream = client.start("Telemetry", data)
            client.send(number(WINDOW_UPDATE, stream, 1 << 20))
            assert client.result(stream)[0] == status


def test_one_port_serves_both_protocols_with_and_without_tls(cluster, topic):
    name, node = topic(), cluster.leader()
    with Client(node.rocketmq_port, tls()) as client:
        assert client.socket.selected_alpn_protocol() == "h2" and works(client)
    for context in (None, tls(protocols=()), tls(protocols=("h2c",))):
        with Connection(node.rocketmq_port, tls=context) as remoting:
            assert node.rocketmq_broker in remoting.brokers(name).values()
    wait_until(lambda: "self-signed certificate" in node.log.read_text(), 30, "the warning")


@pytest.mark.slow
def test_the_tls_port_lets_nobody_in_without_a_certificate(new_cluster, scratch):
    make_certificates(scratch)
    node = new_cluster(
        nodes=1,
        node_type=TLSNode,
        serve_options=(
            "--tls-certificate",
            f"{scratch}/server.crt",
            "--tls-key",
            f"{scratch}/server.key",
            "--tls-client-ca",
            f"{scratch}/ca.crt",
            "--rocketmq-authentication",
            "true",
        ),
    ).nodes[0]
    context = tls(scratch / "ca.crt")
    with Client(node.rocketmq_tls_port) as plain:
        assert plain.last_words() is None and not plain.counts
    with pytest.raises(ssl.SSLError), Client(node.rocketmq_tls_port, context) as stranger:
        stranger.ping()
    with Client(node.rocketmq_port, context) as client:
        # Before a login, a request may only be as large as one message.
        assert client.result(client.start("SendMessage", prefixed(b"", 8 << 20), end=False))[0] == EXHAUSTED
    context.load_cert_chain(scratch / "client.crt", scratch / "client.key")
    with Client(node.rocketmq_tls_port, context) as client:
        client.ping()
        assert client.socket.selected_alpn_protocol() == "h2"
    assert "self-signed" not in node.log.read_text()


@pytest.mark.slow
def test_half_sent_requests_and_closed_windows_cannot_fill_a_node(new_cluster):
    limits = ("--arriving-request-bytes", str(64 << 20), "--unread-answer-bytes", str(1 << 20))
    node = new_cluster(nodes=1, serve_options=limits).nodes[0]
    with Client(node.rocketmq_port) as other:
        assert other.result(other.start("QueryRoute", route("orders")))[0] == OK
        with ExitStack() as stack:
            streams = {}
            for _ in range(8):
                client = stack.enter_context(Client(node.rocketmq_port))
                # The node closes a connection that has no complete request in its first 10 s.
                assert works(client)
                streams[client] = client.start("SendMessage", prefixed(bytes(10 << 20), 16 << 20), end=False)
                client.ping()
            assert 60 << 20 <= metric(node, ARRIVING) <= 64 << 20
            assert other.result(other.start("Unknown", prefixed(bytes(6 << 20))))[0] == UNIMPLEMENTED
            for client, stream in list(streams.items())[:3]:
                assert client.result(stream) == (EXHAUSTED, "the user's incomplete requests exceed 67108864 bytes")
        wait_until(lambda: metric(node, ARRIVING) == 0, 30, "the memory to be free")

        with Client(node.rocketmq_port, window=0) as deaf:
            deaf.write([deaf.begin("QueryRoute") for _ in range(25)], route("orders", 50_000))
            assert "unread-answer-bytes" in deaf.last_words()[1]
        assert works(other)


@pytest.mark.slow
def test_a_stalled_request_and_a_silent_client_time_out(new_cluster):
    node = new_cluster(nodes=1, serve_options=("--connections-max-idle-ms", "8000")).nodes[0]
    with Client(node.rocketmq_port) as silent, Client(node.rocketmq_port) as busy:
        stalled = [busy.begin("SendMessage"), busy.start("SendMessage", prefixed(b"half", 1 << 20), end=False)]
        wait_until(lambda: works(busy) and all(one in busy.resets for one in stalled), 60, "the timeout")
        assert set(map(busy.result, stalled)) == {(UNAVAILABLE, "the rest of the request did not arrive in time")}
        assert "sent no first request" in silent.last_words()[1]
