"""The web UI of the admin port, in Chromium, with a real cluster and the data of real clients.

Every test also fails if the web UI logs an error, breaks its Content-Security-Policy or asks another host.
"""

import json
import re
import subprocess
import time
from urllib.parse import quote

import confluent_kafka
import pytest

from holdfast_cluster import remoting
from holdfast_cluster.bench.web_ui import POLL_SECONDS, POLLS
from holdfast_cluster.browser import SECONDS, address, chromium, expect
from holdfast_cluster.keys import admin_token, key_file
from holdfast_cluster.testing import clusters
from holdfast_cluster.testing.amqp_client import Client, bodies
from holdfast_cluster.testing.api_client import Api
from holdfast_cluster.testing.clients import CODECS, Confluent
from holdfast_cluster.testing.clusters import follower, kafka_ports, wait_applied
from holdfast_cluster.testing.web_ui_tab import Tab
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import Connection, commit, committed, create_topic, create_topics

HTML = '<img src="x" onerror="alert(1)"><b>&amp;'
# Time of the first record in the topic "orders", in seconds since 1970. Each further record is one second later.
BEGINNING = int(time.time()) // 60 * 60 - 3600
ORDERS = 120
# One worker runs all of these tests, so that they share a cluster and a browser.
pytestmark = [pytest.mark.slow(seconds=30), pytest.mark.xdist_group("web-ui")]


def time_of_order(number):
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(BEGINNING + number))


def produce(cluster, topic, *records, **settings):
    """Writes `records`, each a dictionary with arguments of confluent-kafka's `produce`."""
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, **settings})
    for record in records:
        producer.produce(topic, **record)
    assert producer.flush(SECONDS) == 0
    # A follower lists the messages that it has applied, and only a live list is loaded again.
    wait_applied(cluster)


@pytest.fixture(scope="module")
def own_cluster():
    cluster = clusters.start_cluster("test-web-ui", serve_options=clusters.QUICK_PARKING)
    try:
        create_topic(kafka_ports(cluster), "orders", 1)
        produce(
            cluster,
            "orders",
            *(
                {"key": f"key-{n}", "value": json.dumps({"order": n}), "timestamp": 1000 * (BEGINNING + n)}
                for n in range(ORDERS)
            ),
        )
        yield cluster
    finally:
        clusters.delete_checked(cluster)


@pytest.fixture
def cluster(own_cluster):
    """A cluster for this file alone, so that the tests know all of its topics. All nodes are ready."""
    for node in own_cluster.nodes:
        node.start()
    own_cluster.wait_ready(60)
    return own_cluster


@pytest.fixture(scope="module")
def shared_tab():
    with chromium() as browser:
        yield Tab(browser)


@pytest.fixture
def tab(shared_tab):
    """The tab, without a token. A new one for each test would take a second."""
    yield shared_tab
    page, problems = shared_tab.page, shared_tab.problems
    page.evaluate("location.host && sessionStorage.clear()")
    page.goto("about:blank")
    shared_tab.node, shared_tab.problems, shared_tab.requests = None, [], []
    assert not problems


def read_token(cluster):
    command = [cluster.binary, "token", "--key-file", key_file(cluster), "--read-only"]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip()


def topic_names(node):
    return [topic["name"] for topic in node.status()["topics"]]


def test_the_overview_names_a_development_build(cluster, tab):
    tab.open(cluster.node(1))
    nodes = tab.page.get_by_role("region", name="Nodes", exact=True)
    expect(nodes).to_contain_text("Node 3")
    is_development = cluster.node(1).status()["build"] == "development"
    expect(nodes.get_by_text("cluster/up --release")).to_have_count(int(is_development))


def test_each_view_shows_real_data_and_fits_a_phone(cluster, tab):
    leader = cluster.leader()
    with Connection(leader.kafka_port) as connection:
        commit(connection, "billing", "orders", 1, 20)
    with (
        Client(leader.amqp_port, client_properties={"connection_name": "mailer"}) as amqp,
        Client(leader.amqp_port, client_properties={"connection_name": "archiver"}),
    ):
        amqp.channel.queue_declare("emails", durable=True, arguments={"x-max-length": 77})
        amqp.publish("emails", b"first", b"second", b"third")
        amqp.channel.basic_qos(prefetch_count=1)
        amqp.channel.basic_consume("emails", lambda *_: None, consumer_tag="worker-7")
        views = {
            "overview": [
                (".verdict.ok", f"Node {leader.number} has been leader"),
                ("tr", f"Node {leader.number}", "leader"),
            ],
            "topics": [("tr", re.compile(f"^orders1{ORDERS}"))],
            "topic?name=orders": [("tr", "key-119", '{"order": 119}'), (".figures div", "Quorum2 of 3")],
            "topic?name=orders&tab=partitions": [("tr", re.compile(f"^00{ORDERS}{ORDERS}.*3 of 3"))],
            "topic?name=orders&tab=traffic": [(".chart", "Bytes per second")],
            "topic?name=orders&tab=groups": [("tr", "billing", "100")],
            "topic?name=orders&tab=settings": [("tr", "cleanup.policy", "delete")],
            "queues": [("tr", re.compile("^emails21"))],
            "queue?name=emails": [("tr", "third")],
            "queue?name=emails&tab=traffic": [(".figures div", re.compile("^In3$"))],
            "queue?name=emails&tab=consumers": [("tr", "mailer", "worker-7")],
            "queue?name=emails&tab=settings": [("dl", "x-max-length77")],
            "groups": [("tr", "billing", "orders", "100", "No consumers")],
            "group?name=billing": [(".callout", "100 messages are waiting"), ("tr", f"orders020{ORDERS}100")],
            "connections": [("tbody", re.compile(f"archiverAMQP.*mailerAMQP.*Node {leader.number}"))],
            "trace?topic=orders&offset=7": [(".verdict.ok", "3 of 3 nodes"), ("pre", '"order": 7')],
        }
        node, size = follower(cluster), tab.page.viewport_size
        policy = tab.open(node).headers["content-security-policy"]
        assert "default-src 'self'" in policy and "unsafe" not in policy
        for view, expected in views.items():
            tab.open(node, view)
            for selector, *texts in expected:
                tab.sees(selector, *texts)
            tab.page.set_viewport_size({"width": 360, "height": 740})
            assert tab.page.evaluate("document.documentElement.scrollWidth") <= 360, view
            tab.page.set_viewport_size(size)


def test_the_overview_shows_the_age_of_the_last_backup(cluster, tab):
    Api(cluster.leader(), admin_token(cluster))("/backup/done", milliseconds=5 * 3_600_000)
    tab.open(cluster.leader())
    tab.sees(".verdict", "The last backup is 5 h")


def test_rates_and_the_time_to_catch_up_come_from_counters(cluster, tab):
    create_topic(kafka_ports(cluster), "backlog", 1)
    produce(cluster, "backlog", *[{"value": "old", "timestamp": 1000 * BEGINNING}] * 1000)
    leader = cluster.leader()
    with Connection(leader.kafka_port) as connection:
        commit(connection, "slow", "backlog", 1, 1)
        tab.open(leader, "group?name=slow")
        tab.sees(".callout", "No consumers", "999 messages are waiting")
        commit(connection, "slow", "backlog", 1, 500)
    tab.sees(".callout", re.compile(r"Catches up in \d"), "500 messages are waiting")


def test_messages_are_found_by_offset_time_key_and_text(cluster, tab):
    tab.open(follower(cluster), "topic?name=orders")
    tab.shows_offsets(range(119, 69, -1))
    tab.press("Older")
    tab.shows_offsets(range(69, 19, -1))
    tab.press("Oldest")
    tab.shows_offsets(range(50))
    tab.press("Newest")
    tab.shows_offsets(range(119, 69, -1))
    tab.find("Offset", "30")
    tab.shows_offsets(range(30, 80))
    tab.press("Newer")
    tab.shows_offsets(range(80, 120))
    tab.find("Time", time_of_order(115))
    tab.shows_offsets(range(115, 120))
    tab.find("Key", "key-11")
    tab.shows_offsets([11])
    tab.find("Text", '"order": 11')
    tab.shows_offsets([*range(119, 109, -1), 11])


def test_values_appear_live_as_json_text_or_hex_whatever_the_compression(cluster, tab):
    create_topic(kafka_ports(cluster), "live", 1)
    tab.open(follower(cluster), "topic?name=live")
    tab.sees(".empty", "No messages")
    tab.page.get_by_role("switch", name="Live").click()
    for codec in CODECS:
        produce(cluster, "live", {"value": f"packed with {codec} " * 20}, **{"compression.type": codec})
        tab.sees("tbody tr:first-child", f"packed with {codec}")
    produce(cluster, "live", {"value": '{"id":12345678901234567890,"tags":[]}'}, {"value": b"\x00\xffAB"})
    tab.sees("tr", "00 ff 41 42").click()
    tab.sees("aside pre", re.compile("000000  00 ff 41 42 +··AB"))
    tab.shows_offsets(range(len(CODECS) + 1, -1, -1))
    value = tab.page.locator("aside pre")
    tab.sees("tr", "tags").click()
    tab.sees("aside pre", "tags")
    assert value.inner_text() == '{\n  "id": 12345678901234567890,\n  "tags": []\n}'
    tab.press("Text", "aside")
    expect(value).to_have_text('{"id":12345678901234567890,"tags":[]}')
    tab.press("Hex")
    expect(value).to_contain_text("7b 22 69 64")


def test_json_that_is_cut_or_begins_with_blanks_is_shown(cluster, tab):
    create_topic(kafka_ports(cluster), "odd", 1)
    produce(cluster, "odd", {"value": json.dumps({"quotes": '"' * 200_000})}, {"value": " " * 200 + "{}"})
    tab.open(cluster.leader(), "topic?name=odd&open=0-0")
    tab.shows_offsets([1, 0])
    tab.sees("aside h3", "first 256 KiB of 391 KiB")


def test_a_change_needs_a_confirmation_and_the_admin_token(cluster, tab):
    tab.open(follower(cluster), "topics")
    tab.press("Create topic")
    tab.answer("Create topic", name="fresh", partitions="2", token="")
    expect(tab.page.locator("dialog [name=token]")).to_be_focused()
    tab.answer("Create topic", token="admin-" + "0" * 64)
    tab.sees("dialog [role=alert]", "not a valid token for this cluster")
    tab.answer("Create topic", token=read_token(cluster))
    tab.sees("dialog [role=alert]", "is read-only")
    assert all(request.method == "GET" for request in tab.requests)
    tab.answer("Create topic")
    tab.sees("h1", "fresh")
    assert "fresh" in topic_names(cluster.leader())

    tab.sees(".tabs a", "Settings").click()
    tab.press("Change retention.ms")
    tab.answer("Change setting", value="soon")
    tab.sees("dialog [role=alert]", "soon")
    tab.answer("Change setting", value="7200000")
    tab.sees(".figures div", "Retention2 h")
    tab.choose("Add partitions")
    tab.answer("Add partitions", partitions="5")
    tab.sees(".tabs a", "Partitions5")

    tab.choose("Delete topic")
    tab.answer("Delete topic", name="other")
    tab.sees("dialog [role=alert]", "The name is")
    tab.press("Cancel", "dialog")
    assert "fresh" in topic_names(cluster.leader())
    tab.choose("Delete topic")
    tab.answer("Delete topic", name="fresh")
    tab.sees(".toast", "was deleted")
    assert "fresh" not in topic_names(cluster.leader())
    assert not any(admin_token(cluster) in request.url for request in tab.requests)


def test_a_message_is_sent_found_and_traced(cluster, tab):
    create_topic(kafka_ports(cluster), "greetings", 3)
    tab.open(follower(cluster), "topic?name=greetings")
    tab.press("Send message")
    tab.answer("Send message", key="zoë", value="grüezi", partition="2", headers="from=page")
    tab.sees("aside", "partition 2", "grüezi", "zoë", "frompage")
    assert Confluent().read(cluster.bootstrap, "greetings", 3, 1) == [(2, 0, "zoë".encode(), "grüezi".encode())]
    tab.sees("aside a", "Trace").click()
    tab.sees(".verdict.ok", "it is committed")
    for node in cluster.nodes:
        tab.sees(".copies li", f"Node {node.number}", "on disk")
    tab.open(tab.node, "trace?topic=greetings&partition=2&offset=1")
    tab.sees(".verdict.critical", "No committed message")

    produce(cluster, "greetings", {"value": "once", "partition": 0}, **{"enable.idempotence": True})
    tab.open(tab.node, "topic?name=greetings&open=0-0")
    producer = re.search(r"id (\d+), epoch 0, sequence 0", tab.sees("aside dd", "sequence").inner_text())[1]
    tab.open(tab.node, f"trace?topic=greetings&producer={producer}&epoch=0&sequence=0")
    tab.sees(".callout.ok", "it is committed", "Trace offset 0")


def test_a_duplicate_is_counted_and_its_id_is_traced(cluster, tab):
    with Client(cluster.leader().amqp_port) as client:
        queue = client.queue(dedup_window_ms=600_000)
        client.publish(queue, b"first", b"repeat", message_id="order 17")
        tab.open(follower(cluster), f"queue?name={queue}")
        tab.sees(".figures", "Message ids1", "Duplicates, not stored1")
        tab.open(tab.node, f"trace?topic={queue}&message=other")
        tab.sees(".callout.critical", "Not in the last 10")
        tab.page.get_by_label("Message id", exact=True).fill("order 17")
        tab.press("Ask")
        tab.sees(".callout.ok", "it is committed", "Trace offset 0")
        client.channel.queue_delete(queue)


def test_the_trace_follows_a_transaction_that_is_aborted(cluster, tab):
    create_topic(kafka_ports(cluster), "undone", 1)
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "transactional.id": "undoer"})
    producer.init_transactions(SECONDS)
    producer.begin_transaction()
    producer.produce("undone", "second thoughts")
    assert producer.flush(SECONDS) == 0
    tab.open(follower(cluster), "trace?topic=undone&offset=0")
    tab.sees(".verdict.warning", "its transaction is open")
    producer.abort_transaction(SECONDS)
    tab.sees(".verdict.critical", "its transaction was aborted")


def test_offsets_are_reset_after_a_preview(cluster, tab):
    with Connection(cluster.leader().kafka_port) as connection:
        commit(connection, "again", "orders", 1, 90)
        tab.open(follower(cluster), "group?name=again")
        tab.press("Reset offsets")
        tab.page.get_by_label("Continue from").select_option("time")
        tab.answer("Show new offsets", time=time_of_order(15))
        tab.sees("dialog tr", "reads 75 again")
        assert committed(connection, "again", "orders", 1) == {0: 90}
        tab.answer("Reset offsets")
        tab.sees(".callout", "105 messages are waiting")
        assert committed(connection, "again", "orders", 1) == {0: 15}
        tab.choose("Delete group")
        tab.answer("Delete group", name="again")
        tab.sees(".toast", "was deleted")
        assert committed(connection, "again", "orders", 1) == {0: -1}


def test_a_dead_letter_leads_to_its_queue_and_is_moved_back(cluster, tab):
    with Client(cluster.leader().amqp_port) as amqp:
        queue, dead = amqp.queue_with_dead_letters()
        amqp.publish(queue, b"poison")
        amqp.channel.basic_reject(amqp.take(queue).tag, requeue=False)
        tab.open(follower(cluster), f"queue?name={dead}&live=1")
        tab.sees("tr", "rejected", "poison").click()
        tab.sees("aside .callout", "A consumer rejected it").get_by_role("link").click()
        tab.sees("h1", queue)
        tab.page.go_back()
        tab.sees("h1", dead)
        assert amqp.ready(dead) == 1
        tab.sees(".button.primary", "Move dead letters back").click()
        tab.answer("Move them back")
        tab.sees(".toast", "1 message moved back")
        assert bodies(amqp.drain(queue)) == [b"poison"]


def test_a_queue_is_created_filled_purged_and_deleted(cluster, tab):
    tab.open(follower(cluster), "queues")
    tab.press("Create queue")
    tab.answer("Create queue", name="by hand", rules="x-max-length=5")
    with Client(cluster.leader().amqp_port) as amqp:
        tab.press("Send message")
        tab.answer("Send message", value="hello")
        tab.sees("aside pre", "hello")
        # The broker would refuse other arguments.
        declared = amqp.channel.queue_declare("by hand", durable=True, arguments={"x-max-length": 5})
        assert declared.method.message_count == 1
        tab.choose("Purge queue")
        tab.answer("Purge queue", name="by hand")
        tab.sees(".toast", "1 message deleted")
        assert amqp.ready("by hand") == 0
        tab.choose("Delete queue")
        tab.answer("Delete queue", name="by hand")
        tab.sees(".toast", "was deleted")
        assert not amqp.has_queue("by hand")


def test_text_that_looks_like_html_is_shown_as_text(cluster, tab):
    leader, name = cluster.leader(), quote(HTML, safe="")
    create_topic(kafka_ports(cluster), "markup", 1)
    produce(
        cluster,
        "markup",
        {"key": HTML, "value": HTML, "headers": {HTML: HTML}},
        {"value": json.dumps({HTML.replace('"', "'"): "</pre><b>"})},
    )
    with Connection(leader.kafka_port) as connection:
        commit(connection, HTML, "markup", 1, 0)
    with Client(leader.amqp_port, client_properties={"connection_name": HTML}) as amqp:
        amqp.channel.queue_declare(HTML, durable=True)
        amqp.publish(HTML, HTML.encode(), headers={HTML: HTML})
        amqp.channel.basic_consume(HTML, lambda *_: None, consumer_tag=HTML)
        for view, selector, text in (
            ("topic?name=markup&open=0-0", "aside dl", HTML * 2),
            ("topic?name=markup", "tr", HTML * 2),
            ("topic?name=markup&open=0-1", "aside pre", "</pre><b>"),
            ("queues", "td", HTML),
            (f"queue?name={name}&open=0-0", "aside dl", HTML * 2),
            ("groups", "td", HTML),
            (f"queue?name={name}&tab=consumers", "tr", HTML * 2),
            (f"group?name={name}", "h1", HTML),
            ("connections", "td", HTML),
            (f"topics?search={name}", ".empty", HTML),
            (f"topic?name={name}", ".empty", HTML),
        ):
            tab.open(leader, view)
            tab.sees(selector, text)
            assert tab.page.locator("img, b").count() == 0, view


def test_a_queue_with_an_unprintable_name_in_the_empty_virtual_host_is_shown_and_deleted(cluster, tab):
    api = Api(cluster.leader(), admin_token(cluster))
    api("/vhost/set", name="")
    api("/queue/declare", name="\n\\xFF", vhost="")
    tab.open(cluster.leader(), "queues")
    tab.page.get_by_role("link", name=r"\x0A\xFF").click()
    tab.sees("h1", r"\x0A\xFF")
    tab.choose("Delete queue")
    tab.answer("Delete queue", name=r"\x0A\xFF")
    tab.sees(".toast", "was deleted")
    api("/queue", 404, name="\n\\xFF", vhost="")


def test_invisible_characters_in_a_name_are_shown_as_escapes(cluster, tab):
    leader, mark = cluster.leader(), "\u0301"
    with Client(leader.amqp_port, client_properties={"connection_name": "\u200badmin\u202e"}):
        tab.open(leader, "connections")
        tab.sees("td", r"\xE2\x80\x8Badmin\xE2\x80\xAE")
    shown = {
        "caf\u00e9 \u6771": "caf\u00e9 \u6771",
        "": '""',
        "  ": r"\x20\x20",
        "a\u00a0b": r"a\xC2\xA0b",
        "\ufeffa": r"\xEF\xBB\xBFa",
        "a\u2800": r"a\xE2\xA0\x80",
        "a\u3164": r"a\xE3\x85\xA4",
        "a\U000e0041": r"a\xF3\xA0\x81\x81",
        mark + "a": r"\xCC\x81a",
        "a" + 7 * mark: "a" + 6 * mark + r"\xCC\x81",
    }
    script = """async (names) => {
        const { printable } = await import(new URL("format.js", document.querySelector("script[src]").src));
        return names.map((name) => printable(name));
    }"""
    assert tab.page.evaluate(script, list(shown)) == list(shown.values())


def test_the_limits_name_their_largest_user(cluster, tab):
    tab.open(follower(cluster))
    tab.page.evaluate("(token) => sessionStorage.setItem('token', token)", admin_token(cluster))
    tab.open(follower(cluster), "limits")
    tab.sees("tr", re.compile("^topics"), "100,000", "User:ANONYMOUS")
    tab.sees("tr", re.compile("^proxy-memory"), "128")


def test_the_keyboard_reaches_a_message_and_polling_disturbs_nothing(cluster, tab):
    page, keys = tab.page, tab.page.keyboard
    tab.open(follower(cluster), "topics")
    tab.sees("tr", "orders")
    keys.press("/")
    keys.type("orde")
    expect(page.locator("tbody tr")).to_have_count(1)
    keys.press("ArrowDown")
    keys.press("Enter")
    tab.shows_offsets(range(119, 69, -1))
    keys.press("/")
    for key in ("ArrowDown", "ArrowDown", "Enter"):
        keys.press(key)
    tab.sees("aside pre", '"order": 118')
    keys.press("Escape")
    expect(page.locator("aside")).to_have_count(0)
    expect(page.get_by_role("link", name="118", exact=True)).to_be_focused()

    keys.press("/")
    keys.type("half a wo")
    page.evaluate("scrollTo(0, 300)")
    create_topic(kafka_ports(cluster), "news", 1)
    tab.sees("nav a", f"Topics{len(topic_names(cluster.leader()))}")
    assert page.evaluate("[document.activeElement.value, scrollY]") == ["half a wo", 300]

    # A new row appears above the selected one.
    tab.open(tab.node, "topics")
    tab.sees("td a", "orders").evaluate("link => { link.focus(); getSelection().selectAllChildren(link); }")
    create_topic(kafka_ports(cluster), "a-first", 1)
    tab.sees("tbody tr:first-child", "a-first")
    assert page.evaluate("[document.activeElement.text, String(getSelection())]") == ["orders", "orders"]


def test_the_web_ui_polls_what_the_benchmark_replays_and_nothing_while_hidden(cluster, tab):
    def asked():
        # The answer to this request comes after the events of all earlier ones.
        tab.page.evaluate("fetch('health/live').then(response => response.text())")
        return {request.url.partition("/api/v1/")[2] for request in tab.requests} - {""}

    for view, polls in POLLS.items():
        tab.open(cluster.nodes[0], view.format(topic="orders"))
        expected = {path.format(topic="orders", end=ORDERS) for path in polls}

        def polls_as_expected():
            tab.requests.clear()
            tab.poll()
            return asked() == expected

        wait_until(polls_as_expected, SECONDS, f"{view} to ask for {expected}")
    assert tab.page.evaluate("timer.milliseconds") == POLL_SECONDS * 1000
    # Chromium without a window never hides a tab.
    tab.page.evaluate("Object.defineProperty(document, 'hidden', { value: true, configurable: true })")
    asked()
    tab.requests.clear()
    for _ in range(3):
        tab.poll()
    assert asked() == set()
    tab.page.evaluate("delete document.hidden; document.dispatchEvent(new Event('visibilitychange'))")
    wait_until(asked, SECONDS, "the web UI to poll again")


def test_a_cluster_with_closed_reads_asks_for_a_token(new_cluster, tab):
    closed = new_cluster(nodes=1)
    closed.kill_all()
    closed.serve_options += ["--admin-open-reads", "false"]
    closed.nodes[0].start()
    wait_until(closed.nodes[0].ready, SECONDS, "the node to be ready")
    tab.open(closed.nodes[0])
    tab.press("Enter a token")
    tab.answer("Use token", token=read_token(closed))
    tab.sees(".verdict", "Node 1 has been leader")
    tab.press("Forget read token", "header.side")
    tab.sees(".empty", "requires a token")


def test_leadership_is_handed_over_and_nodes_die_while_the_web_ui_is_open(cluster, tab):
    old = cluster.leader()
    own, new = (node for node in cluster.nodes if node is not old)
    tab.open(own)
    tab.press(f"Make leader: node {new.number}")
    tab.answer("Hand over")
    tab.sees(".verdict.ok", f"Node {new.number} has been leader")
    assert cluster.leader() is new

    old.kill()
    tab.sees(".verdict.warning", f"Node {old.number} is not responding", "One more failure", "cluster remove")
    tab.sees("tr", f"Node {old.number}", old.bootstrap, "No response since")
    table = tab.sees(".scroll", "No response since", "Cannot reach node", "Make leader")
    assert table.evaluate("table => table.scrollWidth <= table.clientWidth")
    tab.open(own, "trace?topic=orders&offset=7")
    tab.sees(".copies li", f"Node {old.number}", "no response")

    new.kill()
    tab.open(own)
    verdict = tab.sees(".verdict.critical", f"Node {own.number} has no leader", "Start the missing nodes")
    assert not re.search("cluster remove|recover", verdict.inner_text())
    tab.open(own, "topic?name=orders")
    tab.sees("[role=alert] .critical", "may be out of date")
    tab.sees("tr", "key-119")

    own.kill()
    tab.sees("[role=alert]", f"Node {own.number}, which serves this web UI, is not responding")
    tab.open(own)
    tab.sees(".stale", "Nodes")
    assert tab.page.locator(".verdict").count() == 1
    expect(tab.sees("[role=alert] a", f"Node {new.number}")).to_have_attribute("href", address(new))
    for node in cluster.nodes:
        node.start()
    tab.sees(".verdict.ok")
    expect(tab.page.get_by_role("alert")).to_be_empty()


def test_ten_thousand_topics_are_paged_and_searched(new_cluster, tab):
    large = new_cluster(nodes=1)
    for first in range(0, 10_000, 1000):
        create_topics(kafka_ports(large), [f"t-{number:04}" for number in range(first, first + 1000)], 1)
    names = tab.page.locator("tbody td:first-child")
    tab.open(large.nodes[0], "topics")
    tab.sees("nav", "1–50 of 10,000")
    tab.press("Next")
    expect(names).to_have_text([f"t-{number:04}" for number in range(50, 100)])
    tab.page.get_by_label("Search topics").fill("t-999")
    expect(names).to_have_text([f"t-{number}" for number in range(9990, 10_000)])


def test_an_operator_finds_a_rocketmq_message_redrives_it_and_commits_a_parked_one(cluster, tab):
    node = follower(cluster)
    with remoting.Connection(node.rocketmq_port) as client:
        sent = client.send("bills", b"first", 0, {"KEYS": "a b", "TAGS": HTML, "UNIQ_KEY": "ID1"}).ok()
        half = client.send_half("bills", b"second", "payers")
        client.heartbeat("payers", "cashiers", "bills", "x || y").ok()
        client.send_back(client.read("bills", 1)[0], "cashiers", level=-1).ok()
        wait_applied(cluster)
        tab.open(node, "trace?id=" + sent.fields["msgId"])
        tab.sees(".facts", "Tags" + HTML, "Message idID1", "Retries0")
        tab.open(node, "topic?name=.DLQ.cashiers")
        tab.find("Id", "ID1")
        tab.shows_offsets([0])
        tab.open(node, "connections")
        tab.sees("tr", client.client_id, "RocketMQ")
        tab.open(node, "group?name=cashiers&tab=consumers")
        tab.sees("tr", client.client_id, "x || y")
        tab.press("Move dead letters back")
        tab.answer("Move them back")
        tab.sees(".figures", "Retries due1", "Dead letters0")
        tab.open(node)
        tab.sees(".verdict", "1 half message is parked")
        tab.open(node, "pending")
        tab.sees("tr", half["transactionId"], "bills").get_by_role("link", name=half["transactionId"]).click()
        tab.sees("tr", "second")
        tab.open(node, "pending")
        tab.press("Commit")
        tab.answer("Commit message")
        tab.sees(".empty", "No half message is parked")
        assert client.read("bills", 2)[1].body == b"second"
