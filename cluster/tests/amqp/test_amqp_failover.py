"""Celery and RPC clients at a follower notice only a pause while the leader is killed, frozen or handed over.

Each fault happens once. CLUSTER_FAILOVERS=10 repeats each ten times.
"""

import itertools
import os
import signal
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pika
import pytest
from celery import Celery

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.testing.amqp_client import SECONDS, Client
from holdfast_cluster.testing.clusters import follower
from holdfast_cluster.waiting import wait_until

# The worker imports this file.
app = Celery(set_as_current=False)
ROUNDS = int(os.environ.get("CLUSTER_FAILOVERS", "1"))
# Number of tasks or calls that may be unfinished, so that each fault meets some on every part of their way.
IN_FLIGHT = 50


@app.task
def note(path, number):
    with open(path, "a") as file:
        file.write(f"{number}\n")


class Load:
    """Sends numbers from 0 on until `stop` is set. `finished` has the numbers whose work is done."""

    def __init__(self, stop):
        self.stop, self.sent = stop, 0

    def run(self):
        while not self.stop.is_set():
            self.wait_for(self.sent - IN_FLIGHT)
            self.send(self.sent)
            self.sent += 1
        self.wait_for(self.sent)


class Tasks(Load):
    def __init__(self, stop, path: Path):
        super().__init__(stop)
        self.path = path
        path.touch()

    @property
    def finished(self):
        return [int(line) for line in self.path.read_text().split()]

    def send(self, number):
        note.delay(str(self.path), number)

    def wait_for(self, count):
        wait_until(lambda: self.path.read_bytes().count(b"\n") >= count, 2 * SECONDS, f"{count} finished tasks")


class Calls(Load):
    """An RPC client and its server, as in RabbitMQ's tutorial: no confirms, and no acks for the answers."""

    def __init__(self, stop, client, is_direct):
        super().__init__(stop)
        self.finished, self.requests, self.channel = [], client.queue(), client.connection.channel()
        self.replies = "amq.rabbitmq.reply-to" if is_direct else client.queue(exclusive=True)
        self.channel.basic_consume(self.replies, lambda *parts: self.finished.append(int(parts[-1])), auto_ack=True)
        client.connection.channel().basic_consume(self.requests, self.answer)

    @staticmethod
    def answer(channel, method, properties, body):
        channel.basic_publish("", properties.reply_to, body)
        channel.basic_ack(method.delivery_tag)

    def send(self, number):
        self.channel.basic_publish("", self.requests, str(number), pika.BasicProperties(reply_to=self.replies))

    def wait_for(self, count):
        def has_enough():
            self.channel.connection.process_data_events()
            return len(self.finished) >= count

        wait_until(has_enough, SECONDS, f"{count} answers")


def hand_over(cluster, node):
    """Makes `node` the leader. The command fails while that node still catches up."""

    def has_succeeded():
        with suppress(ClusterError):
            cluster.change("transfer", "--to", node.number)
        return cluster.leader() is node

    wait_until(has_succeeded, SECONDS, f"{node} to lead")


def strike(cluster, own, fault, await_progress):
    """Causes a fault of a leader other than the node `own`, and heals it when the clients have gone on."""
    others = [node for node in cluster.nodes if node is not own]
    if cluster.wait_ready(60) is own:
        hand_over(cluster, others[0])
    await_progress()
    leader = cluster.wait_ready(60)
    if fault == "hand-over":
        hand_over(cluster, next(node for node in others if node is not leader))
    elif fault == "kill":
        leader.kill()
    else:
        leader.signal(signal.SIGSTOP)
    await_progress()
    if fault == "kill":
        leader.start()
    elif fault == "freeze":
        leader.signal(signal.SIGCONT)


@pytest.mark.slow(seconds=15)
def test_no_task_and_no_answer_is_lost_or_duplicated(new_cluster, scratch, monkeypatch):
    cluster = new_cluster()
    own, stop, log = follower(cluster), threading.Event(), scratch / "worker.log"
    monkeypatch.setenv("CELERY_BROKER_URL", f"amqp://127.0.0.1:{own.amqp_port}")
    worker = subprocess.Popen(
        [sys.executable, "-m", "celery", "--app", __name__, "worker", "--concurrency", "2", "--logfile", log],
        env={**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)},
        start_new_session=True,
    )
    try:
        with Client(own.amqp_port) as first, Client(own.amqp_port) as second, ThreadPoolExecutor(3) as pool:
            loads = [Tasks(stop, scratch / "tasks"), Calls(stop, first, False), Calls(stop, second, True)]
            jobs = [pool.submit(load.run) for load in loads]

            def await_progress():
                for load, job, goal in [(load, job, load.sent + 2 * IN_FLIGHT) for load, job in zip(loads, jobs)]:
                    wait_until(lambda: job.result() if job.done() else load.sent > goal, 2 * SECONDS, "progress")

            try:
                for _, fault in itertools.product(range(ROUNDS), ("kill", "freeze", "hand-over")):
                    strike(cluster, own, fault, await_progress)
            finally:
                stop.set()
            for job in jobs:
                job.result()
        print("tasks, calls, direct calls:", [load.sent for load in loads])
        assert sorted(loads[0].finished) == list(range(loads[0].sent))
        assert all(load.finished == list(range(load.sent)) for load in loads[1:])
        assert log.read_text() == "", "the worker has logged a warning or an error"
        assert "\nholdfast_amqp_lost_sessions_total 0\n" in own.get("/metrics")[1].decode()
    finally:
        os.killpg(worker.pid, signal.SIGKILL)
        worker.wait()
        app.close()
