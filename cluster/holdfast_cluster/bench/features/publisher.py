"""The publisher beside which the features run. It has one AMQP message in flight."""

from __future__ import annotations

import multiprocessing
import time

from holdfast_cluster.bench.features.amqp_link import Link, message
from holdfast_cluster.errors import ClusterError

QUEUE = "neighbour"
PATIENCE_SECONDS = 60


class Publisher:
    """The publisher is a process of its own, so that it never waits for the measured client's interpreter."""

    def __init__(self, port: int) -> None:
        context = multiprocessing.get_context("fork")
        self.orders, self._theirs = context.Pipe()
        self.process = context.Process(target=self._serve, args=(port,), daemon=True)
        self.process.start()
        self._theirs.close()
        self._answer()

    def discard(self) -> None:
        self.process.kill()
        self.process.join()
        self.orders.close()

    def start(self, pause_seconds: float) -> None:
        """Returns when the first message is sent. The publisher pauses after each confirm."""
        self.orders.send(pause_seconds)
        self._answer()

    def stop(self) -> tuple[int, float]:
        """Returns the number of messages since `start`, and the longest wait for a confirm in seconds."""
        self.orders.send(None)
        return self._answer()

    def _answer(self) -> tuple[int, float]:
        try:
            if self.orders.poll(PATIENCE_SECONDS):
                return self.orders.recv()
        except EOFError:
            raise ClusterError("the publisher has failed") from None
        raise ClusterError(f"the publisher got no confirm within {PATIENCE_SECONDS} s")

    def _serve(self, port: int) -> None:
        self.orders.close()
        link, orders = Link(port).open().with_confirms(), self._theirs
        link.declare(QUEUE)
        frames = message(QUEUE, b"x" * 200)
        orders.send((0, 0))
        while True:
            pause_seconds, waits = orders.recv(), []
            while not waits or not orders.poll(0):
                began = time.monotonic()
                link.send(frames)
                if not waits:
                    orders.send((0, 0))
                link.await_confirms(1)
                waits.append(time.monotonic() - began)
                orders.poll(pause_seconds)
            orders.recv()
            orders.send((len(waits), max(waits)))
