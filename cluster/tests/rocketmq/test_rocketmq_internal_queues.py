"""The queues in which delayed and half messages wait are unknown to clients of all protocols."""

import uuid

from kafka.protocol.consumer import FetchRequest

from holdfast_cluster import remoting, wire
from holdfast_cluster.keys import admin_token
from holdfast_cluster.testing.api_client import Api
from holdfast_cluster.testing.clusters import follower
from holdfast_cluster.testing.kafka_requests import ask

UNKNOWN_TOPIC, UNKNOWN_TOPIC_ID = 3, 100


def fetch_by_id(kafka, topic_id):
    """Error code of the first partition in the response to Fetch, version 13."""
    partition = FetchRequest.FetchTopic.FetchPartition(partition=0, fetch_offset=0, partition_max_bytes=1 << 20)
    topic = FetchRequest.FetchTopic(topic_id=uuid.UUID(bytes=topic_id), partitions=[partition])
    response = ask(kafka, FetchRequest(version=13, max_bytes=1 << 20, topics=[topic]))
    [found] = response.responses
    # kafka-python reads an id of zeros as None.
    assert (response.error_code, found.topic_id or uuid.UUID(int=0)) == (0, topic.topic_id)
    return found.partitions[0].error_code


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
