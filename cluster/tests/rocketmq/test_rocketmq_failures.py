"""RocketMQ clients while the leader dies."""

import pytest

from holdfast_cluster.remoting import SEND, SUCCESS, Connection, send_fields
from holdfast_cluster.testing.clusters import leader_and_followers
from holdfast_cluster.testing.rocketmq_clients import PACKAGES, SECONDS, bodies, numbered, stored, wait_division
from holdfast_cluster.waiting import wait_until

pytestmark = pytest.mark.slow


@pytest.mark.essential
def test_clients_of_other_nodes_get_no_error_and_no_duplicate_when_the_leader_is_killed(new_cluster, rocketmq):
    cluster = new_cluster()
    leader, first, second = leader_and_followers(cluster)
    texts = {package: numbered(300, package) for package in PACKAGES}
    with Connection(first.rocketmq_port) as raw:
        raw.send("raw", b"first").ok()
        raw.send("orders", b"probe ").ok()
        consumers = [
            rocketmq.consumer(package, node, package, "orders") for package, node in zip(PACKAGES, (second, first))
        ]
        producers = [rocketmq.producer(package, node) for package, node in zip(PACKAGES, (first, second))]
        for consumer in consumers:
            wait_division(first, "orders", 4, consumer)
        for producer in producers:
            producer.begin("send", "orders", texts[producer.package])
        consumers[0].wait_for(*(some[20] for some in texts.values()))
        sent = []
        for number in range(200):
            sent.append(raw.begin(SEND, send_fields("raw"), b"%d" % number))
            if number == 100:
                leader.kill()
        responses = [raw.response(opaque) for opaque in sent]
    assert [(one.code, one.fields.get("queueOffset")) for one in responses] == [
        (SUCCESS, str(number)) for number in range(1, 201)
    ]
    assert bodies(stored(second, "raw")) == [b"first", *(b"%d" % number for number in range(200))]
    for producer in producers:
        assert {result[0] for result in producer.finish()} == {0}
    held = [one.body.decode() for partition in range(4) for one in stored(second, "orders", partition)]
    held = sorted(body for body in held if not body.startswith("probe "))
    assert held == sorted(text for some in texts.values() for text in some)
    for consumer in consumers:
        wait_until(lambda: len(consumer.wait_for(*held)) >= len(held), SECONDS, "all messages")
        assert sorted(bodies(consumer.wait_for(*held))) == held
