"""A Celery worker with its default settings runs a chain, a chord and delayed tasks."""

import datetime
import os
import signal
import subprocess
import sys
import time

import pytest
from celery import Celery, chain, chord

from holdfast_cluster.testing.amqp_client import SECONDS

# The worker imports this file. Chords need a store for results, which is no business of the broker.
app = Celery(broker=os.environ.get("CELERY_BROKER_URL"), backend=os.environ.get("CELERY_RESULT_BACKEND"))
DELAY = 0.2


@app.task
def add(*numbers):
    return sum(numbers)


@app.task
def total(numbers):
    return sum(numbers)


@app.task(bind=True)
def third_attempt(task, times):
    """Fails once with a countdown and once with an ETA. Returns the times of all attempts."""
    times = [*times, time.time()]
    if len(times) == 1:
        raise task.retry((times,), countdown=DELAY)
    if len(times) == 2:
        raise task.retry((times,), eta=datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=DELAY))
    return times


@pytest.mark.slow
def test_celery_runs_workflows_and_retries(amqp, scratch, monkeypatch):
    monkeypatch.setenv("CELERY_BROKER_URL", f"amqp://127.0.0.1:{amqp.port}")
    monkeypatch.setenv("CELERY_RESULT_BACKEND", f"file://{scratch}")
    amqp.names.append("celery")
    worker = subprocess.Popen(
        [sys.executable, "-m", "celery", "--app", __name__, "worker", "--concurrency", "2"],
        env={**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)},
        start_new_session=True,
    )
    try:
        # The worker holds these until their time. They are more than its prefetch count, so it has to raise that.
        for _ in range(20):
            add.apply_async(countdown=3600)
        results = (
            chain(add.s(1, 2), add.s(3), add.s(4))(),
            third_attempt.delay([]),
            chord(add.s(number, number) for number in range(10))(total.s()),
        )
        chained, times, summed = (result.get(2 * SECONDS, interval=0.02) for result in results)
        assert (chained, summed) == (10, 90)
        assert len(times) == 3 and all(later - earlier >= DELAY for earlier, later in zip(times, times[1:]))
        assert len(app.control.ping(timeout=SECONDS, limit=1)) == 1
    finally:
        os.killpg(worker.pid, signal.SIGKILL)
        worker.wait()
        app.close()
    amqp.wait_ready("celery", 20)
