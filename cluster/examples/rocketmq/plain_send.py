"""Unsafe: a crash between the database write and the send leaves an order without its message."""

import itertools
import os
import sqlite3
import sys
import time

from rocketmq.client import Message, Producer
from rocketmq.exceptions import RocketMQException

database = sqlite3.connect("orders.db", isolation_level=None, check_same_thread=False)
database.execute("CREATE TABLE IF NOT EXISTS orders (id TEXT PRIMARY KEY)")


def save(order):
    database.execute("INSERT INTO orders VALUES (?)", [order])
    print(order)  # The order exists, so its message must arrive.


producer = Producer("shop")
producer.set_namesrv_addr(os.environ["NAMESRV_ADDR"])
producer.start()

for number in itertools.count():
    order = f"{os.environ['ID_PREFIX']}{number}"
    message = Message(os.environ["TOPIC"])
    message.set_body(order)
    try:
        save(order)
        producer.send_sync(message)
    except RocketMQException as error:
        print("not sent:", order, error, file=sys.stderr)
    time.sleep(0.1)
