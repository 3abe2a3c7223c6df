"""Cuts links between the nodes of a local cluster. Needs no root, and only the standard library.

The cluster's file `cuts` has one line "SENDER RECEIVER" for each direction that is cut. A node that was started with
`allow_cuts` reads it at its start and at SIGHUP, and then drops all frames of those senders.
"""

from __future__ import annotations

import signal
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.nodes import Cluster, Node
from holdfast_cluster.paths import name_flag
from holdfast_cluster.waiting import wait_until

# Directions that are cut, each as (sender, receiver).
Cuts = set[tuple[int, int]]


def cut_file(cluster: Cluster) -> Path:
    return cluster.directory / "cuts"


def allow_cuts(cluster: Cluster) -> None:
    """Gives the nodes that `cluster` starts from now on the setting that lets their links be cut."""
    cluster.serve_options += ["--unsafe-cut-file", str(cut_file(cluster))]


def present_cuts(cluster: Cluster) -> Cuts:
    """The directions that are cut, as a set of (sender, receiver)."""
    try:
        lines = cut_file(cluster).read_text().splitlines()
        return {(int(sender), int(receiver)) for sender, receiver in map(str.split, lines)}
    except FileNotFoundError:
        return set()
    except ValueError as error:
        raise ClusterError(
            f"{cut_file(cluster)} is damaged ({error}); run: cluster/heal{name_flag(cluster.directory)}"
        ) from error


def directions(node: Node, others: Iterable[Node], is_one_way: bool = False) -> Cuts:
    """The directions from `node` to each of `others`, and unless `is_one_way` also back."""
    outward = {(node.number, other.number) for other in others if other is not node}
    return outward if is_one_way else outward | {(receiver, sender) for sender, receiver in outward}


def set_cuts(cluster: Cluster, cuts: Cuts) -> None:
    """Cuts exactly these directions. Waits until every node that answers has done so."""
    # A node that is still starting may not handle SIGHUP yet. Its answer shows that it does.
    statuses = {node: wait_for_status(node) for node in cluster.running()}
    draft = cut_file(cluster).with_suffix(".new")
    draft.write_text("".join(f"{sender} {receiver}\n" for sender, receiver in sorted(cuts)))
    draft.rename(cut_file(cluster))
    for node in statuses:
        node.signal(signal.SIGHUP)

    def has_followed(node: Node) -> bool:
        status = node.status() or {}
        return "links" in status and all(
            link["cut"] == ((link["node"], node.number) in cuts) for link in status["links"]
        )

    for node in filter(statuses.get, statuses):
        try:
            wait_until(lambda node=node: has_followed(node), 10, f"node {node.number} to read {cut_file(cluster)}")
        except ClusterError as error:
            name = name_flag(cluster.directory)
            raise ClusterError(
                f"{error}. It may be running without the setting unsafe-cut-file; restart the nodes with: "
                f"cluster/down{name}; cluster/up{name}"
            ) from None


def wait_for_status(node: Node) -> dict[str, Any] | None:
    """The node's status, or None if it gives none within two seconds. A stopped process follows when it continues."""
    try:
        return wait_until(node.status, 2, "its status")
    except ClusterError:
        return None


def describe(cuts: Cuts) -> list[str]:
    """One sentence for each link that is cut."""
    return [
        f"no traffic passes between nodes {sender} and {receiver}"
        if (receiver, sender) in cuts
        else f"no traffic passes from node {sender} to node {receiver}"
        for sender, receiver in sorted(cuts)
        if sender < receiver or (receiver, sender) not in cuts
    ]
