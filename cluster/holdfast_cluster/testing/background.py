"""Repeats requests in the background of a test."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from holdfast_cluster.waiting import wait_until


@contextmanager
def load(*requests):
    """Repeats each request on a thread, without retries. Yields a function that waits until each has run again."""
    stop, counts = threading.Event(), [0] * len(requests)

    def repeat(index):
        while not stop.is_set():
            requests[index]()
            counts[index] += 1

    def progress():
        before = list(counts)
        wait_until(
            lambda: (
                any(job.result() for job in jobs if job.done())
                or all(now > then + 1 for now, then in zip(counts, before))
            ),
            60,
            "more requests",
        )

    with ThreadPoolExecutor(len(requests)) as pool:
        jobs = [pool.submit(repeat, index) for index in range(len(requests))]
        try:
            yield progress
        finally:
            stop.set()
        for job in jobs:
            job.result()
