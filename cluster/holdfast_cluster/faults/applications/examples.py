"""The pairs of programs in cluster/examples. The two programs of a pair differ only in the remedy."""

import difflib
import itertools
from dataclasses import dataclass

from holdfast_cluster.faults.applications.advice import SPOOL
from holdfast_cluster.faults.applications.verdicts import DUPLICATED, NOT_PROCESSED, NOT_STORED
from holdfast_cluster.paths import REPOSITORY

FOLDER = REPOSITORY / "cluster" / "examples"
# Default of --grace. No example keeps a message to retry it later.
GRACE = 5


@dataclass(frozen=True)
class Example:
    description: str
    # Files below FOLDER
    unsafe: str
    safe: str
    # The scene in which the unsafe program fails, and how
    scene: str
    failure: str
    # Default of --hold
    hold: float = 5
    # Whether the remedy is a spool instead of another program
    spool: bool = False

    @property
    def role(self) -> str:
        return "producer" if self.failure == NOT_STORED else "consumer"


EXAMPLES = {
    "kafka-acks": Example("acks=0 and acks=all", "kafka/acks_0.py", "kafka/acks_all.py", "ack-lost", NOT_STORED),
    "kafka-commit": Example(
        "commit before and after the work",
        "kafka/commit_before.py",
        "kafka/commit_after.py",
        "consumer-killed",
        NOT_PROCESSED,
    ),
    "rabbitmq-confirms": Example(
        "no confirms and confirms", "rabbitmq/no_confirms.py", "rabbitmq/confirms.py", "ack-lost", NOT_STORED
    ),
    "rabbitmq-ack": Example(
        "auto-ack and manual ack", "rabbitmq/auto_ack.py", "rabbitmq/manual_ack.py", "consumer-killed", NOT_PROCESSED
    ),
    "rocketmq-send": Example(
        "oneway and synchronous send", "rocketmq/send_oneway.py", "rocketmq/send_sync.py", "ack-lost", NOT_STORED
    ),
    "rocketmq-success": Example(
        "success reported before and after the work",
        "rocketmq/success_before.py",
        "rocketmq/success_after.py",
        "consumer-killed",
        NOT_PROCESSED,
        hold=12,
    ),
    "rocketmq-transaction": Example(
        "a database write with a plain send and with a half message",
        "rocketmq/plain_send.py",
        "rocketmq/half_message.py",
        "producer-killed",
        NOT_STORED,
    ),
    "spool": Example(
        "an outage without and with a spool",
        "kafka/sensor.py",
        "kafka/sensor.py",
        "cluster-down",
        NOT_STORED,
        hold=15,
        spool=True,
    ),
    "idempotence": Example(
        "a consumer without and with idempotence, on SQLite",
        "rabbitmq/not_idempotent.py",
        "rabbitmq/idempotent.py",
        "ack-lost",
        DUPLICATED,
    ),
}


def remedy(example: Example) -> str:
    """Both docstrings, and the whole program below its imports with the change marked."""
    unsafe, safe = ((FOLDER / name).read_text().splitlines() for name in (example.unsafe, example.safe))
    reasons = [unsafe[0].strip('"'), SPOOL if example.spool else safe[0].strip('"')]
    lines = (line.rstrip() for line in difflib.ndiff(unsafe[1:], safe[1:]) if line[0] != "?")
    code = itertools.dropwhile(lambda line: not line or line.startswith(("  import ", "  from ")), lines)
    legend = "The program:" if example.spool else "The remedy removes the lines marked -, and adds those marked +:"
    return "\n".join([*reasons, legend, "", *(f"  {line}".rstrip() for line in code)])
