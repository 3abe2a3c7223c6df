"""Waits for a condition, with a deadline."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Literal, TypeVar

from holdfast_cluster.errors import ClusterError

T = TypeVar("T")

POLL_SECONDS = 0.02


def wait_until(condition: Callable[[], T | Literal[False] | None], seconds: float, what: str) -> T:
    """Returns the first true value of `condition()`. After `seconds`, raises ClusterError, which names `what`."""
    deadline = time.monotonic() + seconds
    while True:
        value = condition()
        if value:
            return value
        if time.monotonic() >= deadline:
            raise ClusterError(f"timed out after {seconds:g} s waiting for {what}")
        time.sleep(POLL_SECONDS)
