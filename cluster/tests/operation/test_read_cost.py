"""Bytes that a node reads or downloads to serve a backlog. The handbook's page on scaling has the printed figures."""

from pathlib import Path

import pytest
from kafka.protocol.producer import ProduceRequest

from holdfast_cluster.testing.clusters import metric
from holdfast_cluster.testing.commands import command
from holdfast_cluster.testing.kafka_requests import ask
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import NO_ERROR, Connection, batch, batches

pytestmark = pytest.mark.slow

SECONDS = 300
BATCHES, PER_REQUEST, VALUE_BYTES = 8000, 50, 16_000
SEGMENTS = ("--segment-bytes", str(16 << 20))
# The backlog is eight times as large as the cache for tiered storage.
OPTIONS = (*SEGMENTS, f"--max-request-bytes={4 << 20}", f"--cache-bytes={1 << 20}", f"--memory-bytes={1 << 30}")


def write_backlog(cluster, partitions, *settings):
    """Writes batches of 16 KB, to up to 50 partitions in each log entry. Returns their total size."""
    command(cluster, "topic", "create", "backlog", f"--partitions={partitions}", *settings)
    records = batch([bytes(VALUE_BYTES)])
    with Connection(cluster.nodes[0].kafka_port, seconds=SECONDS) as link:
        for first in range(0, BATCHES, PER_REQUEST):
            parts = [(number % partitions, records) for number in range(first, first + PER_REQUEST)]
            topic = ProduceRequest.TopicProduceData(name="backlog", partition_data=parts)
            answer = ask(link, ProduceRequest(version=7, acks=-1, timeout_ms=1000 * SECONDS, topic_data=[topic]))
            assert {part.error_code for part in answer.responses[0].partition_responses} == {NO_ERROR}
    return BATCHES * len(records)


def read_backlog(node, partitions):
    """Fetches from one partition after the other, as one consumer for each would. Returns the bytes received."""
    offsets, received = [0] * partitions, 0
    with Connection(node.kafka_port, seconds=SECONDS) as link:
        while behind := [number for number, offset in enumerate(offsets) if offset < BATCHES // partitions]:
            for number in behind:
                error, _, data = link.fetch("backlog", number, offsets[number], max_wait_ms=20_000, max_bytes=256 << 10)
                assert error == NO_ERROR
                offsets[number] += len(batches(data))
                received += len(data)
    return received


def file_reads(node):
    """Bytes that the node has read from files, also by sendfile. The scrubber's grow with time, and do not count."""
    scrubbed = metric(node, "holdfast_scrubbed_entries_total") * PER_REQUEST * VALUE_BYTES
    return int(Path(f"/proc/{node.pid}/io").read_text().split()[1]) - scrubbed


@pytest.mark.parametrize("partitions", [1, 50, 1000])
def test_a_backlog_costs_at_most_three_times_its_size_in_file_reads(new_cluster, partitions):
    cluster = new_cluster(nodes=1, format_options=SEGMENTS, serve_options=OPTIONS)
    node = cluster.wait_ready(SECONDS)
    size = write_backlog(cluster, partitions)
    before = file_reads(node)
    assert read_backlog(node, partitions) == size
    cost = (file_reads(node) - before) / size
    print(f"{partitions} partitions: file reads are {cost:.2f} times the backlog")
    assert cost <= 3 and metric(node, "holdfast_reread_entries_total") == 0


def test_small_records_are_replayed_with_few_writes(new_cluster):
    def write_calls():
        return int(Path(f"/proc/{node.pid}/io").read_text().split()[7])

    cluster = new_cluster(nodes=1, serve_options=("--cache-bytes=65536",))
    node = cluster.wait_ready(SECONDS)
    command(cluster, "topic", "create", "readings", "--partitions=2")
    values = [b"%0200d" % number for number in range(2000)]
    with Connection(node.kafka_port, seconds=SECONDS) as link:
        for number, value in enumerate(values):
            assert link.produce("readings", number % 2, batch([value]))[0] == NO_ERROR
        before = write_calls()
        error, _, data = link.fetch("readings", 0, 0)
    assert error == NO_ERROR and all(value in data for value in values[: 2 * len(batches(data)) : 2])
    assert write_calls() - before < len(batches(data)) / 5


@pytest.mark.parametrize("partitions", [1, *(pytest.param(count, marks=pytest.mark.long) for count in (50, 1000))])
def test_a_backlog_costs_at_most_twice_its_size_in_downloads(new_cluster, bucket, partitions):
    segment_bytes = min(BATCHES // partitions * 12_000, 8 << 20)
    cluster = new_cluster(
        nodes=1,
        format_options=SEGMENTS,
        serve_options=(
            *OPTIONS,
            *bucket.serve_options,
            f"--remote-segment-bytes={segment_bytes}",
            "--backup-upload-interval-ms=100",
        ),
    )
    node = cluster.wait_ready(SECONDS)
    wait_until(lambda: node.status()["continuousBackup"]["timeline"], SECONDS, "the timeline")
    size = write_backlog(cluster, partitions, "--config=remote.storage.enable=true", "--config=local.retention.bytes=1")
    wait_until(lambda: metric(node, "holdfast_remote_segment_bytes") >= 0.7 * size, SECONDS, "the remote segments")
    assert read_backlog(node, partitions) == size
    cost = metric(node, "holdfast_remote_segment_downloaded_bytes_total") / metric(
        node, "holdfast_remote_segment_served_bytes_total"
    )
    print(f"{partitions} partitions: downloads are {cost:.2f} times the bytes served")
    assert cost <= 2
