"""dramatiq with confirms. Some messages are delayed, some are retried, and some end in its dead-letter queue."""

import itertools
import os
import sys
import threading
import time

import dramatiq
from dramatiq.brokers.rabbitmq import RabbitmqBroker

broker = RabbitmqBroker(url=os.environ["AMQP_URL"], confirm_delivery=True)
dramatiq.set_broker(broker)
failed = set()


@dramatiq.actor(max_retries=1, min_backoff=100, max_backoff=200)
def work(number):
    if number % 10 == 0 or number % 3 == 0 and number not in failed:
        failed.add(number)
        raise RuntimeError("the work fails")
    os.write(1, b"%d\n" % number)


if sys.argv[1] == "worker":
    dramatiq.Worker(broker).start()
    threading.Event().wait()
for number in itertools.count():
    work.send_with_options(args=(number,), delay=300 if number % 4 == 0 else None)
    time.sleep(0.1)
