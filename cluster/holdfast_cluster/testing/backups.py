"""Writes the records of backup tests, restores backups into new clusters, and damages logs."""

import re
import uuid

import confluent_kafka

from holdfast_cluster.testing.clients import Kcat
from holdfast_cluster.testing.clusters import kafka_ports
from holdfast_cluster.testing.commands import holdfast
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import batch, create_topic, produce_to_leader

SEGMENTS = ("--segment-bytes", str(1 << 20))
SMALL = {
    "format_options": SEGMENTS,
    "serve_options": (*SEGMENTS, "--max-request-bytes", str(1 << 20), "--cache-bytes", str(1 << 20)),
}


def damage(data, text):
    """Changes one byte of `text` in the log of a data directory. A record that the node has moved occurs twice."""
    places = [
        (path, found.start())
        for path in data.rglob("*.log")
        for found in re.finditer(re.escape(text), path.read_bytes())
    ]
    assert places, text
    for path, position in places:
        with open(path, "r+b") as file:
            file.seek(position)
            file.write(b"#")


def restore(cluster, backup, data, *flags, node=1, code=0):
    return holdfast(
        cluster,
        "restore",
        "--from",
        backup,
        "--data",
        data,
        "--node-id",
        node,
        "--peers",
        cluster.shape.address_list("peer"),
        *SEGMENTS,
        *flags,
        code=code,
    )


def cluster_id(output):
    return re.search(r"for node \d+ of cluster (\S+)", output)[1]


def restored(new_cluster, backup, nodes, *flags, serve_options=()):
    """Later nodes get the last entry of the first one, because the backup may grow meanwhile."""

    def prepare(cluster):
        point = ()
        for node in cluster.nodes:
            node.directory.mkdir()
            output = restore(cluster, backup, node.data, *flags, *point, node=node.number)
            point = re.search(r"(--until-entry) (\d+)", output).groups()
            cluster.shape.cluster_id = cluster_id(output)
            cluster.shape.formatted.append(node.number)

    return new_cluster(
        nodes=nodes, prepare=prepare, format_options=SEGMENTS, serve_options=(*SMALL["serve_options"], *serve_options)
    )


def state(cluster):
    return cluster.leader().status()["continuousBackup"]


def await_upload(cluster):
    """Waits until the bucket has all earlier changes. The backup's own entries cause no upload, so it adds a change."""
    index = cluster.leader().status()["applied"]
    create_topic(kafka_ports(cluster), uuid.uuid4().hex, 1)
    wait_until(lambda: (backup := state(cluster))["baseBackups"] and backup["mark"] >= index, 120, "the upload")


def write(cluster, count, size=10):
    """Writes `count` log entries to the topic t, and returns their values."""
    value = b"v" * size
    records = batch([value])
    for _ in range(count):
        assert produce_to_leader(kafka_ports(cluster), "t", 0, records)[0] == 0
    return [value] * count


def read(cluster, topic="t"):
    """Values of all committed records."""
    return [value for _, _, _, value in Kcat().read(cluster.leader().bootstrap, topic, 1, None)]


def transactional(cluster):
    producer = confluent_kafka.Producer(
        {"bootstrap.servers": cluster.bootstrap, "transactional.id": "payer", "transaction.timeout.ms": 900_000}
    )
    producer.list_topics("paid", 30)
    producer.init_transactions(30)
    return producer


def begin(producer, value):
    producer.begin_transaction()
    producer.produce("paid", value)
    assert producer.flush(30) == 0
