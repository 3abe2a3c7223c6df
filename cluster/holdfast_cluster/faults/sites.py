"""Starts the processes of the client sites and sends them requests."""

import json
import select
import subprocess
import sys
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults.narrowing import required
from holdfast_cluster.faults.spaces import die_with_parent

CLIENT = Path(__file__).with_name("client.py")
SITES = ("c1", "c2", "c3")


class ClientSite:
    """Process of `client.py`, or of another `program`, at one place of the network."""

    def __init__(self, name: str, prefix: Sequence[str], log: Path, program: Path = CLIENT) -> None:
        self.name = name
        with open(log, "ab") as handle:
            self.process = subprocess.Popen(
                [*prefix, sys.executable, str(program)],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=handle,
                preexec_fn=die_with_parent,
                start_new_session=True,
            )
        self.requests, self.replies = required(self.process.stdin), required(self.process.stdout)
        self.log = log

    def ask(self, do: str, seconds: float = 30, **arguments: Any) -> dict[str, Any]:
        self.tell(do, **arguments)
        return self.answer(seconds)

    def tell(self, do: str, **arguments: Any) -> None:
        # If the process has exited, `answer` reports it.
        with suppress(BrokenPipeError):
            self.requests.write(json.dumps({"do": do, **arguments}).encode() + b"\n")
            self.requests.flush()

    def answer(self, seconds: float = 30) -> dict[str, Any]:
        if not select.select([self.replies], [], [], seconds)[0]:
            raise ClusterError(f"client site {self.name} did not answer within {seconds} s; its log: {self.log}")
        line = self.replies.readline()
        if not line:
            raise ClusterError(f"client site {self.name} exited; its log: {self.log}")
        reply = json.loads(line)
        if "error" in reply:
            raise ClusterError(f"client site {self.name}: {reply['error']}")
        return reply

    def close(self) -> None:
        self.process.kill()
        self.process.wait()
        # A process that exited earlier may have left requests unread. They cannot be delivered now.
        with suppress(BrokenPipeError):
            self.requests.close()
        self.replies.close()


def ask_all(sites: Sequence[ClientSite], do: str, seconds: float = 30, **arguments: Any) -> list[dict[str, Any]]:
    """Sends a request to all sites and returns their answers. All of them are read before an error is raised."""
    for site in sites:
        site.tell(do, **arguments)
    answers, problems = [], []
    for site in sites:
        try:
            answers.append(site.answer(seconds))
        except ClusterError as error:
            problems.append(str(error))
    if problems:
        raise ClusterError("; ".join(problems))
    return answers


def wait_served(
    sites: Sequence[ClientSite], after: float, seconds: float, what: str, **arguments: Any
) -> dict[str, float]:
    """Waits until each site has made progress since the time `after`. Returns the time of that progress, by site."""
    times = {}
    deadline = time.monotonic() + seconds
    while waiting := [site for site in sites if site.name not in times]:
        if time.monotonic() > deadline:
            raise ClusterError(f"no {what} for {', '.join(site.name for site in waiting)} within {seconds:g} s")
        for site, reply in zip(waiting, ask_all(waiting, "progress", after=after, **arguments)):
            if reply["fatal"]:
                raise ClusterError(f"a client of {site.name} gave up: {reply['fatal']}")
            if reply["at"] is not None:
                times[site.name] = reply["at"]
        if len(times) < len(sites):
            time.sleep(0.01)
    return times
