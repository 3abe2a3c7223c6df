"""RocketMQ's two Python packages, each producer or consumer in a process of its own.

The packages wrap a C++ library. It shares its connections within a process, writes logs below $HOME, and can crash or
hang. rocketmq_driver.py is the program of such a process; it describes the calls and their options.
"""

import json
import os
import platform
import queue
import subprocess
import sys
import threading
import uuid
from pathlib import Path
from types import SimpleNamespace

import pytest

from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.remoting import SUCCESS, Connection
from holdfast_cluster.testing.clusters import wait_applied
from holdfast_cluster.waiting import wait_until

# NEW has transactions, and can fail a message. OLD has async and batch sends, queue selectors and a pull consumer.
NEW, OLD = "rocketmq-client-python", "rocketmq"
PACKAGES = (NEW, OLD)
SECONDS = 60
DRIVER = Path(__file__).with_name("rocketmq_driver.py")
# Options of `holdfast serve`. Delay level 2 waits 2 s, and all others 1 s. A half message gets ten checks,
# so a test has 10 s to end it before it is parked.
FIRST_CHECK_MS, CHECKS = 1500, 10
QUICK_TIMERS = (
    "--rocketmq-delay-levels",
    "1s 2s" + " 1s" * 16,
    "--rocketmq-first-check-ms",
    str(FIRST_CHECK_MS),
    "--rocketmq-check-interval-ms",
    "1000",
    "--rocketmq-max-checks",
    str(CHECKS),
)


class ClientError(Exception):
    """The package has raised an exception."""


def package_folder(package):
    """Folder for PYTHONPATH in which `import rocketmq` finds `package`. Skips the test where no wheel exists."""
    if platform.machine() != "x86_64":
        pytest.skip(f"{package} has no wheel for {platform.machine()}")
    folder = Path(os.environ.get("CLUSTER_ROCKETMQ_CLIENTS") or REPOSITORY / ".venv" / "rocketmq") / package
    assert folder.is_dir(), f"{folder} is missing; to install it, run: cluster/test --install"
    return folder


def bodies(messages):
    return [message.body for message in messages]


def numbered(count, prefix="message"):
    """Texts whose alphabetical order is that of their numbers."""
    return [f"{prefix} {number:06}" for number in range(count)]


def stored(node, topic, partition=0):
    """All messages of a partition. A follower serves them from its own log, so it must catch up first."""
    wait_applied(node.cluster)
    with Connection(node.broker_port) as raw:
        return raw.read(topic, raw.end_offset(topic, partition), partition)


def committed(node, group, topic, partitions):
    """Sum of a group's offsets."""
    with Connection(node.rocketmq_port) as raw:
        return sum(raw.offset(group, topic, partition).ok().number("offset") for partition in range(partitions))


def wait_route(node, topic):
    with Connection(node.rocketmq_port) as raw:
        wait_until(lambda: raw.route(topic).code == SUCCESS, SECONDS, f"the route of {topic}")


def wait_division(node, topic, partitions, *consumers):
    """Sends probes until each consumer gets an equal part of a round of them. Returns the partitions of each."""

    def probe():
        body = f"probe {uuid.uuid4()}"
        for partition in range(partitions):
            raw.send(topic, body.encode(), partition).ok()

        def parts():
            return [sorted(one.partition for one in consumer.events if one.body == body) for consumer in consumers]

        wait_until(lambda: len(set(sum(parts(), []))) == partitions, SECONDS, "the probes")
        return parts() if all(len(part) == partitions // len(consumers) for part in parts()) else None

    with Connection(node.rocketmq_port) as raw:
        return wait_until(probe, SECONDS, "the consumers to divide the partitions")


def without_probes(messages):
    return [message for message in messages if not message.body.startswith("probe ")]


class Client:
    """A producer or a consumer. It starts in the background, so that several start together."""

    def __init__(self, package, home, start, *arguments, **options):
        self.package, self.home = package, home
        # A consumer's messages, or a producer's checks and outcomes of async sends, in the order of their arrival
        self.events = []
        self._outcomes, self._open_calls = queue.Queue(), 0
        # Without a PATH, the package cannot start a compiler to look for its library.
        variables = {"HOME": str(home), "PYTHONPATH": str(package_folder(package)), "PATH": ""}
        home.mkdir()
        with open(home / "output", "wb") as output:
            self.process = subprocess.Popen(
                [sys.executable, "-S", DRIVER],
                env=variables,
                text=True,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=output,
            )
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()
        self.begin(start, *arguments, **options)

    def __repr__(self):
        return f"{self.home.name} ({self.package})"

    def _read(self):
        for line in self.process.stdout:
            if line.endswith("\n"):
                kind, value = json.loads(line)
                if kind == "event":
                    self.events.append(SimpleNamespace(**value))
                else:
                    self._outcomes.put((kind, value))
        self._outcomes.put(("end", None))

    def begin(self, function, *arguments, **options):
        """Calls a function of the driver without waiting for it."""
        self._open_calls += 1
        print(json.dumps([function, arguments, options]), file=self.process.stdin, flush=True)

    def finish(self):
        """Waits for all calls, and returns the result of the last."""
        value = None
        while self._open_calls:
            self._open_calls -= 1
            try:
                kind, value = self._outcomes.get(timeout=SECONDS)
            except queue.Empty:
                pytest.fail(f"a call of {self} has not returned after {SECONDS} s")
            assert kind != "end", f"{self} has exited with {self.process.wait()}"
            if kind == "error":
                raise ClientError(value)
        return value

    def call(self, function, *arguments, **options):
        self.begin(function, *arguments, **options)
        return self.finish()

    def send(self, topic, *texts, **options):
        """Sends a message for each text. Returns the offsets; a oneway send has None."""
        results = self.call("send", topic, texts, **options)
        assert all(result is None or result[0] == 0 for result in results), f"a status is not SEND_OK: {results}"
        return [result and result[2] for result in results]

    def wait(self, count):
        """Waits for `count` events, and returns all."""
        self.finish()
        wait_until(
            lambda: len(self.events) >= count or self.process.poll() is not None, SECONDS, f"message {count} at {self}"
        )
        assert len(self.events) >= count, f"{self} has exited with {self.process.poll()}"
        return list(self.events)

    def wait_for(self, *texts):
        """Waits until messages with all these bodies have arrived. Returns all events but the probes."""
        self.finish()
        wait_until(lambda: set(texts) <= set(bodies(self.events)), SECONDS, f"'{texts[-1][:40]}' and others at {self}")
        return without_probes(self.events)

    def kill(self):
        self.process.kill()
        self.process.wait()
        self._reader.join()
        self.process.stdout.close()

    def log_tail(self):
        """The last warnings and errors of the library, and the output of the process."""
        lines = [
            line
            for log in self.home.glob("logs/*/*.log*")
            for line in log.read_text(errors="replace").splitlines()
            if "](info)" not in line
        ]
        return "\n".join([*lines[-12:], (self.home / "output").read_text(errors="replace")[-2000:]])


class Clients:
    """Starts clients with `node` as their name server. Each has its home in `folder`."""

    def __init__(self, folder):
        self.folder, self.started = folder, []

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for client in self.started:
            client.kill()

    def _start(self, kind, package, node, group, credentials=None, **options):
        home = self.folder / f"{kind}-{len(self.started) + 1}"
        self.started.append(Client(package, home, f"start_{kind}", group, node.rocketmq, credentials, **options))
        return self.started[-1]

    def producer(self, package, node, group="producers", **options):
        return self._start("producer", package, node, group, **options)

    def consumer(self, package, node, group, topic, **options):
        return self._start("consumer", package, node, group, topic=topic, **options)

    def pull_consumer(self, node, group, **options):
        return self._start("pull_consumer", OLD, node, group, **options)
