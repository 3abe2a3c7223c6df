"""Clients of cluster/dev/pauses. The arguments are the name of a function below, and its task as JSON.

Each function runs until it is killed, and calls `progress` after each success. Consumers read the topic "feed",
or a queue that is bound to "amq.fanout". A client has its library's default settings, except for those in the task.
"""

import asyncio
import contextlib
import itertools
import json
import os
import subprocess
import sys
import threading
import time
import traceback
import urllib.request
from pathlib import Path

TASK = json.loads(sys.argv[2])
NAME, SETTINGS = TASK["name"], TASK["settings"]
# Whether this consumer takes over from the one of the same name whose host has become unreachable
IS_HEIR = SETTINGS.pop("heir", False)
# Addresses of the nodes, the leader's first
KAFKA, AMQP, ROCKETMQ = ",".join(TASK["bootstrap"]), TASK["amqp"], ";".join(TASK["rocketmq"])
HOLDFAST = os.environ["CLUSTER_HOLDFAST"]
PACE = 0.2


def progress():
    os.write(1, b"progress\n")


def repeat(action):
    """Reports progress whenever `action` returns a true value. Goes on after errors, as an application does."""
    while True:
        try:
            if action():
                progress()
        except Exception:
            traceback.print_exc()
        time.sleep(PACE)


# Kafka


def librdkafka_producer(**settings):
    from confluent_kafka import Producer

    producer = Producer({"bootstrap.servers": KAFKA, **settings, **SETTINGS})

    def send():
        producer.produce(NAME, b"message", on_delivery=lambda error, _: error or progress())
        producer.poll(0)

    repeat(send)


def librdkafka_idempotent():
    librdkafka_producer(**{"enable.idempotence": True})


def librdkafka_consumer():
    from confluent_kafka import Consumer

    consumer = Consumer({"bootstrap.servers": KAFKA, "group.id": NAME, **SETTINGS})
    consumer.subscribe(["feed"])
    repeat(lambda: any(not record.error() for record in consumer.consume(1000, PACE)))


def _run_java(file, role, *arguments):
    source = Path(__file__).with_name(file)
    os.execvp("java", ["java", "-XX:TieredStopAtLevel=1", "-cp", TASK["java"], source, role, NAME, *arguments])


def _java(role):
    settings = [f"{key}={value}" for key, value in {"bootstrap.servers": KAFKA, **SETTINGS}.items()]
    _run_java("Pause.java", role, *settings)


def java_producer():
    _java("producer")


def java_consumer():
    _java("consumer")


def kafka_python_producer():
    from kafka import KafkaProducer

    producer = KafkaProducer(bootstrap_servers=KAFKA.split(","), **SETTINGS)
    repeat(lambda: producer.send(NAME, b"message").get())


def kafka_python_consumer():
    from kafka import KafkaConsumer

    consumer = KafkaConsumer("feed", bootstrap_servers=KAFKA.split(","), group_id=NAME, **SETTINGS)
    repeat(lambda: consumer.poll(1000))


def _aiokafka(make, step):
    async def work():
        client = make()
        await client.start()
        loop = asyncio.get_running_loop()
        await asyncio.to_thread(repeat, lambda: asyncio.run_coroutine_threadsafe(step(client), loop).result())

    asyncio.run(work())


def aiokafka_producer(**settings):
    from aiokafka import AIOKafkaProducer

    _aiokafka(
        lambda: AIOKafkaProducer(bootstrap_servers=KAFKA, **settings, **SETTINGS),
        lambda producer: producer.send_and_wait(NAME, b"message"),
    )


def aiokafka_idempotent():
    aiokafka_producer(enable_idempotence=True)


def aiokafka_consumer():
    from aiokafka import AIOKafkaConsumer

    _aiokafka(
        lambda: AIOKafkaConsumer("feed", bootstrap_servers=KAFKA, group_id=NAME, **SETTINGS),
        lambda consumer: consumer.getmany(timeout_ms=1000),
    )


def share_holder():
    """Each poll acknowledges the records of the one before, so the consumer always holds some."""
    from confluent_kafka import ShareConsumer

    consumer = ShareConsumer({"bootstrap.servers": KAFKA, "group.id": NAME})
    consumer.subscribe(["feed"])
    repeat(lambda: any(record.delivery_count() > IS_HEIR for record in consumer.poll(1)))


# AMQP


def _channel(*addresses, **settings):
    """Opens a channel on the first node that accepts a connection."""
    import pika

    pairs = (address.split(":") for address in addresses)
    nodes = [pika.ConnectionParameters(host, int(port), **settings) for host, port in pairs]
    return pika.BlockingConnection(nodes).channel()


def pika_publisher():
    """Moves to the next node after any error, including a nack."""
    addresses = itertools.cycle(AMQP)

    def publish():
        channel = _channel(next(addresses), **SETTINGS)
        channel.queue_declare(NAME, durable=True)
        channel.confirm_delivery()
        while True:
            channel.basic_publish("", NAME, b"message")
            progress()
            channel.connection.sleep(PACE)

    repeat(publish)


def pika_list_publisher():
    """Leaves the choice of the node to pika, which tries the old leader first. Stays connected after a nack."""
    from pika.exceptions import NackError

    def publish():
        channel = _channel(*AMQP, **SETTINGS)
        channel.queue_declare(NAME, durable=True)
        channel.confirm_delivery()
        while True:
            with contextlib.suppress(NackError):
                channel.basic_publish("", NAME, b"message")
                progress()
            channel.connection.sleep(PACE)

    repeat(publish)


def pika_list_consumer():
    def consume():
        channel = _channel(*AMQP, **SETTINGS)
        channel.queue_declare(NAME, durable=True)
        channel.queue_bind(NAME, "amq.fanout")
        for method, _, _ in channel.consume(NAME):
            channel.basic_ack(method.delivery_tag)
            progress()

    repeat(consume)


def rabbitmq_java_publisher():
    _run_java("RabbitPause.java", "publisher", ",".join(AMQP))


def rabbitmq_java_consumer():
    _run_java("RabbitPause.java", "consumer", ",".join(AMQP))


def amqp_holder():
    """A consumer without heartbeats. Once it is unreachable, the node sends it nothing, or another message. Or it
    has stopped reading before, so that its socket is full."""
    channel, state = _channel(AMQP[1], heartbeat=0), SETTINGS["state"]
    channel.queue_declare(NAME, durable=True)
    channel.confirm_delivery()
    if IS_HEIR:
        if state == "sent-to":
            channel.basic_publish("", NAME, b"message")
        channel.basic_consume(NAME, lambda _, method, *__: method.redelivered and progress())
        channel.start_consuming()
    for _ in range(300 if state == "not-reading" else 1):
        channel.basic_publish("", NAME, bytes(100_000))
    next(channel.consume(NAME))
    progress()
    threading.Event().wait()


def exclusive_queue():
    def declare():
        channel = _channel(AMQP[1], heartbeat=0)
        try:
            channel.queue_declare(NAME, exclusive=True)
            progress()
            threading.Event().wait()
        finally:
            channel.connection.close()

    repeat(declare)


# RocketMQ


def rocketmq_producer():
    from rocketmq.client import Message, Producer

    producer, message = Producer(NAME), Message(NAME)
    producer.set_namesrv_addr(ROCKETMQ)
    producer.start()
    message.set_body("message")
    repeat(lambda: producer.send_sync(message))


def rocketmq_consumer():
    from rocketmq.client import PushConsumer

    consumer = PushConsumer(NAME)
    consumer.set_namesrv_addr(ROCKETMQ)
    consumer.subscribe("feed", lambda _: progress() or 0)
    consumer.start()
    threading.Event().wait()


def lock_holder():
    """Locks a partition and renews the lock every 20 s, as an orderly consumer does."""
    from holdfast_cluster.remoting import Connection

    host, port = TASK["rocketmq"][1].split(":")
    raw = Connection(int(port), host)
    raw.heartbeat(consumer_group=NAME, topic="feed").ok()

    def lock():
        if raw.lock(NAME, "feed", [0]).ok().json()["lockOKMQSet"]:
            progress()
            time.sleep(20)

    repeat(lock)


def _grpc(kind, *arguments, **options):
    import rocketmq

    client = getattr(rocketmq, kind)(
        rocketmq.ClientConfiguration(ROCKETMQ, rocketmq.Credentials()), *arguments, **options
    )
    client.startup()
    return client


def grpc_producer():
    from rocketmq import Message

    producer, message = _grpc("Producer", [NAME]), Message()
    message.topic, message.body = NAME, b"message"
    repeat(lambda: producer.send(message))


def grpc_consumer():
    from rocketmq import FilterExpression

    consumer = _grpc("SimpleConsumer", NAME, {"feed": FilterExpression()})
    repeat(lambda: [consumer.ack(message) for message in consumer.receive(16, 30)])


def push_holder():
    from rocketmq import ConsumeResult, FilterExpression, MessageListener

    class Listener(MessageListener):
        def consume(self, message):
            if message.delivery_attempt > IS_HEIR:
                progress()
                threading.Event().wait()
            return ConsumeResult.SUCCESS

    _grpc("PushConsumer", NAME, Listener(), {"feed": FilterExpression()})
    threading.Event().wait()


# Holdfast's own clients, which use the library HoldfastClient


def command_line():
    command = [HOLDFAST, "consume", "feed", "--follow", "--group", NAME, "--bootstrap", KAFKA]
    for _ in subprocess.Popen(command, stdout=subprocess.PIPE).stdout:
        progress()


def spool():
    from confluent_kafka import Producer

    subprocess.Popen(
        [
            HOLDFAST,
            "spool",
            "--to",
            KAFKA,
            "--data",
            "spool",
            "--listen",
            "127.0.0.1:9192",
            "--admin-listen",
            "127.0.0.1:8181",
        ]
    )
    producer, delivered = Producer({"bootstrap.servers": "127.0.0.1:9192"}), [0]

    def send():
        producer.produce(NAME, b"message")
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open("http://127.0.0.1:8181/status") as page:
            delivered.append(json.load(page)["spool"]["deliveredRecords"])
        return delivered[-1] > delivered[-2]

    repeat(send)


globals()[sys.argv[1]]()
