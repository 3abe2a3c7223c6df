"""Copying with transactions while the leader is killed again and again: no record is lost or duplicated."""

import asyncio
import threading
import time

import aiokafka
import confluent_kafka
import kafka
import pytest
from confluent_kafka import KafkaException, TopicPartition
from kafka import errors as kafka_errors

from holdfast_cluster.testing.clusters import delete_checked, kafka_ports, start_cluster
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import create_topic

PARTITIONS = 3
# Number of records that each client copies before the next kill.
BETWEEN_KILLS = 100
# Short, because a new leader waits a whole session for lost members.
SESSION_MS, HEARTBEAT_MS = 6000, 1000
QUICK_GROUPS = ("--group-rebalance-delay-ms", "0")
# Lead of the source over the copies, in records. The slowest client needs some seconds to copy so many.
AHEAD = 3000
SECONDS = 60


class Confluent(threading.Thread):
    """Copies `source` to `target`, some records in each transaction, until it is told to stop."""

    name_of_client = "confluent-kafka"
    members = 2

    def __init__(self, bootstrap, source, target, number):
        super().__init__(daemon=True)
        self.bootstrap, self.source, self.target = bootstrap, source, target
        self.group, self.transactional_id = f"copy-{source}", f"copy-{source}-{number}"
        self.ending = threading.Event()
        self.failure = None
        self.commits = self.aborts = self.lives = self.copied = 0

    def run(self):
        try:
            while not self.ending.is_set():
                self.lives += 1
                self.live()
        except Exception as error:
            self.failure = error

    def live(self):
        """Copies with a new producer and a new consumer until an error makes them useless."""
        producer = confluent_kafka.Producer(
            {"bootstrap.servers": self.bootstrap, "linger.ms": 1, "transactional.id": self.transactional_id}
        )
        consumer = confluent_kafka.Consumer(
            {
                "bootstrap.servers": self.bootstrap,
                "group.id": self.group,
                "auto.offset.reset": "earliest",
                "enable.auto.commit": False,
                "isolation.level": "read_committed",
                "session.timeout.ms": SESSION_MS,
                "heartbeat.interval.ms": HEARTBEAT_MS,
            }
        )
        try:
            self.until_success(lambda: producer.init_transactions(20))
            consumer.subscribe([self.source])
            while not self.ending.is_set():
                messages = [m for m in consumer.consume(20, 0.2) if m.error() is None]
                if messages and not self.copy(producer, consumer, messages):
                    return
        finally:
            consumer.close()

    def copy(self, producer, consumer, messages):
        """Copies messages in one transaction. Returns False if new clients have to go on."""
        producer.begin_transaction()
        try:
            for message in messages:
                producer.produce(self.target, message.value(), partition=message.partition())
            offsets = [TopicPartition(m.topic(), m.partition(), m.offset() + 1) for m in messages]
            newest = {(o.topic, o.partition): o for o in offsets}
            producer.send_offsets_to_transaction(list(newest.values()), consumer.consumer_group_metadata(), 20)
            self.until_success(lambda: producer.commit_transaction(20))
            self.commits += 1
            self.copied += len(messages)
            return True
        except KafkaException as error:
            if error.args[0].fatal():
                return False
            self.aborts += 1
            try:
                self.until_success(lambda: producer.abort_transaction(20))
            except KafkaException:
                pass
            # The records must be read again. A new consumer begins at the committed offsets.
            return False

    def until_success(self, call):
        deadline = time.monotonic() + SECONDS
        while True:
            try:
                return call()
            except KafkaException as error:
                if not error.args[0].retriable() or time.monotonic() > deadline:
                    raise

    def stop(self):
        self.ending.set()
        self.join(SECONDS + 30)
        assert not self.is_alive() and self.failure is None, self.failure


class KafkaPython(Confluent):
    """Copies with kafka-python, and replaces clients that stand still.

    Version 3.0.12 can lose a request when its coordinator has changed, and then waits for the answer for ever.
    """

    name_of_client = "kafka-python"
    stands_still_after = 10

    def live(self):
        producer = kafka.KafkaProducer(
            bootstrap_servers=self.bootstrap, linger_ms=1, transactional_id=self.transactional_id
        )
        consumer = kafka.KafkaConsumer(
            self.source,
            bootstrap_servers=self.bootstrap,
            group_id=self.group,
            auto_offset_reset="earliest",
            enable_auto_commit=False,
            isolation_level="read_committed",
            session_timeout_ms=SESSION_MS,
            heartbeat_interval_ms=HEARTBEAT_MS,
        )
        worker = Worker(self, producer, consumer)
        worker.start()
        while worker.is_alive() and time.monotonic() - worker.moved < self.stands_still_after:
            worker.join(0.1)
        worker.is_left = worker.is_alive()
        self.aborts += worker.is_left or worker.failed
        try:
            producer.close(timeout=0 if worker.is_left else 5)
        except kafka_errors.KafkaTimeoutError:
            pass  # The next producer aborts the transaction of these records.
        consumer.close()


class Worker(threading.Thread):
    """Thread with one producer and one consumer of a `KafkaPython`. It ends at their first error.

    It works around two faults of kafka-python 3.0.12. Each duplicates records through requests that are valid:

    - If a poll times out during a rebalance, the consumer can miss a generation. It keeps its positions, although
      another member may have copied from its partitions meanwhile.
    - A consumer that was removed from its group has no generation, so its offsets cannot be fenced (KIP-447).
    """

    def __init__(self, copy, producer, consumer):
        super().__init__(daemon=True)
        self.copy, self.producer, self.consumer = copy, producer, consumer
        self.moved = time.monotonic()
        self.failed = self.is_left = False
        self.generation = None

    def run(self):
        try:
            self.producer.init_transactions()
            while not self.copy.ending.is_set():
                self.moved = time.monotonic()
                read = self.consumer.poll(timeout_ms=200, max_records=20)
                if not read:
                    continue
                member = self.consumer.group_metadata()
                if member.generation_id < 0:
                    raise kafka_errors.CommitFailedError("the consumer was removed from its group")
                if member.generation_id == self.generation:
                    self.copy_records(read, member)
                else:
                    self.seek_to_committed()
                    self.generation = member.generation_id
        except kafka_errors.KafkaError:
            self.failed = True
        except Exception as error:
            if not self.is_left:
                self.copy.failure = error

    def seek_to_committed(self):
        for part in self.consumer.assignment():
            # The first call can return the response to an earlier request, for which a poll did not wait.
            self.consumer.committed(part)
            self.consumer.seek(part, self.consumer.committed(part) or 0)

    def copy_records(self, read, member):
        self.producer.begin_transaction()
        for messages in read.values():
            for message in messages:
                self.producer.send(self.copy.target, message.value, partition=message.partition)
        self.producer.send_offsets_to_transaction(
            {part: kafka.structs.OffsetAndMetadata(messages[-1].offset + 1, "", -1) for part, messages in read.items()},
            member,
        )
        self.producer.commit_transaction()
        self.copy.commits += 1
        self.copy.copied += sum(map(len, read.values()))


class TransactionGuard(aiokafka.ConsumerRebalanceListener):
    """Delays a rebalance until the open transaction has ended.

    aiokafka rejoins its group in the background, for example after a stall, and goes back to the committed offsets.
    During a transaction those are too low, so the same records would be copied again.
    """

    def __init__(self):
        self.lock = asyncio.Lock()

    async def on_partitions_revoked(self, revoked):
        async with self.lock:
            pass

    def on_partitions_assigned(self, assigned):
        pass


class Aiokafka(Confluent):
    name_of_client = "aiokafka"
    # aiokafka does not send the group's generation (KIP-447), so a member that has lost a partition cannot be fenced.
    members = 1

    def live(self):
        asyncio.run(self.copy_all())

    async def copy_all(self):
        producer = aiokafka.AIOKafkaProducer(
            bootstrap_servers=self.bootstrap, linger_ms=1, transactional_id=self.transactional_id
        )
        consumer = aiokafka.AIOKafkaConsumer(
            bootstrap_servers=self.bootstrap,
            group_id=self.group,
            auto_offset_reset="earliest",
            enable_auto_commit=False,
            isolation_level="read_committed",
            session_timeout_ms=SESSION_MS,
            heartbeat_interval_ms=HEARTBEAT_MS,
        )
        guard = TransactionGuard()
        consumer.subscribe([self.source], listener=guard)
        try:
            await producer.start()
            await consumer.start()
            while not self.ending.is_set():
                read = await consumer.getmany(timeout_ms=200, max_records=20)
                if not read:
                    continue
                async with guard.lock, producer.transaction():
                    for messages in read.values():
                        for message in messages:
                            await producer.send(self.target, message.value, partition=message.partition)
                    await producer.send_offsets_to_transaction(
                        {part: messages[-1].offset + 1 for part, messages in read.items()}, self.group
                    )
                self.commits += 1
                self.copied += sum(map(len, read.values()))
        except aiokafka.errors.KafkaError:
            self.aborts += 1
        finally:
            for client in (consumer, producer):
                try:
                    await client.stop()
                except aiokafka.errors.KafkaError:
                    pass


class Source(threading.Thread):
    """Writes each number once to the source topic. It stays a little ahead of the copies, so that they have work."""

    def __init__(self, bootstrap, topic, copies):
        super().__init__(daemon=True)
        self.copies = copies
        self.producer = confluent_kafka.Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True})
        self.topic = topic
        self.ending = threading.Event()
        self.count = 0
        self.failures = []

    def run(self):
        while not self.ending.wait(0.01):
            self.producer.poll(0)
            if self.count - sum(copy.copied for copy in self.copies) > AHEAD:
                continue
            for _ in range(5):
                self.producer.produce(
                    self.topic, b"%d" % self.count, partition=self.count % PARTITIONS, on_delivery=self.on_delivery
                )
                self.count += 1

    def on_delivery(self, error, _):
        if error is not None:
            self.failures.append(str(error))

    def stop(self):
        self.ending.set()
        self.join()
        assert self.producer.flush(SECONDS) == 0 and not self.failures, self.failures[:3]


def read_committed(bootstrap, topic):
    """Every committed value, up to the last stable offsets."""
    consumer = kafka.KafkaConsumer(
        bootstrap_servers=bootstrap,
        group_id=None,
        enable_auto_commit=False,
        auto_offset_reset="earliest",
        check_crcs=True,
        isolation_level="read_committed",
    )
    parts = [kafka.TopicPartition(topic, p) for p in range(PARTITIONS)]
    consumer.assign(parts)
    ends = consumer.end_offsets(parts)
    values, deadline = [], time.monotonic() + SECONDS
    while any(consumer.position(part) < ends[part] for part in parts):
        assert time.monotonic() < deadline, f"the consumer has not reached the end of {topic}"
        for messages in consumer.poll(timeout_ms=500).values():
            values += [int(message.value) for message in messages]
    consumer.close()
    return values


CLIENTS = {client.name_of_client: client for client in (Confluent, KafkaPython, Aiokafka)}


def wait_for_progress(pipelines):
    def copied(copies):
        return sum(copy.copied for copy in copies)

    goals = {name: copied(copies) + BETWEEN_KILLS for name, (_, copies) in pipelines.items()}
    for name, (_, copies) in pipelines.items():
        wait_until(
            lambda: copied(copies) >= goals[name] or any(copy.failure for copy in copies),
            2 * SECONDS,
            f"{name} to copy more records",
        )


@pytest.fixture(scope="module", params=(4, pytest.param(12, marks=pytest.mark.long)), ids="{} kills".format)
def after_kills(request):
    """A cluster on which all clients have copied during the kills, and {name of client: (source, copies)}."""
    cluster = start_cluster("test-exactly-once", serve_options=QUICK_GROUPS)
    pipelines, threads = {}, []
    try:
        for name, client in CLIENTS.items():
            topics = (f"{name}-source", f"{name}-target")
            for topic in topics:
                create_topic(kafka_ports(cluster), topic, PARTITIONS)
            copies = [client(cluster.bootstrap, *topics, number) for number in range(client.members)]
            source = Source(cluster.bootstrap, topics[0], copies)
            pipelines[name] = (source, copies)
            threads += [source, *copies]
        for thread in threads:
            thread.start()
        for name, (_, copies) in pipelines.items():
            wait_until(
                lambda copies=copies: all(copy.copied or copy.failure for copy in copies),
                SECONDS,
                f"every copy with {name} to be at work",
            )
        for _ in range(request.param):
            wait_for_progress(pipelines)
            leader = wait_until(cluster.leader, SECONDS, "a leader")
            leader.kill()
            leader.start()
        cluster.wait_ready(60)
        for source, _ in pipelines.values():
            source.ending.set()
        yield cluster, pipelines
    finally:
        for thread in threads:
            thread.ending.set()
        delete_checked(cluster)


@pytest.mark.slow(seconds=80)
@pytest.mark.xdist_group("exactly-once")
@pytest.mark.parametrize("client", CLIENTS)
def test_exactly_once_while_the_leader_is_killed_again_and_again(after_kills, client):
    cluster, pipelines = after_kills
    source, copies = pipelines[client]
    source.stop()
    expected = list(range(source.count))

    def is_complete():
        for copy in copies:
            assert copy.failure is None, copy.failure
        values = read_committed(cluster.bootstrap, f"{client}-target")
        assert len(values) == len(set(values)), "doubled"
        return len(values) >= source.count

    wait_until(is_complete, 120, "every record to be copied")
    for copy in copies:
        copy.stop()
    values = read_committed(cluster.bootstrap, f"{client}-target")
    assert sorted(values) == expected, (len(values), len(set(values)), source.count)
    print(
        f"{source.count} records, {sum(c.commits for c in copies)} transactions, "
        f"{sum(c.aborts for c in copies)} not committed, {sum(c.lives for c in copies)} lives"
    )
