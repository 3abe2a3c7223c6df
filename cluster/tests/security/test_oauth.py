"""Logins with the tokens of an identity provider, at all ports."""

import subprocess
import time
from types import SimpleNamespace

import pika
import pytest

from holdfast_cluster.keys import admin_token
from holdfast_cluster.management import Management, message
from holdfast_cluster.testing.api_client import Api
from holdfast_cluster.testing.background import load
from holdfast_cluster.testing.clusters import addresses, delete_checked, follower, start_cluster, wait_applied
from holdfast_cluster.testing.commands import allow, command, run, tool
from holdfast_cluster.testing.identity_provider import Key, Provider
from holdfast_cluster.testing.importing import run_import
from holdfast_cluster.testing.token_clients import ConfluentClient, KafkaPythonClient, PikaClient, amqp, expiry
from holdfast_cluster.waiting import wait_until

pytestmark = [pytest.mark.slow(seconds=15), pytest.mark.xdist_group("oauth")]
SASL = 10
LIFETIME = 12


@pytest.fixture(scope="module")
def provider(certificates):
    with Provider(certificates) as provider:
        provider.keys = [Key("PS256"), Key("ES256"), Key()]
        yield provider


@pytest.fixture(scope="module")
def cluster(provider, certificates):
    """The group "team" may use the names that start with "team". The group "admins" may alter the cluster."""
    options = (
        *provider.options,
        f"--oauth-ca-file={certificates}/ca.crt",
        "--oauth-keys-refresh-ms=2000",
        "--authorization=true",
        "--super-users=User:ANONYMOUS;User:root",
        f"--sasl-port-offset={SASL}",
    )
    cluster = start_cluster("test-oauth", serve_options=options)
    try:
        for kind in ("--topic", "--group"):
            allow(cluster, "--user-group", "team", kind, "team", "--prefix", "--operation", "all")
        allow(cluster, "--user-group", "admins", "--cluster", "--operation", "alter")
        yield cluster
    finally:
        delete_checked(cluster)


def total(cluster, series):
    pages = [node.get("/metrics", Authorization="Bearer " + admin_token(cluster))[1] for node in cluster.running()]
    return sum(int(line.split()[1]) for page in pages for line in page.decode().splitlines() if line.startswith(series))


def test_the_longest_account_name_of_kubernetes_works(cluster, provider):
    token = provider.token(f"system:serviceaccount:{'n' * 63}:{'a' * 253}")
    node = follower(cluster)
    with amqp(node, token) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("team-long", durable=True)
        channel.exchange_declare("team-long-name", durable=True)
        channel.queue_bind("team-long", "team-long-name", "key")
        channel.basic_publish("team-long-name", "key", b"stored", mandatory=True)
        assert channel.basic_get("team-long", auto_ack=True)[2] == b"stored"
    assert status(node, token) == 200


def status(node, token):
    return node.get("/api/v1/topics", Authorization="Bearer " + token)[0]


def logs(cluster):
    return "".join(node.log.read_text() for node in cluster.nodes)


@pytest.mark.essential
def test_the_admin_api_applies_the_acls_of_a_token(cluster, provider):
    node = follower(cluster)
    assert "Group:team" in tool(cluster, "acl", "list")
    for key in provider.keys:
        assert Api(node, provider.token(key=key))("/access")["user"] == "oauth:ann"
    many = ["team", *(f"{number:036}" for number in range(200))]
    ann, root = Api(node, provider.token(groups=many)), Api(node, provider.token("root", groups=[]))
    ann("/topic/create", name="team-api", partitions=1)
    ann("/message/send", topic="team-api", value="text")
    assert "User:oauth:ann lacks" in ann("/topic/create", 403, name="other", partitions=1)["error"]
    root("/topic/delete", 403, name="team-api")
    root("/vhost/set", 403, name="new")
    ann("/login", 400)
    Api(node, provider.token("bob", groups=["admins"]))("/vhost/set", name="new")
    wait_until(lambda: "user=oauth:bob " in logs(cluster), 30, "the audit line")
    for changes in ({"aud": "other"}, {"iss": "other"}, {"seconds": -1}, {"header": {"alg": "none"}}, {"key": Key()}):
        assert Api(node, provider.token(**changes))("/topics", 401)["error"] == "the OAuth token was refused"
    assert "its audience is 'other'" in logs(cluster)

    token = provider.token("eve")
    with amqp(node, token) as connection, pytest.raises(pika.exceptions.ConnectionClosedByBroker, match="locked out"):
        assert status(node, token) == 200
        allow(cluster, "--user", "oauth:eve", "--deny", "--cluster", "--operation", "all")
        assert status(node, token) == 401
        connection.sleep(60)


@pytest.mark.essential
def test_the_management_api_takes_its_tags_from_the_acls(cluster, provider):
    port = follower(cluster).management_port
    ann = Management(port, "root", provider.token())
    assert ann("GET whoami")["name"] == "oauth:ann" and ann("GET whoami")["tags"] == ["management"]
    ann("PUT queues/%2F/team-managed", {"durable": True})
    assert ann("POST exchanges/%2F/amq.default/publish", message("team-managed"))["routed"]
    ann("PUT queues/%2F/other", {"durable": True}, status=401)
    ann("GET users", status=401)
    assert Management(port, "", provider.token(groups=[]))("GET vhosts") == []
    bearer = {"Authorization": "Bearer " + provider.token("bob", groups=["admins"])}
    Management(port)("GET users", **bearer)
    Management(port)("PUT users/oauth:ann", {"password": "secret", "tags": "administrator"}, status=400, **bearer)
    Management(port, "ann", provider.token(aud="other"))("GET whoami", status=401)


def test_the_command_line_renews_its_token(cluster, provider, tmp_path):
    file = tmp_path / "token"

    def renew(seconds):
        (tmp_path / "new").write_text(provider.token(seconds=seconds) + "\n")
        (tmp_path / "new").replace(file)
        return expiry(provider.issued[-1])

    renew(600)
    login = ("--admin", cluster.admin, "--oauth-token-file", file)
    for words in (("topic", "create", "team-cli"), ("queue", "declare", "team-cli-jobs")):
        assert run(*words, *login)[0] == 0
    assert "lacks the permission" in run("topic", "create", "other", *login)[2]
    ended = total(cluster, "holdfast_oauth_ended_connections_total")
    end = renew(LIFETIME)
    commands = [("produce", "team-cli"), ("publish", "--queue", "team-cli-jobs")]
    writers = [subprocess.Popen([cluster.binary, *words, *login], stdin=subprocess.PIPE) for words in commands]
    count = 0

    def write():
        nonlocal count
        count += 1
        for writer in writers:
            assert writer.stdin
            writer.stdin.write(b"line\n")
            writer.stdin.flush()
        if end - time.time() < LIFETIME / 2 and expiry(provider.issued[-1]) == end:
            renew(600)
        return time.time() > end + 1

    wait_until(write, 60, "the end of the first token")
    for writer in writers:
        writer.communicate(timeout=60)
    assert [writer.returncode for writer in writers] == [0, 0]
    assert total(cluster, "holdfast_oauth_ended_connections_total") == ended
    assert run("consume", "team-cli", *login)[1] == "line\n" * count


def test_an_import_reads_its_source_with_a_token(cluster, provider, new_cluster, tmp_path):
    file = tmp_path / "token"
    file.write_text(provider.token(seconds=600))
    Api(cluster.leader(), provider.token())("/topic/create", name="team-moved", partitions=1)
    source, destination = SimpleNamespace(bootstrap=addresses(cluster, SASL)), new_cluster(nodes=1)
    flags = ("--topics", "team-moved", "--exclude-groups", ".*", "--from-oauth-token-file", file, "--finish")
    assert "--from-login" in run_import(source, destination, *flags, "--from-login", "ann", code=2).text
    run_import(source, destination, *flags)
    assert "team-moved" in command(destination, "topic", "list")


def test_a_flood_of_forged_tokens_does_not_reach_the_provider(cluster, provider):
    node, stranger = cluster.leader(), Key("ES256")
    forged = provider.token(key=stranger, header={"jku": provider.issuer + "/evil"})
    before, requests = total(cluster, 'holdfast_oauth_tokens_total{result="refused"}'), len(provider.requests)

    def attack():
        assert status(node, forged) == 401

    with load(*[attack] * 40) as progress:
        progress()
        with amqp(node, provider.token()) as connection:
            connection.channel().queue_declare("team-flood")
    refused = total(cluster, 'holdfast_oauth_tokens_total{result="refused"}') - before
    assert len(provider.requests) - requests < refused / 2 and "/realm/evil" not in provider.requests


def test_an_outage_of_the_provider_outlasts_a_restart(cluster, provider):
    node, admin = follower(cluster), Api(cluster.leader(), admin_token(cluster))

    def codes():
        return {alarm["code"] for alarm in admin("/overview")["alarms"]}

    provider.is_down = True
    try:
        node.kill()
        node.start()
        cluster.wait_ready()
        wait_until(lambda: status(node, provider.token()) == 200, 60, "a login with the saved keys")
        assert status(node, provider.token(key=Key())) == 503
        wait_until(lambda: "oauth-keys-stale" in codes(), 60, "the alarm")
        node.kill()
        (node.data / "oauth-keys").write_bytes(b"damaged")
        node.start()
        wait_until(lambda: "oauth-keys-missing" in codes(), 60, "the alarm")
        assert status(node, provider.token()) == 503
    finally:
        provider.is_down = False
    wait_until(lambda: not any(code.startswith("oauth") for code in codes()), 60, "the end of the alarms")


def test_keys_come_from_a_file_but_not_from_an_untrusted_server(provider, tmp_path):
    file = tmp_path / "keys.json"
    file.write_text(str(provider.documents()["/realm/keys"]).replace("'", '"'))
    cluster = start_cluster("test-oauth-file", nodes=1, serve_options=provider.options)
    try:
        node = cluster.leader()
        assert status(node, provider.token()) == 503 and "is not trusted" in logs(cluster)
        cluster.serve_options += [f"--oauth-keys={file}"]
        node.stop()
        node.start()
        cluster.wait_ready()
        assert status(node, provider.token()) == 200
        # Without authorization, a token must not make an administrator.
        Api(node, provider.token())("/vhost/set", 403, name="new")
    finally:
        delete_checked(cluster)


@pytest.mark.slow(seconds=60)
def test_clients_outlive_their_tokens_a_rotation_and_a_failover(cluster, provider):
    def fetch():
        return provider.token(seconds=LIFETIME)

    def outlive_the_tokens():
        end = time.time() + LIFETIME
        while time.time() < end:
            progress()

    for name in ("team-confluent", "team-python"):
        command(cluster, "topic", "create", name, "--partitions", "1")
    wait_applied(cluster)
    ended, bootstrap = total(cluster, "holdfast_oauth_ended_connections_total"), addresses(cluster, SASL)
    confluent = ConfluentClient("team-confluent", fetch, bootstrap)
    clients = [
        confluent,
        KafkaPythonClient("team-python", fetch, bootstrap.split(",")),
        PikaClient("team-pika", fetch, follower(cluster)),
    ]
    try:
        with load(*(client.step for client in clients)) as progress:
            outlive_the_tokens()
            provider.keys = [*provider.keys, Key()]
            outlive_the_tokens()
            del provider.keys[-2]
            assert total(cluster, "holdfast_oauth_ended_connections_total") == ended and not confluent.problems
            leader = cluster.leader()
            leader.kill()
            outlive_the_tokens()
            leader.start()
            sent = [set(client.sent) for client in clients]
            wait_until(lambda: all(own <= set(one.received) for own, one in zip(sent, clients)), 90, "all messages")
    finally:
        for client in clients:
            client.close()
    cluster.wait_ready()
    signatures = "\n".join(token[-40:] for token in provider.issued)
    search = ["grep", "-rlFf-", *(path for node in cluster.nodes for path in (node.data, node.log))]
    assert not subprocess.run(search, input=signatures, capture_output=True, text=True).stdout
