"""With quorum queues, Celery delays a task in a chain of queues, and retries it with its old headers."""

import os
import signal
import subprocess
import sys

import pytest
from celery import Celery
from kombu import Exchange, Queue

from holdfast_cluster.testing.amqp_client import SECONDS

# The worker imports this file.
app = Celery(
    broker=os.environ.get("CELERY_BROKER_URL"), backend=os.environ.get("CELERY_RESULT_BACKEND"), set_as_current=False
)
app.conf.update(
    task_queues=[Queue("tasks", Exchange("tasks", "topic"), "tasks", queue_arguments={"x-queue-type": "quorum"})],
    task_default_queue="tasks",
    task_default_exchange="tasks",
    task_default_exchange_type="topic",
    task_default_routing_key="tasks",
    broker_transport_options={"confirm_publish": True},
)


@app.task(bind=True, shared=False)
def fails_twice(task):
    if task.request.retries < 2:
        raise task.retry(countdown=3)
    return task.request.retries


@pytest.mark.slow(seconds=12)
def test_every_retried_task_finishes(new_cluster, scratch, monkeypatch):
    cluster = new_cluster()
    monkeypatch.setenv("CELERY_BROKER_URL", f"amqp://127.0.0.1:{cluster.leader().amqp_port}")
    monkeypatch.setenv("CELERY_RESULT_BACKEND", f"file://{scratch}")
    worker = subprocess.Popen(
        [sys.executable, "-m", "celery", "--app", __name__, "worker", "--concurrency", "2"],
        env={**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)},
        start_new_session=True,
    )
    try:
        results = [fails_twice.delay() for _ in range(20)]
        assert [result.get(2 * SECONDS, interval=0.05) for result in results] == [2] * 20
    finally:
        os.killpg(worker.pid, signal.SIGKILL)
        worker.wait()
        app.close()
    page = cluster.leader().get("/metrics")[1].decode()
    # Each retry passes the queues for two seconds and for one second.
    assert "holdfast_queues_dead_lettered_total 80\n" in page
