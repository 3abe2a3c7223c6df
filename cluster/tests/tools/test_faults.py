"""Plays fault classes, with --all every one that can run here, and checks that the suite leaves nothing behind."""

import gzip
import json
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from holdfast_cluster.browser import chromium, new_tab
from holdfast_cluster.paths import REPOSITORY, default_root, require_binary
from holdfast_cluster.testing.port_blocks import next_offset
from holdfast_cluster.waiting import wait_until

PROGRAM = REPOSITORY / "cluster" / "holdfast_cluster" / "faults" / "main.py"
# The classes are divided among so many runs, so that each stays within the time limit of a test.
PARTS = 5
# Each outage lasts a minute, and checking its history can take as long. So they have runs of their own.
OUTAGE_PARTS = 2


def command(*arguments):
    return [sys.executable, str(PROGRAM), "--port-offset", str(next_offset()), *arguments]


def classes(*selection):
    """The selected fault classes, or all, as {name: reason why it cannot run here, or None}"""
    done = subprocess.run(command("--list", *selection), capture_output=True, text=True, timeout=60, check=True)
    found = {}
    for line in done.stdout.splitlines():
        reason = re.search(r"\[cannot run here: (.*)\]$", line)
        found[line.split()[0]] = reason[1] if reason else None
    return found


def failures(done):
    """The failed rounds of a run with their reasons, or else the end of its output."""
    rounds = re.findall(r"^.* FAILED\n(?: {10}.*\n)*", done.stdout, re.MULTILINE)
    # Spaces are joined, because the summary of cluster/test shows only the first 300 characters.
    return (re.sub(" +", " ", "".join(rounds))[:6000] or done.stdout[-6000:]) + done.stderr[-2000:]


@pytest.fixture(scope="module")
def known():
    found = classes()
    assert len(found) > 40, found
    return found


def play(known, names, rounds=1, options=()):
    """Plays each of these classes that can run here."""
    names = [name for name in names if known[name] is None]
    done = subprocess.run(
        command("--brief", *options, "--rounds", str(rounds), *(word for name in names for word in ("--only", name))),
        capture_output=True,
        text=True,
        timeout=890,
    )
    print(done.stdout, done.stderr)
    assert done.returncode == 0, failures(done)
    played = re.findall(r"^ *\d+/\d+ (\S+) .* ok$", done.stdout, re.MULTILINE)
    assert sorted(set(played)) == sorted(names)
    assert [line for line in done.stdout.splitlines() if len(line) > 100 and "/fault-runs/" not in line] == []
    return done.stdout


def divide(names, parts):
    return [names[part * len(names) // parts : (part + 1) * len(names) // parts] for part in range(parts)]


def check_again(folder):
    return subprocess.run([sys.executable, PROGRAM, "--check", folder], capture_output=True, text=True, timeout=300)


def lose_a_record(folder):
    """Removes the newest stored record of one partition from the saved history of the first round."""
    path = folder / "round-0001.json.gz"
    saved = json.loads(gzip.decompress(path.read_bytes()))
    del saved["histories"]["records"]["found"][0][-1]
    path.write_bytes(gzip.compress(json.dumps(saved).encode(), compresslevel=1))


def read_report(folder):
    """Text of the report in a browser. Its pictures must show."""
    with chromium() as browser:
        tab = new_tab(browser)
        tab.goto((folder / "report.html").absolute().as_uri())
        assert tab.evaluate("document.images.length > 0 && [...document.images].every(one => one.naturalWidth > 0)")
        return tab.inner_text("body")


@pytest.mark.long
@pytest.mark.slow(seconds=50)
@pytest.mark.timeout(900)
def test_a_cut_a_damaged_log_and_a_power_loss_pass(known):
    output = play(known, ("isolate-leader", "flip-log", "power-loss"))
    assert re.search(r"leader-only acks lost [1-9]", " ".join(output.split()))


@pytest.mark.slow(seconds=30)
@pytest.mark.timeout(900)
def test_two_nodes_serve_after_power_failures_under_ext4(known):
    """A torn write occasionally looks like damage, so one round may need the third node."""
    if known["power-loss-ext4"]:
        pytest.skip(known["power-loss-ext4"])
    assert re.search(r"two nodes served in [23] of 3 rounds", play(known, ("power-loss-ext4",), rounds=3))


@pytest.mark.slow(seconds=30)
@pytest.mark.timeout(900)
def test_a_crash_passes_and_its_saved_history_is_checked_again(known):
    """The saved history gives the same results again, and a changed one fails."""
    output = play(known, ("kill-leader",))
    folder = Path(re.search(r"^Report: (.*)", output, re.MULTILINE)[1]).parent
    assert "Passed." in (text := read_report(folder)) and "Repeat the run: cluster/faults --only kill-leader" in text
    again = check_again(folder)
    assert again.returncode == 0 and again.stdout.partition("\nclass ")[2] == output.partition("\nclass ")[2] != ""
    lose_a_record(folder)
    again = check_again(folder)
    assert again.returncode == 1 and "lost (records)" in again.stdout, again.stdout + again.stderr
    assert "FAILED. 1 of " in (text := read_report(folder)) and "Repeat it: cluster/faults --brief" in text


@pytest.mark.slow
@pytest.mark.parametrize("content, words", [(None, "not the folder of a run"), (b"x", "cannot be read")])
def test_a_damaged_history_is_refused(content, words, scratch):
    if content:
        (scratch / "run.json").write_text(json.dumps({"command": "cluster/faults"}))
        (scratch / "round-0001.json.gz").write_bytes(content)
    done = check_again(scratch)
    assert done.returncode == 1 and words in done.stderr and "Traceback" not in done.stderr


@pytest.mark.long
@pytest.mark.slow(seconds=65)
@pytest.mark.timeout(900)
# One run keeps a core busy, so one worker plays all parts.
@pytest.mark.xdist_group("faults")
@pytest.mark.parametrize("part", range(PARTS + OUTAGE_PARTS))
def test_every_class_passes(known, part):
    """The order of the list keeps classes together that share a cluster."""
    # test_getting_started.py plays the partition family at full length, with README's command.
    partitions = classes("--only", "partition")
    outages = list(classes("--only", "outage"))
    others = [name for name in known if name not in partitions and name not in outages]
    play(known, [*divide(others, PARTS), *divide(outages, OUTAGE_PARTS)][part])


@pytest.mark.slow
def test_classes_that_cannot_run_here_say_why(known):
    reasons = [f"{name}: {reason}" for name, reason in known.items() if reason is not None]
    if reasons:
        pytest.skip("; ".join(reasons))


@pytest.mark.slow(seconds=15)
def test_a_cut_passes_with_tls_between_the_nodes(known):
    play(known, ["isolate-leader"], options=["--peer-tls"])


@pytest.mark.long
@pytest.mark.slow(seconds=15)
def test_classes_pass_over_the_proxy(known):
    """Users other than root always have the proxy."""
    done = subprocess.run(
        command(
            "--proxy", "--brief", "--only", "isolate-leader", "--only", "one-way-2-1", "--only", "leader-and-clients"
        ),
        capture_output=True,
        text=True,
        timeout=400,
    )
    assert done.returncode == 0, failures(done)


@pytest.mark.long
@pytest.mark.slow(seconds=20)
@pytest.mark.parametrize("words", ["full-links --seconds 10", "replace-by-snapshot --gigabytes 0.05"])
def test_a_short_measurement_ends_with_its_table(known, words):
    """Its times are no test. So the measurement may miss its target for a pause, and nothing else."""
    if known["slow-links"]:
        pytest.skip(known["slow-links"])
    measure = [REPOSITORY / "cluster/dev/measure", *words.split(), "--port-offset", str(next_offset())]
    done = subprocess.run(measure, capture_output=True, text=True, timeout=400)
    # A failed measurement keeps the logs of its nodes, but the next one replaces them.
    for log in sorted(default_root().glob("slow-links.run/node-*/log")):
        print(log.read_text()[-20000:])
    assert "elections" in done.stdout, done.stdout + done.stderr
    assert done.returncode == 0 or re.search(r"FAILED\. The producer paused for \S+ s\.$", done.stderr), done.stderr


@pytest.mark.long
@pytest.mark.slow(seconds=35)
@pytest.mark.parametrize("name", ["power-loss", "power-loss-ext4"])
def test_a_lying_disk_is_noticed(known, name):
    """If syncs do nothing, a power cut loses acknowledged records, and the suite must fail."""
    if known[name]:
        pytest.skip(known[name])
    done = subprocess.run(
        command("--lying-disks", "--brief", "--only", name, "--rounds", "1"),
        capture_output=True,
        text=True,
        timeout=400,
    )
    assert done.returncode == 1 and re.search(r"\b[1-9][\d,]* lost \(records\)", done.stdout), done.stdout


@pytest.mark.long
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
    done = subprocess.run(
        command("--brief", "--only", "transfer"),
        capture_output=True,
        text=True,
        timeout=400,
        env={**os.environ, "CLUSTER_HOLDFAST": str(program), "CLUSTER_ROOT": str(scratch)},
    )
    assert done.returncode == 1, done.stdout
    assert re.search(r"node \d exited by itself with signal SIGILL; its log ends:\n.* INFO ", done.stdout), done.stdout
    kept = Path(re.search(r"logs: (.*)", done.stdout)[1])
    assert {f"node-{n}.log" for n in (1, 2, 3)} <= set(os.listdir(kept)) and kept.with_suffix(".json.gz").exists()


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
    process = subprocess.Popen(
        command("--rounds", "20", "--only", "isolate-leader", "--only", "disk-stall"),
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )
    try:
        assert any(" 1/" in line for line in process.stdout)
        assert processes_of(directory)
        process.send_signal(number)
        output = process.communicate(timeout=180)[0]
        assert process.returncode in (130, -number), output
        wait_until(lambda: not processes_of(directory), 60, "every process of the suite to exit")
    finally:
        process.kill()
        process.wait()
        process.stdout.close()
    assert str(directory) not in Path("/proc/self/mounts").read_text()
    assert set(os.listdir("/sys/class/net")) <= interfaces
    if number != signal.SIGKILL:
        assert not any(directory.iterdir())
