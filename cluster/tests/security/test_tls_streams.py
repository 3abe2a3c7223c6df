"""Bytes through TLS: full sockets, records from files, pipelined requests, and hostile records."""

import ctypes
import os
import random
import socket
import ssl
from pathlib import Path

import pytest

from holdfast_cluster.certificates import SSL, options_without_rules
from holdfast_cluster.testing.clusters import total_metric
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import (
    FETCH,
    NO_ERROR,
    PRODUCE,
    Connection,
    batch,
    create_topic,
    fetch_body,
    produce_body,
    read_produce,
)


@pytest.fixture(scope="module")
def options(certificates):
    return options_without_rules(certificates)


@pytest.fixture(params=(0, 2), ids=("loop", "receivers"))
def node(new_cluster, options, request):
    (node,) = new_cluster(nodes=1, serve_options=(*options, f"--receiver-threads={request.param}")).nodes
    create_topic([node.kafka_port], "t", 1)
    return node


def connect(node, version=ssl.TLSVersion.TLSv1_3):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode, context.maximum_version = False, ssl.CERT_NONE, version
    connection = Connection(node.kafka_port + SSL, seconds=60)
    connection.socket = context.wrap_socket(connection.socket)
    return connection


@pytest.mark.parametrize("version", (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3))
@pytest.mark.slow
def test_records_arrive_unchanged_from_memory_and_from_files(node, version):
    large, small = batch([random.Random(1).randbytes(500_001)]), batch([b"small"])
    # The node keeps 64 MiB in memory, so it sends the first records from its files.
    sent = [large, small] * 160 + [small] * 1500
    with connect(node, version) as secure, Connection(node.kafka_port, seconds=60) as plain:
        # The node closes a connection that sends no first request in time.
        plain.api_versions()
        secure.send(b"".join(secure.frame(PRODUCE, 7, produce_body("t", 0, one, timeout_ms=60_000)) for one in sent))
        for offset in range(len(sent)):
            secure.correlation = offset + 1
            assert read_produce(secure.receive()) == (NO_ERROR, offset)
        secure.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 128 << 10)
        for offset in (0, 270):
            found, expected = (one.fetch("t", 0, offset, max_bytes=16 << 20)[2] for one in (secure, plain))
            assert len(found) > 8 << 20 and hash(found) == hash(expected)


def bytes_in_the_kernel(client):
    """Bytes for `client` that the node has written to its socket, and that the client has not read."""
    port = f":{client.socket.getsockname()[1]:04X}"
    rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:]]
    sending = sum(int(row[4].partition(":")[0], 16) for row in rows if row[2].endswith(port))
    return sending + sum(int(row[4].partition(":")[2], 16) for row in rows if row[1].endswith(port))


@pytest.mark.slow
def test_encrypted_records_for_a_client_that_does_not_read_count_as_memory(node):
    size, encrypted = 900_000, 11 * 16_384
    with Connection(node.kafka_port) as plain, connect(node) as deaf:
        deaf.api_versions()
        for _ in range(16):
            assert plain.produce("t", 0, batch([bytes(size)]))[0] == NO_ERROR
        response = len(plain.fetch("t", 0, 0, max_bytes=16 << 20)[2])
        deaf.send(deaf.frame(FETCH, 4, fetch_body("t", 0, 0, max_bytes=16 << 20)))

        def is_counted():
            in_kernel = bytes_in_the_kernel(deaf)
            unread = total_metric(node.cluster, "holdfast_unread_answer_bytes")
            return in_kernel > 0 and response + encrypted <= unread + in_kernel < response + 3 * encrypted

        wait_until(is_counted, 30, "the node to count the encrypted copy")


@pytest.mark.slow
def test_a_forged_record_closes_only_its_connection(node):
    with connect(node) as forger, connect(node) as other:
        forger.api_versions()
        os.write(forger.socket.fileno(), b"\x17\x03\x03\x00\x20" + bytes(32))
        with pytest.raises(ssl.SSLError, match="BAD_RECORD_MAC"):
            forger.socket.recv(1)
        other.api_versions()


@pytest.mark.parametrize("updates, is_served", ((2, True), (200, False)))
@pytest.mark.slow
def test_a_flood_of_key_updates_ends_the_connection(node, updates, is_served):
    # Python's module ssl cannot update keys.
    library, pointer = ctypes.CDLL("libssl.so.3"), ctypes.c_void_p
    library.TLS_client_method.restype = library.SSL_CTX_new.restype = library.SSL_new.restype = pointer
    session = pointer(library.SSL_new(pointer(library.SSL_CTX_new(pointer(library.TLS_client_method())))))
    with Connection(node.kafka_port + SSL, seconds=None) as connection:
        library.SSL_set_fd(session, connection.socket.fileno())
        assert library.SSL_connect(session) == 1
        connection.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
        for _ in range(updates):
            library.SSL_key_update(session, 1)
            library.SSL_do_handshake(session)
        request = connection.frame(PRODUCE, 7, produce_body("t", 0, batch([b"value"])))
        library.SSL_write(session, request, len(request))
        connection.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 0)
        assert (library.SSL_read(session, ctypes.create_string_buffer(4), 4) == 4) == is_served
    library.ERR_clear_error()
    assert node.ready()
