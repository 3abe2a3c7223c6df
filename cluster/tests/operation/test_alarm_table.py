"""A table of problems. The web UI, the command line and an alert rule name each, even just after a failover.

A row is a function that causes a problem, yields words that its alarm must contain, and then removes the cause. All
rows run at the same time on one cluster, beside a healthy application that must raise nothing.
"""

import itertools
import json
import os
import re
import signal
import subprocess
import tempfile
import threading
import time
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import pika
import pytest
from confluent_kafka import Producer

from holdfast_cluster import remoting
from holdfast_cluster.browser import chromium
from holdfast_cluster.keys import admin_token
from holdfast_cluster.nodes import Node
from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.share_wire import REJECT, ShareMember
from holdfast_cluster.testing.amqp_client import Client
from holdfast_cluster.testing.api_client import Api
from holdfast_cluster.testing.clusters import QUICK_PARKING, kafka_ports, leader_and_followers
from holdfast_cluster.testing.commands import holdfast, run
from holdfast_cluster.testing.web_ui_tab import Tab
from holdfast_cluster.testing.wrong_state import FREQUENT_SNAPSHOTS, make_state_differ
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import Connection, WireError, batch, commit, produce_to_leader

OPTIONS = (
    *QUICK_PARKING,
    "--amqp-hung-consumer-ms=5000",
    "--backup-max-age-hours=1",
    "--dedup-bytes=65536",
    *FREQUENT_SNAPSHOTS,
    "--retention-check-ms=200",
    "--transaction-alarm-ms=1000",
    "--loss-alarm-ms=3600000",
)
RULES = REPOSITORY / "docker" / "monitoring" / "holdfast-alerts.yml"
SECONDS = 120
ROWS = {}


def row(code):
    return lambda function: ROWS.setdefault(code, function)


class Scene(ExitStack):
    """The cluster and its clients. The `successor` serves them, and leads later. The `spare` node may be killed."""

    def __init__(self, cluster, folder):
        super().__init__()
        self.cluster, self.folder = cluster, folder
        self.leader, self.successor, self.spare = leader_and_followers(cluster)
        self.api = Api(self.successor, admin_token(cluster))

    def amqp(self):
        return self.enter_context(Client(self.successor.amqp_port, heartbeat=0))

    def rocketmq(self):
        return self.enter_context(remoting.Connection(self.successor.rocketmq_port))

    def topic(self, name, settings=None):
        self.api("/topic/create", name=name, partitions=1, settings=settings or {})

    def produce(self, topic, count=1, value=b"x", **options):
        """Returns the offset of the first record."""
        return produce_to_leader(kafka_ports(self.cluster), topic, 0, batch([value] * count, **options))[1]

    def commit(self, group, topic, offset):
        def attempt():
            # A commit fails during the failover.
            with suppress(WireError, OSError), Connection((self.cluster.leader() or self.leader).kafka_port) as kafka:
                commit(kafka, group, topic, 1, offset)
                return True
            return False

        wait_until(attempt, SECONDS, f"a commit of {group}")

    def command(self, *words, code=0):
        return holdfast(self.cluster, *words, "--admin", self.successor.admin, code=code)

    def alarms(self):
        overview = self.api("/overview")
        return overview["alarms"] + overview["notices"]


@contextmanager
def repeating(step):
    """Calls `step` with 1, 2, 3, … four times a second, in the background."""
    done, failures = threading.Event(), []

    def repeat():
        try:
            for number in itertools.count(1):
                step(number)
                if done.wait(0.25):
                    return
        except Exception as error:  # The test reports it.
            failures.append(error)

    thread = threading.Thread(target=repeat, daemon=True)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()
    assert not failures


# Nodes


@row("states-differ")
def a_node_has_another_state(scene):
    make_state_differ(scene.cluster, scene.spare)
    # The next row kills this node, so the others must have compared its state before.
    words = f"Node {scene.spare.number} has a different state"
    wait_until(lambda: all(words in node.log.read_text() for node in scene.cluster.nodes), SECONDS, "a comparison")
    yield words
    scene.cluster.reseed(scene.spare)


@row("node-down")
def a_node_dies(scene):
    scene.spare.kill()
    yield f"Node {scene.spare.number} is not responding"
    # The previous row has replaced the node.


@row("reload-failed")
def a_wrong_key_is_installed(scene):
    file = scene.leader.data / "cluster.key"
    key = file.read_bytes()
    file.write_bytes(os.urandom(32))
    scene.leader.signal(signal.SIGHUP)
    yield f"Node {scene.leader.number} cannot use a changed file"
    file.write_bytes(key)
    scene.leader.signal(signal.SIGHUP)


@row("backup-overdue")
def nobody_makes_a_backup(scene):
    yield "no backup yet"
    scene.command("backup", "--to", scene.folder / "backup")


# Kafka


@row("too-few-copies")
def a_topic_needs_the_dead_node(scene):
    scene.topic("strict", {"min.insync.replicas": "3"})
    yield "1 topic is refusing acks=all"


@row("group-falls-behind")
def a_group_reads_too_slowly(scene):
    def step(number):
        scene.produce("flood", 10, timestamp=1000 * int(time.time() - 60))
        scene.commit("drowning", "flood", number)

    scene.topic("flood")
    with repeating(step):
        yield "Group 'drowning' is falling behind"
    scene.commit("drowning", "flood", scene.produce("flood") + 1)


@row("group-dead-letters-blocked")
def a_share_group_cannot_store_a_dead_letter(scene):
    scene.topic("tasks")
    scene.topic(".DLQ.workers", {"max.message.bytes": "100"})
    scene.produce("tasks")
    scene.api("/group/configure", name="workers", settings={"share.auto.offset.reset": "earliest"})
    with ShareMember(scene.leader.kafka_port, "workers", "tasks") as member:
        wait_until(lambda: member.share_fetch().acquired, SECONDS, "a record")
        member.acknowledge((0, 0, [REJECT]))
    yield "Group 'workers' in topic 'tasks'"
    scene.api("/topic/configure", name=".DLQ.workers", settings={"max.message.bytes": None})


@row("group-messages-deleted")
def retention_deletes_unread_records(scene):
    scene.topic("invoices")
    scene.produce("invoices", 1000)
    scene.commit("billing", "invoices", 10)
    scene.api("/topic/configure", name="invoices", settings={"retention.ms": "1"})
    yield "Group 'billing' has missed messages"
    assert scene.api("/group", name="billing")["counts"]["missed"] == 990
    scene.api("/group/delete", name="billing")


@row("retention-nears-group")
def a_topic_fills_up_before_a_stopped_group(scene):
    scene.topic("sized", {"retention.bytes": "10000"})
    scene.commit("mailer", "sized", 0)
    for count in (1, 8):
        scene.produce("sized", count, b"x" * 1000)
    yield "Group 'mailer' will start losing records of topic 'sized'"
    scene.commit("mailer", "sized", 9)


@row("group-holds-records")
def a_topic_keeps_records_for_a_stopped_group(scene):
    scene.topic("kept", {"retention.ms": "1", "holdfast.retention.keep.unread": "true"})
    scene.commit("archive", "kept", 0)
    scene.produce("kept", 5)
    yield "because group 'archive' has not read them"
    scene.commit("archive", "kept", 5)


@row("transaction-blocks-readers")
def a_transaction_stays_open(scene):
    scene.topic("ledger")
    producer = Producer(
        {
            "bootstrap.servers": f"127.0.0.1:{scene.successor.kafka_port}",
            "transactional.id": "stuck",
            "transaction.timeout.ms": 900_000,
            "log_level": 0,
        }
    )
    producer.init_transactions(SECONDS)
    producer.begin_transaction()
    producer.produce("ledger", b"open")
    assert producer.flush(SECONDS) == 0
    yield "Transaction 'stuck'"
    producer.commit_transaction(SECONDS)


# AMQP


@row("queue-refuses")
def a_full_queue_refuses_each_publish(scene):
    amqp = scene.amqp()
    amqp.publish(queue := amqp.queue(max_length=1, overflow="reject-publish"), b"fits")
    with pytest.raises(pika.exceptions.NackError):
        amqp.publish(queue, b"refused")
    yield queue
    scene.command("alarm", "mute", "--queue", queue)


@row("queue-drops")
def all_messages_of_a_queue_expire(scene):
    amqp = scene.amqp()
    amqp.publish(queue := amqp.queue(message_ttl=0), *[b"stale"] * 12)
    yield queue
    amqp.channel.queue_delete(queue)


@row("messages-kept")
def a_worker_rejects_a_job(scene):
    amqp = scene.amqp()
    amqp.publish(queue := amqp.queue(), b"job")
    amqp.channel.basic_reject(amqp.take(queue).tag, requeue=False)
    yield f"dlq.{queue}"
    scene.command("queue", "redrive", f"dlq.{queue}")


@row("message-keeps-failing")
def a_consumer_returns_a_message_again_and_again(scene):
    amqp = scene.amqp()
    amqp.publish(queue := amqp.queue(), b"poison")
    for _ in range(21):
        amqp.channel.basic_reject(amqp.take(queue).tag, requeue=True)
    yield queue
    amqp.drain(queue)


@row("hung-consumer")
def a_consumer_never_acks(scene):
    amqp = scene.amqp()
    amqp.publish(queue := amqp.queue(), b"job")
    amqp.take(queue)
    yield queue
    amqp.connection.close()


@row("unroutable")
def a_publisher_uses_a_wrong_key(scene):
    amqp = scene.amqp()
    amqp.publish("typo", b"lost", exchange=(exchange := amqp.exchange("direct", durable=True)))
    yield exchange
    scene.command("alarm", "mute", "--exchange", exchange)


@row("messages-wait-for-room")
def delayed_messages_meet_a_full_queue(scene):
    amqp = scene.amqp()
    exchange = amqp.exchange("x-delayed-message", durable=True, arguments={"x-delayed-type": "fanout"})
    full = amqp.bound_queue(exchange, max_length=1, overflow="reject-publish")
    amqp.publish("", b"1", b"2", b"3", exchange=exchange, headers={"x-delay": 10})
    yield full
    amqp.drain(full)


# RocketMQ


@row("pending-message-refused")
def a_topic_refuses_a_committed_message(scene):
    client = scene.rocketmq()
    half = client.send_half("narrowed", b"x" * 5000, "absent", properties={"CHECK_IMMUNITY_TIME_IN_SECONDS": 600})
    scene.api("/topic/configure", name="narrowed", settings={"max.message.bytes": "2000"})
    client.end(half, "absent", remoting.COMMIT).ok()
    yield "Topic 'narrowed' is refusing"
    scene.api("/topic/configure", name="narrowed", settings={"max.message.bytes": None})


@row("half-messages-parked")
def a_producer_never_decides(scene):
    client = scene.rocketmq()
    client.send_half("paid", b"undecided", "payers")
    client.heartbeat(producer_group="payers").ok()
    yield "1 half message is parked"
    [parked] = scene.api("/half-messages", state="parked")["messages"]
    scene.api("/half-message/rollback", offset=parked["offset"], transactionId=parked["transactionId"])


@row("most-messages-fail")
def a_group_turns_all_messages_into_dead_letters(scene):
    client = scene.rocketmq()
    scene.topic("orders")
    client.commit("shippers", "orders", 0, 0).ok()
    scene.produce("orders", 12)
    for message in client.read("orders", 12, group="shippers"):
        client.send_back(message, "shippers", level=-1).ok()
    client.commit("shippers", "orders", 0, 12).ok()
    yield "Group 'shippers' is dead-lettering most of its messages"
    scene.api("/group/delete", name="shippers")


@row("retries-unread")
def a_consumer_leaves_a_retry_behind(scene):
    client = scene.rocketmq()
    client.send("parcels", b"x").ok()
    client.send_back(client.read("parcels", 1, group="couriers")[0], "couriers", level=1).ok()
    client.commit("couriers", "parcels", 0, 1).ok()
    counts = scene.api.until(
        lambda group: group["retries"] == group["counts"]["retrying"] == 1, "/group", name="couriers"
    )["counts"]
    assert counts["state"] != "caught-up"
    yield "Group 'couriers' has 1 retry that nobody is reading"
    assert [one["code"] for one in scene.alarms() if "couriers" in one["text"]] == ["retries-unread"]
    scene.api("/topic/configure", name=".RETRY.couriers", settings={"retention.ms": "1"})
    scene.api.until(lambda group: group["counts"]["missed"] == 1, "/group", name="couriers")
    scene.api("/group/delete", name="couriers")


@row("dedup-memory-full")
def message_ids_fill_their_memory(scene):
    scene.topic("unique", {"holdfast.dedup.window.ms": "600000"})
    scene.rocketmq().send_all((remoting.send_fields("unique", 0, {"UNIQ_KEY": f"ID{n}"}), b"x") for n in range(2000))
    yield "ids of 'unique'"
    scene.api("/topic/delete", name="unique")


def healthy_application(scene):
    """A step that writes and reads by each protocol. All its names contain "healthy"."""
    amqp, rocketmq = scene.amqp(), scene.rocketmq()
    amqp.channel.queue_declare("healthy-queue", durable=True)
    scene.topic("healthy")

    def step(_):
        amqp.publish("healthy-queue", b"job")
        amqp.drain("healthy-queue")
        rocketmq.send("healthy", b"x")
        scene.commit("healthy-group", "healthy", scene.produce("healthy", 20) + 20)

    return step


def unnamed(expected, lines):
    """Codes of the expected alarms for which no line has both the code and the words."""
    return [code for code, words in expected.items() if not any(code in one and words in one for one in lines)]


def raised_series(scene):
    pages = {node.number: node.get("/metrics")[1].decode() for node in scene.cluster.running()}
    return {
        f"holdfast_alarm{{job='holdfast',instance='{number}',{labels}}}": count
        for number, page in pages.items()
        for labels, count in re.findall(r"^holdfast_alarm\{(.*)} ([1-9]\d*)$", page, re.MULTILINE)
    }


def assert_alerts(series, codes, prometheus, folder):
    (folder / "test.yml").write_text(
        json.dumps(
            {
                "rule_files": [str(RULES)],
                "tests": [
                    {
                        "interval": "15s",
                        "input_series": [{"series": name, "values": f"{count}+0x8"} for name, count in series.items()],
                        "promql_expr_test": [
                            {
                                "expr": f"group by (code) (ALERTS{{alertstate='firing',code=~'{'|'.join(codes)}'}})",
                                "eval_time": "2m",
                                "exp_samples": [{"labels": f"{{code='{code}'}}", "value": 1} for code in codes],
                            }
                        ],
                    }
                ],
            }
        )
    )
    done = subprocess.run(
        [prometheus / "promtool", "test", "rules", folder / "test.yml"], capture_output=True, text=True, timeout=100
    )
    assert done.returncode == 0, done.stdout + done.stderr


def assert_named(scene, expected, tab, prometheus):
    """Takes one look by each means. It waits for no alarm."""
    series = raised_series(scene)
    for words, code in ((("status",), 0), (("alarm", "list"), 1), (("health",), 0)):
        # On a slow machine, the verdict may miss the command's time limit. The command then says so.
        output = wait_until(
            lambda: "the alarms are not known" not in (text := scene.command(*words, code=code)) and text,
            SECONDS,
            f"a verdict for {words}",
        )
        assert unnamed(expected, output.splitlines()) == [] and "healthy'" not in output, output
    tab.page.goto("about:blank")
    tab.open(scene.successor)
    headline = tab.sees(".verdict.critical h1").inner_text()
    lines = [line.replace("What to do", headline) for line in tab.page.locator(".alarms li").all_inner_texts()]
    assert unnamed(expected, lines) == [], lines
    assert_alerts(series, list(expected), prometheus, scene.folder)


@pytest.mark.long
@pytest.mark.slow(seconds=120)
def test_each_problem_is_named_everywhere_and_clears(new_cluster, prometheus, scratch):
    with Scene(new_cluster(serve_options=OPTIONS), scratch) as scene, chromium() as browser:
        tab = Tab(browser)
        scene.enter_context(repeating(healthy_application(scene)))
        stories = {code: function(scene) for code, function in ROWS.items()}
        for story in stories.values():
            scene.callback(story.close)
        expected = {code: next(story) for code, story in stories.items()}

        def is_complete():
            alarms = scene.alarms()
            assert "healthy" not in str(alarms)
            missing[:] = unnamed(expected, [f"{one['code']} {one['text']}" for one in alarms])
            return not missing and any("node-down" in name for name in raised_series(scene))

        wait_until(is_complete, SECONDS, missing := [])
        assert_named(scene, expected, tab, prometheus)
        tab.page.get_by_role("link", name="About unroutable").click()
        tab.sees(".prose", "No binding matched")

        scene.command("cluster", "transfer", "--to", scene.successor.number)
        assert_named(scene, expected, tab, prometheus)

        for story in stories.values():
            next(story, None)

        def is_clear():
            left[:] = [*scene.alarms(), *raised_series(scene)]
            return not left

        wait_until(is_clear, SECONDS, left := [])
        tab.sees(".verdict.ok", "The cluster is healthy")
        assert scene.command("status").endswith("green: The cluster is healthy: all 3 nodes are up.\n")
        assert not tab.problems


@pytest.mark.slow
def test_a_data_directory_in_memory_is_an_alarm_unless_it_is_allowed(new_cluster):
    if subprocess.run(["stat", "-f", "-c", "%T", "/dev/shm"], capture_output=True, text=True).stdout != "tmpfs\n":
        pytest.skip("/dev/shm is no tmpfs here")
    with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:

        class InMemory(Node):
            def __init__(self, *arguments):
                super().__init__(*arguments)
                self.data = Path(folder) / "data"

            def storage_options(self):
                return []

        small = ["--segment-bytes=1048576"]
        cluster = new_cluster(
            nodes=1, node_type=InMemory, format_options=small, serve_options=[*small, "--max-request-bytes=1048576"]
        )
        [node] = cluster.nodes
        assert [(one["code"], one["node"]) for one in Api(node)("/overview")["alarms"]] == [("volatile-data", 1)]
        # The command leaves out alarms that it does not get at once.
        health = ("health", "--admin", node.admin)
        code, output, _ = wait_until(lambda: "is in memory" in (done := run(*health))[2] and done, SECONDS, "the alarm")
        assert (code, output) == (0, "ready\n")
        node.stop()
        cluster.serve_options.append("--allow-volatile-data=true")
        node.start()
        cluster.wait_ready()
        assert Api(node)("/overview")["health"] == "green"
        node.stop()
