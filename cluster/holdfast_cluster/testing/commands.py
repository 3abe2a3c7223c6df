"""Runs commands of the holdfast program."""

import os
import pty
import subprocess

from holdfast_cluster.keys import keyed_environment
from holdfast_cluster.paths import require_binary
from holdfast_cluster.testing.clusters import wait_applied


def run(*arguments, stdin=None, seconds=60, **variables):
    """Runs holdfast, without the contexts and variables of the user. Returns exit code, standard output and error."""
    own = {name: value for name, value in os.environ.items() if not name.startswith("HOLDFAST_")}
    done = subprocess.run(
        [str(require_binary()), *map(str, arguments)],
        capture_output=True,
        text=True,
        input=stdin,
        timeout=seconds,
        env={**own, "XDG_CONFIG_HOME": "/nonexistent", **variables},
    )
    return done.returncode, done.stdout, done.stderr


def holdfast(cluster, *words, code=0, given=""):
    """Runs a command with the cluster's key, checks its exit code, and returns all its output."""
    done = subprocess.run(
        [cluster.binary, *map(str, words)],
        input=given,
        capture_output=True,
        text=True,
        timeout=120,
        env=keyed_environment(cluster),
    )
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout + done.stderr


def on_terminal(cluster, answer, *words):
    """Returns the exit code, and what the terminal has shown."""
    ours, theirs = pty.openpty()
    os.write(ours, answer.encode() + b"\n")
    code = subprocess.run(
        [require_binary(), *words, "--bootstrap", cluster.bootstrap],
        stdin=theirs,
        stdout=theirs,
        stderr=theirs,
        timeout=60,
    ).returncode
    os.write(theirs, b"\0")
    shown = b""
    while not shown.endswith(b"\0"):
        shown += os.read(ours, 4096)
    os.close(ours)
    os.close(theirs)
    return code, shown.decode()


def tool(cluster, *words, stdin=None, code=0):
    place = 2 if words[0] in ("user", "acl") else 1
    got, out, err = run(*words[:place], "--bootstrap", cluster.bootstrap, *words[place:], stdin=stdin)
    assert got == code, err
    return out + err


def allow(cluster, *words):
    """Adds an access rule, and waits until all running nodes enforce it."""
    tool(cluster, "acl", "add", *words)
    wait_applied(cluster)


def command(cluster, *words, code=0):
    return holdfast(cluster, *words, "--bootstrap", cluster.bootstrap, code=code)
