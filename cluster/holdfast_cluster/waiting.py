"""Waits for a condition, with a deadline."""

import time

from holdfast_cluster.errors import ClusterError

POLL_SECONDS = 0.02


def wait_until(condition, seconds, what):
    """Returns the first true value of `condition()`. After `seconds`, raises ClusterError, which names `what`."""
    deadline = time.monotonic() + seconds
    while True:
        value = condition()
        if value:
            return value
        if time.monotonic() >= deadline:
            raise ClusterError(f"after {seconds:g} s still waiting for {what}")
        time.sleep(POLL_SECONDS)
