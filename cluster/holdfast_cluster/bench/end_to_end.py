"""Section end-to-end of cluster/bench: the time from a producer to a consumer, at fixed rates."""

import itertools
import statistics
from contextlib import contextmanager

from holdfast_cluster.bench.peers.brokers import PROTOCOLS
from holdfast_cluster.bench.sections import PLACES, RATES
from holdfast_cluster.nodes import Node
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import create_topic

# Only a run without --quick has this rate, too.
HIGH_RATE = 30_000
NUMBERS = itertools.count()


class RackedNode(Node):
    """A node in a rack of its own. A follower serves only the Kafka consumers of its rack."""

    @property
    def rack(self):
        return f"rack-{self.number}"

    def serve_command(self):
        return [*super().serve_command(), f"--rack={self.rack}"]


class EndToEnd:
    """Part of `Bench`."""

    @contextmanager
    def racked_cluster(self):
        self.cluster = self.own_cluster(node_type=RackedNode)
        try:
            yield
        finally:
            self.discard(self.cluster)

    def end_to_end(self, protocol, place, rate, milliseconds):
        """Sends to a new topic or queue at the leader, and consumes at `place`. Returns the result of the load."""
        name, leader = f"path-{next(NUMBERS)}", self.cluster.wait_ready()
        node = leader if place == "leader" else self.followers()[0]
        if protocol != "amqp":
            create_topic(self.ports, name, 1)
        target, applied = self.target(protocol, leader, name), leader.status()["applied"]
        wait_until(lambda: node.status()["applied"] >= applied, 30, f"{node} to know {name}")
        return self.run(
            f"{protocol}-load",
            *target,
            1024,
            f"rate={rate}",
            f"ms={milliseconds}",
            "window=1000",
            f"consumer={getattr(node, f'{protocol}_port')}",
            variables={"BENCH_RACK": node.rack},
        )

    @property
    def paths(self):
        """Rate, place of the consumer, and protocol of each measurement."""
        return itertools.product(self.scaled((*RATES, HIGH_RATE), RATES), PLACES, PROTOCOLS)

    def section_end_to_end(self):
        for _ in range(self.arguments.runs):
            with self.racked_cluster():
                for rate, place, protocol in self.paths:
                    self.keep(
                        f"end-to-end-{protocol}-{place}-{rate}",
                        self.end_to_end(protocol, place, rate, self.scaled(3000, 500)),
                    )

    def row_end_to_end(self):
        def medians(protocol, place, rate, key="median_us"):
            return [result[key] for result in self.raw[f"end-to-end-{protocol}-{place}-{rate}"]]

        for rate, place, protocol in self.paths:
            ours, kafka = medians(protocol, place, rate), medians("kafka", "leader", rate)
            ratio = statistics.median(one / other for one, other in zip(ours, kafka))
            p99 = statistics.median(medians(protocol, place, rate, "p99_us"))
            self.row(
                f"{rate:,}/s, {PROTOCOLS[protocol]}, consumer at the {place}: median; 99th percentile",
                f"{statistics.median(ours):,.0f} µs; {p99:,.0f} µs",
                "≤ 2 × Kafka at the leader",
                ratio <= 2,
                f"{statistics.median(kafka):,.0f} µs",
                ratio,
            )
