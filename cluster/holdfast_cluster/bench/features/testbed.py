"""The resources of a scenario: a cluster, clients of its leader, and new names."""

from __future__ import annotations

import itertools
import json
import subprocess
import tempfile
from collections.abc import Iterable
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from typing import Any

from pamqp.commands import Queue

from holdfast_cluster import remoting, wire
from holdfast_cluster.bench.features import amqp_link, kafka_link
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.keys import admin_token, keyed_environment
from holdfast_cluster.management import Management
from holdfast_cluster.nodes import Cluster

SECONDS = 120


class Testbed:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.leader = cluster, cluster.wait_ready()
        # Ends the clients of the current scenario.
        self.stack = ExitStack()
        # Process ids of the programs that `run` is waiting for
        self.programs: list[int] = []
        self._numbers, self._queues, self._token = itertools.count(), 0, admin_token(cluster)

    def name(self) -> str:
        return f"bench-{next(self._numbers)}"

    def kafka(self) -> kafka_link.Link:
        return self.stack.enter_context(kafka_link.Link(self.leader.kafka_port, seconds=SECONDS))

    def amqp(self) -> amqp_link.Link:
        return self.stack.enter_context(amqp_link.Link(self.leader.amqp_port)).open()

    def rocketmq(self) -> remoting.Connection:
        return self.stack.enter_context(remoting.Connection(self.leader.rocketmq_port, seconds=SECONDS))

    def topic(self, partitions: int = 1, settings: dict[str, str] | None = None) -> str:
        name = self.name()
        self.admin("/api/v1/topic/create", {"name": name, "partitions": partitions, "settings": settings or {}})
        return name

    def topics(self, count: int) -> None:
        """Creates topics until the cluster has `count`."""
        missing = count - len(self.kafka().metadata()["topics"])
        if missing > 0:
            wire.create_topics([self.leader.kafka_port], [self.name() for _ in range(missing)], 1)

    def queues(self, count: int) -> list[str]:
        """Names of `count` queues. A later call reuses them. Several connections declare them, to share commits."""
        names = [f"queue-{number}" for number in range(count)]
        self.in_parallel(Queue.Declare(queue=name, durable=True, nowait=True) for name in names[self._queues :])
        self._queues = max(self._queues, count)
        return names

    def in_parallel(self, requests: Iterable[Any]) -> None:
        """Sends AMQP methods that have `nowait` on 50 connections, and returns when all have taken effect."""
        frames = list(map(amqp_link.method, requests))
        with ExitStack() as stack:
            count = min(50, len(frames) // 20 + 1)
            links = [stack.enter_context(amqp_link.Link(self.leader.amqp_port)).open() for _ in range(count)]
            for number, link in enumerate(links):
                link.send(*frames[number::count])
            for link in links:
                link.send_without_waits([])
                link.say_goodbye()

    def admin(self, path: str, body: Any = None) -> bytes:
        """Sends a GET to the admin port, or with a `body` a POST."""
        headers = {"Authorization": f"Bearer {self._token}"}
        return self._http(self.leader.admin_port, "GET" if body is None else "POST", path, body, headers)

    def management(self, line: str, body: Any = None) -> bytes:
        """Sends "METHOD path" to the management API. Unlike `Management`, it spends no time on the response."""
        method, path = line.split()
        headers = {"Authorization": Management(self.leader.management_port).authorization}
        return self._http(self.leader.management_port, method, f"/api/{path}", body, headers)

    def _http(self, port: int, method: str, path: str, body: Any, headers: dict[str, str]) -> bytes:
        with closing(HTTPConnection(self.leader.host, port, timeout=SECONDS)) as connection:
            content = None if body is None else json.dumps(body).encode()
            connection.request(method, path, content, {"Content-Type": "application/json", **headers})
            response = connection.getresponse()
            answer = response.read()
        if response.status >= 300:
            raise ClusterError(f"{method} {path} was answered with {response.status}: {answer[:300]!r}")
        return answer

    def command(self, *words: object, given: bytes = b"", codes: tuple[int, ...] = (0,)) -> bytes:
        """Runs a command of `holdfast` against the leader."""
        addresses = ("--bootstrap", self.leader.bootstrap, "--admin", self.leader.admin)
        return self.run(self.cluster.binary, *words, *addresses, given=given, codes=codes)

    def run(self, *words: object, given: bytes = b"", codes: tuple[int, ...] = (0,)) -> bytes:
        """Returns the output of a program. It goes to a file, because commands poll a pipe until it is read."""
        command, environment = list(map(str, words)), keyed_environment(self.cluster)
        with tempfile.TemporaryFile() as source, tempfile.TemporaryFile() as output:
            source.write(given)
            source.seek(0)
            with subprocess.Popen(
                command, stdin=source, stdout=output, stderr=subprocess.PIPE, env=environment
            ) as process:
                self.programs.append(process.pid)
                try:
                    errors = process.communicate()[1]
                finally:
                    self.programs.remove(process.pid)
            if process.returncode not in codes:
                raise ClusterError(f"{' '.join(command)} failed (exit {process.returncode}): {errors.decode()}")
            output.seek(0)
            return output.read()
