"""Section end-to-end of cluster/bench: the time from a producer to a consumer, at fixed rates."""

import itertools
import statistics
from typing import Any

from holdfast_cluster.bench.context import Bench
from holdfast_cluster.bench.leader_cost import load_target
from holdfast_cluster.bench.peers.brokers import PROTOCOLS
from holdfast_cluster.nodes import Node
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import create_topic

# Messages per second in the section end-to-end, and the places of its consumer
RATES, PLACES = (1000, 10_000), ("leader", "follower")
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


def end_to_end(bench: Bench, protocol: str, place: str, rate: int, milliseconds: int) -> dict[str, Any]:
    """Sends to a new topic or queue at the leader, and consumes at `place`. Returns the result of the load."""
    name, leader = f"path-{next(NUMBERS)}", bench.cluster.wait_ready()
    node = leader if place == "leader" else bench.followers()[0]
    assert isinstance(node, RackedNode)
    if protocol != "amqp":
        create_topic(bench.ports, name, 1)
    target, applied = load_target(bench, protocol, leader, name), leader.status()["applied"]
    wait_until(lambda: node.status()["applied"] >= applied, 30, f"{node} to know {name}")
    return bench.run(
        f"{protocol}-load",
        *target,
        1024,
        f"rate={rate}",
        f"ms={milliseconds}",
        "window=1000",
        f"consumer={getattr(node, f'{protocol}_port')}",
        variables={"BENCH_RACK": node.rack},
    )


def paths(bench: Bench):
    """Rate, place of the consumer, and protocol of each measurement."""
    return itertools.product(bench.scaled((*RATES, HIGH_RATE), RATES), PLACES, PROTOCOLS)


def measure_end_to_end(bench: Bench) -> None:
    for _ in range(bench.arguments.runs):
        with bench.new_cluster(node_type=RackedNode):
            for rate, place, protocol in paths(bench):
                bench.keep(
                    f"end-to-end-{protocol}-{place}-{rate}",
                    end_to_end(bench, protocol, place, rate, bench.scaled(3000, 500)),
                )


def report_end_to_end(bench: Bench) -> None:
    def medians(protocol, place, rate, key="median_us"):
        return [result[key] for result in bench.raw[f"end-to-end-{protocol}-{place}-{rate}"]]

    for rate, place, protocol in paths(bench):
        ours, kafka = medians(protocol, place, rate), medians("kafka", "leader", rate)
        ratio = statistics.median(one / other for one, other in zip(ours, kafka))
        p99 = statistics.median(medians(protocol, place, rate, "p99_us"))
        bench.row(
            f"{rate:,}/s, {PROTOCOLS[protocol]}, consumer at the {place}: median; 99th percentile",
            f"{statistics.median(ours):,.0f} µs; {p99:,.0f} µs",
            "≤ 2 × Kafka at the leader",
            ratio <= 2,
            f"{statistics.median(kafka):,.0f} µs",
            ratio,
        )
