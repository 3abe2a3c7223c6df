"""The part of a stage that its workloads use."""

from dataclasses import dataclass
from pathlib import Path

from holdfast_cluster.faults.placed import Network
from holdfast_cluster.nodes import Cluster, Node
from holdfast_cluster.waiting import wait_until

# Time within which the cluster must serve its clients again
LIVENESS_SECONDS = 30


@dataclass(frozen=True)
class Testbed:
    cluster: Cluster
    network: Network
    # Folder for the clients' logs
    directory: Path
    # Messages per second of a producer at full rate
    rate: int

    def leader(self) -> Node:
        return wait_until(self.cluster.leader, 30, "a leader")
