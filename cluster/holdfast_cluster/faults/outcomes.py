"""The outcome of one round, and the folder in which a run keeps the outcomes of all its rounds.

run.json              command, time, network and number of rounds, and the classes that it could not play
round-NNNN.json.gz    one `Outcome` as JSON, without its verdicts: `cluster/faults --check` computes them again
round-NNNN/           logs of all nodes and clients, only for a failed round
report.html
junit.xml             only for an application; its scenes are the rounds, and each keeps its logs
"""

from __future__ import annotations

import gzip
import json
import time
import zlib
from collections.abc import Iterator
from dataclasses import dataclass, field, fields
from pathlib import Path
from typing import Any

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.paths import default_root

# The workload with leader-only acks. It must lose records when the leader is cut off.
CONTROL = "control"
READ_AGAIN = "read-again"


@dataclass
class Outcome:
    """A round. Points in time are monotonic seconds. Durations are None if the class does not measure them.

    stage: serial number of the cluster; its rounds share their checkers; nodes: its size
    told: what was done; problem: error that stopped the round; fired: how often the fault took effect
    faults: [start, end] of each fault; roles: [time, node, role, term] of each change that a node has logged
    failover, recovery: from the fault, and from healing, until clients were served again
    queue_failover, queue_recovery: the same for the AMQP clients
    rocketmq_failover, rocketmq_recovery: the same for the RocketMQ clients
    advised_failover: the same for a Kafka producer that has only the timeout that the handbook advises
    unavailable: longest time without an acknowledgement
    majority_served: whether two nodes served without the third after a power failure; None in other classes
    histories: what each workload's clients did and saw; complete: the workloads that were read back
    findings: [workload, kind, words] of errors that the suite saw itself, such as a node that exited
    verdicts: a `RoundVerdict` for each workload; operations: a sample of them for the report
    """

    fault: str
    seed: int
    stage: int = 0
    began: float = 0.0
    ended: float = 0.0
    told: list = field(default_factory=list)
    problem: str | None = None
    fired: int = 0
    faults: list = field(default_factory=list)
    roles: list = field(default_factory=list)
    failover: float | None = None
    recovery: float | None = None
    queue_failover: float | None = None
    queue_recovery: float | None = None
    rocketmq_failover: float | None = None
    rocketmq_recovery: float | None = None
    advised_failover: float | None = None
    unavailable: float = 0.0
    majority_served: bool | None = None
    nodes: int = 3
    histories: dict = field(default_factory=dict, repr=False)
    complete: list = field(default_factory=list)
    findings: list = field(default_factory=list)
    verdicts: dict = field(default_factory=dict, repr=False)
    operations: list = field(default_factory=list, repr=False)

    @property
    def errors(self) -> dict[tuple[str, str], int]:
        """Number of broken properties, as {(workload, kind): count}. An election excuses the control's losses."""
        excused = (CONTROL, "lost") if any(time > self.began for time, *_ in self.roles) else None
        return {
            (name, kind): getattr(verdict, kind)
            for name, verdict in self.verdicts.items()
            for kind in verdict.KINDS
            if getattr(verdict, kind) and (name, kind) != excused
        }

    @property
    def good(self) -> bool:
        return self.problem is None and not self.errors

    @property
    def examples(self) -> list[str]:
        """Texts that explain a failure. Nodes that exited come first, because they may explain all other errors."""
        found = [
            f"{name}: {words}"
            for name in sorted(self.verdicts, key=lambda name: name != "nodes")
            for words in self.verdicts[name].examples
            if (name, words.partition(":")[0]) in self.errors
        ]
        return [*filter(None, [self.problem]), *found]

    def count(self, workload: str, name: str) -> int:
        """A field of a workload's verdict; 0 if the round has none."""
        return getattr(self.verdicts.get(workload), name, 0)

    def say(self, words: str) -> None:
        self.told.append(words)

    def fail(self, error: Exception | str) -> None:
        self.problem = "; ".join(filter(None, [self.problem, str(error)]))


class RunFolder:
    def __init__(self, path: Path) -> None:
        self.path = path
        self.report = path / "report.html"
        self.junit = path / "junit.xml"

    @staticmethod
    def create(description: dict[str, Any]) -> RunFolder:
        """Makes the folder of a new run. `description` is the content of run.json."""
        stamp = time.strftime("%Y%m%d-%H%M%S")
        path = default_root() / "fault-runs" / stamp
        if path.exists():
            path = path.with_name(f"{stamp}-{time.monotonic_ns()}")
        path.mkdir(parents=True)
        (path / "run.json").write_text(json.dumps(description, indent=2) + "\n")
        return RunFolder(path)

    def description(self) -> dict[str, Any]:
        try:
            return json.loads((self.path / "run.json").read_text())
        except (OSError, ValueError) as error:
            raise ClusterError(
                f"{self.path} is not the folder of a run ({error}); runs are saved in {default_root() / 'fault-runs'}"
            ) from error

    def logs(self, number: int) -> Path:
        return self.path / f"round-{number:04}"

    def save(self, number: int, outcome: Outcome) -> None:
        saved = {
            one.name: getattr(outcome, one.name)
            for one in fields(Outcome)
            if one.name not in ("verdicts", "operations")
        }
        draft = self.path / "round.new"
        draft.write_bytes(gzip.compress(json.dumps(saved, separators=(",", ":")).encode(), 1))
        draft.rename(self.logs(number).with_suffix(".json.gz"))

    def rounds(self) -> Iterator[Outcome]:
        """Yields the saved outcomes in their order. A checker needs all earlier rounds, so none may be missing."""
        for number in range(1, len(list(self.path.glob("round-*.json.gz"))) + 1):
            path = self.logs(number).with_suffix(".json.gz")
            try:
                outcome = Outcome(**json.loads(gzip.decompress(path.read_bytes())))
            except (OSError, EOFError, ValueError, TypeError, zlib.error) as error:
                raise ClusterError(f"{path} cannot be read: {error}") from error
            yield outcome
