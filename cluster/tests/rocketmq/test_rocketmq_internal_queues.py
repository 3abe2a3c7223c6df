"""The queues in which delayed and half messages wait are unknown to clients of all protocols."""

import struct

from holdfast_cluster import remoting, wire
from holdfast_cluster.keys import admin_token
from holdfast_cluster.testing.api_client import Api
from holdfast_cluster.testing.clusters import follower

UNKNOWN_TOPIC, UNKNOWN_TOPIC_ID = 3, 100


def fetch_by_id(kafka, topic_id):
    """Error code of the first partition in the response to Fetch, version 13."""
    partition = struct.pack(">iiqiqi", 0, -1, 0, -1, -1, 1 << 20) + b"\0"
    head = b"\0" + struct.pack(">iiiibii", -1, 0, 0, 1 << 20, 0, 0, -1)
    reader = kafka.ask(wire.FETCH, 13, head + b"\2" + topic_id + b"\2" + partition + b"\0" + b"\1\1\0")
    _, _, error, _, topics = reader.take("bihib")
    assert (error, topics, reader.raw(16)) == (0, 2, topic_id)
    return reader.take("bih")[2]


def test_no_protocol_reaches_a_half_message(cluster, topic, amqp):
    node, name = follower(cluster), topic(1)
    api = Api(node, admin_token(cluster))
    with remoting.Connection(node.rocketmq_port) as client, wire.Connection(cluster.leader().kafka_port) as kafka:
        half = client.send_half(name, b"secret", name, properties={"CHECK_IMMUNITY_TIME_IN_SECONDS": 600})
        try:
            assert not {"", "half"} & set(kafka.metadata()["topics"])
            # An internal queue is stored without a topic name, and with the id zero.
            for hidden in ("half", ""):
                assert kafka.fetch(hidden, 0, 0)[0] == UNKNOWN_TOPIC
                assert kafka.produce(hidden, 0, wire.batch([b"forged"]))[0] == UNKNOWN_TOPIC
            assert fetch_by_id(kafka, bytes(16)) == UNKNOWN_TOPIC_ID

            assert not amqp.has_queue("half") and not amqp.is_routed("half")

            api("/topic", 404, name="half")
            api("/topic/delete", 404, name="half")
            for vhost in ("/", ""):
                api("/queue", 404, vhost=vhost, name="half")
                api("/queue/purge", 404, vhost=vhost, name="half")
                api("/queue/delete", 404, vhost=vhost, name="half")

            locator = half["commitLogOffset"]
            assert client.route("half").code == remoting.NO_TOPIC
            assert client.call(remoting.VIEW_MESSAGE, {"offset": locator}).code == remoting.SYSTEM_ERROR
            send_back = {"group": name, "offset": locator, "delayLevel": -1}
            assert client.call(remoting.SEND_BACK, send_back).code == remoting.SYSTEM_ERROR
        finally:
            client.end(half, name, remoting.COMMIT).ok()
        assert [message.body for message in client.read(name, 1)] == [b"secret"]
