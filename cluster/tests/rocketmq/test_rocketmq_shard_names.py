"""Several masters: clients and strangers cannot harm a leader through its checks of topic names."""

import resource
from contextlib import ExitStack

import pytest
from kafka.protocol.admin import IncrementalAlterConfigsRequest

from holdfast_cluster.keys import key_file
from holdfast_cluster.shards import spread_topic
from holdfast_cluster.testing.clusters import neighbour
from holdfast_cluster.testing.commands import holdfast
from holdfast_cluster.testing.kafka_requests import receive, send
from holdfast_cluster.wire import NO_ERROR, Connection

pytestmark = pytest.mark.slow
TOPIC_RESOURCE, SET = 2, 0


def test_a_query_about_names_needs_a_shards_token_although_reads_are_open(new_shards):
    cluster = new_shards(1, 1)[0]
    node, query = cluster.nodes[0], "/shard/names?shard=1&ticket=1&names=a"
    shard, reader = (
        holdfast(cluster, "token", *scope, "--key-file", key_file(cluster)).strip()
        for scope in (("--scope", "shard"), ("--read-only",))
    )
    codes = [node.get(query, Authorization=value)[0] for value in ("", f"Bearer {reader}", f"Bearer {shard}")]
    assert codes == [401, 401, 200]
    assert node.get("/shard/names?shard=1&ticket=-1", Authorization=f"Bearer {shard}")[0] == 400


@pytest.mark.long
def test_thousands_of_waiting_changes_do_not_depose_the_leader(new_shards):
    """Each request sets a deduplication window, so it waits for the other shard."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(most, 1 << 20), most))
    shards = new_shards(3, 1)
    spread_topic(shards, "other", 1)
    with neighbour(shards[0], "other") as port, ExitStack() as stack:
        links = []
        for _ in range(3000):
            links.append(stack.enter_context(Connection(port, seconds=60)))
            # The node closes a connection that has no request in its first 10 s.
            links[-1].api_versions()
        links[-1].create_topic("orders", 1)
        for number, link in enumerate(links):
            change = ("holdfast.dedup.window.ms", SET, str(60000 + number))
            request = IncrementalAlterConfigsRequest(version=0, resources=[(TOPIC_RESOURCE, "orders", [change])])
            send(link, request)
        assert {receive(link, request).responses[0].error_code for link in links} == {NO_ERROR}
