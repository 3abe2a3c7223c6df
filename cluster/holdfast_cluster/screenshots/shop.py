"""A small web shop that keeps a cluster busy, so that the web UI has something plausible to show.

Kafka clients write and read topics. AMQP clients work on queues, and some of their messages become dead letters.
"""

import itertools
import json
import math
import random
import threading
import time
from contextlib import contextmanager

import confluent_kafka
import pika

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.wire import create_topic

TICK_SECONDS = 0.1
NAMES = ("ada", "grace", "alan", "edsger", "barbara", "leslie", "margaret", "ken", "radia", "donald")
PRODUCTS = ("kettle", "teapot", "mug", "grinder", "scale", "filter", "thermos")
CITIES = ("Lisbon", "Oslo", "Kyoto", "Nairobi", "Quito", "Zürich")


def order(number):
    items = [{"sku": sku, "quantity": random.randint(1, 3)} for sku in random.sample(PRODUCTS, random.randint(1, 2))]
    return f"order-{number}", {
        "id": number,
        "customer": random.choice(NAMES),
        "total": random.randint(500, 19999) / 100,
        "city": random.choice(CITIES),
        "gift": number % 7 == 0,
        "items": items,
    }


def payment(number):
    return f"order-{number}", {"order": number, "status": random.choice(("authorised", "captured", "refunded"))}


def view(_):
    return f"visitor-{random.randrange(5000)}", {"path": f"/products/{random.choice(PRODUCTS)}"}


def stock(_):
    return random.choice(PRODUCTS), {"warehouse": random.choice(CITIES), "left": random.randint(0, 500)}


def job(number):
    return {"order": number, "to": f"{random.choice(NAMES)}@example.com", "template": "receipt", "language": "en"}


# Partitions, records a second, and the function that makes a key and a value.
TOPICS = {
    "orders": (6, 120, order),
    "payments": (3, 90, payment),
    "page-views": (12, 600, view),
    "inventory": (3, 25, stock),
    "shipments": (3, 40, order),
    "refunds": (1, 2, payment),
    "search-queries": (6, 150, view),
    "price-changes": (1, 0, stock),
    "audit-log": (1, 8, view),
}
# Topics, members, and the records a second that each member can handle.
GROUPS = {
    "billing": (["orders", "payments"], 3, 2000),
    "analytics": (["page-views", "search-queries"], 2, 450),
    "warehouse": (["orders", "inventory"], 1, 2000),
    "fraud-check": (["payments"], 1, 50),
    "tracking": (["shipments"], 1, 2000),
    "accounting": (["refunds", "audit-log"], 1, 2000),
}
# Messages a second, and workers.
QUEUES = {"emails": (30, 2), "invoices": (12, 1), "thumbnails": (20, 1), "webhooks": (6, 0), "reports": (0, 0)}
DEAD_LETTERS = "emails.dead"
# Each topic begins with the records of this many seconds.
BACKLOG_SECONDS = 40


class Shop:
    def __init__(self, cluster, lasting):
        self.cluster = cluster
        self.lasting = lasting
        self.closing = threading.Event()
        self.failures = []

    def ticks(self):
        """Yields how busy the shop is, around 1, until it closes."""
        while not self.closing.wait(TICK_SECONDS):
            yield 1 + 0.25 * math.sin(time.monotonic() / 6) + 0.12 * math.sin(time.monotonic() / 1.7)

    def channel(self, name, number=0):
        node = self.lasting[number % len(self.lasting)]
        parameters = pika.ConnectionParameters(node.host, node.amqp_port, client_properties={"connection_name": name})
        return pika.BlockingConnection(parameters).channel()

    def declare(self):
        for name, (partitions, _, _) in TOPICS.items():
            create_topic([node.kafka_port for node in self.cluster.nodes], name, partitions)
        channel = self.channel("setup")
        channel.exchange_declare("jobs", "topic", durable=True)
        channel.queue_declare(DEAD_LETTERS, durable=True)
        rules = {"emails": {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": DEAD_LETTERS}}
        for name in QUEUES:
            channel.queue_declare(name, durable=True, arguments=rules.get(name))
            channel.queue_bind(name, "jobs", f"{name}.#")
        channel.connection.close()

    def produce(self):
        producer = confluent_kafka.Producer(
            {
                "bootstrap.servers": self.cluster.bootstrap,
                "client.id": "storefront",
                "enable.idempotence": True,
                "compression.type": "zstd",
                "log_level": 0,
            }
        )
        numbers = itertools.count(48_000)
        for load in itertools.chain([BACKLOG_SECONDS / TICK_SECONDS], self.ticks()):
            for topic, (_, rate, make) in TOPICS.items():
                for _ in range(int(rate * TICK_SECONDS * load + random.random())):
                    key, value = make(next(numbers))
                    producer.produce(
                        topic,
                        json.dumps(value, ensure_ascii=False),
                        key,
                        headers={"trace-id": f"{random.getrandbits(64):016x}", "source": "storefront"},
                    )
            producer.poll(0)

    def consume(self, group, number):
        topics, _, rate = GROUPS[group]
        consumer = confluent_kafka.Consumer(
            {
                "bootstrap.servers": self.cluster.bootstrap,
                "group.id": group,
                "client.id": f"{group}-{number + 1}",
                "auto.offset.reset": "earliest",
                "auto.commit.interval.ms": 500,
                "log_level": 0,
            }
        )
        consumer.subscribe(topics)
        for _ in self.ticks():
            consumer.consume(int(rate * TICK_SECONDS), 0)
        consumer.close()

    def publish(self):
        channel, numbers = self.channel("storefront"), itertools.count(48_000)
        for load in self.ticks():
            for queue, (rate, _) in QUEUES.items():
                for _ in range(int(rate * TICK_SECONDS * load + random.random())):
                    number = next(numbers)
                    channel.basic_publish(
                        "jobs",
                        f"{queue}.new",
                        json.dumps(job(number)),
                        pika.BasicProperties(
                            content_type="application/json",
                            message_id=f"job-{number}",
                            headers={"source": "storefront"},
                        ),
                    )
        channel.connection.close()

    def work(self, queue, number):
        def handle(channel, delivery, *_):
            if queue == "emails" and random.random() < 0.02:
                channel.basic_reject(delivery.delivery_tag, requeue=False)
            else:
                channel.basic_ack(delivery.delivery_tag)

        channel = self.channel(f"{queue}-worker-{number + 1}", number)
        channel.basic_qos(prefetch_count=10)
        channel.basic_consume(queue, handle, consumer_tag=f"{queue}-worker-{number + 1}")
        for _ in self.ticks():
            channel.connection.process_data_events()
        channel.connection.close()

    def run(self, client, *arguments):
        try:
            client(*arguments)
        except Exception as error:
            self.failures.append(f"{client.__name__}{arguments}: {error!r}")


@contextmanager
def open_shop(cluster, lasting):
    """Runs the shop's clients during the body. Raises ClusterError at the end if one of them has failed.

    AMQP clients do not connect again. So they use only the nodes in `lasting`, which the body must not stop.
    """
    shop = Shop(cluster, lasting)
    shop.declare()
    clients = [(shop.produce,), (shop.publish,)]
    clients += [(shop.consume, group, number) for group, (_, members, _) in GROUPS.items() for number in range(members)]
    clients += [(shop.work, queue, number) for queue, (_, workers) in QUEUES.items() for number in range(workers)]
    threads = [threading.Thread(target=shop.run, args=client, daemon=True) for client in clients]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        shop.closing.set()
        for thread in threads:
            thread.join(20)
    if shop.failures:
        raise ClusterError(f"clients of the shop failed: {'; '.join(shop.failures)}")
