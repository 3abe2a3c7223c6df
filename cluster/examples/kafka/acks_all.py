"""Safe: with acks=all, a record counts as delivered when a majority of the nodes has it on disk."""

import itertools
import os
import sys
import time

from confluent_kafka import Producer

producer = Producer({"bootstrap.servers": os.environ["KAFKA_BROKERS"], "acks": "all"})


def on_delivery(error, record):
    if error:
        print("not sent:", record.value(), error, file=sys.stderr)
    else:
        print(record.value().decode())  # The order is sent.


for number in itertools.count():
    producer.produce(os.environ["TOPIC"], f"{os.environ['ID_PREFIX']}{number}", on_delivery=on_delivery)
    time.sleep(0.1)
    producer.poll(0)
