"""Files that another program deletes, renames or replaces under running nodes."""

import shutil

import pytest

from holdfast_cluster.copies import paused
from holdfast_cluster.keys import admin_token
from holdfast_cluster.testing.api_client import Api
from holdfast_cluster.testing.clusters import kafka_ports
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import Connection, batch, create_topic, leader_port, produce_to_leader

SEGMENTS = "--segment-bytes=1048576"


def is_indexed(data):
    """Whether all full segments have their index files. Until then, files appear and vanish under `rmtree`."""
    full = sorted(data.rglob("*.log"))[:-1]
    return all(path.with_suffix(".rows").exists() for path in full) and not any(data.rglob("0*.tmp"))


def delete_segments(data):
    for path in list(data.rglob("*.log")):
        path.unlink()


def rename_directory(data):
    data.rename(data.with_name("moved"))


def replace_directory(data):
    rename_directory(data)
    data.with_name("old").rename(data)


@pytest.mark.parametrize(
    "harm",
    [
        pytest.param(shutil.rmtree, marks=pytest.mark.slow),
        *(
            pytest.param(harm, marks=pytest.mark.long)
            for harm in (delete_segments, rename_directory, replace_directory)
        ),
    ],
)
def test_all_nodes_rewrite_their_files_before_they_acknowledge(new_cluster, harm):
    cluster = new_cluster(format_options=[SEGMENTS], serve_options=[SEGMENTS, "--max-request-bytes=1048576"])
    ports, token = kafka_ports(cluster), admin_token(cluster)
    create_topic(ports, "orders", 1)
    for node in cluster.nodes:
        with paused(node):
            shutil.copytree(node.data, node.data.with_name("old"), ignore=shutil.ignore_patterns("*.start"))
    # The log gets more segments than keep a descriptor.
    values = [bytes([number]) * 550_000 for number in range(17)]
    values += [b"%d" % number * 400_000 for number in range(6)] + [b"small", b"after", b"last"]
    for value in values[:-2]:
        produce_to_leader(ports, "orders", 0, batch([value]))
    for node in cluster.nodes:
        wait_until(lambda data=node.data: is_indexed(data), 60, "the index files")
    for node in cluster.nodes:
        # Otherwise the node could rewrite files into a directory that `rmtree` is about to remove.
        with paused(node):
            harm(node.data)
    for value in values[-2:]:
        produce_to_leader(ports, "orders", 0, batch([value]))
    api = Api(cluster.leader(), token)
    wait_until(lambda: [one["code"] for one in api("/overview")["alarms"]].count("files-deleted") == 3, 60, "alarms")
    cluster.kill_all()
    for node in cluster.nodes:
        node.start()
    cluster.wait_ready()
    with Connection(leader_port(ports, "orders")) as connection:
        assert all(value in connection.fetch("orders", 0, offset)[2] for offset, value in enumerate(values))
