"""Linux namespaces, so that the suite leaves no processes, mounts or interfaces behind.

As root, the suite runs as process 1 of a process namespace, with a mount and a network namespace of its own. When it
ends, for whatever reason, the kernel ends all processes in there and removes the mounts and interfaces.
"""

import ctypes
import os
import signal
import subprocess
import sys
import traceback
from collections.abc import Callable
from typing import NoReturn

CLONE_NEWNS = 0x00020000
CLONE_NEWPID = 0x20000000
CLONE_NEWNET = 0x40000000
PR_SET_PDEATHSIG = 1

_libc = ctypes.CDLL(None, use_errno=True)


def _check(result: int, what: str) -> None:
    if result != 0:
        number = ctypes.get_errno()
        raise OSError(number, f"{what}: {os.strerror(number)}")


def die_with_parent() -> None:
    """Makes the kernel kill this process when its parent ends."""
    _check(_libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0), "prctl")


def keep_mounts_private() -> None:
    """Gives this process and its later children a mount namespace. The kernel removes their mounts when all exit."""
    _check(_libc.unshare(CLONE_NEWNS), "unshare")
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)


def run_inside(body: Callable[[], int]) -> int:
    """Runs `body()` as process 1 of new namespaces and returns its exit code. Forwards SIGINT, SIGTERM and SIGHUP."""
    _check(_libc.unshare(CLONE_NEWNS | CLONE_NEWPID | CLONE_NEWNET), "unshare")
    sys.stdout.flush()
    child = os.fork()
    if child == 0:
        os._exit(_inside(body))
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda which, _: os.kill(child, which))
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])


def _inside(body: Callable[[], int]) -> int:
    signals = []

    def interrupt(number: int, _: object) -> NoReturn:
        signals.append(number)
        raise KeyboardInterrupt

    try:
        die_with_parent()
        # With a process group of its own, this process gets Ctrl-C only once: from its parent.
        os.setpgid(0, 0)
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, interrupt)
        subprocess.run(["mount", "--make-rprivate", "/"], check=True)
        subprocess.run(["mount", "-t", "proc", "proc", "/proc"], check=True)
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        code = body()
    except KeyboardInterrupt:
        code = 130
    except BrokenPipeError:  # The reader of the output has gone, as after `| head`.
        os._exit(1)
    except (OSError, subprocess.CalledProcessError) as error:
        print(f"cannot set up namespaces: {error}", file=sys.stderr)
        code = 1
    except Exception:  # The forked process must not return into the code of its parent.
        traceback.print_exc()
        code = 1
    sys.stdout.flush()
    sys.stderr.flush()
    # A KeyboardInterrupt within a library can come out as another error. The run was interrupted all the same.
    return 130 if signals else code


class NetworkSpace:
    """A network namespace, held open by a sleeping process. `prefix` starts a command in it."""

    def __init__(self) -> None:
        self.holder = subprocess.Popen(
            ["unshare", "--net", "sleep", "infinity"],
            stdin=subprocess.DEVNULL,
            preexec_fn=die_with_parent,
            start_new_session=True,
        )
        self._wait_apart()

    def _wait_apart(self) -> None:
        """Waits until the sleeping process has left this process's namespace."""
        own = os.readlink("/proc/self/ns/net")
        path = f"/proc/{self.holder.pid}/ns/net"
        for _ in range(2000):
            if self.holder.poll() is not None:
                raise OSError("the holder of a network namespace ended")
            if os.readlink(path) != own:
                return
            signal.sigtimedwait([], 0.001)
        raise OSError("no network namespace within 2 s")

    @property
    def prefix(self) -> list[str]:
        return ["nsenter", f"--net=/proc/{self.holder.pid}/ns/net", "--"]

    def run(self, *command: str) -> None:
        subprocess.run([*self.prefix, *command], check=True, capture_output=True)

    def close(self) -> None:
        self.holder.kill()
        self.holder.wait()
