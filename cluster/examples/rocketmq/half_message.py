"""Safe: a half message precedes the database write. After a crash, the broker asks whether the order exists."""

import itertools
import os
import sqlite3
import sys
import threading
import time

from rocketmq.client import Message, TransactionMQProducer, TransactionStatus
from rocketmq.exceptions import RocketMQException

database = sqlite3.connect("orders.db", isolation_level=None, check_same_thread=False)
database.execute("CREATE TABLE IF NOT EXISTS orders (id TEXT PRIMARY KEY)")
in_progress = threading.Lock()


def save(order):
    database.execute("INSERT INTO orders VALUES (?)", [order])
    print(order)  # The order exists, so its message must arrive.
    return TransactionStatus.COMMIT


def check(message):
    with in_progress:  # An order that is still being saved must not be rolled back.
        exists = database.execute("SELECT 1 FROM orders WHERE id = ?", [message.body.decode()]).fetchall()
    return TransactionStatus.COMMIT if exists else TransactionStatus.ROLLBACK


producer = TransactionMQProducer("shop", check)
producer.set_namesrv_addr(os.environ["NAMESRV_ADDR"])
producer.start()

for number in itertools.count():
    order = f"{os.environ['ID_PREFIX']}{number}"
    message = Message(os.environ["TOPIC"])
    message.set_body(order)
    try:
        with in_progress:
            producer.send_message_in_transaction(message, lambda half, _: save(half.body.decode()))
    except RocketMQException as error:
        print("not sent:", order, error, file=sys.stderr)
    time.sleep(0.1)
