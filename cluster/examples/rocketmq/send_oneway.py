"""Unsafe: a oneway send waits for no answer, so nobody notices when the message does not arrive."""

import itertools
import os
import sys
import time

from rocketmq.client import Message, Producer
from rocketmq.exceptions import RocketMQException

producer = Producer("shop")
producer.set_namesrv_addr(os.environ["NAMESRV_ADDR"])
producer.start()

for number in itertools.count():
    order = f"{os.environ['ID_PREFIX']}{number}"
    message = Message(os.environ["TOPIC"])
    message.set_body(order)
    try:
        producer.send_oneway(message)
        print(order)  # The order is sent.
    except RocketMQException as error:
        print("not sent:", order, error, file=sys.stderr)
    time.sleep(0.1)
