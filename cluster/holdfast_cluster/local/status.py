"""Text of cluster/status: the cluster's verdict, a table of its nodes, and advice for each alarm."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from holdfast_cluster.nodes import Node

HEADINGS = ("NODE", "ROLE", "READY", "TERM", "COMMIT", "PEERS", "KAFKA", "PID", "MEMORY")


def status_text(nodes: Sequence[Node], status: dict[str, Any], start_command: str) -> str:
    """`status` is the output of `holdfast status --json`; empty if there was none."""
    reports = {report["id"]: report for report in status.get("nodes", ()) if "role" in report}
    rows = [HEADINGS, *(row(node, reports) for node in nodes)]
    widths = [max(map(len, column)) for column in zip(*rows)]
    table = ["  ".join(map(str.ljust, cells, widths)).rstrip() for cells in rows]
    advice = [
        f"{title}: {alarm['text']} {alarm['advice']} (handbook: Operations/Troubleshooting.md#{alarm['code']})"
        for title, key in (("ALARM", "alarms"), ("NOTICE", "notices"))
        for alarm in status.get(key, ())
    ]
    parts = [verdict(nodes, status, start_command)], table, advice
    return "\n\n".join("\n".join(lines) for lines in parts if lines)


def verdict(nodes: Sequence[Node], status: dict[str, Any], start_command: str) -> str:
    if not any(node.pid for node in nodes):
        return f"red: No node is running. Start them with: {start_command}"
    if "health" not in status:
        return "unknown: No node has reported the cluster's health."
    return f"{status['health']}: {status['summary']}"


def row(node: Node, reports: dict[int, dict[str, Any]]) -> tuple[str, ...]:
    pid, kilobytes = node.pid, node.resident_kilobytes()
    if pid is None or node.is_paused or node.number not in reports:
        state = ("stopped" if pid is None else "paused" if node.is_paused else "unreachable", "no", "-", "-", "-")
    else:
        report = reports[node.number]
        ready = "yes" if report["ready"] else "no"
        state = (role(report), ready, f"{report['term']:,}", f"{report['commit']:,}", peers(report))
    return (str(node.number), *state, node.bootstrap, str(pid or "-"), f"{kilobytes >> 10:,} MiB" if kilobytes else "-")


def role(report: dict[str, Any]) -> str:
    if report["id"] in report["learners"]:
        return "learner"
    return "candidate" if report["role"] == "preCandidate" else report["role"]


def peers(report: dict[str, Any]) -> str:
    unreachable = [str(link["node"]) for link in report["links"] if not link["reachable"]]
    return f"cannot reach {','.join(unreachable)}" if unreachable else "ok" if report["links"] else "-"
