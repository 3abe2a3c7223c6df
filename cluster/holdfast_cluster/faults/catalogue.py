"""The fault classes by name."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable

from holdfast_cluster.faults.rounds import Fault, Inject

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


def family_of(fault: Fault) -> str:
    module = fault.inject.__module__.rpartition(".")[2]
    return next(family for family, modules in FAMILIES.items() if module in modules)


def classes_of(names: Collection[str] | None) -> list[str]:
    """Names of the classes that `names` select; each is a class or a family. All classes if there are none."""
    return [one.name for one in FAULTS.values() if not names or one.name in names or family_of(one) in names]
