"""The fault classes by name."""

from dataclasses import dataclass
from typing import Callable


@dataclass(frozen=True)
class Fault:
    """A fault class. `inject` breaks something for a while and may heal it.

    words: description for --list; stage: kind of network and disks, see `Campaign`; needs: abilities that the network
    or the machine must have; second: whether a second fault may follow while the cluster recovers.
    """
    name: str
    words: str
    inject: Callable
    stage: str = "links"
    needs: frozenset = frozenset()
    second: bool = True


FAULTS = {}


def fault(name, words, stage="links", needs=(), second=True):
    """Registers the function below as a fault class."""
    def register(inject):
        FAULTS[name] = Fault(name, words, inject, stage, frozenset(needs), second)
        return inject

    return register
