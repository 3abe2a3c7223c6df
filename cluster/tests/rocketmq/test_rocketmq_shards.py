"""Several masters: two shards behind the same name servers. A shard has one node unless the test needs three."""

import hashlib
import http.client
import json
import os
import signal
import ssl
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

import pytest
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from holdfast_cluster import remoting
from holdfast_cluster.browser import chromium
from holdfast_cluster.certificates import make_certificates
from holdfast_cluster.history import QUIET
from holdfast_cluster.keys import admin_token, key_file
from holdfast_cluster.link_cuts import allow_cuts, directions, set_cuts
from holdfast_cluster.nodes import Node
from holdfast_cluster.paths import REPOSITORY, require_binary
from holdfast_cluster.remoting import NO_TOPIC, NOT_AVAILABLE, NOT_FOUND, POLLING_TIMEOUT, SYSTEM_ERROR
from holdfast_cluster.shards import (
    broker_names,
    connect,
    masters,
    spread_topic,
    states,
    update_topic,
    wait_joined,
    wait_names,
)
from holdfast_cluster.testing.api_client import Api
from holdfast_cluster.testing.clusters import first_nodes, metric, wait_applied
from holdfast_cluster.testing.commands import holdfast
from holdfast_cluster.testing.grpc_clients import GRPCClients, collect, message
from holdfast_cluster.testing.port_blocks import next_offset
from holdfast_cluster.testing.rocketmq_clients import NEW, SECONDS, bodies, numbered, package_folder, stored
from holdfast_cluster.testing.web_ui_tab import Tab
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import Closed

pytestmark = pytest.mark.slow
TOPIC, BOTH = "events", ("holdfast-0", "holdfast-1")
# Value of initMode in a POP request: a new group begins at the end.
FROM_END = 1


@pytest.fixture
def pair(new_shards):
    return new_shards(1, 1)


@pytest.fixture
def uneven_pair(new_shards):
    """Shard 0 has one node. Shard 1 has three, whose links can be cut."""
    return new_shards(1, 3, prepare=lambda _, cluster: allow_cuts(cluster))


@pytest.fixture
def grpc_clients():
    with closing(GRPCClients()) as made:
        yield made


def configure(cluster, topic, setting, code=0):
    return holdfast(cluster, "topic", "configure", topic, setting, "--bootstrap", cluster.bootstrap, code=code)


def brokers(node, topic):
    with connect(node.rocketmq) as link:
        return link.brokers(topic)


def alarms(node):
    return {alarm["code"] for alarm in json.loads(node.get("/api/v1/overview")[1])["alarms"]}


def assignment(node, topic, group):
    """The queues that a POP consumer gets, as (broker name, number)."""
    body = json.dumps({"topic": topic, "consumerGroup": group, "clientId": "member"}).encode()
    with connect(node.rocketmq) as link:
        found = link.call(remoting.QUERY_ASSIGNMENT, body=body).json()["messageQueueAssignments"]
    return sorted((one["messageQueue"]["brokerName"], one["messageQueue"]["queueId"]) for one in found)


def wait_popped(node, group, texts, **options):
    """Pops and acknowledges at the brokers of its assignment, as Java does, until it has had all `texts`."""
    missing, addresses = set(texts), brokers(node, TOPIC)

    def has_all():
        for name, _ in assignment(node, TOPIC, group):
            with connect(addresses[name]) as link:
                popped = link.pop(TOPIC, group, wait_ms=100, **options)
                for one in [] if popped.code == POLLING_TIMEOUT else popped.ok().messages():
                    assert one.properties["POP_CK"].split(" ")[5] == name
                    link.ack(one, group).ok()
                    missing.discard(one.body.decode())
        return not missing

    wait_until(has_all, SECONDS, "the POP group to get all messages")


def wait_received(consumer, texts):
    missing = set(texts)

    def has_all():
        for one in consumer.receive(32, 600):
            consumer.ack(one)
            missing.discard(one.body.decode())
        return not missing

    wait_until(has_all, SECONDS, "the gRPC group to get all messages")


@pytest.mark.slow(seconds=25)
def test_no_send_fails_while_a_shard_is_dead_and_each_group_gets_all_afterwards(uneven_pair, rocketmq, grpc_clients):
    """The producer has its default settings. Each attempt at the dead shard takes it 3 s."""
    node, victim = uneven_pair[0].nodes[0], uneven_pair[1]
    spread_topic(uneven_pair, TOPIC, 2)
    producer = rocketmq.producer(NEW, node)
    before, during, after = numbered(20, "before"), numbered(8, "during"), numbered(8, "after")
    producer.send(TOPIC, *before)
    assert all(stored(victim.wait_ready(SECONDS), TOPIC, partition) for partition in range(2))
    victim.kill_all()
    producer.send(TOPIC, *during)
    wait_names([node], TOPIC, "holdfast-0")
    victim.format_and_start()
    wait_joined(uneven_pair)
    wait_names([node], TOPIC, *BOTH)
    producer.send(TOPIC, *after)

    texts = before + during + after
    pulling = rocketmq.consumer(NEW, node, "pulling", TOPIC)
    wait_popped(node, "popping", texts)
    wait_received(grpc_clients.simple([node], "receiving", TOPIC), texts)
    pulling.wait_for(*texts)


def test_update_topic_makes_a_topic_in_one_shard_or_in_all(pair):
    """These are the requests of `mqadmin updateTopic` with -b and with -c."""
    nodes = first_nodes(pair)
    addresses = {name: node.rocketmq_broker for name, node in zip(BOTH, nodes)}
    assert [masters(node) for node in nodes] == [addresses] * 2
    update_topic(addresses["holdfast-1"], "single", 2).ok()
    wait_names(nodes, "single", "holdfast-1")
    spread_topic(pair, TOPIC, 2)
    update_topic(addresses["holdfast-1"], TOPIC, 3).ok()
    for node in nodes:
        with connect(node.rocketmq) as link:
            wait_until(
                lambda: [one["writeQueueNums"] for one in link.route(TOPIC).json()["queueDatas"]] == [2, 3],
                SECONDS,
                "the added queue",
            )
            assert link.brokers(TOPIC) == addresses
        assert Api(node)("/topic", name=TOPIC)["shards"] == [0, 1]


def test_a_change_of_a_topic_refuses_the_addresses_of_two_shards(pair):
    spread_topic(pair, TOPIC, 1)
    both = ",".join(cluster.bootstrap for cluster in pair)
    for words in (
        ("create", "new"),
        ("configure", TOPIC, "retention.ms=1d"),
        ("add-partitions", TOPIC, "--total", 2),
        ("delete", TOPIC, "--yes"),
    ):
        assert "different clusters" in holdfast(pair[0], "topic", *words, "--bootstrap", both, code=1)
    for node in first_nodes(pair):
        assert (broker_names(node, "new"), broker_names(node, TOPIC)) == ([], list(BOTH))


@pytest.mark.slow(seconds=12)
def test_a_spread_topic_has_one_name_for_a_shard_so_a_retry_leaves_a_shard_that_hangs(uneven_pair, rocketmq):
    node, victim = uneven_pair[0].nodes[0], uneven_pair[1]
    update_topic(victim.wait_ready(SECONDS).rocketmq_broker, TOPIC, 1).ok()
    configure(victim, TOPIC, "holdfast.second.broker.name=true")
    wait_applied(victim)
    wait_names(victim.nodes, TOPIC, "holdfast-1", "holdfast-1-w")
    spread_topic(uneven_pair, TOPIC, 1)
    producer = rocketmq.producer(NEW, node)
    producer.send(TOPIC, "first", "second")
    for one in victim.nodes:
        one.signal(signal.SIGSTOP)
    producer.send(TOPIC, "third", "fourth")
    assert bodies(stored(node, TOPIC))[-2:] == [b"third", b"fourth"]


@pytest.mark.parametrize("setting", ["holdfast.dedup.window.ms=60000", "holdfast.message.type=fifo"])
def test_deduplication_and_fifo_need_a_topic_in_one_shard(pair, setting):
    nodes, name = first_nodes(pair), setting.partition("=")[0]
    spread_topic(pair, TOPIC, 1)
    for number, cluster in enumerate(pair):
        refusal = configure(cluster, TOPIC, setting, code=1)
        assert name in refusal and f"shard {1 - number} has topic" in refusal
    assert update_topic(nodes[1].rocketmq_broker, TOPIC, 1, attributes="+message.type=FIFO").code == SYSTEM_ERROR

    holdfast(pair[0], "topic", "create", "single", "--config", setting, "--bootstrap", pair[0].bootstrap)
    wait_names(nodes, "single", "holdfast-0")
    refused = update_topic(nodes[1].rocketmq_broker, "single", 1)
    assert refused.code == SYSTEM_ERROR and name in refused.remark and "holdfast.spread" not in refused.remark
    assert name in holdfast(pair[1], "topic", "create", "single", "--bootstrap", pair[1].bootstrap, code=1)
    assert [broker_names(node, "single") for node in nodes] == [["holdfast-0"]] * 2


def test_groups_begin_at_the_log_start_in_a_shard_that_got_the_topic_later(pair, grpc_clients):
    """A partition that has lost records stands for a large one: in both, a new group otherwise begins at the end."""
    first, second = first_nodes(pair)
    update_topic(first.rocketmq_broker, TOPIC, 1).ok()
    wait_names([second], TOPIC, "holdfast-0")
    admin = AdminClient({"bootstrap.servers": second.bootstrap, **QUIET})
    with connect(second.rocketmq_broker) as link:
        for topic in (TOPIC, "single"):
            update_topic(second.rocketmq_broker, topic, 1).ok()
            for body in (b"deleted", b"waiting"):
                link.send(topic, body).ok()
            for future in admin.delete_records([TopicPartition(topic, 0, 1)]).values():
                future.result(SECONDS)
        assert link.offset("pulling", "single").code == NOT_FOUND
        assert link.pop("single", "popping", wait_ms=0, initMode=FROM_END).code == POLLING_TIMEOUT
        assert link.offset("pulling", TOPIC).ok().number("offset") == 1
        assert bodies(link.pop(TOPIC, "popping", initMode=FROM_END).messages()) == [b"waiting"]
    calls = grpc_clients.calls(second)
    assert bodies(collect(lambda: calls.receive("receiving", TOPIC), 1)) == [b"waiting"]


def test_pop_and_grpc_clients_get_a_queue_in_each_shard(pair, grpc_clients):
    nodes = first_nodes(pair)
    spread_topic(pair, TOPIC, 2)
    for node in nodes:
        assert assignment(node, TOPIC, "popping") == [(name, -1) for name in BOTH]
        own = {"scheme": 1, "addresses": [{"host": node.host, "port": node.rocketmq_port}]}
        assigned = grpc_clients.calls(node).call(
            "QueryAssignment", topic={"name": TOPIC}, group={"name": "receiving"}, endpoints=own
        )
        queues = [one.message_queue for one in assigned.assignments]
        assert [(one.broker.name, [address.port for address in one.broker.endpoints.addresses]) for one in queues] == [
            (name, [one.broker_port]) for name, one in zip(BOTH, nodes)
        ]
    producer, texts = grpc_clients.producer(nodes[:1], TOPIC), numbered(8)
    for text in texts:
        producer.send(message(TOPIC, text.encode()))
    assert all(stored(node, TOPIC, 0) or stored(node, TOPIC, 1) for node in nodes)
    wait_received(grpc_clients.simple(nodes[1:], "receiving", TOPIC), texts)


def test_only_shard_0_creates_a_topic_on_a_send_and_only_after_a_status_from_each_shard(pair):
    first, second = first_nodes(pair)
    update_topic(second.rocketmq_broker, TOPIC, 1).ok()
    for node in (second, first):
        node.kill()
    first.start()
    pair[0].wait_ready()
    with connect(first.rocketmq) as link:
        for refused in (link.send(TOPIC, b"too early"), link.route(TOPIC)):
            assert refused.code == NOT_AVAILABLE and "shard 1 is not responding" in refused.remark
        second.start()
        wait_joined(pair)
        assert link.send(TOPIC, b"at the wrong shard").code == NO_TOPIC
        with connect(second.rocketmq) as other:
            assert other.send("new", b"at the wrong shard").code == NO_TOPIC
        link.send("new", b"creates it").ok()
    wait_names([first, second], TOPIC, "holdfast-1")
    wait_names([first, second], "new", "holdfast-0")


def test_no_command_spreads_the_fifo_topic_of_a_shard_that_is_down(pair):
    """Shard 0 restarts, so it has no status that lists the topic."""
    first, second = first_nodes(pair)
    update_topic(second.rocketmq_broker, TOPIC, 1, attributes="+message.type=FIFO").ok()
    for node in (second, first):
        node.kill()
    first.start()
    pair[0].wait_ready()
    assert update_topic(first.rocketmq_broker, TOPIC, 1).code == NOT_AVAILABLE
    refusal = holdfast(pair[0], "topic", "create", TOPIC, "--bootstrap", pair[0].bootstrap, code=1)
    assert "shard 1 is not responding" in refusal
    second.start()
    wait_joined(pair)
    wait_names([first, second], TOPIC, "holdfast-1")


def test_kafka_clients_of_two_shards_create_each_topic_in_only_one(uneven_pair):
    names = [f"topic-{number}" for number in range(30)]

    def create(cluster):
        producer = Producer({"bootstrap.servers": cluster.bootstrap, **QUIET})
        created = set()
        for name in names:
            start.wait(SECONDS)
            if producer.list_topics(name, SECONDS).topics[name].partitions:
                created.add(name)
        return created

    start = threading.Barrier(2)
    with ThreadPoolExecutor(2) as pool:
        first, second = pool.map(create, uneven_pair)
    assert first | second and not first & second


def test_a_kafka_client_does_not_spread_a_topic_by_asking_for_it(pair):
    first, second = first_nodes(pair)
    update_topic(first.rocketmq_broker, TOPIC, 1).ok()
    wait_names([second], TOPIC, "holdfast-0")
    producer = Producer({"bootstrap.servers": second.bootstrap, **QUIET})
    assert producer.list_topics("own", SECONDS).topics["own"].partitions
    assert not producer.list_topics(TOPIC, SECONDS).topics[TOPIC].partitions
    assert broker_names(second, TOPIC) == ["holdfast-0"]


def test_all_name_servers_agree_on_the_name_of_an_amqp_queue(pair, rocketmq):
    first, second = first_nodes(pair)
    update_topic(first.rocketmq_broker, TOPIC, 1).ok()
    holdfast(pair[1], "queue", "declare", "jobs", "--admin", second.admin)
    wait_names([first, second], "jobs", "holdfast-1")
    wait_names([first, second], TOPIC, "holdfast-0")
    with pytest.raises(AssertionError, match="shard 0 uses the name"):
        holdfast(pair[1], "queue", "declare", TOPIC, "--admin", second.admin)
    assert rocketmq.producer(NEW, first).send("jobs", "first", "second") == [0, 1]
    with connect(second.rocketmq_broker) as link:
        assert link.end_offset("jobs") == 2


def test_offsets_and_send_backs_for_another_shard_end_the_connection(pair):
    node = pair[0].nodes[0]
    spread_topic(pair, TOPIC, 1)
    commit = {"consumerGroup": "readers", "topic": TOPIC, "queueId": 0, "commitOffset": 1}
    with connect(node.rocketmq) as link:
        link.send(TOPIC, b"unread").ok()
        [unread] = link.pull(TOPIC, bname="holdfast-0").ok().messages()
    for request in (
        lambda link: link.call(remoting.UPDATE_OFFSET, {**commit, "bname": "holdfast-1"}),
        lambda link: link.pull(TOPIC, sysFlag=5, commitOffset=1, bname="holdfast-1"),
        lambda link: link.send_back(unread, "readers", level=-1, bname="holdfast-1"),
    ):
        with connect(node.rocketmq_broker) as link, pytest.raises(Closed):
            request(link)
    # This request names no broker, and another shard's broker may have the port of this name server.
    with connect(node.rocketmq) as link, pytest.raises(Closed):
        link.commit("readers", TOPIC, 0, 1)
    with connect(node.rocketmq_broker) as link:
        assert link.offset("readers", TOPIC).number("offset") == 0


def test_a_missing_listener_is_an_alarm(new_shards):
    def add_listener(number, cluster):
        if number == 0:
            cluster.serve_options += [f"--listeners=rocketmq:outside=127.0.0.1:{cluster.nodes[0].rocketmq_port + 1}"]

    first, _ = first_nodes(new_shards(1, 1, prepare=add_listener))
    wait_until(lambda: b"it has no listener rocketmq:outside" in first.get("/api/v1/overview")[1], SECONDS, "the alarm")


def test_waiting_requests_of_strangers_do_not_keep_a_shard_from_its_status(pair):
    node = pair[1].nodes[0]
    update_topic(node.rocketmq_broker, TOPIC, 1).ok()
    token = holdfast(pair[1], "token", "--scope", "shard", "--key-file", key_file(pair[1])).strip()

    def is_served_while_others_are_refused():
        # The status lies between the magic number and the index. The list of topics follows.
        status = node.get("/shard/status")[1][4:].partition(TOPIC.encode())[0][:-17]
        seen = int.from_bytes(hashlib.sha256(status).digest()[:8], "big")
        with ExitStack() as stack:
            for _ in range(64):
                link = stack.enter_context(closing(http.client.HTTPConnection(node.host, node.admin_port)))
                link.request("GET", f"/shard/status?seen={seen}")
            answers = [node.get("/shard/status", Authorization=value) for value in ("", f"Bearer {token}", "")]
        return [answer and answer[0] for answer in answers] == [503, 200, 503]

    wait_until(is_served_while_others_are_refused, SECONDS, "a status for the shard's token")


@pytest.mark.slow(seconds=10)
def test_routes_follow_the_new_leader_of_a_shard_whose_old_one_is_cut_off(uneven_pair):
    """The old leader is node 1, which is the first address that shard 0 has of this shard."""
    node, shard = uneven_pair[0].nodes[0], uneven_pair[1]
    old = shard.nodes[0]
    spread_topic(uneven_pair, TOPIC, 1)

    def seen():
        return wait_until(node.status, SECONDS, "a status")["shards"][1]

    def term_of_old_leader():
        if shard.wait_ready(SECONDS) is not old:
            shard.change("transfer", "--to", old.number)
        return (one := seen())["leader"] == old.number and one["term"]

    term = wait_until(term_of_old_leader, SECONDS, "the old leader")
    set_cuts(shard, directions(old, shard.nodes))
    wait_until(lambda: seen()["leader"] not in (None, old.number), SECONDS, "the new leader")
    others = [one.rocketmq_broker for one in shard.nodes[1:]]
    routed = wait_until(
        lambda: (one := brokers(node, TOPIC).get("holdfast-1")) in others and one,
        SECONDS,
        "a route without the old leader",
    )
    wait_until(lambda: metric(old, "holdfast_client_ports_closed"), SECONDS, "the old leader to close its ports")
    with connect(routed) as link:
        wait_until(lambda: link.send(TOPIC, b"stored").code == remoting.SUCCESS, SECONDS, "a stored send")
    wait_until(lambda: (one := seen())["term"] > term and one["state"] == "up", SECONDS, "the new term")


def test_retries_dead_letters_delays_and_transactions_stay_in_shard_1(pair, rocketmq):
    """The clients know only the name server of shard 0."""
    first, second = first_nodes(pair)
    update_topic(second.rocketmq_broker, TOPIC, 1).ok()
    wait_names([first], TOPIC, "holdfast-1")
    # The first failed message would create this topic, too. But the consumer would find it only with its next route.
    for node in (first, second):
        update_topic(node.rocketmq_broker, "%RETRY%workers", 1).ok()
    wait_names([first], "%RETRY%workers", *BOTH)
    consumer = rocketmq.consumer(NEW, first, "workers", TOPIC, failures={"fails once": 1})
    producer = rocketmq.producer(NEW, first)
    transactional = rocketmq.producer(NEW, first, "bankers", checks={"checked": ["COMMIT"]})
    for body, outcome in (("rolled back", "ROLLBACK"), ("committed", "COMMIT"), ("checked", "UNKNOWN")):
        transactional.call("send_in_transaction", TOPIC, body, outcome)
    producer.send(TOPIC, "delayed", level=1)
    producer.send(TOPIC, "fails once")
    texts = ["checked", "committed", "delayed", "fails once"]
    seen = {one.body: one for one in consumer.wait_for(*texts)}
    assert sorted(seen) == texts and seen["delayed"].seen_ms - seen["delayed"].born_ms >= 1000
    wait_until(lambda: any(one.retries for one in consumer.events), SECONDS, "the failed message to return")
    assert b"fails once" in bodies(stored(second, "%RETRY%workers"))

    with connect(second.rocketmq_broker) as link:
        dead = link.read(TOPIC, 1)[0]
        link.send_back(dead, "workers", level=-1).ok()
    wait_until(lambda: "holdfast-1" in broker_names(first, "%DLQ%workers"), SECONDS, "the route of the dead letters")
    assert bodies(stored(second, "%DLQ%workers")) == [dead.body]


@pytest.mark.slow(seconds=12)
def test_status_web_ui_metrics_and_an_alarm_show_an_unreachable_shard(pair):
    first, second = first_nodes(pair)

    def rows():
        lines = subprocess.run(
            [require_binary(), "status", "--admin", first.admin], capture_output=True, text=True, timeout=SECONDS
        ).stdout.splitlines()
        table = lines[next(place for place, line in enumerate(lines) if line.startswith("SHARD")) + 1 :]
        return [line.replace("(this)", "").split()[:3] for line in table[:2]]

    up = 'holdfast_shard_up{shard="1"}'
    assert rows() == [["0", "up", "1"], ["1", "up", "1"]]
    assert metric(first, up) == 1 and "shard-unreachable" not in alarms(first)
    second.kill()
    with chromium() as browser:
        tab = Tab(browser)
        tab.open(first)
        wait_until(lambda: "shard-unreachable" in alarms(first), SECONDS, "the alarm")
        tab.sees("main", "Shards", "Shard 1 is down")
        tab.sees("tr", "Shard 1", "Unreachable")
    assert not tab.problems
    assert rows() == [["0", "up", "1"], ["1", "unreachable", "-"]]
    wait_until(lambda: metric(first, up) == 0, SECONDS, "the metric")
    Api(first).until(lambda overview: overview["shards"][1]["state"] == "unreachable", "/overview")
    assert list(masters(first)) == list(BOTH), "`mqadmin updateTopic -c` must fail, and not leave out a shard"
    second.start()
    wait_until(lambda: "shard-unreachable" not in alarms(first), SECONDS, "the alarm to end")


def https_node(authority):
    """Type of a node whose admin port has TLS."""

    class HTTPSNode(Node):
        def get(self, path, seconds=30, token=None):
            link = http.client.HTTPSConnection(
                self.host, self.admin_port, timeout=seconds, context=ssl.create_default_context(cafile=authority)
            )
            try:
                link.request("GET", path, headers={"Authorization": f"Bearer {token or admin_token(self.cluster)}"})
                response = link.getresponse()
                return response.status, response.read()
            except (OSError, http.client.HTTPException):
                return None
            finally:
                link.close()

    return HTTPSNode


@pytest.mark.slow(seconds=8)
def test_shards_with_their_own_keys_call_each_other_with_tokens_over_tls(new_shards, scratch):
    make_certificates(scratch)
    keys, tokens, token_file = [scratch / f"key-{number}" for number in range(2)], [], scratch / "tokens"
    for key in keys:
        key.touch(0o600)
        key.write_text(os.urandom(16).hex())
        tokens.append(
            subprocess.check_output(
                [require_binary(), "token", "--scope", "shard", "--key-file", key], text=True
            ).strip()
        )
    token_file.touch(0o600)
    token_file.write_text(f"0={tokens[0]}\n1={tokens[1]}\n")

    def secure(number, cluster):
        key_file(cluster).write_bytes(keys[number].read_bytes())
        cluster.serve_options += [
            "--admin-tls=true",
            "--admin-open-reads=false",
            f"--tls-certificate={scratch / 'server.crt'}",
            f"--tls-key={scratch / 'server.key'}",
            f"--shards-ca-file={scratch / 'ca.crt'}",
            f"--shards-token-file={token_file}",
        ]

    shards = new_shards(1, 1, prepare=secure, scheme="https://", node_type=https_node(scratch / "ca.crt"))
    first, second = first_nodes(shards)
    spread_topic(shards, TOPIC, 1)
    assert second.get("/api/v1/topics", token=tokens[1])[0] == 403
    assert second.get("/shard/status", token=tokens[0])[0] in (401, 403)

    token_file.write_text(f"1={tokens[0]}\n")
    first.kill()
    first.start()
    shards[0].wait_ready()
    wait_until(lambda: "shard-misconfigured" in alarms(first), SECONDS, "the alarm")
    assert states(first)[1] != "up"


@pytest.mark.long
@pytest.mark.slow(seconds=60)
def test_the_fault_run_for_shards_passes():
    package_folder(NEW)
    done = subprocess.run(
        [REPOSITORY / "cluster/dev/measure", "shards", "2", "--brief", "--port-offset", str(next_offset())],
        capture_output=True,
        text=True,
        timeout=400,
    )
    assert done.returncode == 0 and " 0 failed, 0 missing" in done.stdout, done.stdout + done.stderr
