"""Commands and uploads while the bucket of tiered storage hangs, or is no longer set."""

import socket
import threading
from pathlib import Path

import pytest

from holdfast_cluster.testing.commands import command
from holdfast_cluster.testing.tiering import QUICK, SECONDS, Writer, await_local_start, create, restart_leader
from holdfast_cluster.waiting import wait_until

pytestmark = pytest.mark.slow


def test_consume_keeps_its_timeout_while_the_bucket_hangs(tiered, bucket):
    cluster = tiered()
    bucket.proxy.slow(SECONDS)
    restart_leader(cluster)
    assert "is not sending them" in command(cluster, "consume", "old", "--timeout=6", code=1)


def test_a_cluster_that_has_lost_its_bucket_refuses_the_setting(bucket, new_cluster):
    cluster = new_cluster(nodes=1, serve_options=bucket.serve_options)
    create(cluster)
    command(cluster, "topic", "create", "plain")
    cluster.serve_options = [option for option in cluster.serve_options if option not in bucket.serve_options]
    restart_leader(cluster)
    on = "remote.storage.enable=true"
    assert "has no bucket" in command(cluster, "topic", "create", "new", "--config", on, code=1)
    assert "has no bucket" in command(cluster, "topic", "configure", "plain", on, code=1)
    command(cluster, "topic", "configure", "old", on, "retention.ms=-1")


def unsent_bytes(port):
    """Size of the longest send queue among the connections to `port` (tx_queue in proc(5))."""
    rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:]]
    return max((int(row[4].split(":")[0], 16) for row in rows if row[2].endswith(f":{port:04X}")), default=0)


def test_little_of_an_upload_waits_in_the_kernel(bucket, new_cluster, monkeypatch):
    """The node sees no progress while the kernel sends. On a slow link, 4 MiB take longer than a request may stall."""

    def put(handler):
        if "/packs/" in handler.path:
            held.set()
            released.wait(SECONDS)
        handler.serve()

    def has_settled():
        sizes.append(unsent_bytes(bucket.proxy.server_port))
        return sizes[-1] > 0 and sizes[-20:] == sizes[-1:] * 20

    held, released, sizes = threading.Event(), threading.Event(), []
    monkeypatch.setattr(bucket.proxy.RequestHandlerClass, "do_PUT", put)
    bucket.proxy.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 << 10)
    cluster = new_cluster(nodes=1, serve_options=(*bucket.serve_options, *QUICK, "--remote-segment-bytes=3MiB"))
    create(cluster, "local.retention.ms=0")
    Writer(cluster).write(400)
    assert held.wait(SECONDS)
    wait_until(has_settled, SECONDS, "the upload to fill its socket")
    released.set()
    assert sizes[-1] < 1 << 20
    await_local_start(cluster, 200)
