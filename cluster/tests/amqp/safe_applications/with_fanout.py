"""Persistent broadcasts without confirms. A listener comes and goes."""

import itertools
import os
import sys
import time

import pika

for number in itertools.count():
    with pika.BlockingConnection(pika.URLParameters(os.environ["AMQP_URL"])) as connection:
        channel = connection.channel()
        channel.exchange_declare("news", "fanout", durable=True)
        if sys.argv[1] == "worker":
            queue = channel.queue_declare("", exclusive=True, arguments={"x-max-length": 1}).method.queue
            channel.queue_bind(queue, "news")
            print(int(next(channel.consume(queue, auto_ack=True))[2]), flush=True)
        else:
            channel.basic_publish("news", "", b"%d" % number, pika.BasicProperties(delivery_mode=2))
    time.sleep(0.3 if sys.argv[1] == "worker" else 0.1)
