"""A keyed producer and two orderly consumers of rocketmq-client-python, all with their default settings.

The arguments are the name servers, the topic and the keys. Each line of the output is an `Event` without its time. The
producer stops at the end of the input. OrderClient.java does the same.
"""

import itertools
import os
import select
import sys
import threading
from typing import Any

from rocketmq.client import ConsumeStatus, Message, Producer, PushConsumer
from rocketmq.exceptions import RocketMQException

NAME_SERVERS, TOPIC, *KEYS = sys.argv[1:]
PACE = 0.05


def report(kind: str, body: str) -> None:
    os.write(1, f"{kind} {body}\n".encode())


def consume(message: Any) -> ConsumeStatus:
    report("consumed", message.body.decode())
    return ConsumeStatus.CONSUME_SUCCESS


def start_consumer(name: str) -> PushConsumer:
    consumer = PushConsumer(TOPIC, orderly=True)
    consumer.set_namesrv_addr(NAME_SERVERS)
    consumer.set_instance_name(name)
    consumer.subscribe(TOPIC, consume)
    consumer.start()
    return consumer


def produce() -> None:
    producer, steps = Producer(f"{TOPIC}-producer", orderly=True), dict.fromkeys(KEYS, 0)
    producer.set_namesrv_addr(NAME_SERVERS)
    producer.start()
    for key in itertools.cycle(KEYS):
        if select.select([sys.stdin], [], [], PACE)[0]:
            return
        message, body = Message(TOPIC), f"{key} {steps[key]}"
        message.set_body(body)
        try:
            is_stored = producer.send_orderly_with_sharding_key(message, key).status == 0
        except RocketMQException as error:
            print(body, error, file=sys.stderr, flush=True)
            is_stored = False
        message.destroy()
        report("sent" if is_stored else "failed", body)
        steps[key] += is_stored


consumers = [start_consumer(name) for name in ("first", "second")]
produce()
threading.Event().wait()
