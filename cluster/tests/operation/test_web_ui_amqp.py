"""The web UI's views of AMQP: notices, exchanges, policies, channels and users. In Chromium, on a real cluster."""

import re

import confluent_kafka
import pytest

from holdfast_cluster.browser import chromium, expect
from holdfast_cluster.keys import admin_token
from holdfast_cluster.testing.amqp_client import Client, Consumer, bodies
from holdfast_cluster.testing.api_client import Api
from holdfast_cluster.testing.clusters import delete_checked, follower, start_cluster
from holdfast_cluster.testing.commands import allow, tool
from holdfast_cluster.testing.web_ui_tab import Tab
from holdfast_cluster.waiting import wait_until

pytestmark = [pytest.mark.slow(seconds=20), pytest.mark.xdist_group("web-ui-amqp")]


@pytest.fixture(scope="module")
def cluster():
    options = (
        "--amqp-hung-consumer-ms",
        "300",
        "--authorization",
        "true",
        "--super-users",
        "User:ANONYMOUS",
        "--amqp-authentication",
        "false",
        "--admin-open-reads",
        "true",
    )
    cluster = start_cluster("test-web-ui-amqp", serve_options=options)
    try:
        with Client(cluster.leader().amqp_port) as client:
            client.channel.queue_declare("sampled")
            client.publish("sampled", b"1")
            client.drain("sampled")
        api = Api(cluster.leader(), admin_token(cluster))
        api("/topic/create", name="charted", partitions=1)
        api("/message/send", topic="charted", value="1")
        reader = confluent_kafka.Consumer({"bootstrap.servers": cluster.leader().bootstrap, "group.id": "charted"})
        reader.commit(offsets=[confluent_kafka.TopicPartition("charted", 0, 0)], asynchronous=False)
        reader.close()
        yield cluster
    finally:
        delete_checked(cluster)


@pytest.fixture(scope="module")
def tab():
    with chromium() as browser:
        made = Tab(browser)
        yield made
    assert not made.problems


def show(tab, cluster, view, *expected):
    """Opens a view, waits for its content, and checks that it fits a phone."""
    tab.open(follower(cluster), view)
    tab.sees(*expected)
    size = tab.page.viewport_size
    tab.page.set_viewport_size({"width": 360, "height": 740})
    assert tab.page.evaluate("document.documentElement.scrollWidth") <= 360, view
    tab.page.set_viewport_size(size)


def test_a_phone_shows_the_whole_menu_and_the_whole_partition_selector(cluster, tab):
    Api(cluster.leader(), admin_token(cluster))("/topic/create", name="parts", partitions=3)
    size = tab.page.viewport_size
    tab.page.set_viewport_size({"width": 360, "height": 740})
    try:
        tab.open(cluster.leader(), "topic?name=parts")
        tab.page.evaluate("token => sessionStorage.setItem('token', token)", admin_token(cluster))
        tab.page.reload()
        selector = tab.sees(".finder select", "All partitions")
        width = selector.bounding_box()["width"]
        assert width >= selector.evaluate("list => (list.style = 'flex: none; width: auto', list.clientWidth)")
        menu = tab.page.get_by_role("navigation", name="Views")
        assert menu.evaluate("menu => menu.scrollWidth <= menu.clientWidth")
        for name in ("Exchanges", "Users"):
            menu.get_by_role("link", name=name).click()
            tab.sees("h1", name)
            tab.sees(".side [aria-current]", name)
    finally:
        tab.page.evaluate("sessionStorage.clear()")
        tab.page.set_viewport_size(size)


def test_a_hung_consumer_is_found_and_closed(cluster, tab, amqp):
    amqp.publish(queue := amqp.queue(), b"1", b"2", b"3")
    with Client(amqp.port, client_properties={"connection_name": "printer"}) as hung:
        Consumer(hung, queue, prefetch=2).wait(2)
        show(tab, cluster, "overview", ".verdict.warning", queue, "without an ack")
        assert Api(cluster.leader()).until(lambda answer: answer["notices"], "/overview")["health"] == "green"
        show(tab, cluster, "channels", "tr", re.compile(f"printer.*{queue} 22"))
        tab.press("Disconnect: printer")
        tab.answer("Close connection")
        amqp.wait_ready(queue, 3)
    show(tab, cluster, "overview", ".verdict.ok")


def test_unroutable_messages_are_explained_and_muted(cluster, tab, amqp):
    queue = amqp.bound_queue(exchange := amqp.exchange("topic"), "order.#")
    amqp.publish("odrer.paid", b"1", b"2", exchange=exchange)
    amqp.names.append(f"holdfast.unroutable.{exchange}")
    show(tab, cluster, "overview", ".verdict.warning", "could not route 2 messages", "odrer.paid")
    for view in ("exchanges", f"exchange?name={exchange}"):
        show(tab, cluster, view, ".banner .warning", "odrer.paid")
    for view, title in (("topics", "Topics"), ("queues", "Queues"), ("exchange?name=amq.topic", "amq.topic")):
        show(tab, cluster, view, "h1", title)
        tab.sees("nav .dot.warning")
        expect(tab.page.locator(".banner")).to_be_empty()
    show(tab, cluster, "overview", ".verdict.warning", "odrer.paid")
    tab.press(f"Mute: Exchange {exchange}")
    tab.answer("Mute")
    tab.sees(".verdict.ok")
    show(tab, cluster, "exchanges", "tr", f"{exchange}topic")
    show(tab, cluster, f"exchange?name={exchange}", "tr", "order.#", queue)
    for key, answer in (("odrer.paid", "no queue"), ("order.paid", queue)):
        tab.page.get_by_label("Routing key").fill(key)
        tab.press("Find queues")
        tab.sees(".reached", answer)
    show(tab, cluster, "muted", "tr", exchange)
    tab.press(f"Unmute: {exchange}")
    tab.answer("Unmute")
    tab.sees(".empty", "Nothing is muted")
    show(tab, cluster, "overview", ".verdict.warning", exchange)


def test_messages_of_an_error_queue_are_moved_and_deleted(cluster, amqp, tab):
    queue = amqp.queue()
    amqp.names.append(errors := f"{queue}_error")
    amqp.channel.queue_declare(errors, durable=True)
    amqp.publish(errors, b"hopeless", b"order")
    tab.open(follower(cluster), f"queue?name={errors}&vhost=/&open=0-0")
    tab.sees("aside pre", "hopeless")
    tab.page.locator("aside header details summary").click()
    tab.page.get_by_role("button", name="Delete this message").click()
    tab.answer("Delete message")
    tab.sees(".toast", "The message was deleted")
    tab.sees(".button.primary", "Move messages").click()
    tab.answer("Move")
    tab.sees(".toast", "1 message moved")
    assert bodies(amqp.drain(queue)) == [b"order"]


def test_a_muted_queue_has_no_notice(cluster, tab, amqp):
    amqp.publish(queue := amqp.queue(), b"1")
    amqp.take(queue)
    show(tab, cluster, "overview", ".verdict.warning", queue)
    tab.press(f"Mute: Queue {queue}")
    tab.answer("Mute")
    tab.sees(".verdict.ok")
    show(tab, cluster, "queues", "tr", queue, "muted")


def test_a_policy_shows_its_effect_before_it_is_set(cluster, tab):
    show(tab, cluster, "vhosts", "tr", "/", "classic")
    tab.press("Create virtual host")
    tab.answer("Create virtual host", name="shop")
    tab.sees("tr", "shop")
    with Client(cluster.leader().amqp_port, virtual_host="shop") as client:
        client.publish(queue := client.queue(), b"1", b"2", b"3")
        show(tab, cluster, "policies", ".empty", "No policies")
        tab.press("Add policy")
        tab.answer("Show the effect", name="short", vhost="shop", pattern="^test", definition="max-length=1")
        tab.sees("dialog", "This drops 2 messages")
        assert client.ready(queue) == 3
        tab.answer("Set policy")
        show(tab, cluster, "policies", "tr", "short", "max-length: 1")
        assert bodies(client.drain(queue)) == [b"3"]
    show(tab, cluster, f"queue?name={queue}&vhost=shop&tab=settings", "dl", "x-max-length1 by the policy")
    show(tab, cluster, "vhosts", "tr", re.compile("shop.*classic11"))
    tab.press("Delete: shop")
    tab.answer("Delete virtual host", name="shop")
    tab.sees(".toast", "shop was deleted")


def test_users_are_shown_with_their_permissions(cluster, tab):
    tool(cluster, "user", "set", "ann", stdin="secret\n")
    allow(cluster, "--user", "ann", "--topic", "orders", "--operation", "read")
    Api(cluster.leader(), admin_token(cluster))("/permission/set", name="ann", configure="^a", write=".*", read="")
    tab.open(follower(cluster), "users")
    tab.page.evaluate("sessionStorage.clear()")
    tab.sees(".empty", "needs a token")
    tab.press("Enter a token")
    tab.answer("Use token")
    show(tab, cluster, "users", "tr", "ann", "configure ^a", "allow read topic orders")


def test_a_user_logs_in_and_has_only_its_permissions(new_cluster, tab):
    options = ("--authorization", "true", "--super-users", "User:ANONYMOUS")
    closed = new_cluster(nodes=1, serve_options=options)
    tool(closed, "user", "set", "eve", stdin="sécret\n")
    allow(closed, "--user", "eve", "--topic", "mine", "--operation", "all")
    tab.open(closed.leader(), "topics")
    tab.press("Log in")
    tab.answer("Log in", user="eve", password="guess")
    tab.sees("dialog [role=alert]", "password is wrong")
    tab.answer("Log in", password="sécret")
    tab.press("Create topic")
    tab.answer("Create topic", name="other")
    tab.sees("dialog [role=alert]", "lacks the permission 'create' on topic 'other'")
    tab.answer("Create topic", name="mine")
    tab.sees("h1", "mine")
    assert "sécret" not in tab.page.evaluate("JSON.stringify(sessionStorage)")
    tool(closed, "user", "delete", "eve")
    tab.page.reload()
    tab.sees(".empty", "session has ended")
    tab.press("Log out eve", "header.side")
    tab.sees(".empty", "requires a token")
    tab.page.goto("about:blank")


def test_charts_begin_with_the_last_minutes(cluster, tab):
    api = Api(follower(cluster))
    samples = api.until(lambda answer: len(answer["samples"]) > 2, "/queue/history", name="sampled")["samples"]
    assert samples[-1][1:4] == [0, 1, 1] and len(api("/history")["nodes"]) == 3
    for kind in ("topic", "group"):
        lists = api.until(lambda answer: len(max(answer["nodes"])) > 2, "/history/named", kind=kind, name="charted")
        assert max(lists["nodes"])[-1][1:3] == [1, 0]
    topic = api("/topic", name="charted")["id"]
    for view, name in (
        ("overview", "messagesIn"),
        ("queue?name=sampled", 'queue ["/","sampled"] published'),
        ("topic?name=charted", f"topic {topic} bytesIn"),
        ("group?name=charted", "lag of charted"),
    ):
        tab.page.goto("about:blank")
        tab.open(follower(cluster), view)
        has_old_point = """async (name) =>
            (await import("/chart.js")).history(name).points[0]?.time < performance.timeOrigin - 2000"""
        wait_until(lambda: tab.page.evaluate(has_old_point, name), 30, f"old points in {view}")
