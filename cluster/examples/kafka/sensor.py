"""A sensor that cannot keep a reading for more than 8 s. A longer outage loses readings, unless it sends to a spool."""

import itertools
import os
import sys
import time

from confluent_kafka import Producer

settings = {
    "bootstrap.servers": os.environ["KAFKA_BROKERS"],  # The cluster, or a spool on this machine.
    "acks": "all",
    "message.timeout.ms": 8000,
}
producer = Producer(settings)


def on_delivery(error, record):
    if error:
        print("dropped:", record.value(), error, file=sys.stderr)
    print(record.value().decode())  # The sensor forgets the reading, whatever the result.


for number in itertools.count():
    producer.produce(os.environ["TOPIC"], f"{os.environ['ID_PREFIX']}{number}", on_delivery=on_delivery)
    time.sleep(0.1)
    producer.poll(0)
