"""Administration with unmodified clients: confluent-kafka's AdminClient (librdkafka) and kafka-python's."""

import subprocess
import uuid

import confluent_kafka
import kafka
import pytest
from confluent_kafka import ConsumerGroupTopicPartitions, ElectionType, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewPartitions, NewTopic
from kafka import KafkaAdminClient
from kafka import admin as kafka_admin
from kafka import errors as kafka_errors

from holdfast_cluster.testing.clients import Confluent, Kcat
from holdfast_cluster.testing.clusters import follower, kafka_ports, wait_applied
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import NO_ERROR, OFFSET_OUT_OF_RANGE, Connection, leader_port

SECONDS = 60


# These tests choose the nodes that run or lead themselves.
all_nodes = pytest.mark.parametrize("bootstrap", ["all nodes"], indirect=True)


@pytest.fixture(params=["all nodes", pytest.param("at a follower, with a node down", marks=pytest.mark.slow)])
def bootstrap(request, cluster):
    """Addresses with which the clients begin."""
    if request.param == "all nodes":
        return cluster.bootstrap
    follower(cluster).kill()
    address = follower(cluster).bootstrap
    admin = AdminClient({"bootstrap.servers": address})
    wait_until(lambda: len(admin.list_topics(timeout=SECONDS).brokers) == 2, SECONDS, "the node to leave the metadata")
    return address


def alive(cluster):
    return [node.number for node in cluster.running()]


@pytest.fixture
def confluent(bootstrap):
    return AdminClient({"bootstrap.servers": bootstrap})


@pytest.fixture
def python(bootstrap):
    client = KafkaAdminClient(bootstrap_servers=bootstrap)
    yield client
    client.close()


def done(futures):
    """Results of a confluent-kafka call, by item."""
    return {key: future.result(SECONDS) for key, future in futures.items()}


def refused(futures):
    """Error code of a confluent-kafka call for a single item, which must fail."""
    (future,) = futures.values()
    with pytest.raises(confluent_kafka.KafkaException) as caught:
        future.result(SECONDS)
    return caught.value.args[0].code()


def settings(confluent, topic):
    """Topic settings that differ from their defaults. A follower may answer, which learns of changes a little later."""
    (described,) = done(confluent.describe_configs([ConfigResource(ConfigResource.Type.TOPIC, topic)])).values()
    return {name: entry.value for name, entry in described.items() if not entry.is_default}


def become(confluent, topic, expected):
    wait_until(lambda: known_settings(confluent, topic) == expected, SECONDS, f"the settings {expected}")


def known_settings(confluent, topic):
    """Result of `settings`, or None while the node that answers does not know the topic, or has just gone."""
    try:
        return settings(confluent, topic)
    except confluent_kafka.KafkaException as refused:
        error = confluent_kafka.KafkaError
        if refused.args[0].code() not in (error.UNKNOWN_TOPIC_OR_PART, error._TRANSPORT):
            raise
        return None


def altered(confluent, topic, entries, **options):
    resource = ConfigResource(
        ConfigResource.Type.TOPIC,
        topic,
        incremental_configs=[
            ConfigEntry(name, value, incremental_operation=operation) for name, operation, value in entries
        ],
    )
    return confluent.incremental_alter_configs([resource], **options)


SET, DELETE, APPEND, SUBTRACT = (
    AlterConfigOpType.SET,
    AlterConfigOpType.DELETE,
    AlterConfigOpType.APPEND,
    AlterConfigOpType.SUBTRACT,
)


def test_incremental_alter_configs_changes_only_the_named_settings(confluent, topic):
    name = topic()
    done(altered(confluent, name, [("retention.ms", SET, "60000"), ("cleanup.policy", APPEND, "compact")]))
    become(confluent, name, {"retention.ms": "60000", "cleanup.policy": "delete,compact"})
    done(altered(confluent, name, [("retention.ms", DELETE, None), ("cleanup.policy", SUBTRACT, "delete")]))
    become(confluent, name, {"cleanup.policy": "compact"})
    done(altered(confluent, name, [("retention.ms", SET, "5")], validate_only=True))
    done(altered(confluent, name, [("cleanup.policy", SUBTRACT, "compact")]))
    become(confluent, name, {"cleanup.policy": ""})
    assert refused(altered(confluent, name, [("no.such.setting", SET, "1")])) == 40
    assert refused(altered(confluent, name, [("retention.ms", SET, "soon")])) == 40
    assert refused(altered(confluent, name, [("retention.ms", APPEND, "5")])) == 40
    assert refused(altered(confluent, name, [("message.timestamp.difference.max.ms", SET, "1")])) == 40
    assert refused(altered(confluent, "missing", [("retention.ms", SET, "5")])) == 3
    assert settings(confluent, name) == {"cleanup.policy": ""}


def test_alter_configs_resets_all_other_settings(confluent, topic):
    name = topic()
    done(altered(confluent, name, [("segment.ms", SET, "9")]))
    resource = ConfigResource(ConfigResource.Type.TOPIC, name, set_config={"retention.ms": "60000"})
    done(confluent.alter_configs([resource]))
    become(confluent, name, {"retention.ms": "60000"})
    resource = ConfigResource(ConfigResource.Type.TOPIC, name, set_config={"retention.ms": "soon"})
    assert refused(confluent.alter_configs([resource])) == 40


def alter_broker(confluent, number, name, operation, value=None):
    resource = ConfigResource(
        ConfigResource.Type.BROKER,
        str(number),
        incremental_configs=[ConfigEntry(name, value, incremental_operation=operation)],
    )
    return confluent.incremental_alter_configs([resource])


@pytest.mark.slow
def test_topics_follow_the_settings_of_brokers(cluster, confluent, topic):
    """Topics with a value of their own keep it. Settings that need a restart are refused."""
    name = topic()

    def retention():
        (described,) = done(confluent.describe_configs([ConfigResource(ConfigResource.Type.TOPIC, name)])).values()
        return described["retention.ms"].value

    wait_until(lambda: known_settings(confluent, name) is not None, SECONDS, "the topic to be known")
    done(alter_broker(confluent, alive(cluster)[0], "log.retention.ms", SET, "3600000"))
    wait_until(lambda: retention() == "3600000", SECONDS, "the topic to follow")
    done(alter_broker(confluent, alive(cluster)[-1], "log.retention.ms", DELETE))
    wait_until(lambda: retention() == "604800000", SECONDS, "the topic to follow")
    for number in alive(cluster):
        assert refused(alter_broker(confluent, number, "log.dirs", SET, "/elsewhere")) == 42


@pytest.mark.slow
def test_throttles_are_set_and_removed(cluster, confluent):
    """`kafka-reassign-partitions --verify` deletes all throttles, whether they are set or not."""
    number = alive(cluster)[0]
    done(alter_broker(confluent, number, "leader.replication.throttled.rate", SET, "1000000"))
    for name in "leader.replication.throttled.rate", "replica.alter.log.dirs.io.max.bytes.per.second":
        done(alter_broker(confluent, number, name, DELETE))


def test_replicas_are_any_distinct_brokers(confluent):
    def create(lists):
        name = f"replicas-{uuid.uuid4().hex}"
        return confluent.create_topics([NewTopic(name, len(lists), replica_assignment=lists)])

    (name,) = done(create([[3, 1], [2, 3]]))
    done(confluent.create_partitions([NewPartitions(name, 3, replica_assignment=[[2]])]))
    assert [refused(create(lists)) for lists in ([[1, 1]], [[4]])] == [39, 39]


def test_groups_are_listed(confluent, python, topic):
    """Clients ask every broker in the metadata for this list."""
    name = topic()
    offsets = ConsumerGroupTopicPartitions(name, [TopicPartition(name, 0, 0)])
    done(confluent.alter_consumer_group_offsets([offsets]))
    listing = confluent.list_consumer_groups(request_timeout=SECONDS).result()
    assert not listing.errors and name in [group.group_id for group in listing.valid]
    assert name in [group["group_id"] for group in python.list_groups()]
    assert done(confluent.describe_consumer_groups([name]))[name].members == []
    done(confluent.delete_consumer_groups([name]))


def test_kafka_python_changes_settings_of_groups(python):
    group = kafka_admin.ConfigResource(
        kafka_admin.ConfigResourceType.GROUP,
        "tuned",
        configs={
            "consumer.session.timeout.ms": "50000",
            "consumer.heartbeat.interval.ms": "6000",
            "share.auto.offset.reset": "by_duration:PT1H",
        },
    )
    assert python.alter_configs([group], raise_on_unknown=False)["group"]["tuned"] == "OK"
    asked = kafka_admin.ConfigResource(kafka_admin.ConfigResourceType.GROUP, "tuned")

    def described():
        found = python.describe_configs([asked], config_filter="all")["group"]["tuned"]
        return {name: setting["value"] for name, setting in found.items()}

    expected = {
        **group.configs,
        "holdfast.delivery.limit": "17",
        "holdfast.ordered": "false",
        "holdfast.retry.delays": "10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h",
        "share.delivery.count.limit": "5",
        "share.heartbeat.interval.ms": "5000",
        "share.session.timeout.ms": "45000",
        "share.isolation.level": "read_uncommitted",
        "share.record.lock.duration.ms": "30000",
        "share.partition.max.record.locks": "250000",
        "share.renew.acknowledge.enable": "true",
        "share.assignment.interval.ms": "0",
        "share.assignor.offload.enable": "false",
        "consumer.assignment.interval.ms": "0",
        "consumer.assignor.offload.enable": "false",
    }
    wait_until(lambda: described() == expected, SECONDS, "the settings")


@pytest.mark.parametrize("incremental", [True, False])
def test_kafka_python_changes_settings_of_topics(confluent, python, topic, incremental):
    name = topic()

    def alter(configs, **options):
        resource = kafka_admin.ConfigResource(kafka_admin.ConfigResourceType.TOPIC, name, configs=configs)
        answer = python.alter_configs([resource], incremental=incremental, raise_on_unknown=False, **options)
        return answer["topic"][name]

    assert alter({"retention.ms": "60000", "max.message.bytes": "2000"}) == "OK"
    become(confluent, name, {"retention.ms": "60000", "max.message.bytes": "2000"})
    assert alter({"retention.ms": "7"}, validate_only=True) == "OK"
    assert "InvalidConfigurationError" in alter({"retention.ms": "soon"})
    assert "InvalidConfigurationError" in alter({"no.such.setting": "1"})
    assert settings(confluent, name) == {"retention.ms": "60000", "max.message.bytes": "2000"}
    python.reset_configs(
        [kafka_admin.ConfigResource(kafka_admin.ConfigResourceType.TOPIC, name, configs={"retention.ms": None})]
    )
    become(confluent, name, {"max.message.bytes": "2000"})


@all_nodes
@pytest.mark.slow
def test_settings_survive_a_failover(cluster, confluent, topic):
    name = topic()
    done(altered(confluent, name, [("retention.ms", SET, "60000")]))
    cluster.leader().kill()
    become(confluent, name, {"retention.ms": "60000"})


def fill(cluster, topic, count):
    Confluent().write(cluster.bootstrap, topic, [(b"k", b"%d" % number) for number in range(count)])


def offsets(cluster, topic, partition=0):
    """(start, end) of the partition's offsets, as kcat reports them."""
    found = []
    for time in -2, -1:
        asked = subprocess.run(
            ["kcat", "-Q", "-m", str(SECONDS), "-b", cluster.bootstrap, "-t", f"{topic}:{partition}:{time}"],
            capture_output=True,
            text=True,
            timeout=SECONDS,
        )
        assert asked.returncode == 0, asked.stderr
        found.append(int(asked.stdout.split()[-1]))
    return tuple(found)


@pytest.mark.slow
def test_deleted_records_are_not_served(cluster, confluent, topic):
    name = topic(2)
    fill(cluster, name, 100)
    ends = [offsets(cluster, name, partition)[1] for partition in range(2)]
    assert sum(ends) == 100
    full = max(range(2), key=lambda partition: ends[partition])
    (left,) = done(confluent.delete_records([TopicPartition(name, full, 7)])).values()
    assert left.low_watermark == 7 and offsets(cluster, name, full) == (7, ends[full])
    (left,) = done(confluent.delete_records([TopicPartition(name, full, 3)])).values()
    assert left.low_watermark == 7, "the start does not move back"
    assert refused(confluent.delete_records([TopicPartition(name, full, ends[full] + 1)])) == OFFSET_OUT_OF_RANGE
    read = Kcat().read(cluster.bootstrap, name, 2, 93)
    assert sorted(offset for partition, offset, _, _ in read if partition == full) == list(range(7, ends[full]))
    both = [TopicPartition(name, partition, confluent_kafka.OFFSET_END) for partition in range(2)]
    done(confluent.delete_records(both))
    assert [offsets(cluster, name, partition) for partition in range(2)] == [(end, end) for end in ends]
    assert Kcat().read(cluster.bootstrap, name, 2, 0) == []


@pytest.mark.slow
def test_all_topics_are_listed(cluster, confluent, topic):
    """librdkafka's request for all topics has extra bytes at its end."""
    names = {topic(), topic()}
    wait_until(lambda: names <= set(confluent.list_topics(timeout=SECONDS).topics), SECONDS, "both topics")
    consumer = confluent_kafka.Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "lister"})
    try:
        assert names <= set(consumer.list_topics(timeout=SECONDS).topics)
    finally:
        consumer.close()


def test_kafka_python_deletes_records(cluster, python, topic):
    name = topic()
    fill(cluster, name, 20)
    place = kafka.TopicPartition(name, 0)
    assert python.delete_records({place: 5})[place]["low_watermark"] == 5
    assert offsets(cluster, name) == (5, 20)
    with pytest.raises(kafka_errors.OffsetOutOfRangeError):
        python.delete_records({place: 21})
    assert python.delete_records({place: -1})[place]["low_watermark"] == 20


@pytest.mark.slow
def test_deleted_records_stay_deleted(new_cluster):
    """Deleted records do not come back with the next leader, nor after a restart of all nodes."""
    cluster = new_cluster()
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    done(admin.create_topics([NewTopic("t", 1)]))
    fill(cluster, "t", 50)
    done(admin.delete_records([TopicPartition("t", 0, 30)]))
    dead = cluster.leader()
    dead.kill()
    wait_until(lambda: cluster.leader() not in (None, dead), 30, "another leader")
    cluster.wait_ready(30, cluster.running())  # kcat does not retry, so no node may name the dead leader.
    assert offsets(cluster, "t") == (30, 50)
    with Connection(leader_port(kafka_ports(cluster), "t")) as connection:
        assert connection.fetch("t", 0, 29)[0] == OFFSET_OUT_OF_RANGE
        assert connection.fetch("t", 0, 30)[0] == NO_ERROR
    cluster.kill_all()
    for node in cluster.nodes:
        node.start()
    cluster.wait_ready(60)
    assert offsets(cluster, "t") == (30, 50)


def lead(cluster, number):
    """Hands leadership to node `number` and waits until every node knows that."""
    if cluster.leader().number != number:
        cluster.change("transfer", "--to", number)
    wait_until(lambda: cluster.wait_ready(SECONDS).number == number, SECONDS, f"node {number} to lead")
    wait_applied(cluster)


@all_nodes
@pytest.mark.slow
def test_elect_leaders_moves_leadership_to_the_preferred_node(cluster, confluent, topic):
    """The preferred leader of every partition is the node with the lowest number."""
    places = [TopicPartition(topic(2), partition) for partition in range(2)]
    for asked in places, None:
        lead(cluster, 3)
        answer = confluent.elect_leaders(ElectionType.PREFERRED, asked).result(SECONDS)
        assert set(places) <= set(answer) and all(answer[place] is None for place in places)
        assert cluster.leader().number == 1
    answer = confluent.elect_leaders(ElectionType.PREFERRED, places).result(SECONDS)
    assert {error.code() for error in answer.values()} == {84}
    assert confluent.elect_leaders(ElectionType.PREFERRED, None).result(SECONDS) == {}
    lead(cluster, 2)
    answer = confluent.elect_leaders(ElectionType.UNCLEAN, places).result(SECONDS)
    assert {error.code() for error in answer.values()} == {84}
    answer = confluent.elect_leaders(ElectionType.PREFERRED, [TopicPartition(places[0].topic, 9)]).result(SECONDS)
    assert {error.code() for error in answer.values()} == {3}
    assert cluster.leader().number == 2


@all_nodes
def test_kafka_python_elects_the_preferred_leader(cluster, python, topic):
    name = topic(3)
    lead(cluster, 2)
    answer = python.elect_leaders(0, {name: [0, 1, 2]})
    assert cluster.leader().number == 1, answer
    python.elect_leaders(1, {name: [0]})
    assert cluster.leader().number == 1


def test_partitions_are_described_page_by_page(cluster, python, topic):
    partitions = {topic(count): count for count in (3, 1, 2)}
    names = sorted(partitions)
    wanted = [(name, number) for name in names for number in range(partitions[name])]
    for limit in 1, 2, 5, 2000:
        seen, cursor = [], None
        while cursor is not None or not seen:
            answer = python.describe_topic_partitions(names, response_partition_limit=limit, cursor=cursor)
            page = [
                (described["name"], partition["partition_index"])
                for described in answer["topics"]
                for partition in described["partitions"]
            ]
            assert 0 < len(page) <= limit
            seen += page
            cursor = answer["next_cursor"]
        assert seen == wanted
    (described,) = python.describe_topic_partitions(names[:1])["topics"]
    for partition in described["partitions"]:
        assert partition["leader_id"] == cluster.leader().number
        assert partition["replica_nodes"] == [1, 2, 3]
    wait_until(
        lambda: (
            python.describe_topic_partitions(names[:1])["topics"][0]["partitions"][0]["isr_nodes"] == alive(cluster)
        ),
        SECONDS,
        "the running nodes to be in sync",
    )


def test_log_dirs_show_the_same_size_on_every_node(cluster, python, topic):
    name = topic()
    fill(cluster, name, 1000)

    def sizes():
        found = {}
        for answer in python.describe_log_dirs({name: [0]}):
            (directory,) = answer["log_dirs"]
            assert directory["error_code"] == 0 and directory["log_dir"].startswith("/")
            found[directory["log_dir"]] = [
                partition["partition_size"]
                for described in directory["topics"]
                for partition in described["partitions"]
            ]
        return found

    wait_until(
        lambda: len(sizes()) == len(alive(cluster)) and len({tuple(size) for size in sizes().values()}) == 1,
        SECONDS,
        "every node to have the records",
    )
    ((size,),) = {tuple(size) for size in sizes().values()}
    assert size > 3000
    assert len(python.describe_log_dirs()) == len(alive(cluster))
