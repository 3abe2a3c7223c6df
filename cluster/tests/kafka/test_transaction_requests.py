"""Single requests of transactions: wrong ones get the same errors as from Kafka."""

import pytest
from kafka import KafkaAdminClient, TopicPartition
from kafka.protocol.producer import (
    AddOffsetsToTxnRequest,
    AddPartitionsToTxnRequest,
    EndTxnRequest,
    InitProducerIdRequest,
    TxnOffsetCommitRequest,
)

from holdfast_cluster.testing.clusters import kafka_ports
from holdfast_cluster.testing.kafka_requests import ask
from holdfast_cluster.wire import Connection, batch, leader_port

NONE, UNKNOWN_TOPIC, INVALID_REQUEST, INVALID_EPOCH, INVALID_STATE = 0, 3, 42, 47, 48
UNKNOWN_MAPPING, INVALID_TIMEOUT, NOT_ATTEMPTED, FENCED = 49, 50, 55, 90
TRANSACTIONAL = 16


class Producer:
    """Sends the requests of one transactional id."""

    def __init__(self, connection, name, timeout_ms=60000):
        self.connection, self.name = connection, name
        self.sequences = {}
        error, self.id, self.epoch = self.initialize(timeout_ms)
        assert error == NONE

    def initialize(self, timeout_ms=60000):
        request = InitProducerIdRequest(version=0, transactional_id=self.name, transaction_timeout_ms=timeout_ms)
        response = ask(self.connection, request)
        return response.error_code, response.producer_id, response.producer_epoch

    def _identity(self, epoch=None, producer=None, name=None):
        return name or self.name, producer or self.id, self.epoch if epoch is None else epoch

    def add(self, topic, *partitions, version=0, **who):
        """Adds partitions to the transaction. Returns the error code of each partition."""
        request = AddPartitionsToTxnRequest(*self._identity(**who), [(topic, partitions)], version=version)
        [result] = ask(self.connection, request).results_by_topic_v3_and_below
        return {one.partition_index: one.partition_error_code for one in result.results_by_partition}

    def add_group(self, group, version=0, **who):
        return ask(self.connection, AddOffsetsToTxnRequest(*self._identity(**who), group, version=version)).error_code

    def commit_offset(self, group, topic, offset, **who):
        name, producer, epoch = self._identity(**who)
        request = TxnOffsetCommitRequest(name, group, producer, epoch, [(topic, [(0, offset, "")])], version=0)
        return ask(self.connection, request).topics[0].partitions[0].error_code

    def end(self, commits, version=0, **who):
        return ask(self.connection, EndTxnRequest(*self._identity(**who), commits, version=version)).error_code

    def batch(self, *values, epoch=None, attributes=TRANSACTIONAL, sequence=0):
        return batch(values, self.id, self.epoch if epoch is None else epoch, sequence, attributes=attributes)


@pytest.fixture
def producer(cluster, topic):
    """Name of a topic with two partitions, and a producer that is connected to its leader."""
    name = topic(2)
    with Connection(leader_port(kafka_ports(cluster), name)) as connection:
        yield name, Producer(connection, f"by-hand-{name}")


def test_a_batch_that_belongs_to_no_open_transaction_is_refused(producer):
    """A batch that arrives after the end of its transaction is refused, too (KIP-890)."""
    topic, one = producer
    produce = one.connection.produce
    assert produce(topic, 0, one.batch(b"a"))[0] == INVALID_STATE
    assert one.add(topic, 0) == {0: NONE}
    assert produce(topic, 1, one.batch(b"a"))[0] == INVALID_STATE
    assert produce(topic, 0, one.batch(b"a", epoch=one.epoch + 1))[0] == INVALID_EPOCH
    assert produce(topic, 0, one.batch(b"a", attributes=0))[0] == 87
    assert produce(topic, 0, batch([b"a"], attributes=TRANSACTIONAL))[0] == 87
    assert produce(topic, 0, one.batch(b"a")) == (NONE, 0)
    assert produce(topic, 0, one.batch(b"a")) == (NONE, 0), "a retried batch"
    assert one.end(True) == NONE
    assert produce(topic, 0, one.batch(b"b", sequence=1))[0] == INVALID_STATE
    # The log has only the record and the marker, so no transaction is left open.
    assert one.connection.list_offset(topic, 0, -1)[2] == 2
    assert produce(topic, 0, batch([b"plain"])) == (NONE, 2)


def test_batches_of_an_older_epoch_are_refused(producer):
    topic, one = producer
    old = one.epoch
    assert one.add(topic, 0) == {0: NONE}
    assert one.connection.produce(topic, 0, one.batch(b"a"))[0] == NONE
    error, producer_id, one.epoch = one.initialize()
    assert (error, producer_id, one.epoch) == (NONE, one.id, old + 1)
    assert one.add(topic, 0) == {0: NONE}
    assert one.connection.produce(topic, 0, one.batch(b"b", epoch=old, sequence=1))[0] == INVALID_EPOCH
    assert one.connection.produce(topic, 0, one.batch(b"b")) == (NONE, 2)
    assert one.end(True) == NONE


@pytest.mark.parametrize("version, fenced", ((0, INVALID_EPOCH), (2, FENCED)))
def test_fenced_and_unknown_producers_are_refused(producer, version, fenced):
    topic, one = producer
    for who, error in (
        ({"epoch": one.epoch + 7}, fenced),
        ({"epoch": -1}, fenced),
        ({"producer": one.id + 1000}, UNKNOWN_MAPPING),
        ({"name": "nobody"}, UNKNOWN_MAPPING),
    ):
        assert one.add(topic, 0, 1, version=version, **who) == {0: error, 1: error}
        assert one.add_group("g", version=version, **who) == error
        assert one.end(False, version=version, **who) == error
        assert one.end(True, version=version, **who) == fenced, "Flink gets past no other error at a restore"
    assert one.add(topic, 0) == {0: NONE}
    assert one.end(True) == NONE


def test_an_ended_transaction_cannot_end_differently(producer):
    topic, one = producer
    assert one.end(True) == one.end(False) == INVALID_STATE
    assert one.add(topic, 0, 1) == {0: NONE, 1: NONE}
    assert one.end(True) == NONE
    assert one.end(True) == NONE, "a retried request"
    assert one.end(False) == INVALID_STATE
    assert one.add_group("g") == NONE
    assert one.end(False) == one.end(False) == NONE
    assert one.end(True) == INVALID_STATE


def test_partitions_join_all_or_none(producer):
    topic, one = producer
    assert one.add(topic, 0, 9) == {0: NOT_ATTEMPTED, 9: UNKNOWN_TOPIC}
    assert one.end(True) == INVALID_STATE
    assert one.add("no-such-topic", 0) == {0: UNKNOWN_TOPIC}


def test_offsets_of_groups_outside_the_transaction_are_refused(producer):
    topic, one = producer
    assert one.commit_offset("g", topic, 5) == INVALID_STATE
    assert one.add_group("g") == NONE
    assert one.commit_offset("h", topic, 5) == INVALID_STATE
    assert one.commit_offset("g", topic, 5, epoch=one.epoch + 1) == INVALID_EPOCH
    assert one.commit_offset("g", "no-such-topic", 5) == UNKNOWN_TOPIC
    assert one.commit_offset("g", topic, 5) == NONE
    assert one.end(True) == NONE


def test_names_and_timeouts_that_are_refused(producer):
    _, one = producer
    for timeout in (0, -1, 900_001):
        assert one.initialize(timeout)[0] == INVALID_TIMEOUT
    one.name = ""
    assert one.initialize()[0] == INVALID_REQUEST


def test_administrators_see_open_transactions(cluster, producer):
    topic, one = producer
    admin = KafkaAdminClient(bootstrap_servers=cluster.bootstrap)
    one.add(topic, 0, 1)
    assert one.connection.produce(topic, 1, one.batch(b"a", b"b"))[0] == NONE
    listed = {
        node: [entry.transactional_id for entry in entries]
        for node, entries in admin.list_transactions(state_filters=["Ongoing"]).items()
    }
    assert sum(one.name in names for names in listed.values()) == 1, listed
    assert one.name not in str(admin.list_transactions(state_filters=["Empty"]))
    assert one.name in str(admin.list_transactions(producer_id_filters=[one.id]))
    assert one.name not in str(admin.list_transactions(duration_filter_ms=3_600_000))
    described = str(admin.describe_transactions([one.name]))
    assert "Ongoing" in described and topic in described
    producers = str(admin.describe_producers([TopicPartition(topic, 1)]))
    assert str(one.id) in producers
    assert one.end(True) == NONE
    assert "CompleteCommit" in str(admin.describe_transactions([one.name]))
    admin.close()
