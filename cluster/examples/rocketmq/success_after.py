"""Safe: the callback reports success after the work, so a crash during the work only repeats it."""

import os
import threading
from concurrent.futures import ThreadPoolExecutor

from rocketmq.client import ConsumeStatus, PushConsumer

workers = ThreadPoolExecutor(1)


def work(order):
    print(order)


def on_message(message):
    if workers.submit(work, message.body.decode()).exception():  # This waits for the work.
        return ConsumeStatus.RECONSUME_LATER
    return ConsumeStatus.CONSUME_SUCCESS


consumer = PushConsumer("shipping")
consumer.set_namesrv_addr(os.environ["NAMESRV_ADDR"])
consumer.subscribe(os.environ["TOPIC"], on_message)
consumer.start()
threading.Event().wait()
