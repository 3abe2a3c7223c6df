"""The commands that send and read messages."""

import json
import os
import re
import shlex
import subprocess

import confluent_kafka
import pytest

from holdfast_cluster.paths import require_binary
from holdfast_cluster.testing.commands import on_terminal, run
from holdfast_cluster.waiting import wait_until


def without_output(cluster, *words):
    """Runs a command with a pipe that nobody reads, with a full disk, and without standard output."""
    command = [require_binary(), *words, "--bootstrap", cluster.bootstrap]
    reader, writer = os.pipe()
    os.close(reader)
    assert subprocess.run(command, stdout=writer, timeout=60).returncode == 0
    os.close(writer)
    for redirection in (">/dev/full", ">&-"):
        done = subprocess.run(["sh", "-c", f'"$@" {redirection}', "sh", *command], capture_output=True, timeout=60)
        assert done.returncode == 1 and b"standard output" in done.stderr, done.stderr


@pytest.mark.slow
def test_all_parts_of_a_record_survive_a_copy(cluster, cli, topic, scratch):
    name, copy = topic(), topic()
    for one in (name, copy):
        cli("topic", "configure", one, "retention.ms=-1")
    cli(
        "produce",
        name,
        "--key-separator",
        ":",
        "--encoding",
        "hex",
        "--tombstone",
        "--header",
        "h=1",
        "--header",
        "h=2",
        "--timestamp",
        "2001-01-01T01:00",
        stdin="a:ff0a00\nb:\n",
        TZ="CET-1",
    )
    (scratch / "value").write_bytes(b"\x1b[2J\n")
    done = run("produce", name, "--file", scratch / "value", "--bootstrap", cluster.bootstrap)
    assert done == (0, "", "produced 1 record\n")
    assert cli("consume", name, "--count", 2, "--format", r"%o %k %v{hex} %V %h %d{iso}%%\n").splitlines() == [
        "0 a ff0a00 3 h=1,h=2 2001-01-01T00:00:00.000Z%",
        "1 b null -1 h=1,h=2 2001-01-01T00:00:00.000Z%",
    ]
    lines = cli("consume", name, "--json")
    assert [json.loads(line)["value"] for line in lines.splitlines()] == [{"base64": "/woA"}, None, "\x1b[2J\n"]
    cli("produce", copy, "--json", stdin=lines)
    assert cli("consume", copy, "--json") == lines.replace(name, copy)
    assert r"\x1b[2j" in on_terminal(cluster, "", "consume", name)[1].lower()
    said = cli("produce", copy, "--json", stdin='{"value": "x"}\n{"value": "y", "kye": "k"}\n', code=1)
    assert "produced 1 record\n" in said and "line 2" in said and "'kye'" in said


@pytest.mark.slow
def test_ranges_by_time_and_from_the_end(cli, topic):
    name = topic(3)
    for hours in (7, 5, 3, 1):
        cli("produce", name, "--partition", int(hours == 3), "--timestamp", f"{hours}h", stdin=f"{hours}\n")
    for flags, expected in (
        ("--since 4h", "13"),
        ("--since 6h --until 2h", "35"),
        ("--last 1", "1"),
        ("--last 3", "135"),
        ("--last 9", "1357"),
        ("--last 2 --until 2h", "35"),
        ("--last 2 --partition 0", "15"),
        ("--since 1m", ""),
        ("--count 0", ""),
    ):
        assert sorted(cli("consume", name, *flags.split()).split()) == list(expected), flags
    assert "9" in cli("consume", name, "--partition", 9, code=1)


@pytest.mark.parametrize(
    "flags, named",
    [
        ("--since 1h --until 2h", "must be before --until"),
        ("--last 1 --since 1h", "not both"),
        ("--format %q", "'%q'"),
        ("--group g --last 1", "not both"),
        ("--json --print-key", "not both"),
        ("--since 10", "not a time"),
    ],
)
def test_contradictions_are_refused(flags, named):
    code, _, err = run("consume", "t", "--admin", "127.0.0.1:1", *flags.split())
    assert code == 2 and named in err, err


@pytest.mark.slow
def test_only_committed_records_are_printed(cluster, cli, topic):
    name = topic()
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "transactional.id": name})
    producer.init_transactions(30)
    for value, end in (
        ("kept", producer.commit_transaction),
        ("aborted", producer.abort_transaction),
        ("open", producer.flush),
    ):
        producer.begin_transaction()
        producer.produce(name, value)
        producer.flush(30)
        end(30)
    assert cli("consume", name) == cli("consume", name, "--last", 1) == "kept\n"
    assert cli("consume", name, "--uncommitted").split() == ["kept", "aborted", "open"]
    producer.abort_transaction(30)


@pytest.mark.slow
def test_a_group_commits_only_what_is_printed(cluster, cli, topic):
    name = topic()
    cli("produce", name, stdin="a\nb\nc\n")
    words = ("consume", name, "--group", name)
    without_output(cluster, *words)
    assert [cli(*words, "--count", 1), cli(*words), cli(*words)] == ["a\n", "b\nc\n", ""]
    cli("produce", name, stdin="d\n")
    with subprocess.Popen(
        [require_binary(), *words, "--follow", "--admin", cluster.admin], stdout=subprocess.PIPE
    ) as member:
        line = member.stdout.readline()
        member.terminate()
    group = json.loads(cli("group", "describe", name, "--json"))
    assert (line, member.returncode, group["members"], group["progress"][0]["lag"]) == (b"d\n", 0, [], 0)


def test_lines_may_be_longer_than_a_pipe(cli, topic):
    name, lines = topic(), ["a" * 300_000, "", "b" * 131_072, "c" * 200_000]
    cli("produce", name, stdin="\n".join(lines))
    assert cli("consume", name).splitlines() == lines


def test_the_commands_of_rpk_and_nats_get_a_hint():
    assert "did you mean 'publish'?" in run("queue", "publish", "orders")[2]
    assert "did you mean 'publish'?" in run("pub", "orders")[2]


@pytest.mark.slow
def test_bench_counts_its_records(cli, topic):
    name = topic(2)
    for mode in ("produce", "latency", "pipeline", "consume"):
        assert cli("bench", name, "--mode", mode, "--records", 20, "--size", "1KiB").startswith("20 records")
    assert cli("consume", name, "--format", "%V ").split() == ["1024"] * 60


@pytest.mark.slow
def test_messages_are_published_and_taken(cluster, cli, amqp):
    exchange, copy = amqp.exchange("direct"), amqp.queue()
    queue = amqp.bound_queue(exchange, "k", queue_type="quorum", delivery_limit=1)
    cli(
        "publish",
        exchange,
        "--key",
        "k",
        "--header",
        "h=1",
        "--property",
        "type=t",
        "--property",
        "expiration=1h",
        stdin="a\nb\nc\n",
    )
    assert cli("consume", queue, "--json").count('"h"') == 3, "each record has a copy of the header"
    assert "published 0 messages" in cli("publish", exchange, "--key", "other", stdin="x\n", code=1)
    for words in (("publish", "--queue"), ("queue", "take")):
        assert f"did you mean '{queue}'?" in cli(*words, queue + "x", stdin="x\n", code=1)
    without_output(cluster, "queue", "take", queue)
    assert "use --json" in cli("queue", "take", queue, "--format", "json", code=2)
    assert cli("queue", "take", queue, "--format", "%k %v") == "k a" and amqp.ready(queue) == 2
    cli("publish", "--queue", copy, "--json", stdin=cli("queue", "take", queue, "--count", "all", "--json"))
    assert "no ready message" in cli("queue", "take", queue, code=1)
    assert cli("queue", "take", copy, "--follow", "--count", 1) == "b\n"
    _, properties, body = amqp.channel.basic_get(copy, auto_ack=True)
    assert (body, properties.headers, properties.type, properties.expiration) == (b"c", {"h": "1"}, "t", "3600000")


@pytest.mark.slow
def test_produce_says_when_leader_acks_are_not_given(cluster):
    def produce(topic):
        code, _, words = run("produce", topic, "--acks", "leader", "--bootstrap", cluster.bootstrap, stdin="one\n")
        assert code == 0 and "produced 1 record" in words, words
        return words

    # The first record creates the topic.
    notes = [produce("asks-for-leader-acks") for _ in range(2)]
    assert all("uses quorum acks" in words for words in notes)
    advice = re.search(r"^  holdfast (.*)", notes[1], re.MULTILINE)[1]
    assert run(*advice.split(), "--bootstrap", cluster.bootstrap)[0] == 0
    wait_until(lambda: "quorum" not in produce("asks-for-leader-acks"), 30, "all nodes to know the setting")


@pytest.mark.slow
def test_the_flags_and_formats_of_kcat_and_rpk(cluster, cli):
    def typed(line, stdin=""):
        code, out, err = run(*shlex.split(line.replace("BROKERS", cluster.bootstrap)), stdin=stdin)
        assert code == 0, err
        return out

    name = "typed-like-kcat"
    assert "replication factor 4" in cli("topic", "create", name, "-r", 4, code=1)
    typed(f"topic create {name} -p 2 -r 3 -c retention.ms=7d --brokers BROKERS")
    assert name in typed("topic ls --bootstrap-server=BROKERS").split()
    typed(rf"produce -P -b BROKERS -t {name} -p1 -K '\t' -H a=1 -z gzip", stdin="k1\tone\nk2\ttwo\n")
    typed(f"topic produce {name} -p 1 -k k3 -H a:2 -H b:3 --brokers BROKERS", stdin="three\n")

    for flags in (r"-o beginning -f '%t %p %o %k %K %s %S %h %T\x21\n'", "-o -2 -c 1 -f %R%s", r"-o 2 -f '%s\n'"):
        words = f"-C -b {cluster.bootstrap} -t {name} -p 1 -eq {flags}"
        kcat = subprocess.run(["kcat", *shlex.split(words)], capture_output=True, text=True, timeout=60, check=True)
        assert kcat.stdout and typed("consume " + words) == kcat.stdout
    assert typed(f"topic consume {name} -b BROKERS -o -1 -f '%i %{{%v%}} %H%h{{ %k:%v}}'") == "1 {three} 2 a:2 b:3"
    assert json.loads(typed(f"topic consume {name} -b BROKERS -o @-1h -n 1 -f json"))["value"] == "one"
    assert "--follow" in cli("consume", name, "-o", "end", code=2)
    assert "holdfast consume" in run("-C", "-b", cluster.bootstrap, "-t", name)[2]
    typed(f"topic rm {name} --yes -b BROKERS")

    typed(f"queue create {name} -b BROKERS")
    typed(f"publish --queue {name} -b BROKERS", stdin="job\n")
    assert typed(f"queue take {name} -n 1 -f %s -b BROKERS") == "job"
    typed(f"queue rm {name} -b BROKERS")


def test_publish_and_take_need_few_log_entries(cluster, cli, amqp, scratch):
    exchange = amqp.exchange("fanout")
    queue = amqp.bound_queue(exchange, "")
    lines = "".join(f"{number}:letter\n" for number in range(600))
    before = cluster.leader().status()["last"]
    letters = (json.dumps({"key": str(number), "value": "letter"}) for number in range(600))
    cli("publish", exchange, "--json", stdin="\n".join(letters))
    take = [require_binary(), "queue", "take", queue, "--count=all", "--format=%k:%v\\n"]
    with open(scratch / "saved", "w") as saved:
        subprocess.run([*take, "--bootstrap", cluster.bootstrap], stdout=saved, check=True, timeout=120)
    assert (scratch / "saved").read_text() == lines and amqp.ready(queue) == 0
    assert cluster.leader().status()["last"] - before < 150
