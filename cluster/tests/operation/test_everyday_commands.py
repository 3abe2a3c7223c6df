"""Questions before deleting, corrections of typing errors, and commands for what the web UI shows."""

import json

import pytest

from holdfast_cluster.testing.clusters import wait_applied
from holdfast_cluster.testing.commands import on_terminal
from holdfast_cluster.waiting import wait_until


@pytest.mark.slow
def test_a_terminal_asks_before_anything_is_deleted(cluster, cli, amqp, topic):
    name, exchange = topic(), amqp.exchange("fanout")
    queue = amqp.bound_queue(exchange)
    amqp.publish(queue, b"a", b"b")
    cli("produce", name, stdin="a\n")
    cli("group", "reset-offsets", name, "--topic", name, "--to", 0, "--create")
    cli("vhost", "set", name)
    for words, amount in (
        (f"group reset-offsets {name} --topic {name} --to latest", "skips 1 record\r"),
        (f"group delete {name}", "0 unread records?"),
        (f"topic delete {name}", "1 record?"),
        (f"exchange delete {exchange}", "1 binding?"),
        (f"queue purge {queue}", "2 messages"),
        (f"queue delete {queue}", "0 messages?"),
        (f"vhost delete {name}", "0 queues"),
    ):
        for answer, expected in (("", 1), ("y", 0)):
            code, shown = on_terminal(cluster, answer, *words.split())
            assert code == expected and amount in shown and f"Cluster: {cluster.bootstrap}" in shown, shown
    assert name not in cli("topic", "list").split()
    assert on_terminal(cluster, "n", "topic", "delete", topic(), "--yes")[0] == 0


@pytest.mark.slow
def test_typing_errors_get_a_proposal(cli, amqp):
    queue = amqp.queue()
    cli("topic", "create", "spelling")
    cli("group", "reset-offsets", "spellers", "--topic", "spelling", "--to", 0, "--create")
    for words, code, meant in (
        ("topics list", 2, "topic"),
        ("topic craete", 2, "topic create"),
        ("list queues", 2, "queue list"),
        ("topic describe speling", 1, "spelling"),
        (f"queue purge {queue}x", 1, queue),
        ("exchange describe amq.topik", 1, "amq.topic"),
        ("topic create other --config retension.ms=1", 1, "retention.ms"),
        ("group configure spellers share.auto.ofset.reset=latest", 1, "share.auto.offset.reset"),
        ("group reset-offsets spelers --topic spelling --to 0", 1, "spellers"),
    ):
        assert f"did you mean '{meant}'?" in cli(*words.split(), code=code)
    assert "spelers" not in cli("group", "list")


@pytest.mark.slow
def test_topics_grow_and_take_units(cli, topic):
    name = topic()
    cli("topic", "configure", name, "retention.ms=7d", "retention.bytes=1GiB")
    assert "1 partition\n" in cli("topic", "describe", name)
    cli("topic", "add-partitions", name, "--total", 3)
    described = json.loads(cli("topic", "describe", name, "--json"))
    assert described["settings"] == {"retention.ms": "604800000", "retention.bytes": "1073741824"}
    assert len(described["partitions"]) == 3
    assert "only be added" in cli("topic", "add-partitions", name, "--total", 2, code=1)


@pytest.mark.slow
def test_offsets_are_reset_to_a_time_after_a_preview(cli, topic):
    name = topic()
    for age in ("3h", "1h"):
        cli("produce", name, "--timestamp", age, stdin="a\nb\n")
    reset = ("group", "reset-offsets", name, "--topic", name, "--to")
    cli(*reset, "latest", "--create")
    for flags, lag in ((["--dry-run"], 0), ([], 2)):
        assert "replays 2 records" in cli(*reset, "2h", *flags)
        assert json.loads(cli("group", "describe", name, "--json"))["progress"][0]["lag"] == lag


@pytest.mark.slow
def test_commands_show_what_the_web_ui_shows(cli, cluster, amqp, topic):
    name, exchange = topic(), amqp.exchange("topic")
    queue = amqp.bound_queue(exchange, "order.*")
    assert cli("exchange", "route", exchange, "--key", "order.paid") == queue + "\n"
    cli("exchange", "route", exchange, "--key", "other", code=1)
    amqp.publish(queue, b"anchor")
    wait_applied(cluster)
    assert "anchor" in cli("queue", "peek", queue)
    assert amqp.ready(queue) == 1 and "committed" in cli("trace", "--queue", queue, "--offset", 0)
    cli("produce", name, stdin="rope\nchain\n")
    wait_until(
        lambda: all(
            node["onDisk"] and node["applied"]
            for node in json.loads(cli("trace", name, "--offset", 1, "--json"))["nodes"]
        ),
        60,
        "three copies",
    )
    assert "absent" in cli("trace", name, "--offset", 2, code=1)
    assert [one["offset"] for one in json.loads(cli("find", name, "--contains", "hai", "--json"))] == [1]
    assert amqp.channel.basic_consume(queue, print) in cli("queue", "consumers", queue)
    assert " amqp " in cli("connection", "list")
    for verb in ("mute", "unmute"):
        cli("alarm", verb, "--queue", queue)
        assert (queue in cli("alarm", "list")) == (verb == "mute")
