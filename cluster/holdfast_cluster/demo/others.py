"""The AMQP client and the RocketMQ client of cluster/demo. They write beside the Kafka producer."""

import itertools
import threading
from collections import Counter
from collections.abc import Iterable

import pika

from holdfast_cluster import remoting
from holdfast_cluster.faults.rocketmq_link import Brokers, Link
from holdfast_cluster.history import read_all

# Seconds between two messages of one client
INTERVAL = 0.005


class Sender(threading.Thread):
    """Sends one message at a time until `finish`. Each attempt has a new body, so a retry is no duplicate."""

    def __init__(self, cluster):
        super().__init__(daemon=True)
        self.cluster, self.acknowledged, self.is_over = cluster, [], threading.Event()
        self.bodies = (str(number).encode() for number in itertools.count())
        self.problem = None

    def write(self) -> None:
        raise NotImplementedError

    def read(self) -> Iterable[bytes]:
        raise NotImplementedError

    def run(self):
        try:
            self.write()
        except Exception as error:
            self.problem = error

    def finish(self):
        """Reads everything back. Returns the numbers of acknowledged, missing and doubled messages."""
        self.is_over.set()
        self.join()
        if self.problem:
            raise self.problem
        found = Counter(self.read())
        return len(self.acknowledged), len(set(self.acknowledged) - set(found)), found.total() - len(found)


class Publisher(Sender):
    protocol, queue = "AMQP", "jobs"

    def connect(self, node):
        return pika.BlockingConnection(pika.ConnectionParameters(node.host, node.amqp_port))

    def write(self):
        nodes = itertools.cycle(self.cluster.nodes)
        while not self.is_over.wait(INTERVAL):
            try:
                with self.connect(next(nodes)) as connection:
                    channel = connection.channel()
                    channel.queue_declare(self.queue, durable=True)
                    channel.confirm_delivery()
                    while not self.is_over.wait(INTERVAL):
                        channel.basic_publish("", self.queue, body := next(self.bodies), mandatory=True)
                        self.acknowledged.append(body)
            except pika.exceptions.AMQPConnectionError:
                # A failover closes every AMQP connection. The client connects to the next node.
                continue

    def read(self):
        with self.connect(self.cluster.wait_ready()) as connection:
            channel = connection.channel()
            count = channel.queue_declare(self.queue, passive=True).method.message_count
            deliveries = channel.consume(self.queue, auto_ack=True, inactivity_timeout=30)
            return [body for _, _, body in itertools.islice(deliveries, count)]


class Producer(Sender):
    protocol, topic = "RocketMQ", "payments"

    def write(self):
        addresses = {node.rocketmq_broker: node.rocketmq_broker for node in self.cluster.nodes}
        brokers = Brokers(addresses, self.topic, report=lambda _: None, producer_group="demo")
        while not self.is_over.wait(INTERVAL):
            brokers.refresh()
            for name, body in zip(brokers.attempts(), self.bodies):
                response = brokers.use(name, lambda link: link.send(self.topic, body))
                if response and response.code == remoting.SUCCESS:
                    self.acknowledged.append(body)
                    break

    def read(self):
        """The messages that both a RocketMQ consumer and a Kafka consumer find."""
        with Link(self.cluster.wait_ready().rocketmq, 30) as link:
            pulled = Counter(message.body for message in link.read(self.topic, link.end_offset(self.topic)))
        return pulled & Counter(record[-1] for record in read_all(self.cluster.bootstrap, self.topic, 1, 120)[0])
