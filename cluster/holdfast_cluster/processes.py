"""Lifetimes of processes: sessions that end with all their children, and a command's signals and lock."""

from __future__ import annotations

import fcntl
import os
import signal
import subprocess
import sys
import time
from collections.abc import Generator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from holdfast_cluster.errors import ClusterError

# Time for a program to clean up after SIGTERM. pytest stops its nodes and unmounts its disks then.
GRACE_SECONDS = 60
_running = set()
_is_ending = False


@contextmanager
def session(command: Sequence[str | Path], niceness: int = 0, **options: Any) -> Generator[subprocess.Popen[Any]]:
    """Starts `command` with the options of `Popen`, and ends its session with the block. `niceness` is as for nice."""
    if niceness:
        command = ["nice", "-n", str(niceness), *command]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, start_new_session=True, **options) as process:
        _running.add(process)
        try:
            if _is_ending:
                raise KeyboardInterrupt
            if niceness:
                _lower_autogroup(process, niceness)
            yield process
            if _is_ending:
                raise KeyboardInterrupt
        finally:
            _end([process])
            _running.discard(process)


def _lower_autogroup(process: subprocess.Popen[Any], niceness: int) -> None:
    """Linux can share the processors by session (sched(7), "autogroup"). Then nice counts only within the session."""
    # Other systems have no such file, and a container may forbid the change.
    with suppress(OSError), open(f"/proc/{process.pid}/autogroup", "w") as file:
        file.write(str(niceness))


def end_all_sessions() -> None:
    """Ends the sessions of all threads, and those that they start later. Only the main thread gets Ctrl-C."""
    global _is_ending
    _is_ending = True
    # A second Ctrl-C would leave processes behind.
    handlers = {
        number: signal.signal(number, lambda *_: None) for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
    }
    try:
        _end(list(_running))
    finally:
        for number, handler in handlers.items():
            signal.signal(number, handler)


def _end(processes: Sequence[subprocess.Popen[Any]]) -> None:
    for process in processes:
        if process.poll() is None:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGTERM)
    deadline = time.monotonic() + GRACE_SECONDS
    for process in processes:
        with suppress(subprocess.TimeoutExpired):
            process.wait(max(0, deadline - time.monotonic()))
    # The process group is not enough: compilers have groups of their own.
    leaders = {process.pid for process in processes}
    for entry in filter(str.isdecimal, os.listdir("/proc")):
        with suppress(ProcessLookupError):
            if os.getsid(int(entry)) in leaders:
                os.kill(int(entry), signal.SIGKILL)


def start_time(pid: int | str) -> str | None:
    """Start time of a process as /proc/PID/stat has it (field 22); None once its last thread has exited."""
    try:
        stat = Path(f"/proc/{pid}/stat").read_text()
    except (FileNotFoundError, ProcessLookupError):
        return None
    fields = stat[stat.rindex(")") + 2 :].split()
    return None if fields[0] in "ZX" and int(fields[17]) <= 1 else fields[19]


@contextmanager
def running_as(name: str, *errors: type[Exception]) -> Generator[None]:
    """Runs the body of the command `name`. ClusterError and `errors` end it with one line instead of a traceback.

    SIGTERM and SIGHUP interrupt it as Ctrl-C does, so that it stops the nodes it has started.
    """
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    try:
        yield
    except (ClusterError, *errors) as error:
        sys.exit(f"{name}: {error}")
    except KeyboardInterrupt:
        print(f"{name}: interrupted; everything it started has been stopped", file=sys.stderr)
        sys.exit(130)


@contextmanager
def lock(directory: Path) -> Generator[None]:
    """Lets one command at a time work on the cluster in `directory`."""
    directory.parent.mkdir(parents=True, exist_ok=True)
    with open(directory.parent / f".{directory.name}.lock", "w") as handle:
        try:
            fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            print(f"another command is working on {directory.name}; waiting until it has finished", file=sys.stderr)
            fcntl.flock(handle, fcntl.LOCK_EX)
        yield
