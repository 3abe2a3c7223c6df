"""TLS, authentication and access rules, with unmodified clients."""

import asyncio
import json
import socket
import ssl
import subprocess
from concurrent.futures import ThreadPoolExecutor

import aiokafka
import confluent_kafka
import kafka
import pytest
from aiokafka.helpers import create_ssl_context

from holdfast_cluster.certificates import SASL, SASL_SSL, SSL, secure_options
from holdfast_cluster.faults.storage import why_no_strace
from holdfast_cluster.testing.clusters import addresses, total_metric, wait_applied
from holdfast_cluster.testing.commands import allow, run, tool
from holdfast_cluster.testing.secure_clients import client_certificate, write
from holdfast_cluster.waiting import wait_until

SECONDS = 60
MECHANISMS = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512")


@pytest.fixture
def secure(new_cluster, certificates):
    """A cluster with TLS and authentication. The plain port allows everything. alice and bob have no permissions."""
    cluster = new_cluster(
        serve_options=(
            "--authorization",
            "true",
            "--super-users",
            "User:ANONYMOUS",
            "--group-rebalance-delay-ms",
            "0",
            *secure_options(certificates),
        )
    )
    for user in ("alice", "bob"):
        tool(cluster, "user", "set", user, stdin=f"{user}-secret\n")
    wait_applied(cluster)
    return cluster


def login(cluster, certificates, user, mechanism="SCRAM-SHA-512", door=SASL, password=None):
    """Settings with which librdkafka logs in."""
    settings = {
        "bootstrap.servers": addresses(cluster, door),
        "sasl.mechanism": mechanism,
        "sasl.username": user,
        "sasl.password": password or f"{user}-secret",
        "log_level": 0,
        "security.protocol": "SASL_PLAINTEXT" if door == SASL else "SASL_SSL",
    }
    return settings | (client_certificate(certificates) if door == SASL_SSL else {})


def read(settings, topic, count, group="readers"):
    """Reads `count` values. Returns them, or the first error."""
    consumer = confluent_kafka.Consumer({**settings, "group.id": group, "auto.offset.reset": "earliest"})
    consumer.subscribe([topic])
    found = []
    try:
        while len(found) < count:
            message = consumer.poll(SECONDS)
            assert message is not None, "nothing came"
            if message.error():
                return message.error()
            found.append(message.value())
    finally:
        consumer.close()
    return found


@pytest.mark.slow
@pytest.mark.essential
def test_clients_log_in_by_every_mechanism(secure, certificates):
    allow(secure, "--user", "alice", "--operation", "all", "--topic", "*")
    allow(secure, "--user", "alice", "--operation", "read", "--group", "*")
    sent = []
    for door in (SASL, SASL_SSL):
        for mechanism in MECHANISMS:
            settings = login(secure, certificates, "alice", mechanism, door)
            sent.append(f"{door} {mechanism}".encode())
            assert write(settings, "ways", sent[-1:]) is None
            assert read(settings, "ways", len(sent), group=f"{door}-{mechanism}") == sent
    context = create_ssl_context(
        cafile=str(certificates / "ca.crt"),
        certfile=str(certificates / "client.crt"),
        keyfile=str(certificates / "client.key"),
    )
    for mechanism in MECHANISMS:
        consumer = kafka.KafkaConsumer(
            "ways",
            bootstrap_servers=addresses(secure, SASL_SSL),
            security_protocol="SASL_SSL",
            ssl_context=context,
            sasl_mechanism=mechanism,
            sasl_plain_username="alice",
            sasl_plain_password="alice-secret",
            auto_offset_reset="earliest",
            consumer_timeout_ms=SECONDS * 1000,
        )
        # kafka-python forgets a topic that is added during a request for metadata. This makes it ask again.
        assert "ways" in consumer.topics()
        assert [next(consumer).value for _ in sent] == sent
        consumer.close()

    async def with_aiokafka(mechanism):
        consumer = aiokafka.AIOKafkaConsumer(
            "ways",
            bootstrap_servers=addresses(secure, SASL),
            security_protocol="SASL_PLAINTEXT",
            sasl_mechanism=mechanism,
            sasl_plain_username="alice",
            sasl_plain_password="alice-secret",
            auto_offset_reset="earliest",
        )
        await consumer.start()
        try:
            return [(await asyncio.wait_for(consumer.getone(), SECONDS)).value for _ in sent]
        finally:
            await consumer.stop()

    for mechanism in MECHANISMS:
        assert asyncio.run(with_aiokafka(mechanism)) == sent


@pytest.mark.slow
def test_commands_connect_through_every_listener(secure, certificates, scratch):
    for operation in ("read", "write", "create", "describe"):
        allow(secure, "--user", "alice", "--operation", operation, "--topic", "*")
        allow(secure, "--user", "CN=client", "--operation", operation, "--topic", "*")
    shown = ("--client-certificate", certificates / "client.crt", "--client-key", certificates / "client.key")
    trusting = ("--tls-ca", certificates / "ca.crt", *shown)
    secret = scratch / "password"
    secret.write_text("alice-secret\n")
    ways = [(SSL, trusting)]
    for mechanism in MECHANISMS:
        named = ("--login", "alice", "--password-file", secret, "--sasl-mechanism", mechanism)
        ways += [(SASL, named), (SASL_SSL, (*named, *trusting))]
    for number, (door, flags) in enumerate(ways):
        flags = ("--bootstrap", addresses(secure, door), *flags)
        code, _, err = run("produce", "doors", *flags, stdin=f"{number}\n")
        assert code == 0, err
        code, out, err = run("consume", "doors", *flags)
        assert code == 0 and out.split() == [str(each) for each in range(number + 1)], err
    # Common mistakes get an error that names the cause.
    tls, sasl, plain = (addresses(secure, door) for door in (SSL, SASL, 0))
    mistakes = (
        (("--bootstrap", tls), {}, ("may require TLS",)),
        (("--bootstrap", plain, "--tls"), {}, ("may not use TLS",)),
        (("--bootstrap", tls, "--tls"), {}, ("is not trusted", "--tls-ca FILE")),
        (("--bootstrap", tls.replace("127.0.0.1", "127.1"), *trusting), {}, ("is not trusted", "mismatch")),
        (("--bootstrap", tls, "--tls-ca", certificates / "ca.crt"), {}, ("certificate required",)),
        (("--bootstrap", tls, "--tls-ca", certificates / "ca.key"), {}, ("ca.key contains no usable certificate",)),
        (("--bootstrap", tls, "--tls-ca", certificates / "gone"), {}, ("gone does not exist",)),
        (("--bootstrap", sasl), {}, ("may require authentication",)),
        (("--bootstrap", plain, "--login", "alice"), {"HOLDFAST_PASSWORD": "x"}, ("has no authentication",)),
        (("--bootstrap", sasl, "--login", "alice"), {"HOLDFAST_PASSWORD": "x"}, ("'alice'", "password is wrong")),
    )
    # Some of the commands try for 5 s, so they run side by side.
    with ThreadPoolExecutor(len(mistakes)) as pool:
        results = pool.map(lambda mistake: run("topic", "list", *mistake[0], **mistake[1]), mistakes)
    for (flags, _, expected), (code, _, err) in zip(mistakes, results):
        assert code == 1 and all(words in err for words in expected), (flags, err)
    insecure = ("--bootstrap", tls, "--tls-insecure", *shown)
    assert run("topic", "list", *insecure)[0] == 0


@pytest.mark.slow
def test_a_command_that_writes_after_its_refusal_still_reads_the_reason(secure, certificates):
    if reason := why_no_strace():
        pytest.skip(reason)
    slowly = ["strace", "-f", "-o", "/dev/null", "-e", "trace=write", "-e", "inject=write:delay_enter=100000"]
    done = subprocess.run(
        [
            *slowly,
            secure.binary,
            "topic",
            "list",
            "--bootstrap",
            addresses(secure, SSL),
            "--tls-ca",
            certificates / "ca.crt",
        ],
        capture_output=True,
        text=True,
        timeout=60,
    )
    assert "certificate required" in done.stderr


def assert_login_is_refused(settings):
    errors = []
    client = confluent_kafka.Producer({**settings, "error_cb": errors.append})
    wait_until(lambda: client.poll(0.1) or errors, SECONDS, "an error")
    assert errors[0].code() == confluent_kafka.KafkaError._AUTHENTICATION, errors[0]


@pytest.mark.slow
@pytest.mark.essential
def test_wrong_passwords_and_unknown_users_are_refused(secure, certificates):
    for mechanism in MECHANISMS:
        for user, password in (("alice", "wrong"), ("nobody", "nobody-secret")):
            assert_login_is_refused(login(secure, certificates, user, mechanism, password=password))
    assert total_metric(secure, "holdfast_kafka_failed_authentications_total") >= 6
    # A deleted user cannot log in.
    tool(secure, "user", "delete", "bob")
    assert tool(secure, "user", "list").split() == ["alice"]
    wait_applied(secure)
    bob = login(secure, certificates, "bob")
    assert_login_is_refused(bob)
    assert write({**bob, "message.timeout.ms": 2000}, "any", [b"x"]) is not None
    assert "RESOURCE_NOT_FOUND" in tool(secure, "user", "delete", "bob", code=1)


@pytest.mark.slow
@pytest.mark.essential
def test_acls_decide_what_users_may_do(secure, certificates):
    alice, bob = (login(secure, certificates, user) for user in ("alice", "bob"))
    refused = confluent_kafka.KafkaError.TOPIC_AUTHORIZATION_FAILED
    assert write(alice, "orders", [b"0"]).code() == refused
    for operation in ("write", "create"):
        allow(secure, "--user", "alice", "--operation", operation, "--topic", "ord", "--prefix")
    allow(secure, "--user", "bob", "--operation", "read", "--topic", "orders")
    assert write(alice, "orders", [b"1", b"2"]) is None
    assert write(bob, "orders", [b"3"]).code() == refused
    assert read(bob, "orders", 1).code() == confluent_kafka.KafkaError.GROUP_AUTHORIZATION_FAILED
    allow(secure, "--user", "*", "--operation", "read", "--group", "readers", "--prefix")
    # ACLs are replicated, so the next leader applies them, too.
    secure.leader().kill()
    wait_until(lambda: secure.leader() is not None, SECONDS, "a leader")
    assert read(bob, "orders", 2) == [b"1", b"2"]
    assert read(alice, "orders", 1).code() == refused
    allow(secure, "--user", "bob", "--operation", "read", "--topic", "orders", "--deny")
    assert read(bob, "orders", 1, group="readers-2").code() == refused
    listed = [line.split() for line in tool(secure, "acl", "list").splitlines()]
    assert ["deny", "bob", "*", "read", "topic", "orders"] in listed
    assert ["allow", "alice", "*", "write", "topic", "ord…"] in listed
    assert {"user": "alice", "operation": "write", "name": "ord", "prefix": True}.items() <= next(
        rule for rule in json.loads(tool(secure, "acl", "list", "--json")) if rule["operation"] == "write"
    ).items()
    rule = ("--user", "bob", "--operation", "read", "--topic", "orders")
    assert "removed" in tool(secure, "acl", "remove", *rule, "--deny")
    assert "no such rule" in tool(secure, "acl", "remove", *rule, "--deny", code=1)
    wait_applied(secure)
    assert read(bob, "orders", 2, group="readers-2") == [b"1", b"2"]


@pytest.mark.slow
def test_a_name_with_the_prefix_of_principals_is_refused(secure):
    rule = ("--operation", "read", "--topic", "orders", "--deny")
    for words in (("acl", "add", *rule), ("acl", "remove", *rule), ("quota", "set", "producer_byte_rate=1000")):
        code, _, error = run(*words, "--user", "User:bob", "--bootstrap", secure.bootstrap)
        assert code == 1 and "omit the prefix 'User:'" in error, error
    assert "bob" not in tool(secure, "acl", "list")
    assert "warning" not in tool(secure, "acl", "add", "--user", "bob", *rule)
    assert "there is no user 'bbo'" in tool(secure, "acl", "add", "--user", "bbo", *rule)


@pytest.mark.slow
@pytest.mark.essential
def test_clients_are_known_by_their_certificates(secure, certificates):
    settings = {"bootstrap.servers": addresses(secure, SSL), "security.protocol": "SSL", "log_level": 0}
    known = settings | client_certificate(certificates)
    assert write(known, "by-certificate", [b"0"]).code() == confluent_kafka.KafkaError.TOPIC_AUTHORIZATION_FAILED
    allow(secure, "--user", "CN=client", "--operation", "all", "--topic", "by-certificate")
    assert write(known, "by-certificate", [b"x" * 900_000] * 3) is None
    allow(secure, "--user", "CN=client", "--operation", "read", "--group", "readers")
    assert [len(value) for value in read(known, "by-certificate", 3)] == [900_000] * 3
    # Without a certificate the handshake fails.
    context = ssl.create_default_context(cafile=str(certificates / "ca.crt"))
    port = secure.nodes[0].kafka_port + SSL
    with socket.create_connection(("127.0.0.1", port), timeout=SECONDS) as plain, pytest.raises(OSError):
        with context.wrap_socket(plain, server_hostname="127.0.0.1") as connection:
            connection.sendall(b"\0\0\0\x0a" + bytes(10))
            assert connection.recv(1) == b""
            raise OSError("closed")


@pytest.mark.slow
def test_garbage_at_the_secure_listeners_is_refused(secure):
    node = secure.nodes[0]
    metadata = bytes.fromhex("00030000 00000001 0000 00000000")
    for door, sent in (
        (SSL, b"GET / HTTP/1.1\r\n\r\n"),
        # A request before the login, and a frame that is too large before the login.
        (SASL, len(metadata).to_bytes(4, "big") + metadata),
        (SASL, (65537).to_bytes(4, "big")),
    ):
        with socket.create_connection(("127.0.0.1", node.kafka_port + door), timeout=SECONDS) as connection:
            connection.sendall(sent)
            # TLS first sends a short alert. Then the connection is closed or reset.
            try:
                assert len(connection.recv(4096)) < 16 and connection.recv(1) == b""
            except ConnectionResetError:
                pass
    assert node.get("/health/ready")[0] == 200


@pytest.mark.slow
def test_wrong_tls_and_authentication_settings_are_refused_by_name(secure, certificates, scratch):
    binary, node = secure.binary, secure.nodes[0]
    common = [str(binary), "serve", "--data", str(scratch), "--node-id", "1", "--peers", "1=127.0.0.1:7001"]
    for words, expected in (
        (["--ssl-port-offset", "1"], "--tls-certificate is required"),
        (["--ssl-port-offset", "1", "--sasl-port-offset", "1"], "are both 1"),
        (["--sasl-port-offset", "0"], "sasl-port-offset '0' is not a number"),
        (["--super-users", "root"], "'root' is not User:NAME"),
    ):
        done = subprocess.run(common + words, capture_output=True, text=True, timeout=SECONDS)
        assert done.returncode != 0 and expected in done.stderr, done.stderr
    node.kill()
    command = node.serve_command()[1:]
    command[command.index("--tls-key") + 1] = certificates / "client.key"
    code, _, errors = run(*command)
    assert code != 0 and "is not the key of the certificate in" in errors, errors
