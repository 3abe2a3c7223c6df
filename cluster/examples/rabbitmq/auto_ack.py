"""Unsafe: with auto-ack, a message leaves the queue when it is sent, so a crash loses all unfinished ones."""

import os

import pika

# A broken connection raises an exception. The program then exits, and its supervisor restarts it.
connection = pika.BlockingConnection(pika.URLParameters(os.environ["AMQP_URL"]))
channel = connection.channel()
channel.queue_declare(os.environ["QUEUE"], durable=True)
channel.basic_qos(prefetch_count=10)


def on_message(channel, delivery, properties, body):
    print(body.decode())  # The work.


channel.basic_consume(os.environ["QUEUE"], on_message, auto_ack=True)
channel.start_consuming()
