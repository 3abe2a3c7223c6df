"""Supervises a user's program, and collects the ids that it prints."""

import os
import re
import select
import signal
import subprocess
import sys
import termios
import threading
import time
import tty
from collections.abc import Container, Mapping
from contextlib import suppress
from pathlib import Path

from holdfast_cluster.faults.applications import reaper
from holdfast_cluster.faults.applications.contract import id_pattern

RESTART_SECONDS = 1
# Shortest time for which `step` unblocks the output, and the pause between two such times
PULSE_SECONDS, PULSE_PAUSE_SECONDS = 2e-6, 0.005
MAX_IDS, TAIL_BYTES, LINE_BYTES = 500_000, 64 << 10, 4096


class Output:
    """The output of all starts of one program, in bounded memory. Ids are stored with their monotonic time."""

    def __init__(self, token: str) -> None:
        self.ids: list[tuple[float, str]] = []
        # Ids that an idempotent consumer has recognised as duplicates
        self.skipped: list[tuple[float, str]] = []
        # Number of lines on standard output that are not ids
        self.other_lines = 0
        self.tail = b""
        self._partial = b""
        self._entry = re.compile(rb"(duplicate )?(" + id_pattern(token).pattern + rb")")
        self._any_entry = re.compile(rb"(duplicate )?" + id_pattern().pattern)

    @property
    def is_full(self) -> bool:
        return len(self.ids) + len(self.skipped) >= MAX_IDS

    def log(self, data: bytes) -> None:
        self.tail = (self.tail + data)[-TAIL_BYTES:]

    def parse(self, data: bytes) -> None:
        self.log(data)
        *lines, partial = (self._partial + data).split(b"\n")
        self._partial = partial[:LINE_BYTES]
        for line in lines:
            # A line may have several ids, because threads can print an id and its newline separately.
            if self._any_entry.sub(b"", line).strip():
                self.other_lines += 1
            elif not self.is_full:
                for is_skipped, found in self._entry.findall(line):
                    (self.skipped if is_skipped else self.ids).append((time.monotonic(), found.decode()))

    def exited(self, code: int) -> None:
        self._partial = b""
        self.log(f"[exit code {code}]\n".encode())

    def last_lines(self) -> str:
        return "\n".join(map(printable, self.tail.splitlines()[-15:])) or "(no output)"

    def mention(self, ids: Container[str]) -> str:
        """The first log line that names one of the ids; empty if there is none."""
        for line in self.tail.splitlines():
            is_log = self._any_entry.sub(b"", line).strip()
            if is_log and any(found.decode() in ids for _, found in self._entry.findall(line)):
                return printable(line)
        return ""


def printable(line: bytes) -> str:
    return "".join(filter(str.isprintable, line.decode(errors="replace")[:200]))


class Program:
    """A shell command that is restarted whenever it exits.

    Its standard output is a terminal. Runtimes then flush each line, so a kill loses no id that was printed.
    """

    def __init__(self, role: str, command: str, variables: Mapping[str, str], token: str, first_start: int = 1) -> None:
        self.role, self.output = role, Output(token)
        self.exits = 0
        # The error that has ended the supervision
        self.error: OSError | None = None
        self._command, self._variables, self._token = command, variables, token
        self._first_start = first_start
        self._reader, self._terminal = os.openpty()
        tty.setraw(self._terminal)
        self._log_reader, self._log = os.pipe()
        self._process: subprocess.Popen[bytes] | None = None
        self._may_start, self._is_stopping = threading.Event(), threading.Event()
        self._may_start.set()
        self._lock = threading.Lock()
        self._thread = threading.Thread(target=self._supervise, daemon=True)
        self._thread.start()

    def _supervise(self) -> None:
        try:
            self._keep_running()
        except OSError as error:
            self.error = error

    def _keep_running(self) -> None:
        while self._may_start.wait():
            with self._lock:
                if self._is_stopping.is_set():
                    return
                if not self._may_start.is_set():
                    continue
                process = self._process = subprocess.Popen(
                    [sys.executable, "-IS", reaper.__file__, str(os.getpid()), self._command],
                    env={**self._variables, "ID_PREFIX": f"{self._token}{self._first_start + self.exits}-"},
                    stdin=subprocess.DEVNULL,
                    stdout=self._terminal,
                    stderr=self._log,
                    start_new_session=True,
                )
            while process.poll() is None:
                self._read(0.1)
            while self._read(0):
                pass
            self.output.exited(process.returncode)
            self.exits += 1
            self._is_stopping.wait(RESTART_SECONDS)

    def _read(self, seconds: float) -> bool:
        handlers = {self._reader: self.output.parse, self._log_reader: self.output.log}
        ready = select.select(list(handlers), [], [], seconds)[0]
        for descriptor in ready:
            handlers[descriptor](os.read(descriptor, TAIL_BYTES))
        return bool(ready)

    def has_piped_output(self) -> bool:
        """Whether a process with a socket prints into a pipe. A kill would lose the ids that are still in there."""
        for pid in reaper.descendants(self._process.pid) if self._process else []:
            with suppress(OSError):  # The process may have exited.
                files = {path.name: os.readlink(path) for path in Path(f"/proc/{pid}/fd").iterdir()}
                if files.get("1", "").startswith("pipe:") and any(
                    file.startswith("socket:") for file in files.values()
                ):
                    return True
        return False

    def block_output(self) -> None:
        """Blocks the program's next print. Its other threads keep running."""
        termios.tcflow(self._terminal, termios.TCOOFF)

    def unblock_output(self) -> None:
        termios.tcflow(self._terminal, termios.TCOON)

    def is_stalled(self) -> bool:
        """Whether the program waits in a print. It then holds the terminal's write lock, which an empty write needs."""
        probe = os.open(os.ttyname(self._terminal), os.O_WRONLY | os.O_NONBLOCK | os.O_NOCTTY)
        try:
            os.write(probe, b"")
        except BlockingIOError:
            return True
        finally:
            os.close(probe)
        return False

    def step(self, count: int, seconds: float) -> int:
        """Lets about `count` ids through a blocked output within `seconds`, and returns how many have passed.

        A terminal cannot count lines, so it opens in pulses, which grow until the program gets to run during one.
        More ids pass if the suite is preempted during a pulse.
        """
        deadline, before, pulse = time.monotonic() + seconds, len(self.output.ids), PULSE_SECONDS
        while (printed := len(self.output.ids)) < before + count and time.monotonic() < deadline:
            if self.is_stalled():
                self.unblock_output()
                # A sleep would last for dozens of lines.
                end = time.monotonic() + pulse
                while time.monotonic() < end:
                    pass
                self.block_output()
                pulse *= 1.2
            time.sleep(PULSE_PAUSE_SECONDS)
            if len(self.output.ids) > printed:
                pulse = max(pulse / 2, PULSE_SECONDS)
        return len(self.output.ids) - before

    def terminate(self) -> None:
        """Sends SIGTERM to the program. Once it has exited, it stays down until `restart`."""
        with self._lock:
            self._may_start.clear()
        self._signal(signal.SIGTERM, 0)

    def exits_within(self, seconds: float) -> bool:
        with suppress(subprocess.TimeoutExpired):
            return not self._process or self._process.wait(seconds) is not None
        return False

    def kill(self) -> None:
        """Sends SIGKILL to all processes of the program. It stays down until `restart`."""
        with self._lock:
            self._may_start.clear()
        self._signal(signal.SIGHUP, None)
        self.unblock_output()

    def restart(self) -> None:
        self._may_start.set()

    def stop(self, seconds: float = 0) -> None:
        """Stops the program permanently. With `seconds`, it first gets SIGTERM and that much time."""
        with self._lock:
            self._is_stopping.set()
            self._may_start.set()
        if seconds:
            self._signal(signal.SIGTERM, seconds)
        self._signal(signal.SIGHUP, None)
        self._thread.join()

    def _signal(self, number: int, seconds: float | None) -> None:
        if self._process:
            self._process.send_signal(number)
            with suppress(subprocess.TimeoutExpired):
                self._process.wait(seconds)

    def close(self) -> None:
        self.stop()
        for descriptor in (self._reader, self._terminal, self._log_reader, self._log):
            os.close(descriptor)
