"""cluster/transfer --measure: how long an ordinary producer waits while leadership is handed over.

Needs confluent-kafka, so it runs in the virtual environment.
"""

from __future__ import annotations

import argparse
import os
import statistics
import sys
import threading
import time
from collections.abc import Callable

from holdfast_cluster.arguments import positive, whole
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.nodes import ephemeral_cluster
from holdfast_cluster.paths import default_root, require_binary
from holdfast_cluster.processes import lock, running_as
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import create_topic

TOPIC = "transfers"


class Ticker(threading.Thread):
    """Producer that sends a record every 2 ms with acks=all, without waiting for a batch to fill."""

    def __init__(self, bootstrap: str) -> None:
        # Imported here, because it may not be installed yet when only the arguments are checked.
        from confluent_kafka import Producer

        super().__init__(daemon=True)
        self.producer = Producer(
            {"bootstrap.servers": bootstrap, "acks": "all", "enable.idempotence": True, "linger.ms": 0, "log_level": 3}
        )
        # Time of sending and seconds until the acknowledgement, for each record.
        self.waits = []
        self.failures = []
        self.done = threading.Event()

    def run(self) -> None:
        while not self.done.is_set():
            sent = time.monotonic()
            self.producer.produce(TOPIC, b"tick" * 25, partition=0, on_delivery=self.callback(sent))
            while time.monotonic() < sent + 0.002:
                self.producer.poll(0.001)

    def callback(self, sent: float) -> Callable[[object, object], None]:
        def acknowledged(error: object, _: object) -> None:
            if error is not None:
                self.failures.append(str(error))
            self.waits.append((sent, time.monotonic() - sent))

        return acknowledged

    def longest(self, since: float) -> float:
        """Longest wait for an acknowledgement, in seconds, of records sent later than 0.5 s before `since`."""
        now = time.monotonic()
        wait_until(lambda: self.waits[-1][0] > now, 60, "records to be acknowledged again")
        return max(wait for sent, wait in list(self.waits) if sent >= since - 0.5)

    def finish(self) -> None:
        self.done.set()
        self.join()
        left = self.producer.flush(30)
        if left or self.failures:
            raise ClusterError(f"{left} records were not acknowledged; failures: {self.failures[:3]}")


def measure(rounds: int, offset: int) -> None:
    cluster = ephemeral_cluster("transfers", offset, require_binary())
    try:
        create_topic([node.kafka_port for node in cluster.nodes], TOPIC, 1)
        ticker = Ticker(cluster.bootstrap)
        ticker.start()
        wait_until(lambda: len(ticker.waits) > 500, 30, "the producer to be at work")
        longest = []
        for number in range(rounds):
            leader = wait_until(cluster.leader, 10, "a leader")
            others = [node for node in cluster.nodes if node is not leader]
            began = time.monotonic()
            cluster.change("transfer", "--to", others[number % 2].number)
            time.sleep(1)
            longest.append(ticker.longest(began) * 1000)
            print(
                f"round {number + 1}: node {leader.number} to node {others[number % 2].number}, "
                f"longest wait for an acknowledgement {longest[-1]:.0f} ms",
                flush=True,
            )
        ticker.finish()
    finally:
        cluster.delete()
    ordinary = statistics.median(wait for _, wait in ticker.waits) * 1000
    print(
        f"\n{rounds} transfers, {len(ticker.waits):,} records acknowledged, none failed; longest wait per transfer: "
        f"median {statistics.median(longest):.0f} ms, highest {max(longest):.0f} ms; an ordinary record waits "
        f"{ordinary:.1f} ms"
    )


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="cluster/transfer --measure",
        allow_abbrev=False,
        description="Hands over leadership in a temporary cluster while a producer writes. Prints how long it waits.",
    )
    parser.add_argument("rounds", type=positive, metavar="ROUNDS", help="how many transfers")
    parser.add_argument("--port-offset", type=whole, default=500, help="first port offset to try (default 500)")
    arguments = parser.parse_args()
    if os.environ.get("CLUSTER_ONLY_CHECK"):
        return 0
    with lock(default_root() / "transfers"):
        measure(arguments.rounds, arguments.port_offset)
    return 0


if __name__ == "__main__":
    with running_as("cluster/transfer"):
        sys.exit(main())
