"""One round: normal traffic, a fault, healing, perhaps a second fault during the recovery, and the verdict."""

from __future__ import annotations

import random
import signal
import time
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults.links import KernelNetwork
from holdfast_cluster.faults.narrowing import narrow, required
from holdfast_cluster.faults.outcomes import CONTROL, READ_AGAIN, Outcome
from holdfast_cluster.faults.placed import compare_nodes, placed
from holdfast_cluster.faults.proxied import ProxyNetwork
from holdfast_cluster.faults.sites import ClientSite
from holdfast_cluster.faults.testbed import LIVENESS_SECONDS
from holdfast_cluster.nodes import Node

if TYPE_CHECKING:
    from holdfast_cluster.faults.stage import Stage


WARM_UP = 0.5
READ_SECONDS = 60
READ_AGAIN_SECONDS = 600
# A monotonic time that is never reached. JSON has no infinity.
NEVER = 1e15

T = TypeVar("T")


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


def finish(outcome: Outcome, stage: Stage) -> Outcome:
    """Adds what the nodes have done to a round that is over."""
    outcome.findings[:0] = [
        ["nodes", "exited", words] for node in stage.cluster.nodes for words in placed(node).take_unexplained_exits()
    ]
    outcome.roles = [change for node in stage.cluster.nodes for change in placed(node).take_role_changes()]
    outcome.ended = time.monotonic()
    return outcome


def read_again(stage: Stage) -> Outcome:
    """Last round of every stage: reads the records of all its rounds again. They are not saved a second time."""
    outcome = Outcome(READ_AGAIN, 0, stage.number, time.monotonic(), fired=1)
    try:
        stage.begin_round(outcome.seed)
        verdict = stage.records.read_again(READ_AGAIN_SECONDS)
        outcome.findings = [["records", *words.split(": ", 1)] for words in verdict.examples]
        outcome.say(
            f"{verdict.stored:,} records of all rounds on this cluster were read again"
            + ("" if verdict.good else f": {verdict}")
        )
        outcome.findings += stage.kafka.read_again(READ_AGAIN_SECONDS)
        stage.shares.collect(LIVENESS_SECONDS, drains=True)
        outcome.histories, outcome.complete = {"shares": stage.shares.take_history()}, ["shares"]
    except (ClusterError, OSError) as error:
        outcome.fail(error)
    return finish(outcome, stage)


class Round:
    """One round on a stage. Its fault class picks nodes and breaks things through this object."""

    def __init__(self, stage: Stage, fault: Fault, seed: int, pace: float = 1.0) -> None:
        self.stage, self.fault, self.seed, self.pace = stage, fault, seed, pace
        self.is_brief = pace < 1
        self.network, self.cluster = stage.network, stage.cluster
        self.own_seed = f"{fault.name} {seed}"
        self.random = random.Random(self.own_seed)
        self.outcome = Outcome(fault.name, seed, stage.number, nodes=len(stage.cluster.nodes))
        self.injected_at = self.healed_at = None
        # Names of the sites whose queue clients must be served before the fault is healed
        self.awaited = []
        # Start of the fault that lasts now; None while there is none
        self.broken_at = None

    @property
    def kernel(self) -> KernelNetwork:
        """The network, for a class with `needs` that only the kernel meets."""
        return narrow(self.network, KernelNetwork)

    @property
    def proxy(self) -> ProxyNetwork:
        """The network, for a class with `needs` that only the proxy meets."""
        return narrow(self.network, ProxyNetwork)

    def say(self, words: str) -> None:
        self.outcome.say(words)

    def leader(self) -> Node:
        return self.stage.leader()

    def followers(self) -> list[Node]:
        return self.stage.followers()

    def others(self, *nodes: Node) -> list[Node]:
        return [node for node in self.cluster.nodes if node not in nodes]

    def pick(self, nodes: Iterable[T]) -> T:
        return self.random.choice(list(nodes))

    def injected(self, words: str, count: int = 1) -> None:
        """Notes that a fault has begun. The failover time is measured from the first call."""
        self.outcome.fired += count
        if words:
            self.say(words)
        self.broken_at = self.broken_at or time.monotonic()
        if self.injected_at is None:
            self.injected_at = self.broken_at
            if self.is_brief:
                # The messages that wait now become due during the fault. Later ones would prolong the round.
                self.stage.rocketmq.send_only_plain()

    def found(self, kind: str, words: str) -> None:
        """Notes that the nodes have broken the property `kind`. The round goes on, and fails."""
        self.outcome.findings.append(["nodes", kind, words])

    def hits_only(self, *nodes: Node) -> None:
        """Notes that all other nodes stay up and connected, so they must keep their AMQP connections."""
        self.stage.queues.healthy_until = {node.number: NEVER for node in self.others(*nodes)}

    def hold(self, low: float, high: float) -> None:
        time.sleep(self.random.uniform(low, high) * self.pace)

    def await_other_clients(self) -> None:
        """Waits until the AMQP and RocketMQ clients at the sites of `await_failover` are served, too."""
        if self.awaited:
            names, self.awaited = self.awaited, []
            # Deliveries wait 3 s for the consumers of an unreachable node. A brief fault is over sooner.
            roles = ["publisher"] if self.is_brief else ["publisher", "consumer"]
            self.outcome.queue_failover = self.stage.queues.wait_served(
                required(self.injected_at), LIVENESS_SECONDS, names, roles
            )
            # A RocketMQ client stays for 2 s with a node that has no leader. A brief fault is over sooner.
            if not self.is_brief:
                self.outcome.rocketmq_failover = self.stage.rocketmq.wait_served(
                    required(self.injected_at), LIVENESS_SECONDS, names
                )

    def heal(self) -> None:
        # The queue clients are awaited only here, so that they reconnect while the fault lasts anyway.
        self.await_other_clients()
        self.stage.restore()
        self.healed_at = time.monotonic()
        self._end_fault()

    def _end_fault(self) -> None:
        if self.broken_at is not None:
            self.outcome.faults.append([self.broken_at, time.monotonic()])
        self.broken_at = None

    def await_failover(self, sites: Sequence[ClientSite] | None = None) -> None:
        """Waits during the fault until `sites`, by default all, are served again."""
        times = self.stage.records.wait_served(required(self.injected_at), LIVENESS_SECONDS, sites)
        self.outcome.failover = max(times.values()) - required(self.injected_at)
        self.awaited = list(times)

    # Steps of a round

    def play(self) -> Outcome:
        """Plays the round, and returns its outcome without verdicts. Heals every fault unless it is interrupted."""
        stage = self.stage
        began = self.outcome.began = time.monotonic()
        try:
            stage.begin_round(self.own_seed)
            for workload in (stage.records, stage.control, stage.kafka, stage.queues):
                workload.resume()
            stage.rocketmq.resume(self.is_brief)
            stage.records.wait_served(began, LIVENESS_SECONDS)
            stage.replace_topic()
            time.sleep(WARM_UP)
            for workload in (stage.control, stage.kafka, stage.queues, stage.rocketmq):
                workload.wait_served(began, LIVENESS_SECONDS)
            stage.queues.wait_for_echoes()
            self.fault.inject(self)
            if self.healed_at is None:
                self.heal()
            self._second_fault()
            self._await_recovery()
        except (ClusterError, OSError) as error:
            self.outcome.fail(error)
        self._end_fault()
        self._collect()
        return finish(self.outcome, stage)

    def _second_fault(self) -> None:
        """Kills or pauses a node in some of the rounds while the cluster recovers."""
        if not self.fault.second or self.random.random() > 0.35:
            return
        time.sleep(self.random.uniform(0, 0.4))
        running = [node for node in self.cluster.nodes if node.pid is not None]
        if not running:
            return
        victim = self.pick(running)
        self.broken_at = time.monotonic()
        self.stage.queues.healthy_until = dict.fromkeys(self.stage.queues.healthy_until, self.broken_at)
        if self.random.random() < 0.5:
            victim.kill()
            self.say(f"then kill -9 of node {victim.number}")
            time.sleep(self.random.uniform(0, 1))
        else:
            victim.signal(signal.SIGSTOP)
            self.say(f"then SIGSTOP of node {victim.number}")
            time.sleep(self.random.uniform(0.2, 1.5))
        self.heal()

    def _await_recovery(self) -> None:
        healed_at = required(self.healed_at)
        times = self.stage.records.wait_served(healed_at, LIVENESS_SECONDS)
        self.outcome.recovery = max(times.values()) - healed_at
        self.cluster.wait_ready(LIVENESS_SECONDS)
        time.sleep(WARM_UP * self.pace)
        self.outcome.queue_recovery = self.stage.queues.wait_served(healed_at, LIVENESS_SECONDS)
        # After a brief round, reading back waits for the RocketMQ consumers, and the next round for the producers.
        if not self.is_brief:
            self.outcome.rocketmq_recovery = self.stage.rocketmq.wait_served(healed_at, LIVENESS_SECONDS)

    def _collect(self) -> None:
        stage, outcome = self.stage, self.outcome
        try:
            if outcome.problem is not None:
                stage.restore()
            self._read_back()
            compare_nodes(stage.cluster, LIVENESS_SECONDS)
            stage.compare_topics(LIVENESS_SECONDS)
            outcome.findings += [["nodes", "leaks", words] for words in stage.resources.leaks(LIVENESS_SECONDS)]
        except (ClusterError, OSError) as error:
            outcome.fail(error)
        # Histories are taken after every failure, too: they help to find its cause.
        for name, workload in stage.workloads.items():
            try:
                outcome.histories[name] = workload.take_history()
            except ClusterError as error:
                outcome.fail(error)

    def _read_back(self) -> None:
        """Reads all that the round has stored, once the writers are done. Then waits for the consumers."""
        stage = self.stage

        def pause_control() -> None:
            stage.control.pause(LIVENESS_SECONDS)
            # A quorum ack for a later record shows that the control's last records are committed, and can be read.
            stage.records.wait_served(time.monotonic(), LIVENESS_SECONDS)

        def read_records() -> None:
            stage.records.pause(LIVENESS_SECONDS)
            self.outcome.unavailable = stage.records.longest_gap(self.outcome.began, WARM_UP)
            stage.records.read_back(READ_SECONDS, LIVENESS_SECONDS)

        work = {
            "records": read_records,
            **{
                name: partial(workload.drain, LIVENESS_SECONDS)
                for name, workload in (("queues", stage.queues), ("rocketmq", stage.rocketmq), ("kafka", stage.kafka))
            },
        }
        if self._succeeds(pause_control):
            work[CONTROL] = partial(stage.control.read_back, READ_SECONDS, LIVENESS_SECONDS)
        # A workload that fails must not hide the losses of the others.
        with ThreadPoolExecutor(len(work)) as beside:
            results = {name: beside.submit(one) for name, one in work.items()}
        self.outcome.complete = [name for name, result in results.items() if self._succeeds(result.result)]
        # A brief round does not wait for locks and invisible times. The last round of the stage does.
        if "rocketmq" in self.outcome.complete:
            stage.shares.collect(LIVENESS_SECONDS, drains=not self.is_brief)
            self.outcome.complete.append("shares")

    def _succeeds(self, step: Callable[[], object]) -> bool:
        """Runs `step`. Its error fails the round."""
        try:
            step()
            return True
        except (ClusterError, OSError) as error:
            self.outcome.fail(error)
            return False
