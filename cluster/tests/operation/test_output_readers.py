"""`queue take` and `consume --group` settle only the messages that the reader of their output has read."""

import os
import select
import socket
import subprocess

import pytest

from holdfast_cluster.paths import require_binary
from holdfast_cluster.testing.commands import run

LINES = [f"job {number}\n" for number in range(20)]


@pytest.fixture
def reading(request, cli, amqp, topic):
    """Stores LINES. Returns the words of a command that settles them, and those of one that prints the rest."""
    if request.param == "group":
        name = topic()
        cli("produce", name, stdin="".join(LINES))
        return [("consume", name, "--group", name)] * 2
    name = amqp.queue()
    cli("publish", "--queue", name, stdin="".join(LINES))
    words = ("queue", "take", name, "--count", "all")
    return (*words, *request.param.split()[1:]), words


@pytest.mark.parametrize("reading", ["queue", "queue --follow", "group"], indirect=True)
@pytest.mark.parametrize("kind, ending", [("pipe", "close"), ("socket", "close"), ("pipe", "signal")])
@pytest.mark.slow
def test_messages_that_the_reader_has_not_read_stay(cluster, cli, reading, kind, ending):
    reader, writer = os.pipe() if kind == "pipe" else (end.detach() for end in socket.socketpair())
    command = subprocess.Popen([require_binary(), *reading[0], "--bootstrap", cluster.bootstrap], stdout=writer)
    os.close(writer)
    try:
        with open(reader, "rb", buffering=0) as output:
            # Like `head -2`, the reader asks for much more than it uses.
            assert [output.read(1 << 16).decode() for _ in range(2)] == LINES[:2]
            assert select.select([output], [], [], 60)[0]
            if ending == "signal":
                command.terminate()
                command.wait(60)
        assert command.wait(60) == 0
    finally:
        command.kill()
    assert cli(*reading[1]) == "".join(LINES[2:])


@pytest.mark.parametrize("reading", ["queue", "group"], indirect=True)
@pytest.mark.slow
def test_a_file_gets_all_messages(cluster, reading, scratch):
    with open(scratch / "jobs", "w") as file:
        subprocess.run(
            [require_binary(), *reading[1], "--bootstrap", cluster.bootstrap], stdout=file, check=True, timeout=60
        )
    assert (scratch / "jobs").read_text() == "".join(LINES)
    assert run(*reading[1], "--bootstrap", cluster.bootstrap)[1] == ""
