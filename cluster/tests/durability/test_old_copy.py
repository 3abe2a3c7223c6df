"""A node whose data is replaced by an older copy must not make the cluster forget acknowledged records."""

import shutil

import pytest

from clients import Confluent, records
from clusters import kafka_ports
from copies import copy_data, restart_and_meet, restore_data
from history import read_all
from nodes import wait_until
from wire import create_topic

SMALL = ("--segment-bytes", str(4 << 20))


def marker(data):
    """Start number in the name of the marker file; 0 if there is none."""
    return max((int(file.stem) for file in data.rglob("*.start")), default=0)


@pytest.mark.slow
@pytest.mark.parametrize("how", ["replaced", "overwritten", "image"])
def test_an_old_copy_waits_for_the_node_with_the_records(new_cluster, how):
    cluster = new_cluster(format_options=SMALL, serve_options=(*SMALL, "--max-request-bytes", str(4 << 20)))
    behind, restored, keeper = cluster.nodes
    create_topic(kafka_ports(cluster), "t", 1)
    copy = copy_data(restored)
    if how == "image":
        restart_and_meet(restored, behind)
    behind.stop()
    Confluent().write(cluster.bootstrap, "t", records(500), idempotent=True)
    wait_until(lambda: marker(restored.data) > max(marker(copy), 1), 30, "a new start number")
    cluster.kill_all()
    if how == "overwritten":
        shutil.copytree(copy, restored.data, dirs_exist_ok=True)
    else:
        restore_data(restored, copy, as_image=how == "image")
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
