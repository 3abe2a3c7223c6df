"""The parts of a row of the table."""

from __future__ import annotations

from collections.abc import Callable, Generator
from dataclasses import dataclass

from holdfast_cluster.bench.features.testbed import Testbed

# The units of work in an operation, such as messages or listed queues, and the function that performs it
Operation = tuple[int, Callable[[], object]]
Operations = Generator[Operation, None, None]
# A scenario sets up what it needs for a size, and then yields operations for as long as it is asked. Only their
# functions are measured, so the scenario can refill a queue between two of them.
Scenario = Callable[[Testbed, int], Operations]

BODY = b"0123456789" * 20
# The plain paths that several interfaces are compared with
PRODUCE, PRODUCE_ONE = "Kafka: produce", "Kafka: produce one at a time"
FETCH, REQUEST, CONNECTION = "Kafka: fetch", "Kafka: request that stores nothing", "Kafka: empty connection"
LISTING = "Kafka: metadata of all topics"
PUBLISH, PUBLISH_ONE, CONSUME = "AMQP: publish", "AMQP: publish one at a time", "AMQP: consume"


@dataclass(frozen=True)
class Feature:
    # "INTERFACE: what is done"
    name: str
    # Name of the feature that this one is compared with. That is its own name if nothing is plainer.
    plain: str
    scenario: Scenario
    # The usual size. It is the amount of work, or else the N in the name.
    size: int
    # Features with the same name here and the same options share a cluster. A scenario needs a name if it lists
    # everything, or leaves much behind.
    cluster: str = ""
    # Options of `holdfast serve`
    options: tuple[str, ...] = ()
    # Whether the operation waits for a timer, or has background work. Then it runs only alone, and its awaited commits
    # are not counted: each moment of such a wait would look like one for the publisher's commit.
    is_timed: bool = False


def repeated(units: int, operate: Callable[[], object]) -> Operations:
    """For an operation that needs no preparation."""
    while True:
        yield units, operate


def one_by_one(count: int, step: Callable[[int], object]) -> Operations:
    """For an operation that calls `step` with each number below `count`."""
    return repeated(count, lambda: [step(number) for number in range(count)])
