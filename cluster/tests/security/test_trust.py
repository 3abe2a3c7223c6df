"""The cluster key: strangers at the peer port and at the admin port, key files, and TLS between nodes."""

import http.client
import json
import os
import socket
import ssl
import struct
import uuid
from contextlib import ExitStack

import pytest

from holdfast_cluster.certificates import encrypted_node, make_node_certificates
from holdfast_cluster.keys import admin_token, key_file
from holdfast_cluster.testing.clusters import kafka_ports, neighbour
from holdfast_cluster.testing.commands import run
from holdfast_cluster.testing.peer_wire import CHALLENGE, HELLO, REFUSAL, WELCOME, ask, call, frame, hello, proof
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import NO_ERROR, Connection, batch, create_topic, produce_to_leader

# A heartbeat of a later term, which would depose the leader
HEARTBEAT = struct.pack(">BI5Q", 7, 0, 1 << 20, 0, 0, 0, 0)


def request(node, method, path, body=None, **headers):
    """HTTP status of a request to the admin port."""
    connection = http.client.HTTPConnection(node.host, node.admin_port, timeout=30)
    connection.request(method, path, body and json.dumps(body), {"Content-Type": "application/json", **headers})
    status = connection.getresponse().status
    connection.close()
    return status


@pytest.mark.slow
def test_strangers_at_the_peer_port_get_one_log_line_and_disturb_nobody(cluster, topic):
    node, key, own_id = cluster.node(3), key_file(cluster).read_bytes(), cluster.shape.cluster_id
    outsider, member = hello(own_id, 99, 3), hello(own_id, 1, 3)
    with call(node) as link:
        recorded = proof(key, outsider + ask(link, outsider))
        assert ask(link, recorded)[4] == WELCOME, "the right key is accepted"
    attempts = [
        ("node 1 has no cluster key", member, lambda transcript: proof(bytes(32), transcript)),
        ("node 1 has not proved", member, lambda transcript: proof(os.urandom(32), transcript)),
        ("node 99 has not proved", outsider, lambda _: recorded),
        ("different cluster ids", hello(str(uuid.uuid4()), 1, 3), lambda transcript: proof(key, transcript)),
        ("does not speak", member, lambda _: HEARTBEAT),
        ("malformed handshake", member[:-32], lambda _: HEARTBEAT),
    ]
    with neighbour(cluster, topic()):
        start = len(node.log.read_text())
        for _, first, second in attempts * 3:
            with call(node, "127.0.0.77") as link:
                answer = ask(link, second(first + ask(link, first)))
                assert answer[4:5] in (b"", bytes([REFUSAL])) and ask(link, HEARTBEAT) == b""
        wait_until(lambda: attempts[-1][0] in node.log.read_text()[start:], 60, "the last refusal in the log")
    said = node.log.read_text()[start:].splitlines()
    refusals = [line for line in said if "127.0.0.77" in line]
    assert len(refusals) == len(attempts) and all(words in line for (words, *_), line in zip(attempts, refusals)), said
    assert not [line for line in said if "disconnected" in line and "peer=1" in line]


def test_a_web_page_or_a_request_without_the_token_changes_nothing(cluster):
    bearer = "Bearer " + admin_token(cluster)
    page = {"Host": "page.example:8081", "Origin": "http://page.example:8081"}
    new = {"node": 99, "peer": "127.0.0.1:1"}
    for node in cluster.nodes:
        assert request(node, "POST", "/api/v1/cluster/add", new, **page) == 403
        assert request(node, "POST", "/api/v1/cluster/add", new, **page, Authorization=bearer) == 403
        assert request(node, "GET", "/status", **page) == 403
        assert request(node, "POST", "/api/v1/cluster/add", new) == 401
        assert request(node, "POST", "/api/v1/cluster/remove", {"node": 2}) == 401
        assert request(node, "POST", "/api/v1/cluster/remove", {"node": 99}, Authorization=bearer) == 404
    status = cluster.leader().status()
    assert (status["voters"], status["learners"]) == ([1, 2, 3], [])


@pytest.mark.slow
@pytest.mark.essential
def test_a_stranger_at_the_address_of_a_member_gets_no_log(new_cluster):
    cluster = new_cluster(nodes=1)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(60)
        cluster.change("add", "--node", 2, "--learner", "--peer", "%s:%d" % listener.getsockname())
        answer = b""
        while not answer:  # The node gives a connection up if this test is slow.
            with listener.accept()[0] as link:
                link.settimeout(60)
                assert ask(link)[4] == HELLO
                answer = ask(link, frame(CHALLENGE, bytes(32)))
                assert ask(link, frame(WELCOME, answer[7:])) == b""


@pytest.mark.slow
def test_commands_find_their_token_and_reads_can_be_closed(new_cluster, scratch):
    cluster = new_cluster(nodes=1)
    [node], key = cluster.nodes, cluster.nodes[0].data / "cluster.key"
    node.stop()
    cluster.serve_options += ["--admin-open-reads", "false", "--admin-hosts", "one.example"]
    node.start()
    wait_until(node.ready, 30, "the node to be ready")
    (scratch / "admin").write_text(run("token", "--key-file", key)[1])
    (scratch / "read").write_text(run("token", "--key-file", key, "--read-only")[1])
    (scratch / "wrong").write_bytes(os.urandom(32))

    def elsewhere(*words):
        return run(*words, "--admin", node.admin, CLUSTER_ROOT=str(scratch))

    for flags, words in (
        ((), "--key-file or --token-file"),
        (("--key-file", scratch / "wrong"), "not created with"),
        (("--token-file", scratch / "read"), "is read-only"),
        (("--token-file", key), "token file"),
        (("--token-file", scratch / "admin"), "not a member"),
        (("--key-file", key), "not a member"),
    ):
        code, _, errors = elsewhere("cluster", "remove", "--node", 9, *flags)
        assert code == 1 and words in errors, errors
    assert node.get("/metrics", Authorization="")[0] == 401 and "needs a token" in elsewhere("status")[1]
    assert elsewhere("status", "--token-file", scratch / "read")[0] == 0
    assert run("status", "--admin", node.admin)[0] == 0, "the key of a local cluster is found"
    assert request(node, "GET", "/health/live", Host="one.example") == 200


@pytest.mark.slow
def test_format_creates_copies_or_shares_the_key(scratch):
    def format_(name, *flags, cluster=1):
        return run(
            "format",
            "--data",
            scratch / name,
            "--cluster-id",
            uuid.UUID(int=cluster),
            "--node-id",
            1,
            "--segment-bytes",
            1 << 20,
            *flags,
        )

    def key(name):
        path = scratch / name / "cluster.key"
        assert (path.stat().st_mode & 0o777, path.stat().st_size) == (0o600, 32)
        return path.read_bytes()

    local = ("--peers", "1=127.0.0.1:1,2=localhost:2")
    assert "created the cluster key" in format_("first", *local)[1]
    assert "first/cluster.key" in format_("sibling", *local)[1] and key("sibling") == key("first")
    assert format_("other", *local, cluster=2)[0] == 0 and key("other") != key("first")
    assert format_("far", "--peers", "1=127.0.0.1:1,2=10.0.0.2:1")[0] == 0 and key("far") != key("first")
    assert "--join needs --key-file" in format_("joined", "--join")[2]
    for content in (b"short", bytes(32), os.urandom(33)):
        (scratch / "bad").write_bytes(content)
        assert format_("joined", "--join", "--key-file", scratch / "bad")[0] == 1
    copy = ("--key-file", scratch / "other" / "cluster.key")
    assert format_("joined", "--join", *copy)[0] == 0 and key("joined") == key("other")
    assert format_("first", *local, *copy)[0] == 1 and key("first") == key("sibling")


@pytest.mark.slow
def test_a_node_without_a_key_stays_on_loopback(new_cluster):
    cluster = new_cluster(nodes=1)
    [node] = cluster.nodes
    node.stop()
    (node.data / "cluster.key").unlink()
    for setting in ("peer-listen", "admin-listen", "kafka-listen"):
        words = node.serve_command()[1:]
        words[words.index(f"--{setting}") + 1] = "0.0.0.0:1"
        code, _, errors = run(*words, "--kafka-advertise", node.bootstrap)
        assert code == 1 and f"{setting} is 0.0.0.0:1" in errors and "cluster.key does not exist" in errors, errors
    node.start()
    cluster.wait_ready()
    assert request(node, "POST", "/api/v1/cluster/remove", {"node": 9}) == 403


@pytest.fixture
def encrypted(new_cluster, scratch):
    make_node_certificates(scratch, 3)
    return new_cluster(node_type=encrypted_node(scratch))


@pytest.mark.slow
@pytest.mark.essential
def test_nodes_with_tls_replicate_and_accept_only_the_certificate_of_each_node(encrypted, scratch):
    cluster, node = encrypted, encrypted.node(3)
    make_node_certificates(scratch / "foreign", 1)
    greeting = hello(cluster.shape.cluster_id, 1, 3)

    def answer_to(name):
        context = ssl.create_default_context(cafile=scratch / "ca.crt")
        if name:
            context.load_cert_chain(scratch / f"{name}.crt", scratch / f"{name}.key")
        with context.wrap_socket(call(node), server_hostname="node-3") as link:
            return ask(link, greeting)

    assert answer_to("node-1")[4] == CHALLENGE
    assert b"'node-2', not 'node-1'" in answer_to("node-2")
    assert answer_to("foreign/node-1") == answer_to(None) == b""
    with Connection(node.peer_port) as plain:
        plain.send(struct.pack(">I", len(greeting)) + greeting)
        assert b"HFPL" not in plain.wait_closed()
    wait_until(lambda: "peer-tls-ca" in (log := node.log.read_text()) and "does not use it" in log, 60, "both reasons")

    create_topic(kafka_ports(cluster), "t", 1)
    node.kill()
    code, _, errors = run(*(word.replace("node-3.", "node-2.") for word in node.serve_command()[1:]))
    assert code == 1 and "needs one with 'node-3'" in errors, errors
    records = batch([bytes(500_000)])
    for _ in range(10):
        assert produce_to_leader(kafka_ports(cluster), "t", 0, records)[0] == NO_ERROR
    node.start()
    cluster.wait_ready(60)
    # Node 1 must get its links again while silent strangers occupy the ports of the others.
    assert cluster.node(1).stop() == 0
    with ExitStack() as silent:
        for other in cluster.running() * 300:
            silent.enter_context(call(other))
        cluster.node(1).start()
        cluster.wait_ready(60)
    wait_until(lambda: node.digest() == cluster.node(1).digest(), 30, "equal logs")
