"""holdfast spool with RocketMQ producers."""

import signal
from contextlib import closing

import pytest

from holdfast_cluster import remoting
from holdfast_cluster.remoting import Connection
from holdfast_cluster.spools import Spool
from holdfast_cluster.testing.grpc_clients import Code, GRPCClients
from holdfast_cluster.testing.grpc_clients import message as grpc_message
from holdfast_cluster.testing.rocketmq_clients import PACKAGES

UPDATE_TOPIC = 17
# With this option, a slow delivery does not count as an outage.
PATIENT = "--away-ms=600000"


def start_through(spool):
    spool.start().wait_for(
        lambda figures: figures["delivering"] and figures["acknowledgedBy"] == "cluster", "the cluster"
    )


@pytest.fixture
def through(new_cluster):
    """The only node of a cluster, and a spool with `--through` for it."""
    cluster = new_cluster(nodes=1)
    spool = Spool(cluster, "--max-bytes", 128 << 20, "--through", PATIENT)
    spool.options += ["--rocketmq-listen", spool.rocketmq]
    try:
        start_through(spool)
        yield cluster.nodes[0], spool
    finally:
        print(f"the log of the spool ends:\n{spool.log_tail(25)}")
        spool.delete()


@pytest.mark.slow
def test_messages_arrive_once_and_unchanged_after_an_outage_and_a_crash(through, rocketmq):
    node, spool = through
    with Connection(node.rocketmq_port) as direct, Connection(spool.rocketmq_port) as client:
        direct.send("t", b"direct", defaultTopicQueueNums=2).ok()
        assert [queues["writeQueueNums"] for queues in client.route("t").json()["queueDatas"]] == [2]
        assert list(client.brokers("t").values()) == [spool.rocketmq]
        properties = [{"UNIQ_KEY": f"ID{number}", "KEYS": "a b", "TAGS": "tag", "own": "1"} for number in range(50)]
        client.send("t", b"0", 1, properties[0], bornTimestamp=1234).ok()
        assert direct.end_offset("t", 1) > 0, "the cluster has what it acknowledges"

    spool.kill()
    spool.options.remove(PATIENT)
    start_through(spool)
    producers = [rocketmq.producer(package, spool) for package in PACKAGES]
    with Connection(node.rocketmq_port) as direct, Connection(spool.rocketmq_port) as client:
        node.signal(signal.SIGSTOP)
        for number in range(1, 50):
            client.send("t", b"%d" % number, 1, properties[number], bornTimestamp=1234).ok()
        for producer in producers:
            producer.send("new", "real")
        spool.kill()
        node.signal(signal.SIGCONT)
        spool.start().wait_empty()

        found = direct.read("t", 50, 1)
        assert [(message.body, message.properties, message.born_ms) for message in found] == [
            (b"%d" % number, properties[number] | {"MSG_REGION": "DefaultRegion", "CLUSTER": "DefaultCluster"}, 1234)
            for number in range(50)
        ]
        assert direct.pull("t", 1, found[-1].offset + 1).body == b""
        pulls = [direct.pull("new", partition) for partition in range(4)]
        assert [message.body for pull in pulls if pull.body for message in pull.messages()] == [b"real"] * 2


@pytest.mark.slow
def test_only_plain_sends_are_taken(through):
    _, spool = through
    with Connection(spool.rocketmq_port) as client:
        client.heartbeat("producers").ok()
        for properties in ({"DELAY": "1"}, {"TIMER_DELAY_SEC": "1"}, {"TRAN_MSG": "true", "PGROUP": "producers"}):
            refused = client.send("t", b"x", 0, properties)
            assert refused.code == remoting.MESSAGE_ILLEGAL and "spool" in refused.remark
        for refused in (client.heartbeat(None, "readers", "t"), client.pull("t"), client.route("%RETRY%readers")):
            assert refused.code == remoting.NO_PERMISSION and "spool" in refused.remark
        assert client.send("t", b"x").number("queueOffset") == 0


@pytest.mark.slow
def test_a_spool_serves_grpc_producers(through):
    node, spool = through
    with Connection(node.rocketmq_port) as admin:
        fields = {"topic": "t", "readQueueNums": 2, "writeQueueNums": 2, "attributes": "+message.type=FIFO"}
        admin.call(UPDATE_TOPIC, fields).ok()
    with closing(GRPCClients()) as clients:
        assert clients.producer([spool], "plain").send(grpc_message("plain", b"normal"))
        assert clients.calls(spool).send("plain", b"refused", message_group="a").status.code == Code.BAD_REQUEST
        clients.producer([spool], "t").send(grpc_message("t", b"spooled", message_group="a"))
        assert next(clients.calls(spool).begin_receive("g", "t")).status.code == Code.FORBIDDEN
        spool.wait_empty()
        assert [one.body for one in clients.calls(node).receive("g", "t", wait=30)] == [b"spooled"]
