"""The fault classes by name."""

from dataclasses import dataclass
from typing import Callable


@dataclass(frozen=True)
class Fault:
    """A fault class. `inject` breaks something for a while and may heal it.

    words: description for --list; stage: kind of network, disks and nodes, see `Campaign`; needs: abilities that the
    network or the machine must have; second: whether a second fault may follow while the cluster recovers;
    control_loses: whether a leader goes on without a majority for a moment, so that leader-only acks must lose records.
    """

    name: str
    words: str
    inject: Callable
    stage: str = "links"
    needs: frozenset = frozenset()
    second: bool = True
    control_loses: bool = False

    @property
    def family(self):
        module = self.inject.__module__.rpartition(".")[2]
        return next(family for family, modules in FAMILIES.items() if module in modules)


FAULTS = {}
# Each family, with the modules that define its classes
FAMILIES = {
    "partition": ("cuts",),
    "crash": ("crashes", "storms"),
    "disk": ("disks",),
    "members": ("members",),
    "network": ("networks",),
    "clock": ("clocks",),
    "five": ("five_nodes",),
    "recovery": ("lost_entries",),
    "outage": ("outages",),
}


def fault(name, words, stage="links", needs=(), second=True, control_loses=False):
    """Registers the function below as a fault class."""

    def register(inject):
        FAULTS[name] = Fault(name, words, inject, stage, frozenset(needs), second, control_loses)
        return inject

    return register


def classes_of(names):
    """Names of the classes that `names` select; each is a class or a family. All classes if there are none."""
    return [one.name for one in FAULTS.values() if not names or one.name in names or one.family in names]
