"""A node whose data is replaced by an older copy must not make the cluster forget acknowledged records."""

import pytest

from clients import Confluent, records
from conftest import kafka_ports
from copies import copy_data, restart_and_meet, restore_data
from history import read_all
from nodes import wait_until
from wire import create_topic

SMALL = ("--segment-bytes", str(4 << 20))


@pytest.mark.parametrize("as_image", [False, True], ids=["files", "image"])
def test_an_old_copy_waits_for_the_node_with_the_records(new_cluster, as_image):
    cluster = new_cluster(format_options=SMALL, serve_options=(*SMALL, "--max-request-bytes", str(4 << 20)))
    behind, restored, keeper = cluster.nodes
    create_topic(kafka_ports(cluster), "t", 1)
    copy = copy_data(restored)
    if as_image:
        restart_and_meet(restored, behind)
    behind.stop()
    Confluent().write(cluster.bootstrap, "t", records(500), idempotent=True)
    cluster.kill_all()
    restore_data(restored, copy, as_image)
    restored.start()
    behind.start()
    wait_until(lambda: (restored.status() or {}).get("oldCopy"), 20, "the copy to be recognised")
    wait_until(lambda: "neither votes nor acknowledges" in restored.log_tail(30), 20, "the warning")
    keeper.start()
    cluster.wait_ready(60)
    wait_until(lambda: not restored.status()["rejoining"], 30, "the node to rejoin")
    keeper.kill()
    cluster.wait_ready(60, [behind, restored])
    assert len(read_all(restored.bootstrap, "t", 1)[0]) == 500
