"""Safe: a message stays in the queue until its ack, so a crash during the work only repeats it."""

import os

import pika

# A broken connection raises an exception. The program then exits, and its supervisor restarts it.
connection = pika.BlockingConnection(pika.URLParameters(os.environ["AMQP_URL"]))
channel = connection.channel()
channel.queue_declare(os.environ["QUEUE"], durable=True)
channel.basic_qos(prefetch_count=10)


def on_message(channel, delivery, properties, body):
    print(body.decode())  # The work.
    channel.basic_ack(delivery.delivery_tag)


channel.basic_consume(os.environ["QUEUE"], on_message)
channel.start_consuming()
