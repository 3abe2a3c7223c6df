"""Reads what a cluster has stored, and what it still holds for its consumers. The application notices nothing."""

import json
import subprocess
from collections import Counter
from collections.abc import Callable, Collection
from contextlib import suppress
from string import hexdigits
from typing import Any
from urllib.parse import quote

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults.applications.contract import AMQP, KAFKA, QUEUE, ROCKETMQ, id_pattern
from holdfast_cluster.faults.placed import metric_sums
from holdfast_cluster.nodes import Cluster, Node
from holdfast_cluster.waiting import wait_until

SECONDS = 60
# Findings of `holdfast doctor` that concern the suite's cluster, not the application
IGNORED_FINDINGS = {"no-backup", "volatile-data", "too-few-nodes"}
BACKLOG_COUNTS = ("backlog", "inFlight", "retrying", "deadPending", "pending")
QUEUE_DROPS = ("rejected", "purged", "expired", "maxlen")
# The metric that shows a protocol's use, by role
TRAFFIC = {
    "producer": {KAFKA: "kafka_produced_batches_total", AMQP: "amqp_published_total", ROCKETMQ: "rocketmq_sent_total"},
    "consumer": {KAFKA: "kafka_fetched_bytes_total", AMQP: "amqp_delivered_total", ROCKETMQ: "rocketmq_pulled_total"},
}
# The metrics that add up to a fact
COUNTERS = {
    "refused": ("amqp_refused_total", "kafka_produce_errors_total"),
    "unrouted": ("amqp_unroutable_total",),
    "rolled_back": ("aborted_transactions_total", "half_messages_rolled_back_total"),
    "redelivered": ("queues_redelivered_total",),
}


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

    def _groups(self) -> list[Any]:
        """Descriptions of the groups with members, or of all groups if none has any."""
        groups = self._list("groups")
        groups = [group for group in groups if group["members"]] or groups
        return [self._get(f"/api/v1/group?limit=200&name={quote(group['name'])}") for group in groups]

    def _own_queues(self) -> list[Any]:
        """QUEUE if it exists, because frameworks have other queues for themselves. Otherwise all queues."""
        queues = self._list("queues")
        return [queue for queue in queues if queue["name"] == QUEUE] or queues

    def members(self) -> list[tuple[str, str]]:
        """Group and id of each member of a Kafka consumer group."""
        groups = [group for group in self._groups() if group["protocol"] == "consumer"]
        return [(group["name"], member["id"]) for group in groups for member in group["members"]]

    def has_commits(self) -> bool:
        return any(group["committed"] for group in self._list("groups"))

    def _behind_commits(self, groups: list[Any], default: dict[tuple[str, int], int]) -> set[str]:
        """The ids in topics that all groups have committed. `default` has offsets for partitions without a commit."""
        committed: dict[tuple[str, int], int] = {}
        for group in groups:
            # Retries and dead letters lie before the committed offset, but are not lost.
            has_failures = any(group["counts"][name] for name in ("retrying", "deadPending", "dead"))
            for row in group["progress"]:
                if has_failures or row.get("shared") or row["committed"] is not None:
                    key, offset = (row["topic"], row["partition"]), 0 if has_failures else row["committed"] or 0
                    committed[key] = min(offset, committed.get(key, offset))
        committed = default | committed
        return {id_ for id_, position in self._positions.items() if position[2] < committed.get(position[:2], 0)}

    def backlogs(self, sent: list[str], done: Collection[str]) -> tuple[set[str], list[str]]:
        """The ids of the last `stored` call that may still be delivered, and a description of each backlog."""
        groups, queues = self._groups(), [queue for queue in self._list("queues") if not queue["exclusive"]]
        in_queues, in_groups = backlog_sizes("queue", queues), backlog_sizes("group", groups, "dead")
        # A consumer that commits nothing has only its own position, which is past the last record that it processed.
        processed = sorted(position for id_, position in self._positions.items() if id_ in done)
        reached = {(topic, partition): offset for topic, partition, offset in processed}
        unacked = self._positions.keys() - self._behind_commits(groups, reached)
        # A queue reports only how many messages it holds. The newest missing ones get the benefit of the doubt.
        missing = [id_ for id_ in reversed(sent) if id_ in self._queued and id_ not in done]
        unacked.update(missing[: sum(in_queues.values())])
        return unacked, [f"{size:,} in {name}" for name, size in (in_queues | in_groups).items()]

    def acked(self, count_lines: Callable[[], int]) -> set[str]:
        """The stored ids that the consumer may have acknowledged.

        A queue reports only how many were acked. If that exceeds the consumer's lines, any of its ids may be one.
        """
        groups = self._groups()
        acks = sum(queue["counts"]["done"] + queue["counts"]["autoAcked"] for queue in self._own_queues())
        self.stored()
        return self._behind_commits(groups, {}) | (self._queued if acks > count_lines() else set())

    def _metrics(self) -> Counter[str]:
        total: Counter[str] = Counter()
        for node in self._cluster.running():
            total.update({name: int(value) for name, value in metric_sums(node).items() if name.endswith("_total")})
        return total

    def protocols(self) -> dict[str, str]:
        """The protocol of each role that has used exactly one. Call it before `stored`, which is a Kafka consumer."""
        metrics = self._metrics()
        used = {
            role: [protocol for protocol, name in names.items() if metrics[name]] for role, names in TRAFFIC.items()
        }
        return {role: protocols[0] for role, protocols in used.items() if len(protocols) == 1}

    def facts(self) -> Counter[str]:
        """Counts that can explain a loss, by the names in `advice.FACTS`. A node resets some when it restarts."""
        metrics, queues, groups = self._metrics(), self._own_queues(), self._list("groups")
        facts = Counter({fact: sum(metrics[name] for name in names) for fact, names in COUNTERS.items()})
        # These messages belong to no queue any more.
        drops = self._get("/api/v1/queues?limit=1")["drops"]
        facts.update({reason: drops.get(reason, 0) for reason in ("unroutable", "deleted")})
        for queue in queues:
            facts.update({reason: queue["drops"].get(reason, 0) for reason in QUEUE_DROPS})
            facts.update(temporary=queue["exclusive"] or queue["autoDelete"], auto_acked=queue["counts"]["autoAcked"])
        for row in queues + groups:
            facts.update(dead=row["counts"]["dead"], skipped=row["counts"]["skipped"])
        facts.update(
            confirming=sum(row["confirms"] or row["transactional"] for row in self._list("channels")),
            extra_groups=len(groups) - 1,
        )
        return +facts

    def doctor(self) -> dict[str, str]:
        """One finding for each code. Frameworks have many about their own queues, so those about QUEUE win."""
        findings = self._get("/api/v1/doctor")["findings"]
        return {
            finding["code"]: f"{finding['code']}: {finding['text']} {finding['fix']}"
            for finding in sorted(findings, key=lambda finding: f"'{QUEUE}'" in finding["text"])
            if finding["code"] not in IGNORED_FINDINGS
        }


def backlog_sizes(kind: str, rows: list[Any], *other_counts: str) -> dict[str, int]:
    sizes = {row["name"]: sum(row["counts"][name] for name in (*BACKLOG_COUNTS, *other_counts)) for row in rows}
    return {f"{kind} '{name}'": size for name, size in sizes.items() if size}
