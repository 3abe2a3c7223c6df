"""Malformed input gets an error or a closed connection, and other clients do not notice it."""

import os
import random
import re
import select
import socket
import struct
import subprocess
from contextlib import ExitStack, suppress

import pytest

from holdfast_cluster.testing.clusters import kafka_ports, metric, neighbour, wait_applied
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import (
    API_VERSIONS,
    CORRUPT_MESSAGE,
    FETCH,
    INVALID_RECORD,
    MESSAGE_TOO_LARGE,
    METADATA,
    NO_ERROR,
    PRODUCE,
    UNKNOWN_TOPIC_OR_PARTITION,
    UNSUPPORTED_VERSION,
    Closed,
    Connection,
    batch,
    crc32c,
    leader_port,
    produce_body,
    read_produce,
)

UNSUPPORTED_FOR_MESSAGE_FORMAT = 43
REFUSED_BATCH = {CORRUPT_MESSAGE, INVALID_RECORD}


def established(port):
    """A connection that has had its first request. Without one, the broker closes any connection after 10 s."""
    connection = Connection(port)
    connection.api_versions()
    return connection


@pytest.mark.parametrize("length", [-1, 0, -(2**31), 2**31 - 1, 2**30, 3])
def test_wrong_frame_lengths_close_the_connection(cluster, topic, length):
    """The broker must neither wait for the announced bytes nor reserve memory for them."""
    with neighbour(cluster, topic()) as port, established(port) as connection:
        before = [node.resident_kilobytes() for node in cluster.nodes]
        connection.send(struct.pack(">i", length) + b"abc" * 20)
        assert connection.wait_closed() == b""
        grown = [after - was for was, after in zip(before, [node.resident_kilobytes() for node in cluster.nodes])]
        assert max(grown) < 64 * 1024, f"resident memory grew by {grown} KiB"


@pytest.mark.slow
def test_a_request_may_arrive_in_two_parts(cluster, topic):
    """Another connection gets an answer between the two parts, so they cannot arrive together."""
    name = topic()
    with neighbour(cluster, topic()) as port, Connection(port) as connection, Connection(port) as other:
        frame = connection.frame(PRODUCE, 7, produce_body(name, 0, batch([b"split"])))
        for number, at in enumerate(range(1, len(frame))):
            frame = connection.frame(PRODUCE, 7, produce_body(name, 0, batch([b"split"])))
            connection.send(frame[:at])
            other.api_versions()
            connection.send(frame[at:])
            assert read_produce(connection.receive()) == (NO_ERROR, number)


def test_a_request_may_arrive_byte_by_byte(cluster, topic):
    with neighbour(cluster, topic()) as port, Connection(port) as connection:
        for byte in connection.frame(API_VERSIONS, 0, b""):
            connection.send(bytes([byte]))
        assert connection.receive().take("h") == NO_ERROR


def test_many_requests_in_one_segment_are_all_answered(cluster, topic):
    name = topic()
    with neighbour(cluster, topic()) as port, Connection(port) as connection:
        frames = [connection.frame(PRODUCE, 7, produce_body(name, 0, batch([b"%d" % i]))) for i in range(200)]
        connection.send(b"".join(frames))
        connection.correlation = 0
        for number in range(200):
            connection.correlation += 1
            assert read_produce(connection.receive()) == (NO_ERROR, number)


def test_half_a_request_stores_nothing(cluster, topic):
    name = topic()
    with neighbour(cluster, topic()) as port:
        with Connection(port) as connection:
            frame = connection.frame(PRODUCE, 7, produce_body(name, 0, batch([b"half"])))
            connection.send(frame[: len(frame) // 2])
        with Connection(port) as connection:
            assert connection.list_offset(name, 0, -1)[2] == 0


def refused(port, topic, records):
    """Sends a bad batch, which must not be stored. Returns the error, or CORRUPT_MESSAGE for a closed connection."""
    with Connection(port) as connection:
        try:
            error, _ = connection.produce(topic, 0, records)
        except Closed:
            error = CORRUPT_MESSAGE
    with Connection(port) as connection:
        assert connection.list_offset(topic, 0, -1)[2] == 0, "a bad batch was stored"
    return error


def overwrite(data, at, layout, value):
    changed = bytearray(data)
    struct.pack_into(">" + layout, changed, at, value)
    return bytes(changed)


GOOD = batch([b"one", b"two", b"three"])
BAD_BATCHES = {
    "wrong checksum": overwrite(GOOD, 17, "I", 0x12345678),
    "a bit flipped in a record": overwrite(GOOD, len(GOOD) - 3, "B", GOOD[-3] ^ 1),
    "cut short": GOOD[:-5],
    "cut in its header": GOOD[:30],
    "one byte": GOOD[:1],
    "longer than it says": GOOD + b"more",
    "length beyond its end": overwrite(GOOD, 8, "i", len(GOOD) + 1000),
    "length 0": overwrite(GOOD, 8, "i", 0),
    "length -1": overwrite(GOOD, 8, "i", -1),
    "length 2 GiB": overwrite(GOOD, 8, "i", 2**31 - 1),
    "magic 1": overwrite(GOOD, 16, "b", 1),
    "magic 9": overwrite(GOOD, 16, "b", 9),
    "followed by a cut one": GOOD + GOOD[:-5],
}


@pytest.mark.slow
@pytest.mark.parametrize("kind", BAD_BATCHES)
def test_damaged_batches_are_refused(cluster, topic, kind):
    # For an old or unknown format, a broker may use an error code made for that.
    allowed = REFUSED_BATCH | ({UNSUPPORTED_FOR_MESSAGE_FORMAT} if "magic" in kind else set())
    with neighbour(cluster, topic()) as port:
        assert refused(port, topic(), BAD_BATCHES[kind]) in allowed


@pytest.mark.parametrize("count", [0, -1, 5, 2**31 - 1])
def test_a_wrong_record_count_is_refused(cluster, topic, count):
    """The checksum is right. A consumer that trusts the count would read beyond the end of the batch."""
    changed = overwrite(GOOD, 57, "i", count)
    changed = overwrite(changed, 17, "I", crc32c(changed[21:]))
    with neighbour(cluster, topic()) as port:
        assert refused(port, topic(), changed) in REFUSED_BATCH


@pytest.mark.slow
def test_an_oversized_record_is_refused(cluster, topic):
    """By default max.message.bytes is 1048588, as in Kafka."""
    name = topic()
    with neighbour(cluster, topic()) as port:
        assert refused(port, name, batch([b"x" * 1_100_000])) == MESSAGE_TOO_LARGE
        with Connection(port) as connection:
            assert connection.produce(name, 0, batch([b"x" * 1_000_000])) == (NO_ERROR, 0)


def test_an_unknown_api_key_closes_the_connection(cluster, topic):
    with neighbour(cluster, topic()) as port:
        for key in (999, -1, 32767):
            with Connection(port) as connection:
                connection.send(connection.frame(key, 0, b"\0" * 8))
                connection.wait_closed()


def test_an_unknown_version_is_refused(cluster, topic):
    name = topic()
    with neighbour(cluster, topic()) as port:
        with Connection(port) as connection:
            reader = connection.ask(API_VERSIONS, 99)
            assert reader.take("h") == UNSUPPORTED_VERSION
            ranges = {key: (low, high) for key, low, high in reader.array(lambda: reader.take("hhh"))}
            assert ranges[API_VERSIONS][0] == 0 and PRODUCE in ranges
            assert connection.api_versions() == ranges, "the connection goes on after error 35"
        for key, version, body in (
            (PRODUCE, 99, produce_body(name, 0, GOOD)),
            (FETCH, 0, b"\0" * 40),
            (METADATA, -1, b"\0" * 4),
            (PRODUCE, 2, produce_body(name, 0, GOOD)),
        ):
            with Connection(port) as connection:
                connection.send(connection.frame(key, version, body))
                connection.wait_closed()
        with Connection(port) as connection:
            assert connection.list_offset(name, 0, -1)[2] == 0


@pytest.mark.parametrize("count", [-2, 2**31 - 1, 1000])
def test_an_array_longer_than_its_frame_closes_the_connection(cluster, topic, count):
    with neighbour(cluster, topic()) as port, Connection(port) as connection:
        connection.send(connection.frame(METADATA, 4, struct.pack(">i", count) + b"\0"))
        connection.wait_closed()


def send_until_closed(connection, garbage):
    """Fails if the node keeps the connection open. It may close it before everything is sent."""
    with suppress(OSError):
        connection.send(garbage)
        connection.socket.shutdown(socket.SHUT_WR)
    connection.wait_closed()


def test_garbage_on_the_kafka_port_is_refused(cluster, topic):
    noise = random.Random(7)
    with neighbour(cluster, topic()) as port:
        for _ in range(50):
            with Connection(port) as connection:
                send_until_closed(connection, noise.randbytes(noise.randrange(1, 5000)))
        tls = b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc"
        for text in (b"GET / HTTP/1.1\r\nHost: x\r\n\r\n", b"AMQP\0\0\x09\x01", tls):
            with Connection(port) as connection:
                connection.send(text)
                connection.socket.shutdown(socket.SHUT_WR)
                connection.wait_closed()


@pytest.mark.parametrize("kind", ["random", "huge frames", "empty", "kafka"])
def test_garbage_on_the_peer_port_is_refused(cluster, topic, kind):
    """A node closes connections without a valid handshake, and reserves no memory for what they announce."""
    noise = random.Random(11)
    sent = {
        "random": noise.randbytes(20_000),
        "huge frames": b"\x7f\xff\xff\xff" * 1000,
        "empty": b"",
        "kafka": b"\0\0\0\x10\0\x12\0\0\0\0\0\1\0\4test",
    }[kind]
    with neighbour(cluster, topic()):
        for node in cluster.nodes:
            with Connection(node.peer_port) as connection:
                send_until_closed(connection, sent)


def test_garbage_on_the_admin_port_is_refused(cluster, topic):
    noise = random.Random(13)
    requests = (
        noise.randbytes(5000),
        b"GET /\r\n\r\n",
        b"GET " + b"/x" * 100_000 + b" HTTP/1.1\r\n\r\n",
        b"GET /metrics HTTP/1.1\r\n" + b"A: b\r\n" * 20_000 + b"\r\n",
        b"\r\n\r\n",
        b"POST /metrics HTTP/1.1\r\nContent-Length: 99999999999999999999\r\n\r\n",
        b"",
    )
    with neighbour(cluster, topic()):
        wait_applied(cluster)
        for node in cluster.nodes:
            for request in requests:
                with Connection(node.admin_port) as connection:
                    send_until_closed(connection, request)
            assert node.get("/no/such/page")[0] == 404
            assert node.get("/health/live")[0] == 200
            assert node.ready()


def test_many_idle_connections_do_not_disturb_others(cluster, topic):
    with neighbour(cluster, topic()) as port:
        idle = [socket.create_connection(("127.0.0.1", port), timeout=60) for _ in range(300)]
        with Connection(port) as connection:
            assert connection.api_versions()
        for connection in idle:
            connection.close()


def send_all_that_is_read(connections, data):
    """Sends `data` on all connections at once, until all of it is sent or the broker has read nothing for a second."""
    rest = {connection.socket: memoryview(data) for connection in connections}
    for connection in rest:
        connection.setblocking(False)
    while writable := select.select([], list(rest), [], 1)[1]:
        for connection in writable:
            rest[connection] = rest[connection][connection.send(rest[connection]) :]
            if not rest[connection]:
                del rest[connection]


@pytest.mark.slow
def test_unfinished_requests_use_limited_memory(new_cluster):
    """The broker holds some of the 40 requests of 10 MB. It stops reading the others until there is memory for them."""
    cluster = new_cluster(nodes=1, serve_options=("--arriving-request-bytes", str(50 << 20)))
    node, port = cluster.nodes[0], kafka_ports(cluster)[0]
    with Connection(port) as neighbour, ExitStack() as stack:
        assert neighbour.create_topic("large", 1) == NO_ERROR
        before = node.resident_kilobytes()
        connections = [stack.enter_context(established(port)) for _ in range(40)]
        send_all_that_is_read(connections, struct.pack(">i", 20 << 20) + bytes(10 << 20))
        wait_until(lambda: metric(node, "holdfast_kafka_waiting_connections") == 38, 60, "38 connections to wait")
        grown = node.resident_kilobytes() - before
        assert grown < 100 * 1024, f"resident memory grew by {grown} KiB"
        assert neighbour.produce("large", 0, GOOD) == (NO_ERROR, 0)
    with Connection(port) as connection:
        assert connection.produce("large", 0, batch([bytes(900_000)])) == (NO_ERROR, 3)


def test_unknown_topics_and_wrong_names_are_refused(cluster, topic):
    with neighbour(cluster, topic()) as port, Connection(port) as connection:
        assert connection.produce("no-such-topic", 0, GOOD)[0] == UNKNOWN_TOPIC_OR_PARTITION
        assert connection.produce(topic(), 99, GOOD)[0] == UNKNOWN_TOPIC_OR_PARTITION
        assert connection.fetch("no-such-topic", 0, 0)[0] == UNKNOWN_TOPIC_OR_PARTITION
        for name in ("", "a" * 250, "a/b", "..", "ä"):
            assert connection.create_topic(name, 1) == 17, f"topic name {name!r}"


def test_a_follower_takes_no_records(cluster, topic):
    """The follower answers 6 (NOT_LEADER_OR_FOLLOWER), so that a client with old metadata looks for the leader."""
    name = topic()
    leader = leader_port(kafka_ports(cluster), name)
    for node in cluster.nodes:
        if node.kafka_port != leader:
            with Connection(node.kafka_port) as connection:
                assert connection.produce(name, 0, GOOD)[0] == 6


@pytest.mark.slow
def test_a_peer_with_a_wrong_cluster_id_is_refused(cluster, topic, scratch):
    """A node of another cluster starts at the address of node 3. It must not get in, nor disturb the other nodes."""
    node = cluster.node(3)
    if cluster.leader() is node:
        node.stop()
        node.start()
        cluster.wait_ready(60)
    name = topic()
    data = scratch / "impostor"
    shape = cluster.shape
    formatted = subprocess.run(
        [
            str(cluster.binary),
            "format",
            "--data",
            str(data),
            "--cluster-id",
            "00000000-0000-4000-8000-000000000bad",
            "--node-id",
            "3",
            "--peers",
            shape.address_list("peer"),
        ],
        capture_output=True,
        text=True,
    )
    assert formatted.returncode == 0, formatted.stderr
    assert node.stop() == 0
    command = [str(data) if part == str(node.data) else part for part in node.serve_command()]
    log = scratch / "impostor.log"
    with open(log, "wb") as out:
        impostor = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=out, stderr=out)
    try:
        others = cluster.nodes[:2]

        def is_refused():
            said = log.read_text() + "".join(other.log_tail(200) for other in others)
            return re.search("cluster(?:'s)?.?id", said, re.IGNORECASE)

        wait_until(is_refused, 60, "a log line that names the wrong cluster id")
        assert impostor.poll() is not None or not node.ready(), "the impostor must not become ready"
        with Connection(leader_port([other.kafka_port for other in others], name)) as connection:
            assert connection.produce(name, 0, GOOD) == (NO_ERROR, 0)
    finally:
        if impostor.poll() is None:
            os.kill(impostor.pid, 9)
        impostor.wait()
    node.start()
    cluster.wait_ready(60)
    with Connection(leader_port(kafka_ports(cluster), name)) as connection:
        assert connection.list_offset(name, 0, -1)[2] == 3
