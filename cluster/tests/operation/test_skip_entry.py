"""The handbook's steps for a log entry at which all nodes crash, with a program that has a planted trap."""

import re

import pytest

from holdfast_cluster.testing.amqp_client import Client
from holdfast_cluster.testing.backups import SEGMENTS, SMALL, cluster_id
from holdfast_cluster.testing.clients import Kcat
from holdfast_cluster.testing.clusters import kafka_ports
from holdfast_cluster.testing.commands import holdfast
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import PRODUCE, Connection, batch, create_topic, produce_body, produce_to_leader

CRASH = re.compile(
    r"crashed while applying log entry (\d+) \(term (\d+), kind records\.produce\)"
    r".*'holdfast help skip-entry', and use --entry \1:\2\n"
)


def write(cluster, *values):
    """Returns the offset of the first value."""
    error, offset = produce_to_leader(kafka_ports(cluster), "t", 0, batch(values))
    assert error == 0
    return offset


def wait_for_crashes(cluster):
    """Waits until a majority has crashed. The last node may never learn that the entry is committed."""
    wait_until(lambda: len(cluster.running()) <= 1, 60, "two crashes")
    cluster.kill_all()


@pytest.mark.long
@pytest.mark.slow(seconds=150)
@pytest.mark.xdist_group("planted")
@pytest.mark.timeout(3600)
def test_skip_entry_brings_back_a_cluster_that_crashes_at_every_start(plant, new_cluster):
    plant("traps-at-13-records")
    cluster = new_cluster(**SMALL)
    create_topic(kafka_ports(cluster), "t", 1)
    with Client(cluster.leader().amqp_port) as client:
        queue = client.queue()
        client.publish(queue, b"first job", b"second job")
    values = [b"record %d" % number for number in range(20)]
    for value in values:
        write(cluster, value)
    with Connection(cluster.leader().kafka_port) as connection:
        connection.send(connection.frame(PRODUCE, 7, produce_body("t", 0, batch([b"poison"] * 13))))
        wait_for_crashes(cluster)
    cluster.format_and_start()
    wait_for_crashes(cluster)
    crashes = [found for node in cluster.nodes for found in CRASH.findall(node.log.read_text(errors="replace"))]
    assert len(crashes) >= 4 and len(set(crashes)) == 1, crashes
    entry = ":".join(crashes[0])

    def skip(node, *flags, code=1):
        return holdfast(cluster, "skip-entry", "--data", node.data, "--entry", entry, *SEGMENTS, *flags, code=code)

    reports = {node: skip(node) for node in cluster.nodes}
    ends = {node: re.search(r"--other-logs: (\d+=(\d+):(\d+))\n", report) for node, report in reports.items()}
    best, *others = sorted(cluster.nodes, key=lambda node: (int(ends[node][3]), int(ends[node][2])), reverse=True)
    assert "lost: offsets 20 to 32 of topic t, partition 0\n" in reports[best]
    assert "--other-logs is missing" in skip(best, "--accept-loss", code=2)
    assert "has a newer log" in skip(best, "--accept-loss", "--other-logs", f"{others[0].number}=1:1000000")
    done = skip(best, "--accept-loss", "--other-logs", ",".join(ends[node][1] for node in others), code=0)
    cluster.shape.cluster_id = cluster_id(done)
    best.start()
    cluster.wait_ready(60, [best])

    # The operator has forgotten to empty one node.
    forgotten = others[0]
    forgotten.start()
    cluster.change(
        "add", "--learner", "--node", forgotten.number, "--peer", f"{forgotten.host}:{forgotten.peer_port}", via=[best]
    )
    wait_until(
        lambda: any("different cluster ids" in node.log_tail(100) for node in (best, forgotten)), 30, "the refusal"
    )
    assert [(other["connected"], other["matched"]) for other in best.status()["followers"]] == [(False, 0)]

    for node in others:
        cluster.reseed(node)
    assert write(cluster, b"after") == 33
    wait_until(lambda: all(node.digest() == best.digest() for node in others), 30, "equal states")
    best.kill()
    leader = cluster.wait_ready(60, others)
    assert [value for _, _, _, value in Kcat().read(leader.bootstrap, "t", 1, None)] == [*values, b"after"]
    with Client(leader.amqp_port) as client:
        assert [client.take(queue).body for _ in range(2)] == [b"first job", b"second job"]
