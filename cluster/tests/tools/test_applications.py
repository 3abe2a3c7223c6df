"""cluster/faults with real applications: the examples, and programs that misbehave."""

import os
import shlex
import signal
import subprocess
import sys
from contextlib import closing

import pytest

from holdfast_cluster.faults.applications.contract import new_token
from holdfast_cluster.faults.applications.examples import EXAMPLES, FOLDER
from holdfast_cluster.faults.applications.programs import Program
from holdfast_cluster.faults.applications.reaper import descendants
from holdfast_cluster.faults.applications.scenes import SCENES
from holdfast_cluster.nodes import start_time
from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.testing.port_blocks import next_offset
from holdfast_cluster.waiting import wait_until

SECONDS = 60
FAULTS = REPOSITORY / "cluster" / "faults"
DAEMON = "trap '' TERM INT HUP; (setsid sleep 1000 &);"
pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def own_root(scratch, monkeypatch):
    monkeypatch.setenv("CLUSTER_ROOT", str(scratch))


def command(*words):
    return [FAULTS, "--port-offset", str(next_offset()), *words]


def faults(code, *words):
    done = subprocess.run(command(*words), capture_output=True, text=True, timeout=450)
    assert done.returncode == code and "Traceback" not in done.stderr, done.stdout + done.stderr
    return " ".join(done.stdout.split())


def example(name, old="", new=""):
    """The command of an example, with one edit."""
    return shlex.join([sys.executable, "-c", (FOLDER / name).read_text().replace(old, new)])


def test_auto_ack_loses_messages_and_manual_ack_does_not():
    output = faults(0, "--example", "rabbitmq-ack", "--hold", "0.1")
    assert "lost: stored, but never processed" in output and "holdfast doctor: auto-ack" in output


@pytest.mark.long
@pytest.mark.parametrize("name", EXAMPLES)
def test_only_the_unsafe_example_fails(name):
    if name.startswith("rocketmq") and os.uname().machine != "x86_64":
        pytest.skip(f"rocketmq-client-python has no wheel for {os.uname().machine}")
    faults(0, "--example", name)


@pytest.mark.long
def test_a_safe_application_passes_all_scenes_and_its_history_can_be_checked_again(scratch):
    producer, consumer = example("rabbitmq/confirms.py"), example("rabbitmq/manual_ack.py")
    faults(0, "--producer", producer, "--consumer", consumer, "--hold", "1")
    [folder] = scratch.glob("fault-runs/*")
    (folder / "report.html").unlink()
    assert subprocess.check_output([FAULTS, "--check", folder], text=True).count(" ok\n") == len(SCENES)
    assert (folder / "report.html").read_text().count("<img") == len(SCENES)


@pytest.mark.long
@pytest.mark.parametrize(
    "role, program, phrases",
    [
        ("producer", "no-such-program", ["and printed no id", "no-such-program"]),
        ("consumer", "yes flood", ["printed no id in 20 s", "flood flood"]),
        ("producer", "echo ${ID_PREFIX}1", ["No message with an id has arrived"]),
        ("consumer", f"PYTHONUNBUFFERED=1 {example('rabbitmq/manual_ack.py')} | cat", ["prints into a pipe"]),
        (
            "producer",
            f"PYTHONUNBUFFERED=1 {example('rabbitmq/no_confirms.py')} | dd obs=1500",
            ["producer prints into a pipe"],
        ),
        ("consumer", example("rabbitmq/manual_ack.py", "print(", "print('got'); print("), ["logs to standard output"]),
        ("consumer", example("rabbitmq/manual_ack.py", "print(", "connection.sleep(1); print("), ["consumer is slow"]),
        (
            "consumer",
            example(
                "rabbitmq/manual_ack.py",
                "print(",
                "os.environ['ID_PREFIX'][-2] == '1' or os.system('sleep 1000'); print(",
            ),
            ["consumer is stuck"],
        ),
    ],
    ids=["missing", "flooding", "sending nothing", "piped", "buffered", "logging", "slow", "stuck"],
)
def test_a_misbehaving_program_gets_neither_a_pass_nor_a_loss(role, program, phrases):
    output = faults(1, f"--{role}", program, "--scene", f"{role}-killed", "--hold=1", "--grace=8", "--timeout=20")
    assert all(phrase in output for phrase in phrases) and "LOST" not in output, output


@pytest.mark.long
def test_a_short_hold_does_not_hide_the_loss_from_auto_commit():
    consumer = example("kafka/commit_after.py", '"enable.auto.commit": False', '"enable.auto.commit": True')
    output = faults(1, "--consumer", consumer, "--scene=consumer-killed", "--hold=0.1", "--grace=1")
    assert "lost: stored, but never processed" in output


def test_a_program_that_exits_loses_its_daemons_and_restarts_with_a_new_prefix():
    with closing(Program("producer", "(setsid sleep 1000 & echo $ID_PREFIX$!)", os.environ, new_token())) as program:
        wait_until(lambda: len(program.output.ids) >= 2, SECONDS, "a restart")
        (first, daemon), (second, _) = (id_.split("-") for _, id_ in program.output.ids[:2])
        assert first != second and start_time(daemon) is None


@pytest.mark.long
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL], ids=["Ctrl-C", "kill -9"])
def test_an_interrupted_run_leaves_no_process(number, scratch):
    words = command("--producer", f"{DAEMON} touch p; yes", "--consumer", f"{DAEMON} touch c; sleep 1000", "--spool")
    with subprocess.Popen(words, cwd=scratch, stdout=subprocess.DEVNULL) as run:
        try:
            wait_until(lambda: (scratch / "p").exists() and (scratch / "c").exists(), SECONDS, "the programs")
            pids = descendants(run.pid)
        finally:
            run.send_signal(number)
        assert run.wait(SECONDS) != 0 and len(pids) >= 11
    wait_until(lambda: not any(map(start_time, pids)), SECONDS, "all processes to exit")
