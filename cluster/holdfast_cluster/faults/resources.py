"""Checks that no node holds too many descriptors or too much memory when a round is over."""

from collections.abc import Iterator
from typing import cast

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults.placed import PlacedNode
from holdfast_cluster.nodes import Cluster, Node
from holdfast_cluster.waiting import wait_until

# Allowance for open connections to one node: 23 Kafka clients may have one for records and one for their coordinator.
# The other clients and the suite's own readers need up to 24.
CONNECTIONS = 70
# Nodes of a stage normally use 20 to 70 MiB, because their caches, segments and snapshots are small.
RESIDENT_BYTES = 256 << 20


class Resources:
    """Compares the running nodes of a cluster with the descriptors that they had at the start of the stage."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.descriptors = max(cast(PlacedNode, node).metric("holdfast_open_descriptors") for node in cluster.running())

    def leaks(self, seconds: float) -> list[str]:
        """Describes each limit that a node still exceeds after `seconds`. Broken connections may take long to close."""
        try:
            wait_until(lambda: not self._excesses(), seconds, "descriptors and memory to be given back")
            return []
        except ClusterError:
            return self._excesses()

    def _excesses(self) -> list[str]:
        return [words for node in self.cluster.running() for words in self._excesses_of(node)]

    def _excesses_of(self, node: Node) -> Iterator[str]:
        # Every segment of the log is kept open.
        allowed = self.descriptors + CONNECTIONS + sum(1 for _ in node.data.rglob("*.log"))
        for name, most in (("holdfast_open_descriptors", allowed), ("holdfast_resident_bytes", RESIDENT_BYTES)):
            value = cast(PlacedNode, node).metric(name)
            if value > most:
                yield f"node {node.number}: {name} is {value:,}, at most {most:,} are allowed"
