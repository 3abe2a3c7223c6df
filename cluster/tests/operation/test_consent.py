"""Without a terminal, a command that would destroy data needs --yes."""

import pytest
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource

from holdfast_cluster.testing.amqp_client import Client, bodies
from holdfast_cluster.testing.commands import holdfast

pytestmark = pytest.mark.essential


@pytest.mark.parametrize(
    "words",
    [
        ("topic", "delete", "NAME"),
        ("topic", "configure", "NAME", "retention.ms=0"),
        ("topic", "configure", "NAME", "retention.ms=30s"),
        ("topic", "configure", "NAME", "retention.ms= 30\r"),
        ("topic", "configure", "NAME", "retention.bytes=1"),
        ("topic", "configure", "NAME", "cleanup.policy=compact"),
        ("group", "delete", "NAME"),
        ("group", "reset-offsets", "NAME", "--topic", "NAME", "--to", "latest"),
    ],
    ids=" ".join,
)
def test_records_of_a_topic_go_only_with_consent(cluster, topic, words):
    name, where = topic(), ("--bootstrap", cluster.bootstrap)
    holdfast(cluster, "produce", name, *where, given="a\nb\nc\n")
    holdfast(cluster, "group", "reset-offsets", name, "--topic", name, "--to", "earliest", "--create", *where)
    holdfast(cluster, "topic", "configure", name, "retention.ms=1h", "retention.bytes=1GiB", *where)
    command = [name if word == "NAME" else word for word in words]
    for _ in range(2):
        refusal = holdfast(cluster, *command, *where, code=1)
        assert " 3 " in refusal and "add --yes" in refusal
    holdfast(cluster, *command, *where, "--yes")


def test_an_earlier_compaction_needs_consent(cluster, topic):
    name, where = topic(), ("--bootstrap", cluster.bootstrap)
    holdfast(cluster, "topic", "configure", name, "cleanup.policy=compact", "min.compaction.lag.ms=7d", *where)
    holdfast(cluster, "produce", name, "--key", "k", *where, given="a\nb\n")
    holdfast(cluster, "topic", "configure", name, "min.compaction.lag.ms=6d", *where)
    assert "add --yes" in holdfast(cluster, "topic", "configure", name, "min.compaction.lag.ms=0", *where, code=1)


@pytest.mark.parametrize("verb", ["purge", "delete"])
def test_messages_of_a_queue_go_only_with_consent(cluster, amqp, verb):
    name = amqp.queue()
    holdfast(cluster, "queue", "purge", name, "--admin", cluster.admin)
    amqp.publish(name, b"job")
    assert "1 message" in holdfast(cluster, "queue", verb, name, "--admin", cluster.admin, code=1)
    assert "1 " in holdfast(cluster, "queue", verb, name, "--admin", cluster.admin, "--yes")


def test_a_reset_setting_counts_with_the_default_of_the_cluster(new_cluster):
    cluster = new_cluster(nodes=1)
    where, admin = ("--bootstrap", cluster.bootstrap), AdminClient({"bootstrap.servers": cluster.bootstrap})
    holdfast(cluster, "topic", "create", "kept", "--config", "retention.ms=-1", *where)
    holdfast(cluster, "produce", "kept", *where, given="a\n")
    entry = ConfigEntry("log.retention.ms", "1000", incremental_operation=AlterConfigOpType.SET)
    (future,) = admin.incremental_alter_configs([ConfigResource("broker", "1", incremental_configs=[entry])]).values()
    future.result(60)
    assert "1 record" in holdfast(cluster, "topic", "configure", "kept", "--delete", "retention.ms", *where, code=1)


def test_delayed_messages_go_only_with_consent(cluster, amqp):
    name, where = amqp.name(), ("--admin", cluster.admin)
    holdfast(cluster, "vhost", "set", name, *where)
    with Client(cluster.leader().amqp_port, virtual_host=name) as client:
        client.channel.exchange_declare("later", "x-delayed-message", arguments={"x-delayed-type": "direct"})
        client.publish("key", b"job", exchange="later", headers={"x-delay": 600_000})
    for words in (("exchange", "delete", "later", "--vhost", name), ("vhost", "delete", name)):
        assert "delayed message" in holdfast(cluster, *words, *where, code=1)
    holdfast(cluster, "vhost", "delete", name, *where, "--yes")


def test_a_redrive_pushes_no_message_out(cluster, amqp):
    dead, name = amqp.queue(), amqp.name()
    arguments = {"x-max-length": 2, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": dead}
    amqp.channel.queue_declare(name, durable=True, arguments=arguments)
    amqp.publish(name, b"a", b"b", b"c", b"d")
    amqp.wait_ready(dead, 2)
    amqp.get(name, auto_ack=True)
    assert "moved 1 message; 1 left" in holdfast(cluster, "queue", "redrive", dead, "--admin", cluster.admin, code=1)
    assert bodies(amqp.drain(name)) == [b"d", b"a"]
