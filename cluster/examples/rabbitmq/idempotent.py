"""Safe: the message id is the primary key of the booking, so a second copy changes nothing."""

import os
import sqlite3

import pika

# A broken connection raises an exception. The program then exits, and its supervisor restarts it.
connection = pika.BlockingConnection(pika.URLParameters(os.environ["AMQP_URL"]))
channel = connection.channel()
channel.queue_declare(os.environ["QUEUE"], durable=True)

database = sqlite3.connect("payments.db")
database.execute("CREATE TABLE IF NOT EXISTS payments (id TEXT PRIMARY KEY, cents INTEGER)")

for delivery, _, body in channel.consume(os.environ["QUEUE"]):
    payment = body.decode()
    with database:
        is_new = database.execute("INSERT OR IGNORE INTO payments VALUES (?, 100)", [payment]).rowcount
        print(payment if is_new else f"duplicate {payment}")  # The id counts as seen only if this work succeeds.
    channel.basic_ack(delivery.delivery_tag)
