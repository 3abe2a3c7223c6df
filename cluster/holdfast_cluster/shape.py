"""The file cluster.json of a local cluster."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.paths import name_flag
from holdfast_cluster.ports import Ports


@dataclass
class Shape:
    """Identity, ports and nodes of a cluster, as stored in cluster.json."""

    # Number of initial voters. They are the nodes 1 to `nodes`.
    nodes: int
    cluster_id: str
    ports: Ports
    formatted: list[int] = field(default_factory=list)
    # Nodes that joined the running cluster. An initial voter that was removed and has joined again is among them.
    added: list[int] = field(default_factory=list)
    removed: list[int] = field(default_factory=list)

    def initial_voters(self) -> list[int]:
        return list(range(1, self.nodes + 1))

    def ever(self) -> list[int]:
        return sorted({*self.initial_voters(), *self.added})

    def members(self) -> list[int]:
        return [n for n in self.ever() if n not in self.removed]

    def address_list(self, kind: str, numbers: Sequence[int] | None = None) -> str:
        return ",".join(f"{n}=127.0.0.1:{self.ports.of(kind, n)}" for n in numbers or self.ever())

    @staticmethod
    def read(path: Path) -> Shape | None:
        try:
            raw = json.loads(path.read_text())
            return Shape(
                raw["nodes"],
                raw["cluster_id"],
                Ports(**raw["ports"]),
                raw["formatted"],
                raw.get("added", []),
                raw.get("removed", []),
            )
        except FileNotFoundError:
            return None
        except (ValueError, KeyError, TypeError) as error:
            raise ClusterError(
                f"{path} is damaged ({error}). Start from scratch with: "
                f"cluster/up{name_flag(path.parent)} --fresh (deletes the data of all nodes)"
            ) from error
