"""Section limits of cluster/bench: one node with each limit of the queues at its maximum.

Each load gets a new node. It is the only one, so that it has a processor to itself. The figures are the longest turn of
its event loop, its largest resident memory, and the time from kill -9 until it is ready again.
"""

import json
import re
import socket
import struct
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

from holdfast_cluster.bench.context import Bench, note
from holdfast_cluster.bench.costs import restart_seconds
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.waiting import wait_until

FRAME_BYTES = 128 << 10
LONGEST_TURN_MS = 100


class Refused(Exception):
    """The broker has closed the channel or the connection."""


def short(text):
    return bytes([len(text)]) + text.encode()


def sized(content):
    return struct.pack(">I", len(content)) + content


def table(fields):
    def value(item):
        return (
            b"V"
            if item is None
            else b"l" + struct.pack(">q", item)
            if isinstance(item, int)
            else (b"S" + sized(item.encode()))
        )

    return sized(b"".join(short(name) + value(item) for name, item in fields.items()))


def frame(kind, payload, channel=1):
    return struct.pack(">BH", kind, channel) + sized(payload) + b"\xce"


def method(class_id, method_id, fields=b"", channel=1):
    return frame(1, struct.pack(">HH", class_id, method_id) + fields, channel)


def declare(queue, arguments=None, exclusive=False):
    return method(50, 10, b"\0\0" + short(queue) + bytes([4 if exclusive else 2]) + table(arguments or {}))


def exchange(name, kind):
    return method(40, 10, b"\0\0" + short(name) + short(kind) + b"\2" + table({}))


def bind(queue, source, key="", arguments=None):
    return method(50, 20, b"\0\0" + short(queue) + short(source) + short(key) + b"\0" + (arguments or table({})))


def consume(queue, tag):
    return method(60, 20, b"\0\0" + short(queue) + short(tag) + b"\0" + table({}))


def publish(source, key, body=b"x", headers=None):
    parts = [frame(3, body[start : start + FRAME_BYTES - 8]) for start in range(0, len(body), FRAME_BYTES - 8)]
    properties = b"\x20\0" + headers if headers else b"\0\0"
    return b"".join(
        [
            method(60, 40, b"\0\0" + short(source) + short(key) + b"\0"),
            frame(2, struct.pack(">HHQ", 60, 0, len(body)) + properties),
            *parts,
        ]
    )


class Client:
    """One AMQP connection with one channel."""

    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), 120)
        self.input = self.socket.makefile("rb")
        login = method(10, 11, table({}) + short("PLAIN") + sized(b"\0guest\0guest") + short("en_US"), 0)
        tuning = method(10, 31, struct.pack(">HIH", 1, FRAME_BYTES, 0), 0)
        self.call([b"AMQP\0\0\x09\x01", login, tuning + method(10, 40, short("/") + b"\0\0", 0), method(20, 10, b"\0")])

    def close(self):
        self.input.close()
        self.socket.close()

    def answer(self):
        """Fields of the next method. Content is skipped."""
        while len(head := self.input.read(7)) == 7:
            payload = self.input.read(int.from_bytes(head[3:]) + 1)
            if head[0] == 1 and struct.unpack(">HH", payload[:4]) in ((10, 50), (20, 40)):
                raise Refused(payload[7:-5].decode())
            if head[0] == 1:
                return payload[4:-1]
        raise Refused("the connection was closed")

    def call(self, requests):
        """Sends requests that have one answer each. Returns the last answer."""
        self.socket.sendall(b"".join(requests))
        return [self.answer() for _ in requests][-1]

    def ready(self, queue):
        fields = self.call([method(50, 10, b"\0\0" + short(queue) + b"\1" + table({}))])
        return int.from_bytes(fields[-8:-4])


class Load:
    """Clients of one node, and the loads that they make. A load returns its description."""

    def __init__(self, cluster, stack, most):
        self.cluster, self.stack, self.most = cluster, stack, most
        [self.node] = cluster.nodes
        self.turn_ms = self.memory_mb = self.restart_s = 0

    def client(self):
        client = Client(self.node.amqp_port)
        self.stack.callback(client.close)
        return client

    def metric(self, name):
        page = self.node.get("/metrics", 60)[1].decode()
        # A node has no figures of queues in its first moments.
        return float(found[1]) if (found := re.search(rf"^holdfast_{name} (\S+)", page, re.MULTILINE)) else None

    def observe(self):
        self.turn_ms = max(self.turn_ms, self.metric("loop_longest_turn_microseconds") / 1000)
        self.memory_mb = max(self.memory_mb, self.node.resident_kilobytes("VmHWM") / 1024)

    def restart(self):
        self.observe()
        self.restart_s = restart_seconds(self.cluster)

    def fill(self, request, count=10**7, connections=100):
        """Sends `request(number)` for up to `count` numbers, until the broker refuses. Returns how many it took."""
        count, clients = min(count, self.most), [self.client() for _ in range(connections)]

        def work(place):
            done, numbers = 0, range(place, count, connections)
            with suppress(Refused):
                for start in range(0, len(numbers), 20):
                    clients[place].socket.sendall(b"".join(map(request, numbers[start : start + 20])))
                    for _ in numbers[start : start + 20]:
                        clients[place].answer()
                        done += 1
            return done

        with ThreadPoolExecutor(connections) as pool:
            return sum(pool.map(work, range(connections)))

    def queues(self):
        # A new leader keeps unused queues for a minute. Then all of them are due in the same tick.
        count = self.fill(lambda number: declare(f"q{number}", {"x-expires": 59_000}))
        self.restart()
        if self.most > count:
            wait_until(lambda: time.sleep(1) or self.metric("queues") == 0, 180, "the queues to expire")
        return f"{count:,} queues that expire together"

    def metadata(self):
        count = self.fill(lambda number: declare(f"q{number}"))
        self.restart()
        with socket.create_connection(("127.0.0.1", self.node.kafka_port), 60) as client:
            # Metadata, version 1, without a client id and without a list of topics.
            client.sendall(sized(struct.pack(">hhihi", 3, 1, 0, -1, -1)))
            client.recv(4)
        return f"a Kafka client lists {count:,} queues"

    def bindings(self):
        self.client().call([exchange("e", "topic")] + [declare(f"q{number}") for number in range(100)])
        count = self.fill(lambda number: bind(f"q{number % 100}", "e", f"*.{number}.#"))
        self.restart()
        self.client().call(
            [
                b"".join(publish("e", f"a.{number}.b") for number in range(20_000)) + declare("q0"),
                method(40, 20, b"\0\0" + short("e") + b"\0"),
            ]
        )
        return f"{count:,} bindings; their exchange is deleted"

    def arguments(self):
        conditions = table({"x-match": "any"} | {f"{number:03}": None for number in range(810)})
        expiring = {"x-message-ttl": 1, "x-dead-letter-exchange": "amq.match"}
        self.client().call([declare("q"), declare("source", expiring)])
        count = self.fill(lambda number: bind("q", "amq.match", str(number), conditions))
        self.restart()
        client = self.client()
        client.call([publish("", "source") * 20 + declare("q")])
        wait_until(lambda: self.metric("queues_dead_lettered_total") == 20, 60, "the dead letters")
        return f"{count:,} bindings with 4 KiB of arguments"

    def headers(self):
        client, headers = self.client(), sized(b"\1aV" * 43_000)
        expiring = {"x-message-ttl": 3_000, "x-dead-letter-exchange": "amq.match"}
        client.call([declare("dead"), bind("dead", "amq.match"), declare("q", expiring)])
        count = min(200, self.most // 100)
        client.call([publish("", "q", headers=headers) * count + declare("dead")])
        self.restart()
        client = self.client()
        wait_until(lambda: client.ready("dead") == count, 120, "the dead letters")
        return f"{count} messages with 43,000 headers expire together"

    def consumers(self):
        publisher, client, count = self.client(), self.client(), min(10_000, self.most)
        client.call([declare("q"), method(60, 10, struct.pack(">IHB", 0, 20, 0))])
        for start in range(0, count, 500):
            client.call([consume("q", str(number)) for number in range(start, start + 500)])
        publisher.call([publish("", "q") * (5 * count) + declare("q")])
        for _ in range(5 * count):
            client.answer()
        client.close()
        wait_until(lambda: publisher.ready("q") == 5 * count, 60, "the messages to return")
        self.restart()
        return f"{count:,} consumers of a queue leave with {5 * count:,} messages"

    def copies(self):
        count = self.fill(lambda number: declare(f"q{number}"), 10_000)
        self.fill(lambda number: bind(f"q{number}", "amq.fanout"), count)
        self.restart()
        self.client().call([publish("amq.fanout", "", bytes(3_000)) * 5 + declare("q0")])
        return f"messages for {count:,} queues, 32 MB each"

    def transaction(self):
        count = self.fill(lambda number: declare(f"q{number}"), 5_000)
        messages = b"".join(publish("", f"q{number}", bytes(3_000)) for number in range(count)) * 2
        self.client().call([method(90, 10), messages + method(90, 20)])
        self.restart()
        return f"a transaction of {2 * count:,} messages for {count:,} queues, 32 MB"

    def exclusive(self):
        with ExitStack() as self.stack:
            count = self.fill(lambda number: declare(f"q{number}", exclusive=True), connections=20)
        wait_until(lambda: self.metric("queues") == 0, 60, "the queues to end")
        self.restart()
        return f"{count:,} exclusive queues end together"


LOADS = (
    Load.queues,
    Load.metadata,
    Load.bindings,
    Load.arguments,
    Load.headers,
    Load.consumers,
    Load.copies,
    Load.transaction,
    Load.exclusive,
)


def measure_limits(bench: Bench) -> None:
    for make in LOADS:
        cluster = bench.own_cluster(nodes=1)
        try:
            with ExitStack() as stack:
                load = Load(cluster, stack, most=bench.scaled(10**7, 2_000))
                name = make(load)
                load.observe()
        except Refused as refusal:
            raise ClusterError(f"the load '{make.__name__}' was refused: {refusal}") from None
        finally:
            bench.discard(cluster)
        seen = {"load": name, "turn_ms": load.turn_ms, "memory_mb": load.memory_mb, "restart_s": load.restart_s}
        bench.raw.setdefault("limits", []).append(seen)
        note(f"  {json.dumps(seen)}")


def report_limits(bench: Bench) -> None:
    for seen in bench.raw["limits"]:
        bench.row(
            f"{seen['load']}: longest turn; memory; restart",
            f"{seen['turn_ms']:.0f} ms; {seen['memory_mb']:.0f} MB; {seen['restart_s']:.1f} s",
            f"≤ {LONGEST_TURN_MS} ms",
            seen["turn_ms"] <= LONGEST_TURN_MS,
        )
