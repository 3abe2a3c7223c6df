"""Celery with confirms and late acks, task events, remote control, and results that nobody waits for."""

import itertools
import os
import sys
import time

from celery import Celery
from celery.exceptions import TimeoutError as ResultTimeout

app = Celery(broker=os.environ["AMQP_URL"], backend="rpc://")
app.conf.update(
    broker_transport_options={"confirm_publish": True},
    task_acks_late=True,
    task_send_sent_event=True,
    worker_redirect_stdouts=False,
)


@app.task(name="work", bind=True)
def work(task, number):
    if number % 3 == 0 and task.request.retries == 0:
        raise task.retry(countdown=0.2)
    print(number, flush=True)
    return number


if sys.argv[1] == "worker":
    app.worker_main(["--quiet", "worker", "--pool=solo", "--task-events"])
for number in itertools.count():
    result = work.delay(number)
    if number % 5 == 0:
        app.control.ping(timeout=0.001)
        try:
            result.get(timeout=0.001)
        except ResultTimeout:
            result.backend.result_consumer.cancel_for(result.id)
    time.sleep(0.1)
