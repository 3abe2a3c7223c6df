"""Members of a consumer group, each on a thread, for three Kafka clients."""

import asyncio
import threading

import aiokafka
import confluent_kafka
import kafka
from kafka.coordinator.assignors.roundrobin import RoundRobinPartitionAssignor

SECONDS = 60
# Times that members of the classic protocol choose themselves
CLASSIC = {"session.timeout.ms": 6000, "heartbeat.interval.ms": 500}


class Confluent(threading.Thread):
    """A member that reads in a thread and commits each record after reading it."""

    def __init__(self, bootstrap, topic, group, timing=CLASSIC, **extra):
        super().__init__(daemon=True)
        self.consumer = confluent_kafka.Consumer(
            {
                "bootstrap.servers": bootstrap,
                "group.id": group,
                "auto.offset.reset": "earliest",
                "enable.auto.commit": False,
                **timing,
                **extra,
            }
        )
        self.moves = 0
        self.consumer.subscribe([topic], on_assign=self.move, on_revoke=self.move, on_lost=self.move)
        self.owned, self.seen, self.failure = [], [], None
        self.ending = threading.Event()
        self.start()

    def move(self, _consumer, _places):
        self.moves += 1

    def run(self):
        try:
            while not self.ending.is_set():
                message = self.consumer.poll(0.1)
                self.owned = sorted(place.partition for place in self.consumer.assignment())
                if message is None or message.error():
                    continue
                self.seen.append((message.partition(), message.offset(), message.value()))
                self.consumer.commit(message, asynchronous=True)
            self.consumer.close()
        except Exception as error:  # The test reports it.
            self.failure = error

    def stop(self):
        self.ending.set()
        self.join(SECONDS)
        assert not self.is_alive() and self.failure is None, self.failure


class KafkaPython(threading.Thread):
    """A member of the classic protocol."""

    def __init__(self, bootstrap, topic, group):
        super().__init__(daemon=True)
        self.consumer = kafka.KafkaConsumer(
            topic,
            bootstrap_servers=bootstrap,
            group_id=group,
            auto_offset_reset="earliest",
            session_timeout_ms=6000,
            heartbeat_interval_ms=500,
            partition_assignment_strategy=[RoundRobinPartitionAssignor],
        )
        self.owned, self.seen = [], []
        self.ending = threading.Event()
        self.start()

    def run(self):
        while not self.ending.is_set():
            for place, messages in self.consumer.poll(timeout_ms=200).items():
                self.seen += [(place.partition, message.offset) for message in messages]
            self.owned = sorted(place.partition for place in self.consumer.assignment())
        self.consumer.close()

    def stop(self):
        self.ending.set()
        self.join(SECONDS)
        assert not self.is_alive()


class Aiokafka(KafkaPython):
    def __init__(self, bootstrap, topic, group):
        threading.Thread.__init__(self, daemon=True)
        self.options = {
            "bootstrap_servers": bootstrap,
            "group_id": group,
            "auto_offset_reset": "earliest",
            "session_timeout_ms": 6000,
            "heartbeat_interval_ms": 500,
        }
        self.topic, self.owned, self.seen = topic, [], []
        self.ending = threading.Event()
        self.start()

    def run(self):
        asyncio.run(self.read())

    async def read(self):
        consumer = aiokafka.AIOKafkaConsumer(self.topic, **self.options)
        await consumer.start()
        while not self.ending.is_set():
            for place, messages in (await consumer.getmany(timeout_ms=200)).items():
                self.seen += [(place.partition, message.offset) for message in messages]
            self.owned = sorted(place.partition for place in consumer.assignment())
        await consumer.stop()
