"""A plain producer or a push consumer of rocketmq-client-python, with its default settings.

The arguments are "produce" or "consume", the name servers, and the topic. Each line of the output is "sent", "failed"
or "consumed", and the number of a message. The program runs until it is killed. PlainClient.java does the same.
"""

import itertools
import os
import sys
import threading
import time
from typing import Any

from rocketmq.client import ConsumeStatus, Message, Producer, PushConsumer
from rocketmq.exceptions import RocketMQException

ROLE, NAME_SERVERS, TOPIC = sys.argv[1:]
PACE = 0.05


def report(kind: str, number: int | str) -> None:
    os.write(1, f"{kind} {number}\n".encode())


def produce() -> None:
    producer = Producer(f"{TOPIC}-producer")
    producer.set_namesrv_addr(NAME_SERVERS)
    producer.start()
    for number in itertools.count():
        message = Message(TOPIC)
        message.set_body(str(number))
        try:
            is_stored = producer.send_sync(message).status == 0
        except RocketMQException as error:
            print(number, error, file=sys.stderr, flush=True)
            is_stored = False
        message.destroy()
        report("sent" if is_stored else "failed", number)
        time.sleep(PACE)


def on_message(message: Any) -> ConsumeStatus:
    report("consumed", message.body.decode())
    return ConsumeStatus.CONSUME_SUCCESS


def consume() -> None:
    consumer = PushConsumer(TOPIC)
    consumer.set_namesrv_addr(NAME_SERVERS)
    consumer.subscribe(TOPIC, on_message)
    consumer.start()
    threading.Event().wait()


{"produce": produce, "consume": consume}[ROLE]()
