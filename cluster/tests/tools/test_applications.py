"""cluster/faults with real applications: the examples, and programs that misbehave."""

import os
import shlex
import signal
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from holdfast_cluster.faults.applications.contract import new_token
from holdfast_cluster.faults.applications.examples import EXAMPLES, FOLDER
from holdfast_cluster.faults.applications.programs import Program
from holdfast_cluster.faults.applications.reaper import descendants
from holdfast_cluster.faults.applications.scenes import SCENES
from holdfast_cluster.nodes import start_time
from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.ports import free_ports, on_free_ports, reserve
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
    done = subprocess.run(command(*words), capture_output=True, text=True, timeout=600)
    assert done.returncode == code and "Traceback" not in done.stderr, done.stdout + done.stderr
    return " ".join(done.stdout.split())


def example(name, *edits):
    """The command of an example. The edits are pairs of old and new text."""
    source = (FOLDER / name).read_text()
    for old, new in zip(edits[::2], edits[1::2], strict=True):
        assert old in source
        source = source.replace(old, new)
    return shlex.join([sys.executable, "-c", source])


def test_auto_ack_loses_messages_and_manual_ack_does_not():
    output = faults(0, "--example", "rabbitmq-ack", "--hold", "0.1")
    assert "lost: stored, but never processed" in output and "holdfast doctor: auto-ack" in output


def test_a_producer_that_forgets_confirms_when_it_reconnects_loses_messages():
    source = """
import itertools, os, time, pika
numbers, confirms = itertools.count(), True
while True:
    try:
        channel = pika.BlockingConnection(pika.URLParameters(os.environ["AMQP_URL"])).channel()
        channel.queue_declare(os.environ["QUEUE"], durable=True)
        if confirms:
            confirms = channel.confirm_delivery()
        for number in numbers:
            channel.basic_publish("", os.environ["QUEUE"], id_ := os.environ["ID_PREFIX"] + str(number))
            print(id_, flush=True)
            time.sleep(0.1)
    except pika.exceptions.AMQPError:
        time.sleep(0.1)
"""
    program = shlex.join([sys.executable, "-c", source])
    output = faults(1, "--producer", program, "--scene", "ack-lost", "--hold", "1", "--grace", "2")
    assert "lost: never reached the log" in output and "Cause: The producer publishes without confirms" in output


def test_a_run_keeps_its_ports_while_its_nodes_are_down():
    ports = free_ports(next_offset())
    with reserve(ports), on_free_ports(ports.offset, reserve) as second:
        assert not second.getsockname().endswith(b"-%d" % ports.offset)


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


EXIT_ON_SIGTERM = "import os, signal\nsignal.signal(signal.SIGTERM, lambda *_: exit())"
FINISH_ON_SIGTERM = "import os, signal\nstop = []\nsignal.signal(signal.SIGTERM, lambda *_: stop.append(1))"
AMQP_WORK = "    print(body.decode())  # The work.\n    channel.basic_ack(delivery.delivery_tag)"
ACK_IN_FINALLY = """\
    try:
        os.write(1, body + b"\\n")
    finally:
        channel.basic_ack(delivery.delivery_tag)"""
KAFKA_LOOP = "".join((FOLDER / "kafka/commit_after.py").read_text().partition("while True:")[1:])
DROP_BATCH_AT_SHUTDOWN = """\
while not stop:
    if batch := consumer.consume(100, 0.2):
        for record in batch:
            if not stop:
                print(record.value().decode())
        consumer.commit(asynchronous=False)
consumer.close()"""
COMMIT_ON_REVOKE = """\
from concurrent.futures import ThreadPoolExecutor
pool = ThreadPoolExecutor(1)
def on_revoke(consumer, partitions):
    consumer.commit()
consumer.subscribe([os.environ["TOPIC"]], on_revoke=on_revoke)
while True:
    for record in consumer.consume(100, 0.2):
        pool.submit(print, record.value().decode())"""
PUBLISH = (
    '    channel.basic_publish("", os.environ["QUEUE"], job, pika.BasicProperties(delivery_mode=2), mandatory=True)'
)
IGNORE_NACK = f"    try:\n    {PUBLISH}\n    except pika.exceptions.NackError:\n        pass"
BUGS = {
    "ack in finally": (
        "consumer-deployed",
        example("rabbitmq/manual_ack.py", "import os", EXIT_ON_SIGTERM, AMQP_WORK, ACK_IN_FINALLY),
        "while it shut down",
    ),
    "batch dropped at shutdown": (
        "consumer-deployed",
        example("kafka/commit_after.py", "import os", FINISH_ON_SIGTERM, KAFKA_LOOP, DROP_BATCH_AT_SHUTDOWN),
        "while it shut down",
    ),
    "commit on revoke": (
        "rebalance",
        example("kafka/commit_after.py", KAFKA_LOOP, COMMIT_ON_REVOKE),
        "after the second consumer had started",
    ),
    "seen before the work": (
        "consumer-killed",
        example("rabbitmq/idempotent.py", "        print(", "    print("),
        "took a redelivery for a duplicate",
    ),
    "redelivery skipped": (
        "consumer-killed",
        example("rabbitmq/manual_ack.py", "print(", "delivery.redelivered or print("),
        "even if it is marked as redelivered",
    ),
    "nack ignored": ("writes-refused", example("rabbitmq/confirms.py", PUBLISH, IGNORE_NACK), "with an error"),
    "no flush": (
        "producer-deployed",
        example("kafka/acks_all.py", "on_delivery=on_delivery)", "); print(f'{os.environ[\"ID_PREFIX\"]}{number}')"),
        "On SIGTERM, wait",
    ),
}


@pytest.mark.long
@pytest.mark.parametrize("bug", BUGS)
def test_a_common_bug_fails_with_its_own_advice(bug, scratch, monkeypatch):
    monkeypatch.chdir(scratch)
    scene, program, phrase = BUGS[bug]
    role = SCENES[scene].kills or "producer"
    output = faults(1, f"--{role}", program, "--scene", scene, "--grace=3")
    assert "LOST" in output and phrase in output, output


@pytest.mark.long
@pytest.mark.parametrize(
    "program",
    [
        example("rabbitmq/idempotent.py", "import os", EXIT_ON_SIGTERM),
        example("rabbitmq/idempotent.py", 'consume(os.environ["QUEUE"]', 'consume(os.environ["QUEUE"], exclusive=True'),
    ],
    ids=["exit on SIGTERM", "exclusive"],
)
def test_an_idempotent_consumer_survives_a_deployment_and_a_second_instance(program, scratch, monkeypatch):
    monkeypatch.chdir(scratch)
    faults(0, "--consumer", program, "--scene=consumer-deployed", "--scene=rebalance", "--no-duplicates")


def test_sigterm_reaches_the_main_process_through_shells_but_not_its_workers():
    main = """
import os, signal, subprocess
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
worker = subprocess.Popen(["sleep", "1000"])
print(os.environ["ID_PREFIX"] + "1")
signal.sigwait([signal.SIGTERM])
print(os.environ["ID_PREFIX"] + str(worker.pid))
signal.pause()
"""
    wrapped = shlex.join(["sh", "-c", f"{shlex.join([sys.executable, '-c', main])}; true"])
    with closing(Program("consumer", f"{wrapped}; true", os.environ, new_token())) as program:
        wait_until(lambda: program.output.ids, SECONDS, "the start")
        program.terminate()
        _, (_, last) = wait_until(lambda: program.output.ids[1:] and program.output.ids, SECONDS, "the handler")
        # The worker has inherited the blocked signal, so one that was sent to it would still be pending.
        assert "ShdPnd:\t0000000000000000" in Path(f"/proc/{last.split('-')[1]}/status").read_text()
        assert not program.exits_within(0)


def test_a_blocked_print_is_detected_and_can_be_stepped():
    with closing(
        Program("consumer", "while echo ${ID_PREFIX}1; do sleep 0.01; done", os.environ, new_token())
    ) as program:
        program.block_output()
        wait_until(program.is_stalled, SECONDS, "a blocked print")
        assert program.step(3, SECONDS) >= 3
        wait_until(program.is_stalled, SECONDS, "the next blocked print")
        program.kill()
        assert not program.is_stalled()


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
