"""One stranger cannot use up the admin port or the log, and large lists come in pages."""

import json
import re
import signal
import socket
from contextlib import ExitStack

import pytest

from holdfast_cluster.testing.amqp_client import Client
from holdfast_cluster.testing.commands import holdfast
from holdfast_cluster.waiting import wait_until

STRANGER = "127.0.0.9"


def call(stack, node, port, request, source=STRANGER):
    link = stack.enter_context(socket.create_connection((node.host, port), 60, (source, 0)))
    link.sendall(request)
    return link


def metric(node, name):
    return int(re.search(rf"\n{re.escape(name)} (\d+)", node.get("/metrics")[1].decode())[1])


@pytest.mark.slow
def test_a_stranger_takes_neither_all_sockets_nor_all_requests_nor_the_log(new_cluster):
    cluster = new_cluster()
    node, *others = cluster.nodes
    with ExitStack() as stack:
        for _ in range(600):
            call(stack, node, node.admin_port, b"GET /health/live HTTP/1.1\r\n\r\n")
        assert node.get("/health/live") == (200, b"alive\n")
        assert metric(node, 'holdfast_dropped_connections_total{reason="admin"}') >= 88
    with ExitStack() as stack:
        for _ in range(300):
            call(stack, node, node.kafka_port, b"GET / HTTP/1.1\r\n\r\n")
        wait_until(lambda: metric(node, "holdfast_left_out_log_lines_total") >= 200, 60, "lines to be left out")
    assert 0 < node.log.read_text().count(STRANGER) <= 100
    with ExitStack() as stack:
        # The overview waits a second for a node that hangs. The paused node finds all requests at once.
        node.signal(signal.SIGSTOP)
        request = b"GET /api/v1/overview HTTP/1.1\r\n\r\n"
        links = [call(stack, node, node.admin_port, request) for _ in range(100)]
        other_host = call(stack, node, node.admin_port, request, node.host)
        others[0].signal(signal.SIGSTOP)
        node.signal(signal.SIGCONT)
        assert other_host.recv(12) == b"HTTP/1.1 200"
        assert {link.recv(12) for link in links} == {b"HTTP/1.1 200", b"HTTP/1.1 503"}


@pytest.mark.slow
def test_large_lists_come_in_pages_and_exclusive_queues_hide_no_metrics(new_cluster):
    cluster = new_cluster(nodes=1, serve_options=("--metrics-max-queues", "2"))
    node, large = cluster.nodes[0], {"note": "\x01" * 4000}

    def both(path, *words):
        """The first page of the admin port, and what the command makes of all pages."""
        page = json.loads(node.get("/api/v1" + path, 30)[1])
        return page, json.loads(holdfast(cluster, *words, "--json", "--admin", node.admin))

    with Client(node.amqp_port) as amqp:
        amqp.channel.queue_declare("z", durable=True)
        names = [f"n{number:02}" for number in range(60)]
        for name in reversed(names):
            amqp.channel.queue_declare(name, exclusive=True, arguments=large)
            amqp.channel.exchange_declare(name, arguments=large)
            amqp.channel.queue_bind("z", "amq.direct", name, large)
        page, queues = both("/queue/list", "queue", "list")
        assert len(page["queues"]) < 50 and [queue["name"] for queue in queues] == [*names, "z"]
        assert json.loads(node.get("/api/v1/queue/list?limit=3&from=n10")[1])["next"] == "n13"
        page, exchanges = both("/exchanges", "exchange", "list")
        assert len(page["exchanges"]) < 60 and [one["name"] for one in exchanges][-60:] == names
        for kind, name in (("queue", "z"), ("exchange", "amq.direct")):
            page, whole = both(f"/{kind}?name={name}", kind, "describe", name)
            assert len(page["bindings"]) < 50 and sorted(one["key"] for one in whole["bindings"]) == names
        assert metric(node, 'holdfast_queue_ready{vhost="/",queue="z"}') == 0
