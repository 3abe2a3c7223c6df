"""Unsafe: a message that arrives twice is booked twice."""

import os
import sqlite3

import pika

# A broken connection raises an exception. The program then exits, and its supervisor restarts it.
connection = pika.BlockingConnection(pika.URLParameters(os.environ["AMQP_URL"]))
channel = connection.channel()
channel.queue_declare(os.environ["QUEUE"], durable=True)

database = sqlite3.connect("payments.db")
database.execute("CREATE TABLE IF NOT EXISTS payments (id TEXT, cents INTEGER)")

for delivery, _, body in channel.consume(os.environ["QUEUE"]):
    payment = body.decode()
    with database:
        database.execute("INSERT INTO payments VALUES (?, 100)", [payment])
        print(payment)
    channel.basic_ack(delivery.delivery_tag)
