"""Counts the commits that an operation waits for, without comparing times.

All nodes hold their syncs (sync_gate.c). Whenever no thread of the nodes and clients can run, the held syncs pass, and
that is one awaited commit. A commit that nobody waits for is still held when the operation ends, and does not count.
"""

from __future__ import annotations

import mmap
import os
import threading
import time
from collections.abc import Callable, Collection, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from pathlib import Path

from holdfast_cluster.nodes import Node
from holdfast_cluster.paths import default_root

# The fields of `struct gate`
IS_CLOSED, ARRIVED_SYNCS, WRITTEN_BYTES = range(3)
# Time for which nothing must run before the operation counts as waiting
STILL_SECONDS = 0.0005
# Syncs pass uncounted after this time, so that a long computation does not look like a hung disk.
LONGEST_HOLD_SECONDS = 0.2
# Election timeout of all nodes but the first. So that one leads, and a busy machine does not replace it.
FOLLOWER_ELECTION_MS = 5000


def processor_nanoseconds(pid: int) -> int:
    """Processor time so far of all threads of a process. The id of its clock is that of clock_getcpuclockid(3)."""
    return time.clock_gettime_ns(~pid << 3 | 2)


class Threads:
    """The present threads of some processes, except the caller. Their files stay open, because that is much faster."""

    def __init__(self, pids: Iterable[int]) -> None:
        self.files: list[int] = []
        for pid in pids:
            with suppress(FileNotFoundError, ProcessLookupError):  # The process has just exited.
                for thread in set(os.listdir(f"/proc/{pid}/task")) - {str(threading.get_native_id())}:
                    with suppress(FileNotFoundError, ProcessLookupError):
                        self.files.append(os.open(f"/proc/{pid}/task/{thread}/stat", os.O_RDONLY))

    def close(self) -> None:
        for file in self.files:
            os.close(file)

    def can_run(self) -> bool:
        """Whether a thread runs, or waits for a core or the disk. An exited process counts until it is reaped."""
        for file in self.files:
            with suppress(ProcessLookupError):
                if os.pread(file, 64, 0).rpartition(b") ")[2].startswith((b"R", b"D", b"Z")):
                    return True
        return False


class GatedNode(Node):
    def format(self) -> None:
        super().format()
        (self.directory / "gate").write_bytes(bytes(24))
        os.mkfifo(self.directory / "passes")

    def serve_command(self) -> list[str]:
        return [
            "env",
            f"LD_PRELOAD={default_root() / 'bench-programs' / 'sync_gate'}",
            f"BENCH_GATE={self.directory / 'gate'}",
            f"BENCH_PASSES={self.directory / 'passes'}",
            *super().serve_command(),
            *[f"--election-ms={FOLLOWER_ELECTION_MS}"] * (self.number != 1),
        ]


class Gate:
    """The gate of the `GatedNode` in `directory`."""

    def __init__(self, directory: Path) -> None:
        with (directory / "gate").open("r+b") as file:
            self.fields = memoryview(mmap.mmap(file.fileno(), 0)).cast("q")
        self.passes = os.open(directory / "passes", os.O_RDWR | os.O_NONBLOCK)
        self.passed_syncs = 0

    def discard(self) -> None:
        os.close(self.passes)

    @property
    def written_bytes(self) -> int:
        return self.fields[WRITTEN_BYTES]

    @property
    def held_syncs(self) -> int:
        return self.fields[ARRIVED_SYNCS] - self.passed_syncs

    def close(self) -> None:
        with suppress(BlockingIOError):
            os.read(self.passes, 1 << 16)
        self.passed_syncs = self.fields[ARRIVED_SYNCS]
        self.fields[IS_CLOSED] = 1

    def let_pass(self, count: int) -> None:
        self.passed_syncs += os.write(self.passes, bytes(count))

    def open(self) -> None:
        self.fields[IS_CLOSED] = 0
        # The spare passes are for syncs that have just seen the gate closed.
        self.let_pass(self.held_syncs + 64)


def count_awaited(
    gates: Sequence[Gate], servers: Sequence[int], clients: Collection[int], operate: Callable[[], object]
) -> int:
    """Calls `operate` while `gates` are closed, and returns the number of commits that it has waited for.

    `servers` and `clients` are the other processes that take part. `operate` may change `clients`.
    """
    ended, caller = threading.Event(), time.pthread_getcpuclockid(threading.get_ident())

    def used() -> int:
        return time.clock_gettime_ns(caller) + sum(map(processor_nanoseconds, servers))

    def is_waiting() -> bool:
        before = used()
        if ended.wait(STILL_SECONDS) or used() != before:
            return False
        with closing(Threads([*clients, os.getpid()])) as client_threads:
            return not client_threads.can_run() and not server_threads.can_run() and used() == before

    def conduct() -> int:
        count, free_at = 0, time.monotonic()
        while not ended.is_set():
            waits, held = is_waiting(), [gate.held_syncs for gate in gates]
            if not any(held):
                free_at = time.monotonic()
            elif waits or time.monotonic() - free_at > LONGEST_HOLD_SECONDS:
                for gate, syncs in zip(gates, held):
                    gate.let_pass(syncs)
                count, free_at = count + waits, time.monotonic()
        return count

    with closing(Threads(servers)) as server_threads, ThreadPoolExecutor(1) as pool:
        counted = pool.submit(conduct)
        try:
            operate()
        finally:
            ended.set()
        return counted.result()
