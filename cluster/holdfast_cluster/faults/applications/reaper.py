"""Runs a shell command, and kills all its descendants when it exits, including daemons that have left its session.

The arguments are the parent's process id and the command. SIGTERM is forwarded to the command's main processes. SIGHUP
kills all descendants, and so does the death of the parent. Uses only the standard library, so that the command's
environment does not matter.
"""

import ctypes
import os
import signal
import sys
from collections import defaultdict
from collections.abc import Iterable
from contextlib import suppress

PR_SET_PDEATHSIG, PR_SET_CHILD_SUBREAPER = 1, 36
SIGNALS = {signal.SIGCHLD, signal.SIGTERM, signal.SIGHUP}
SHELLS = {"sh", "ash", "bash", "busybox", "dash", "ksh", "zsh"}


def process_tree() -> defaultdict[int, list[int]]:
    """Children of each process, by process id."""
    children = defaultdict(list)
    for pid in filter(str.isdecimal, os.listdir("/proc")):
        with suppress(OSError), open(f"/proc/{pid}/stat", "rb") as stat:  # The process may have exited.
            children[int(stat.read().rpartition(b")")[2].split()[1])].append(int(pid))
    return children


def descendants(ancestor: int) -> list[int]:
    """Process ids, with each parent before its children."""
    children = process_tree()
    found = children.pop(ancestor, [])
    for parent in found:
        found += children.pop(parent, [])
    return found


def main_processes(ancestor: int) -> set[int]:
    """The topmost descendants, looking through shells, which do not forward signals.

    Their children are left out, as in Kubernetes: a pool such as Celery's fails the task of a worker that is signalled.
    """
    children, found = process_tree(), set()
    candidates = children.pop(ancestor, [])
    for pid in candidates:
        with suppress(OSError):  # The process may have exited.
            if os.path.basename(os.readlink(f"/proc/{pid}/exe")) in SHELLS and pid in children:
                candidates += children.pop(pid)
            else:
                found.add(pid)
    return found


def signal_all(pids: Iterable[int], number: int) -> None:
    for pid in pids:
        with suppress(ProcessLookupError):
            os.kill(pid, number)


def reap() -> dict[int, int]:
    """Exit codes of the children that have exited, by process id."""
    codes = {}
    with suppress(ChildProcessError):
        while (result := os.waitpid(-1, os.WNOHANG))[0]:
            code = os.waitstatus_to_exitcode(result[1])
            codes[result[0]] = code if code >= 0 else 128 - code
    return codes


def supervise(shell: int) -> int:
    is_stopping = False
    signalled: set[int] = set()
    while (number := signal.sigwait(SIGNALS)) != signal.SIGHUP:
        is_stopping = is_stopping or number == signal.SIGTERM
        code = reap().get(shell)
        if not is_stopping:
            if code is not None:
                return code
        elif descendants(os.getpid()):
            # A launcher that dies without forwarding the signal makes its child a main process.
            signal_all(pids := main_processes(os.getpid()) - signalled, signal.SIGTERM)
            signalled |= pids
        else:
            return 0
    return 128 + signal.SIGKILL


def main(parent: int, command: str) -> int:
    signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS)
    libc = ctypes.CDLL(None, use_errno=True)
    for option, value in ((PR_SET_CHILD_SUBREAPER, 1), (PR_SET_PDEATHSIG, signal.SIGHUP)):
        if libc.prctl(option, value, 0, 0, 0) != 0:
            raise OSError(ctypes.get_errno(), "prctl failed")
    if os.getppid() != parent:
        return 1
    shell = os.posix_spawn(
        "/bin/sh", ["sh", "-c", command], os.environ, setsid=True, setsigmask=(), setsigdef=[signal.SIGPIPE]
    )
    code = supervise(shell)
    while pids := descendants(os.getpid()):
        # All processes stop first, so that none can react to the death of another.
        signal_all(pids, signal.SIGSTOP)
        signal_all(pids, signal.SIGKILL)
        signal.sigtimedwait([signal.SIGCHLD], 0.05)
        reap()
    return code


if __name__ == "__main__":
    sys.exit(main(int(sys.argv[1]), sys.argv[2]))
