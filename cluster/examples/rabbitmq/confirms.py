"""Safe: with confirms, basic_publish returns when a majority of the nodes has the message on disk."""

import itertools
import os

import pika

# A broken connection raises an exception. The program then exits, and its supervisor restarts it.
connection = pika.BlockingConnection(pika.URLParameters(os.environ["AMQP_URL"]))
channel = connection.channel()
channel.queue_declare(os.environ["QUEUE"], durable=True)
channel.confirm_delivery()

for number in itertools.count():
    job = f"{os.environ['ID_PREFIX']}{number}"
    channel.basic_publish("", os.environ["QUEUE"], job, pika.BasicProperties(delivery_mode=2), mandatory=True)
    print(job)  # The job is sent.
    connection.sleep(0.1)
