"""Files of the log on a real disk: files that are gone, and the log that `holdfast-devtools fill` writes."""

import subprocess

import pytest
from confluent_kafka.admin import AdminClient, NewTopic

from holdfast_cluster.paths import require_binary
from holdfast_cluster.testing.clusters import kafka_ports
from holdfast_cluster.testing.commands import holdfast
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import NO_ERROR, batch, produce_to_leader


@pytest.mark.slow
def test_a_segment_is_deleted_although_its_index_file_is_gone(new_cluster):
    size = ["--segment-bytes", str(1 << 20)]
    cluster = new_cluster(
        nodes=1,
        format_options=size,
        serve_options=[*size, "--max-request-bytes", "500000", "--rewrite-check-ms", "200"],
    )
    [node], records = cluster.nodes, batch([b"x" * 100_000])
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    for created in admin.create_topics([NewTopic(name, 1) for name in ("old", "new")]).values():
        created.result(30)

    def write(topic):
        assert produce_to_leader(kafka_ports(cluster), topic, 0, records)[0] == NO_ERROR

    index = wait_until(lambda: write("old") or min(node.data.glob("group-0/*.idx"), default=None), 60, "an index file")
    index.unlink()
    admin.delete_topics(["old"])["old"].result(30)
    # The marker of the first start has the same number as the first segment.
    wait_until(
        lambda: set(index.parent.glob(index.stem + ".*")) <= {index.with_suffix(".start")},
        30,
        "all files of the segment to be deleted",
    )
    write("new")


@pytest.mark.slow
def test_a_node_serves_a_filled_log(new_cluster):
    def fill(cluster):
        cluster.nodes[0].format()
        subprocess.run(
            [require_binary("CLUSTER_DEVTOOLS"), "fill", "--data", cluster.nodes[0].data, "--entries", "1000"],
            check=True,
        )

    cluster = new_cluster(nodes=1, prepare=fill)
    holdfast(
        cluster, "bench", "--bootstrap", cluster.bootstrap, "--mode", "consume", "--topic", "filled", "--records", 999
    )
    assert produce_to_leader(kafka_ports(cluster), "filled", 0, batch([b"next"])) == (NO_ERROR, 999)
