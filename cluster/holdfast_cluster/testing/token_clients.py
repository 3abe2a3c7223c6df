"""Clients that log in with OAuth tokens and renew them. Each `step` sends one message, and takes those that wait."""

import base64
import json
import time

import confluent_kafka
import kafka
import pika
from kafka.net.sasl.oauth import AbstractTokenProvider


def expiry(token):
    return json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))["exp"]


def amqp(node, token):
    credentials = pika.PlainCredentials("", token)
    return pika.BlockingConnection(pika.ConnectionParameters(node.host, node.amqp_port, credentials=credentials))


class TokenClient:
    """`fetch` returns a token. `name` is that of the topic or queue, and of the group."""

    def __init__(self, name, fetch):
        self.name, self.fetch = name, fetch
        self.sent, self.received = [], []

    def next_value(self):
        return str(len(self.sent)).encode()


class ConfluentClient(TokenClient):
    def __init__(self, name, fetch, bootstrap):
        super().__init__(name, fetch)
        self.problems = []
        settings = {
            "bootstrap.servers": bootstrap,
            "security.protocol": "SASL_PLAINTEXT",
            "sasl.mechanism": "OAUTHBEARER",
            "oauth_cb": lambda _: (token := fetch(), expiry(token)),
            "error_cb": self.problems.append,
        }
        self.producer = confluent_kafka.Producer({**settings, "enable.idempotence": True})
        self.consumer = confluent_kafka.Consumer({**settings, "group.id": name, "auto.offset.reset": "earliest"})
        self.consumer.subscribe([name])

    def step(self):
        results = []
        self.producer.produce(self.name, self.next_value(), on_delivery=lambda error, _: results.append(error))
        deadline = time.monotonic() + 60
        while not results and time.monotonic() < deadline:
            self.producer.poll(0.05)
            self.received += [record.value() for record in self.consumer.consume(100, 0.05) if not record.error()]
        assert results == [None], results
        self.sent.append(self.next_value())

    def close(self):
        self.producer.close()
        self.consumer.close()


class KafkaPythonClient(TokenClient):
    def __init__(self, name, fetch, bootstrap):
        super().__init__(name, fetch)

        class Tokens(AbstractTokenProvider):
            def token(self):
                return fetch()

        settings = {
            "bootstrap_servers": bootstrap,
            "security_protocol": "SASL_PLAINTEXT",
            "sasl_mechanism": "OAUTHBEARER",
            "sasl_oauth_token_provider": Tokens(),
        }
        self.producer = kafka.KafkaProducer(**settings)
        self.consumer = kafka.KafkaConsumer(name, group_id=name, auto_offset_reset="earliest", **settings)

    def step(self):
        self.producer.send(self.name, self.next_value()).get(60)
        self.sent.append(self.next_value())
        self.received += [record.value for records in self.consumer.poll(100).values() for record in records]

    def close(self):
        self.producer.close()
        self.consumer.close()


class PikaClient(TokenClient):
    """It never reconnects."""

    def __init__(self, name, fetch, node):
        super().__init__(name, fetch)
        self.connection = amqp(node, self.take_token())
        self.channel = self.connection.channel()
        self.channel.confirm_delivery()
        self.channel.queue_declare(name, durable=True)
        self.channel.basic_consume(name, self.on_message)

    def take_token(self):
        token = self.fetch()
        self.renewal_time = (time.time() + expiry(token)) / 2
        return token

    def on_message(self, channel, method, _, body):
        self.received.append(body)
        channel.basic_ack(method.delivery_tag)

    def step(self):
        if time.time() >= self.renewal_time:
            self.connection.update_secret(self.take_token(), "renewal")
        self.channel.basic_publish("", self.name, self.next_value())
        self.sent.append(self.next_value())
        self.connection.sleep(0.1)

    def close(self):
        self.connection.close()
