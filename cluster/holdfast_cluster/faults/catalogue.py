"""The fault classes by name."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from holdfast_cluster.faults.rounds import Round


Inject = Callable[["Round"], None]


@dataclass(frozen=True)
class Fault:
    """A fault class. `inject` breaks something for a while and may heal it.

    words: description for --list; stage: kind of network, disks and nodes, see `Campaign`; needs: abilities that the
    network or the machine must have; second: whether a second fault may follow while the cluster recovers;
    control_loses: whether a leader goes on without a majority for a moment, so that leader-only acks must lose records.
    """

    name: str
    words: str
    inject: Inject
    stage: str = "links"
    needs: frozenset[str] = frozenset()
    second: bool = True
    control_loses: bool = False

    @property
    def family(self) -> str:
        module = self.inject.__module__.rpartition(".")[2]
        return next(family for family, modules in FAMILIES.items() if module in modules)


FAULTS: dict[str, Fault] = {}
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


def fault(
    name: str,
    words: str,
    stage: str = "links",
    needs: Iterable[str] = (),
    second: bool = True,
    control_loses: bool = False,
) -> Callable[[Inject], Inject]:
    """Registers the function below as a fault class."""

    def register(inject: Inject) -> Inject:
        FAULTS[name] = Fault(name, words, inject, stage, frozenset(needs), second, control_loses)
        return inject

    return register


def classes_of(names: Collection[str] | None) -> list[str]:
    """Names of the classes that `names` select; each is a class or a family. All classes if there are none."""
    return [one.name for one in FAULTS.values() if not names or one.name in names or one.family in names]
