"""RPC as in RabbitMQ's tutorial, with timeouts. Callers leave early, requests expire, and replies come late."""

import itertools
import os
import sys
import time
import uuid

import pika

TIMEOUT = 0.1


def connect():
    channel = pika.BlockingConnection(pika.URLParameters(os.environ["AMQP_URL"])).channel()
    channel.queue_declare("requests", durable=True)
    return channel


if sys.argv[1] == "worker":
    channel = connect()
    channel.basic_qos(prefetch_count=1)
    for delivery, properties, body in channel.consume("requests"):
        time.sleep(3 * TIMEOUT if int(body) % 5 == 0 else 0)
        channel.basic_publish("", properties.reply_to, body)
        channel.basic_ack(delivery.delivery_tag)
        print(int(body), flush=True)
for number in itertools.count():
    channel = connect()
    replies = ["", f"replies-{uuid.uuid4()}", "amq.rabbitmq.reply-to"][number % 3]
    replies = channel.queue_declare(replies, exclusive=True).method.queue
    channel.basic_consume(replies, lambda *_: None, auto_ack=True)
    properties = pika.BasicProperties(reply_to=replies, expiration=str(int(1000 * TIMEOUT)))
    channel.basic_publish("", "requests", b"%d" % number, properties)
    channel.connection.sleep(TIMEOUT)
    channel.connection.close()
