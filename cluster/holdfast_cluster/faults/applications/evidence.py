"""Reads what a cluster has stored, and what it still holds for its consumers. The application notices nothing."""

import json
import subprocess
from collections import Counter
from contextlib import suppress
from string import hexdigits
from typing import Any
from urllib.parse import quote

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults.applications.contract import QUEUE, id_pattern
from holdfast_cluster.nodes import Cluster, Node
from holdfast_cluster.waiting import wait_until

SECONDS = 60
# Findings of `holdfast doctor` that concern the suite's cluster, not the application
IGNORED_FINDINGS = {"no-backup", "volatile-data", "too-few-nodes"}
BACKLOG_COUNTS = ("backlog", "inFlight", "retrying", "deadPending", "pending")


class Evidence:
    def __init__(self, cluster: Cluster, token: str) -> None:
        self._cluster, self._pattern = cluster, id_pattern(token)
        # Topic, partition and offset of the last copy of each id
        self._positions: dict[str, tuple[str, int, int]] = {}
        self._queued: set[str] = set()

    def _get(self, path: str) -> Any:
        def ask() -> Any:
            leader = self._cluster.leader()
            answer = leader.get(path, 10) if leader else None
            return answer and answer[0] == 200 and json.loads(answer[1])

        return wait_until(ask, SECONDS, f"the leader's answer to {path}")

    def _list(self, kind: str) -> list[Any]:
        return self._get(f"/api/v1/{kind}?limit=200")[kind]

    def has_messages(self) -> bool:
        return any(topic["records"] for topic in self._list("topics")) or any(
            queue["counts"]["stored"] for queue in self._list("queues")
        )

    def stored(self) -> set[str]:
        for topic in self._list("topics"):
            if topic["records"] and not topic["internal"] and not topic["name"].startswith("."):
                self._read_topic(topic["name"])
        if self._list("queues"):
            # Acked messages leave a queue, but not the log files. A single node's files may have uncommitted entries.
            copies = Counter(id_ for node in self._cluster.nodes for id_ in self._search_log(node))
            self._queued = {id_ for id_, count in copies.items() if 2 * count > len(self._cluster.nodes)}
        return self._positions.keys() | self._queued

    def _read_topic(self, name: str) -> None:
        command = [str(self._cluster.binary), "consume", name, "--bootstrap", self._cluster.bootstrap]
        command += ["--timeout", str(SECONDS), "--format", r"%p %o %k{hex} %h{%v{hex} } %v{hex}\n"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=self._cluster.environment()) as reader:
            for partition, offset, *parts in map(str.split, reader.stdout or ()):
                # A null key or value is not printed in hexadecimal.
                content = b" ".join(bytes.fromhex(part) for part in parts if part[0] in hexdigits)
                for found in self._pattern.findall(content):
                    self._positions[found.decode()] = name, int(partition), int(offset)
        if reader.returncode != 0:
            raise ClusterError(f"reading topic '{name}' failed with exit code {reader.returncode}")

    def _search_log(self, node: Node) -> set[str]:
        found: set[str] = set()
        for segment in node.data.glob("*/*.log"):
            with suppress(FileNotFoundError):  # The node may have just recycled it.
                found.update(map(bytes.decode, self._pattern.findall(segment.read_bytes())))
        return found

    def withheld(self, *kinds: str) -> int:
        """Number of messages that consumers cannot see yet: "delayed" ones, and "open" or "parked" half messages."""
        counts = self._get("/status")["pending"]
        return sum(counts[kind] for kind in kinds)

    def backlogs(self) -> tuple[set[str], list[str]]:
        """The ids of the last `stored` call that may still be delivered, and a description of each backlog."""
        groups = self._list("groups")
        groups = [group for group in groups if group["members"]] or groups
        queues = [queue for queue in self._list("queues") if not queue["exclusive"]]
        in_queues, in_groups = describe_backlogs("queue", queues), describe_backlogs("group", groups, "dead")
        committed: dict[tuple[str, int], int] = {}
        for group in groups:
            # Retries and dead letters lie before the committed offset, but are not lost.
            has_failures = any(group["counts"][name] for name in ("retrying", "deadPending", "dead"))
            for row in self._get(f"/api/v1/group?limit=200&name={quote(group['name'])}")["progress"]:
                key, offset = (row["topic"], row["partition"]), 0 if has_failures else row["committed"] or 0
                committed[key] = min(offset, committed.get(key, offset))
        unacked = {id_ for id_, position in self._positions.items() if position[2] >= committed.get(position[:2], 0)}
        return unacked | (self._queued if in_queues else set()), in_queues + in_groups

    def doctor(self) -> dict[str, str]:
        """One finding for each code. Frameworks have many about their own queues, so those about QUEUE win."""
        findings = self._get("/api/v1/doctor")["findings"]
        return {
            finding["code"]: f"{finding['code']}: {finding['text']} {finding['fix']}"
            for finding in sorted(findings, key=lambda finding: f"'{QUEUE}'" in finding["text"])
            if finding["code"] not in IGNORED_FINDINGS
        }


def describe_backlogs(kind: str, rows: list[Any], *other_counts: str) -> list[str]:
    sizes = {row["name"]: sum(row["counts"][name] for name in (*BACKLOG_COUNTS, *other_counts)) for row in rows}
    return [f"{size:,} in {kind} '{name}'" for name, size in sizes.items() if size]
