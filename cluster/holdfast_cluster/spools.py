"""A `holdfast spool` beside a local cluster, for tests and benchmarks."""

from __future__ import annotations

import shutil
import signal
import subprocess
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from holdfast_cluster.nodes import Cluster, Node
from holdfast_cluster.waiting import wait_until

if TYPE_CHECKING:
    from typing import Self


class Spool(Node):
    """The spool has the ports that node `number` of the cluster would have, and its folder is in the cluster's.

    `options` are further flags. They and `to` may be changed between two starts.
    """

    def __init__(self, cluster: Cluster, *options: object, number: int = 9, to: str | None = None) -> None:
        super().__init__(cluster, number)
        self.options, self.to = [*map(str, options)], to or cluster.bootstrap
        self.directory.mkdir(parents=True, exist_ok=True)

    def serve_command(self) -> list[str]:
        amqp = ["--amqp-listen", self.amqp] if "--to-amqp" in self.options else []
        return [
            str(self.cluster.binary),
            "spool",
            "--to",
            self.to,
            "--data",
            str(self.data),
            "--listen",
            self.bootstrap,
            "--admin-listen",
            self.admin,
            *amqp,
            *self.options,
        ]

    def start(self) -> Self:  # ty: ignore[incompatible-method-override]
        """Starts the process, and waits until it takes records."""
        super().start()

        def is_ready() -> object:
            self.cluster.fail_if_ended([self])
            return self.ready() and self.figures()["backlog"]

        wait_until(is_ready, 60, "the spool to be ready")
        return self

    def figures(self) -> dict[str, Any]:
        """Figures of the spool, as `holdfast spool status --json` prints them."""
        return wait_until(self.status, 30, "the status of the spool")["spool"]

    def metric(self, name: str) -> float:
        lines = wait_until(lambda: self.get("/metrics"), 30, "the metrics of the spool")[1].decode().splitlines()
        return next(float(line.split()[1]) for line in lines if line.startswith(name + " "))

    def wait_for(
        self, condition: Callable[[dict[str, Any]], object], what: str, seconds: float = 120
    ) -> dict[str, Any]:
        """Waits until `condition` is true of the figures, and returns them."""
        return wait_until(lambda: figures if condition(figures := self.figures()) else None, seconds, what)

    def wait_empty(self, seconds: float = 120) -> dict[str, Any]:
        return self.wait_for(
            lambda figures: figures["delivering"] and figures["backlog"]["records"] == 0,
            "the spool to be empty",
            seconds,
        )

    def command(self) -> tuple[int, str]:
        """Runs `holdfast spool status`. Returns the exit code and the output."""
        done = subprocess.run(
            [str(self.cluster.binary), "spool", "status", "--admin", self.admin],
            capture_output=True,
            text=True,
            timeout=60,
        )
        return done.returncode, done.stdout + done.stderr

    def disk_bytes(self) -> int:
        """Space that the files of the data directory take. The process stands still while they are counted."""
        self.signal(signal.SIGSTOP)
        try:
            done = subprocess.run(["du", "--summarize", "--block-size=1", self.data], capture_output=True, text=True)
        finally:
            self.signal(signal.SIGCONT)
        return int(done.stdout.split()[0])

    def delete(self) -> None:
        self.kill()
        shutil.rmtree(self.directory, ignore_errors=True)
