"""Safe: a synchronous send returns when a majority of the nodes has the message on disk."""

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
        producer.send_sync(message)
        print(order)  # The order is sent.
    except RocketMQException as error:
        print("not sent:", order, error, file=sys.stderr)
    time.sleep(0.1)
