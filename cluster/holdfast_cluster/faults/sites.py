"""Starts the processes of the client sites and sends them requests."""

import json
import select
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults.spaces import die_with_parent

CLIENT = Path(__file__).with_name("client.py")
SITES = ("c1", "c2", "c3")


class ClientSite:
    """Process of `client.py`, or of another `program`, at one place of the network."""

    def __init__(self, name, prefix, log, program=CLIENT):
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
        self.log = log

    def ask(self, do, seconds=30, **arguments):
        self.tell(do, **arguments)
        return self.answer(seconds)

    def tell(self, do, **arguments):
        # If the process has ended, `answer` reports it.
        with suppress(BrokenPipeError):
            self.process.stdin.write(json.dumps({"do": do, **arguments}).encode() + b"\n")
            self.process.stdin.flush()

    def answer(self, seconds=30):
        if not select.select([self.process.stdout], [], [], seconds)[0]:
            raise ClusterError(f"client site {self.name} did not answer within {seconds} s; its log: {self.log}")
        line = self.process.stdout.readline()
        if not line:
            raise ClusterError(f"client site {self.name} ended; its log: {self.log}")
        reply = json.loads(line)
        if "error" in reply:
            raise ClusterError(f"client site {self.name}: {reply['error']}")
        return reply

    def close(self):
        self.process.kill()
        self.process.wait()
        # A process that ended earlier may have left requests unread. They cannot be delivered now.
        with suppress(BrokenPipeError):
            self.process.stdin.close()
        self.process.stdout.close()


def ask_all(sites, do, seconds=30, **arguments):
    """Sends a request to all sites and returns their answers. All of them are heard before an error is raised."""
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


def wait_served(sites, after, seconds, what, **arguments):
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
