"""The requests of RocketMQ's dashboard and exporter. The tool and the clients are at different nodes."""

import json

import pytest

from holdfast_cluster.remoting import RESPONSE, Connection, raw_frame
from holdfast_cluster.testing.clusters import leader_and_followers, wait_applied
from holdfast_cluster.waiting import wait_until

SETTINGS, NODE_STATE, PROGRESS, SYSTEM_TOPICS, CONSUMER_STATE, RESEND = 26, 28, 208, 304, 307, 309
STATISTIC, PRODUCERS, NOT_ONLINE = 315, 328, 206
# The exporter drops all values of a node unless each of these is an integer.
INTEGERS = (
    """
    bootTimestamp brokerVersion commitLogMaxOffset commitLogMinOffset dispatchBehindBytes dispatchMaxBuffer
    earliestMessageTimeStamp getMessageEntireTimeMax msgGetTotalTodayMorning msgGetTotalTodayNow
    msgGetTotalYesterdayMorning msgPutTotalTodayMorning msgPutTotalTodayNow msgPutTotalYesterdayMorning
    pageCacheLockTimeMills putMessageEntireTimeMax putMessageSizeTotal putMessageTimesTotal
    remainTransientStoreBufferNumbs startAcceptSendRequestTimeStamp
""".split()
    + [
        f"{pool}ThreadPoolQueue{value}"
        for pool in ("send", "pull", "query")
        for value in ("Size", "Capacity", "HeadWaitTimeMills")
    ]
)
DECIMALS = """commitLogDiskRatio consumeQueueDiskRatio putMessageAverageSize remainHowManyDataToFlush putTps getFoundTps
    getMissTps getTotalTps getTransferredTps""".split()


@pytest.fixture
def name(cluster, topic):
    """Name of a topic, and of a group."""
    made = topic(1)
    wait_applied(cluster)
    return made


@pytest.fixture
def links(cluster):
    """Connections of a tool and of a client, to different followers."""
    _, first, second = leader_and_followers(cluster)
    with Connection(first.rocketmq_port) as tool, Connection(second.rocketmq_port) as client:
        yield tool, client


def test_a_node_has_the_values_that_the_tools_parse(links):
    tool, _ = links
    table = tool.call(NODE_STATE).json()["table"]
    assert [key for key in INTEGERS if not table.get(key, "").lstrip("-").isdigit()] == []
    assert min(float(number) for key in DECIMALS for number in table[key].split(" ")) >= 0
    capacity = table["commitLogDirCapacity"].split(" ")
    assert int(capacity[2]) >= int(capacity[6]) and (capacity[3], capacity[7]) == ("B,", "B.")
    assert table["putMessageDistributeTime"] == "null"
    settings = dict(line.split("=") for line in tool.call(SETTINGS).ok().body.decode().splitlines())
    assert (settings["brokerName"], settings["flushDiskType"]) == ("holdfast-0", "SYNC_FLUSH")
    assert settings["brokerRole"] == ("SYNC_MASTER" if settings["brokerId"] == "0" else "SLAVE")
    tool.send("RMQ_SYS_TRACE_TOPIC", b"trace").ok()
    assert "RMQ_SYS_TRACE_TOPIC" in tool.call(SYSTEM_TOPICS).json()["topicList"]


@pytest.mark.slow
def test_rates_and_producers_are_those_of_all_nodes(links, name):
    tool, client = links
    client.heartbeat(producer_group=name).ok()
    for link in (tool, client, client):
        link.send(name, b"one").ok()
    wait_until(lambda: client.end_offset(name) == 3, 30, "the messages")
    first = client.read(name, 3, group=name)[0]
    assert first.properties["MSG_REGION"] == "DefaultRegion"
    client.send_back(first, name, level=-1).ok()
    asked = {"TOPIC_PUT_NUMS": name, "GROUP_GET_NUMS": f"{name}@{name}", "SNDBCK_PUT_NUMS": f"{name}@{name}"}

    def sums():
        return [
            tool.call(STATISTIC, {"statsName": statistic, "statsKey": key}).json()["statsDay"]["sum"]
            for statistic, key in asked.items()
        ]

    wait_until(lambda: sums() == [3, 3, 1], 30, "the counts of both nodes")
    assert b'"consumeTps":' in tool.call(PROGRESS, {"consumerGroup": name, "topic": name}).ok().body
    assert [one["clientId"] for one in tool.call(PRODUCERS).json()["data"][name]] == [client.client_id]


def test_a_consumer_at_another_node_tells_its_state_and_takes_a_message(cluster, links, name):
    tool, consumer = links
    fields = {
        "consumerGroup": name,
        "clientId": consumer.client_id,
        "msgId": tool.send(name, b"again").ok().fields["msgId"],
    }
    wait_applied(cluster)
    assert tool.call(CONSUMER_STATE, fields).code == NOT_ONLINE
    consumer.heartbeat(consumer_group=name, topic=name).ok()
    consumer.members(name).ok()
    for code, bodies in ((CONSUMER_STATE, []), (RESEND, [b"again"])):
        request = tool.begin(code, fields)
        question = consumer.next_request(code)
        assert (question.fields["consumerGroup"], [one.body for one in question.messages()]) == (name, bodies)
        header = {"code": 0, "language": "JAVA", "version": 0, "opaque": question.opaque, "flag": RESPONSE}
        consumer.socket.sendall(raw_frame(json.dumps(header).encode(), b"answer"))
        assert tool.response(request).ok().body == b"answer"
