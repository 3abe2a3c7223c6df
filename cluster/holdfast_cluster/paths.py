"""Locations of the repository, the clusters and the built programs."""

import os
from pathlib import Path

from holdfast_cluster.errors import ClusterError

REPOSITORY = Path(__file__).resolve().parents[2]


def default_root() -> Path:
    """Folder of all clusters: CLUSTER_ROOT, or .cluster/ in the repository."""
    return Path(os.environ.get("CLUSTER_ROOT") or REPOSITORY / ".cluster")


def name_flag(directory: Path) -> str:
    """The options that select the cluster or shard in `directory` in the commands of cluster/; none for the default."""
    name, _, shard = directory.name.partition(".shard-")
    return ("" if name == "main" else f" --name {name}") + (shard and f" --shard {shard}")


def require_binary(variable: str = "CLUSTER_HOLDFAST") -> Path:
    """Path of the program that cluster/lib/needs.sh exports as `variable`: CLUSTER_HOLDFAST or CLUSTER_DEVTOOLS."""
    binary = os.environ.get(variable)
    if not binary or not os.access(binary, os.X_OK):
        raise ClusterError(f"{variable}={binary!r} is not an executable file; the commands in cluster/ set it")
    return Path(binary)
