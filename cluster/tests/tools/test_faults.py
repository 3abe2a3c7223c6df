"""Plays fault classes, with --all every one that can run here, and checks that the suite leaves nothing behind."""

import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from nodes import REPOSITORY, default_root, require_binary, wait_until
from port_blocks import next_offset

PROGRAM = REPOSITORY / "cluster" / "tools" / "faults" / "main.py"
# The classes are divided among so many runs, so that each stays within the time limit of a test.
PARTS = 3


def command(*arguments):
    return [sys.executable, str(PROGRAM), "--port-offset", str(next_offset()), *arguments]


def classes():
    """All fault classes, as {name: reason why it cannot run here, or None}"""
    done = subprocess.run(command("--list"), capture_output=True, text=True, timeout=60, check=True)
    found = {}
    for line in done.stdout.splitlines():
        reason = re.search(r"\[cannot run here: (.*)\]$", line)
        found[line.split()[0]] = reason[1] if reason else None
    return found


def failures(done):
    """The failed rounds of a run with their reasons, or else the end of its output."""
    rounds = re.findall(r"^.* FAILED .*\n(?: {5}.*\n)*", done.stdout, re.MULTILINE)
    # Spaces are joined, because the summary of cluster/test shows only the first 300 characters.
    return (re.sub(" +", " ", "".join(rounds))[:6000] or done.stdout[-6000:]) + done.stderr[-2000:]


@pytest.fixture(scope="module")
def known():
    found = classes()
    assert len(found) > 40, found
    return found


def play(known, names):
    """Plays one round of each of these classes that can run here."""
    names = [name for name in names if known[name] is None]
    done = subprocess.run(command("--brief", *(word for name in names for word in ("--only", name))),
                          capture_output=True, text=True, timeout=890)
    print(done.stdout, done.stderr)
    assert done.returncode == 0, failures(done)
    played = re.findall(r"^ *\d+/\d+ (\S+) .* ok ", done.stdout, re.MULTILINE)
    assert sorted(set(played) - {"read-again"}) == sorted(names)


@pytest.mark.slow(seconds=40)
def test_a_crash_a_cut_a_damaged_log_and_a_power_loss_pass(known):
    play(known, ("kill-leader", "isolate-leader", "flip-log", "power-loss"))


@pytest.mark.long
@pytest.mark.slow(seconds=65)
@pytest.mark.timeout(900)
# One run keeps a core busy, so one worker plays all parts.
@pytest.mark.xdist_group("faults")
@pytest.mark.parametrize("part", range(PARTS))
def test_every_class_passes(known, part):
    """The order of the list keeps classes together that share a cluster."""
    play(known, list(known)[part * len(known) // PARTS:(part + 1) * len(known) // PARTS])


def test_classes_that_cannot_run_here_say_why(known):
    reasons = [f"{name}: {reason}" for name, reason in known.items() if reason is not None]
    if reasons:
        pytest.skip("; ".join(reasons))


@pytest.mark.long
@pytest.mark.slow(seconds=15)
def test_classes_pass_over_the_proxy(known):
    """Users other than root always have the proxy."""
    done = subprocess.run(command("--proxy", "--brief", "--only", "isolate-leader", "--only", "one-way-2-1", "--only",
                                  "leader-and-clients"), capture_output=True, text=True, timeout=400)
    assert done.returncode == 0, failures(done)


@pytest.mark.long
@pytest.mark.slow(seconds=35)
def test_a_lying_disk_is_noticed(known):
    """If syncs do nothing, a power cut loses acknowledged records, and the suite must fail."""
    if known["power-loss"]:
        pytest.skip(known["power-loss"])
    done = subprocess.run(command("--lying-disks", "--brief", "--only", "power-loss", "--rounds", "1"),
                          capture_output=True, text=True, timeout=400)
    assert done.returncode == 1 and re.search(r"\b[1-9]\d* lost", done.stdout), done.stdout


@pytest.mark.slow
def test_a_node_that_traps_is_noticed(known, scratch):
    """The crash loses no record, and healing starts the node again. The suite must fail all the same."""
    program, starts = scratch / "holdfast", scratch / "starts"
    # The fourth start is that of the node that the fault has stopped. This program crashes there.
    program.write_text(f"""#!/bin/sh
if [ "$1" = serve ] && [ "$2" != --help ]; then
    echo started >> "{starts}"
    if [ "$(wc -l < "{starts}")" = 4 ]; then kill -ILL $$; fi
fi
exec "{require_binary()}" "$@"
""")
    program.chmod(0o755)
    done = subprocess.run(command("--brief", "--only", "transfer"), capture_output=True, text=True, timeout=400,
                          env={**os.environ, "CLUSTER_HOLDFAST": str(program), "CLUSTER_ROOT": str(scratch)})
    assert done.returncode == 1, done.stdout
    assert re.search(r"node \d ended by itself with signal SIGILL; its log ends:\n.* INFO ", done.stdout), done.stdout
    kept = set(os.listdir(re.search(r"kept: (.*)", done.stdout)[1]))
    assert {f"c{n}.history" for n in (1, 2, 3)} | {f"node-{n}.log" for n in (1, 2, 3)} <= kept


def processes_of(directory):
    """Processes whose command line contains the path of a folder."""
    found = []
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        try:
            if str(directory).encode() in path.read_bytes():
                found.append(path.parent.name)
        except (FileNotFoundError, ProcessLookupError):
            continue
    return found


@pytest.mark.long
@pytest.mark.slow(seconds=10)
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGKILL], ids=lambda number: number.name)
def test_an_interrupted_run_leaves_nothing_behind(known, number):
    """No process, mount or interface stays. Only a killed run leaves files."""
    if known["disk-stall"]:
        pytest.skip(known["disk-stall"])
    directory = default_root() / "faults"
    interfaces = set(os.listdir("/sys/class/net"))
    process = subprocess.Popen(command("--rounds", "20", "--only", "isolate-leader", "--only", "disk-stall"),
                               stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    try:
        assert "1/" in process.stdout.readline()
        assert processes_of(directory)
        process.send_signal(number)
        output = process.communicate(timeout=180)[0]
        assert process.returncode in (130, -number), output
        wait_until(lambda: not processes_of(directory), 10, "every process of the suite to end")
    finally:
        process.kill()
        process.wait()
        process.stdout.close()
    assert str(directory) not in Path("/proc/self/mounts").read_text()
    assert set(os.listdir("/sys/class/net")) <= interfaces
    if number != signal.SIGKILL:
        assert not any(directory.iterdir())
