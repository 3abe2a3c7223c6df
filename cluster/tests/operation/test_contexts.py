"""How commands find a cluster, and their errors when there is none."""

import os
import pty
import shutil
import signal
import socket
import subprocess
import termios
from concurrent.futures import ThreadPoolExecutor

import pytest

from holdfast_cluster.paths import require_binary
from holdfast_cluster.ports import free_ports
from holdfast_cluster.testing.commands import run
from holdfast_cluster.testing.port_blocks import next_offset

SECONDS = 60
KAFKA_COMMANDS = [
    "topic list",
    "topic create t",
    "produce t",
    "consume t",
    "group list",
    "user list",
    "acl list",
    "quota list",
    "bench t",
]
ADMIN_COMMANDS = [
    "status",
    "health",
    "cluster transfer --to 2",
    "cluster remove --node 2",
    "outcome --producer-id 1 --epoch 0 --sequence 0 --topic t --partition 0",
]


def closed_address():
    """An address at which nothing listens."""
    return f"127.0.0.1:{free_ports(next_offset()).of('kafka', 1)}"


@pytest.fixture
def closed():
    return closed_address()


@pytest.fixture(scope="module")
def attempts():
    """A closed address, and the future result of each command there. The commands wait side by side."""
    address = closed_address()
    flags = dict.fromkeys(KAFKA_COMMANDS, "--bootstrap") | dict.fromkeys(ADMIN_COMMANDS, "--admin")
    with ThreadPoolExecutor(len(flags)) as pool:
        return address, {
            command: pool.submit(run, *command.split(), flag, address, stdin="x\n") for command, flag in flags.items()
        }


@pytest.mark.slow
@pytest.mark.xdist_group("closed-ports")
@pytest.mark.parametrize("command", KAFKA_COMMANDS)
def test_a_closed_kafka_port_is_named_soon(command, attempts):
    address, results = attempts
    code, _, err = results[command].result()
    # A command that had used up the much longer time limit of its operation would say "timed out".
    assert code == 1 and "no broker can be reached" in err and address in err and "refused" in err, err


@pytest.mark.slow
@pytest.mark.xdist_group("closed-ports")
@pytest.mark.parametrize("command", ADMIN_COMMANDS)
def test_a_closed_admin_port_is_named(command, attempts):
    address, results = attempts
    code, out, err = results[command].result()
    assert code == 1 and address in out + err and "refused" in out + err, out + err


@pytest.mark.slow
def test_addresses_of_other_services_are_reported(cluster):
    node = cluster.nodes[0]
    code, _, err = run("topic", "list", "--bootstrap", node.admin)
    assert code == 1 and f"{node.admin} did not respond" in err and "not be a Kafka port" in err, err
    code, out, err = run("status", "--admin", node.bootstrap)
    assert code == 1 and f"{node.bootstrap} closed the connection" in out, out + err
    code, _, err = run("topic", "list", "--bootstrap", "nowhere.invalid:9092", "--timeout", 1)
    assert code == 1 and "nowhere.invalid:9092" in err, err
    # A server that accepts the connection but never answers
    with socket.create_server(("127.0.0.1", 0)) as silent:
        address = f"127.0.0.1:{silent.getsockname()[1]}"
        code, _, err = run("topic", "list", "--bootstrap", address, "--timeout", 5)
        assert code == 1 and f"{address} did not respond" in err, err


@pytest.mark.slow
def test_commands_use_a_named_context(cluster, scratch):
    home = {"XDG_CONFIG_HOME": str(scratch)}
    code, _, err = run("context", "add", "mine", "--bootstrap", cluster.bootstrap, "--admin", cluster.admin, **home)
    assert code == 0, err
    assert run("context", "add", "mine", "--bootstrap", cluster.bootstrap, "--admin", cluster.admin, **home)[0] == 0
    assert "already exists" in run("context", "add", "mine", "--bootstrap", "other:1", **home)[2]
    assert run("topic", "create", "found", "--context", "mine", **home)[0] == 0
    assert run("context", "use", "mine", **home)[0] == 0
    assert "found" in run("topic", "list", **home)[1].split()
    assert run("status", **home)[0] == 0 and run("health", **home)[1] == "ready\n"
    assert ["*", "mine", cluster.bootstrap, cluster.admin] in [
        line.split() for line in run("context", "list", **home)[1].splitlines()
    ]
    # Environment variables override the context, and flags override both.
    nowhere = {"HOLDFAST_BOOTSTRAP": "127.0.0.1:1"}
    code, _, err = run("topic", "list", **home, **nowhere, HOLDFAST_TIMEOUT="0.2")
    assert code == 1 and "HOLDFAST_BOOTSTRAP is 127.0.0.1:1" in err, err
    assert run("topic", "delete", "found", "--bootstrap", cluster.bootstrap, **home, **nowhere)[0] == 0
    code, _, err = run("context", "use", "yours", **home)
    assert code == 1 and "'yours'" in err and "'mine'" in err
    assert run("context", "remove", "mine", **home)[0] == 0
    assert "mine" not in run("context", "list", **home)[1]


def test_passwords_in_contexts_stay_private(scratch):
    home = {"XDG_CONFIG_HOME": str(scratch)}
    code, _, err = run(
        "context", "add", "safe", "--bootstrap", "127.0.0.1:1", "--login", "alice", stdin="hidden\n", **home
    )
    assert code == 0, err
    file = scratch / "holdfast" / "contexts"
    assert file.stat().st_mode & 0o777 == 0o600 and "hidden" in file.read_text()
    shown = run("context", "show", "safe", **home)[1]
    assert "alice" in shown and "hidden" not in shown
    file.chmod(0o644)
    code, _, err = run("context", "list", **home)
    assert code == 1 and f"chmod 600 {file}" in err
    file.write_text("[safe\n")
    code, _, err = run("topic", "list", **home)
    assert code == 1 and f"{file}, line 1" in err
    # With --bootstrap, the damaged file of contexts is not read.
    assert "line 1" not in run("topic", "list", "--bootstrap", "127.0.0.1:1", "--timeout", 0.1, **home)[2]


def test_nodes_ignore_the_variables_for_commands(scratch):
    done = run("serve", "--data", scratch, HOLDFAST_BOOTSTRAP="127.0.0.1:1", HOLDFAST_PASSWORD="x")
    assert done[0] == 2 and "--node-id is required" in done[2], done[2]


@pytest.mark.slow
def test_progress_is_shown_only_on_terminals(closed):
    command = [str(require_binary()), "topic", "list", "--bootstrap", closed]
    piped = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    ours, theirs = pty.openpty()
    done = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=theirs, stdin=subprocess.DEVNULL)
    os.close(theirs)
    shown = b""
    try:
        while part := os.read(ours, 4096):
            shown += part
    except OSError:
        pass  # The other end is closed.
    os.close(ours)
    assert done.wait(SECONDS) == 1 and done.stdout.read() == b""
    done.stdout.close()
    assert b"\rwaiting for the cluster: " in shown and b"refused" in shown
    # The progress line is erased before the error is printed.
    assert b"\r\x1b[Kholdfast: no broker can be reached" in shown
    output, errors = piped.communicate(timeout=SECONDS)
    assert b"\r" not in errors and output == b""


@pytest.mark.parametrize("key, code", [(b"\n", 1), (b"\x03", -signal.SIGINT)])
def test_enter_or_ctrl_c_ends_the_hidden_input_of_a_password(closed, key, code):
    ours, theirs = pty.openpty()
    command = [require_binary(), "status", "--admin", closed, "--login", "ann"]
    process = subprocess.Popen(command, stdin=theirs, stdout=theirs, stderr=theirs)
    try:
        shown = b""
        while b": " not in shown:
            shown += os.read(ours, 4096)
        assert b"password of ann: " in shown and not termios.tcgetattr(theirs)[3] & termios.ECHO
        os.write(ours, b"secret" + key)
        assert process.wait(SECONDS) == code and termios.tcgetattr(theirs)[3] & termios.ECHO
    finally:
        process.kill()
        os.close(ours)
        os.close(theirs)


BASH = """
eval "$(holdfast completion bash)"
COMP_WORDS=(holdfast {words} "{typed}")
COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1))
_holdfast
printf '%s\\n' "${{COMPREPLY[@]}}"
"""
FISH = "holdfast completion fish | source; complete -C 'holdfast {words} {typed}'"
ZSH = """
compdef() {{ : }}
_describe() {{ print -l -- "${{(@P)2}}" }}
_files() {{ print files }}
eval "$(holdfast completion zsh)"
words=(holdfast {words} "{typed}"); CURRENT=$#words
_holdfast
"""


@pytest.mark.parametrize("shell, script", [("bash", BASH), ("fish", FISH), ("zsh", ZSH)])
@pytest.mark.slow
def test_shells_complete_commands_and_flags(shell, script, scratch):
    if not shutil.which(shell):
        pytest.skip(f"{shell} is not installed")
    (scratch / "holdfast").symlink_to(require_binary().absolute())
    path = f"{scratch.absolute()}:{os.environ['PATH']}"

    def offered(words, typed):
        done = subprocess.run(
            [shell, "-c", script.format(words=words, typed=typed)],
            capture_output=True,
            text=True,
            timeout=60,
            env={**os.environ, "PATH": path},
        )
        assert done.returncode == 0, done.stderr
        return [line.replace("\t", ":").partition(":")[0] for line in done.stdout.splitlines()]

    assert sorted(offered("topic", "de")) == ["delete", "describe"]
    assert offered("produce t --acks", "q") == ["quorum"]
    assert "--partitions" in offered("topic create t", "--p")
