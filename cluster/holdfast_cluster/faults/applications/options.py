"""The application under test, and how a run treats it."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Options:
    # Shell commands; None stands for the built-in client
    producer: str | None = None
    consumer: str | None = None
    # Seconds that a fault lasts. The default outlasts the common timeout of 30 s.
    hold: float = 35
    # Seconds that the consumer's work stalls, and that a program gets after SIGTERM. With less than its auto-commit
    # interval, an unsafe consumer can pass.
    stall: float = 12
    # Seconds without progress after which a missing message counts as lost
    grace: float = 15
    # Seconds that a program gets to start, to recover or to catch up
    timeout: float = 90
    spool: bool = False
    no_duplicates: bool = False
