"""Unsafe: the callback reports success while another thread still has the work, so a crash loses it."""

import os
import threading
from concurrent.futures import ThreadPoolExecutor

from rocketmq.client import ConsumeStatus, PushConsumer

workers = ThreadPoolExecutor(1)


def work(order):
    print(order)


def on_message(message):
    workers.submit(work, message.body.decode())
    return ConsumeStatus.CONSUME_SUCCESS


consumer = PushConsumer("shipping")
consumer.set_namesrv_addr(os.environ["NAMESRV_ADDR"])
consumer.subscribe(os.environ["TOPIC"], on_message)
consumer.start()
threading.Event().wait()
