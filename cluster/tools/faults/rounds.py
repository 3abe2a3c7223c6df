"""One round: normal traffic, a fault, healing, perhaps a second fault during the recovery, and the verdict."""

import math
import random
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field

from faults.sites import ask_all
from faults.stage import SIZE
from history import RoundVerdict, judge_round
from nodes import ClusterError

WARM_UP = 0.5
LIVENESS_SECONDS = 30
READ_SECONDS = 60
READ_AGAIN_SECONDS = 600


@dataclass
class Outcome:
    """Result of a round. Times are in seconds, or None if the class does not measure them.

    told: what was done; problem: error that stopped the round; fired: how often the fault took effect
    failover, recovery: from the fault, and from healing, until clients were served again
    queue_failover, queue_recovery: the same for the AMQP clients
    rocketmq_failover, rocketmq_recovery: the same for the RocketMQ clients
    unavailable: longest time without an acknowledgement
    """
    fault: str
    seed: int
    verdict: RoundVerdict
    told: list = field(default_factory=list)
    problem: str | None = None
    failover: float | None = None
    recovery: float | None = None
    queue_failover: float | None = None
    queue_recovery: float | None = None
    rocketmq_failover: float | None = None
    rocketmq_recovery: float | None = None
    unavailable: float = 0.0
    fired: int = 0

    @property
    def good(self):
        return self.problem is None and self.verdict.good

    def say(self, words):
        self.told.append(words)

    def fail(self, error):
        self.problem = "; ".join(filter(None, [self.problem, str(error)]))

    def note_ends(self, stage):
        """Adds the nodes that ended without a cause. They come first, because they may explain all other errors."""
        ends = stage.take_unexplained_ends()
        self.verdict.ended += len(ends)
        self.verdict.examples[:0] = [f"ended: {words}" for words in ends]


def read_again(stage):
    """Last round of every stage: reads the records of all its rounds again."""
    outcome = Outcome("read-again", 0, RoundVerdict(), fired=1)
    try:
        stage.begin_round(outcome.seed)
        outcome.verdict = stage.read_again(READ_AGAIN_SECONDS)
        stage.shares.judge(outcome.verdict, LIVENESS_SECONDS, drains=True)
        outcome.say(f"{outcome.verdict.stored:,} records of the {stage.name} stage read again")
    except (ClusterError, OSError) as error:
        outcome.fail(error)
    outcome.note_ends(stage)
    return outcome


class Round:
    """One round on a stage. Its fault class picks nodes and breaks things through this object."""

    def __init__(self, stage, fault, seed, pace=1.0):
        self.stage, self.fault, self.seed, self.pace = stage, fault, seed, pace
        self.is_brief = pace < 1
        self.network, self.cluster = stage.network, stage.cluster
        self.own_seed = f"{fault.name} {seed}"
        self.random = random.Random(self.own_seed)
        self.outcome = Outcome(fault.name, seed, RoundVerdict())
        self.injected_at = self.healed_at = None
        # Names of the sites whose queue clients must be served before the fault is healed
        self.awaited = []
        # Time until which a node must keep its AMQP connections, by its number
        self.healthy_until = {}

    def say(self, words):
        self.outcome.say(words)

    def leader(self):
        return self.stage.leader()

    def followers(self):
        return self.stage.followers()

    def others(self, *nodes):
        return [node for node in self.cluster.nodes if node not in nodes]

    def pick(self, nodes):
        return self.random.choice(list(nodes))

    def injected(self, words, count=1):
        """Notes that a fault has begun. The failover time is measured from the first call."""
        self.outcome.fired += count
        if words:
            self.say(words)
        if self.injected_at is None:
            self.injected_at = time.monotonic()
            if self.is_brief:
                # The messages that wait now become due during the fault. Later ones would prolong the round.
                self.stage.rocketmq.send_only_plain()

    def hits_only(self, *nodes):
        """Notes that all other nodes stay up and connected, so they must keep their AMQP connections."""
        self.healthy_until = {node.number: math.inf for node in self.others(*nodes)}

    def hold(self, low, high):
        time.sleep(self.random.uniform(low, high) * self.pace)

    def heal(self):
        # The queue clients are awaited only here, so that they reconnect while the fault lasts anyway.
        if self.awaited:
            names, self.awaited = self.awaited, []
            # Deliveries wait 3 s for the consumers of a silent node. A brief fault is over sooner.
            roles = ["publisher"] if self.is_brief else ["publisher", "consumer"]
            self.outcome.queue_failover = self.stage.queues.wait_served(
                self.injected_at, LIVENESS_SECONDS, names, roles)
            # A RocketMQ client stays for 2 s with a node that has no leader. A brief fault is over sooner.
            if not self.is_brief:
                self.outcome.rocketmq_failover = self.stage.rocketmq.wait_served(
                    self.injected_at, LIVENESS_SECONDS, names)
        self.stage.restore()
        self.healed_at = time.monotonic()

    def await_failover(self, sites=None):
        """Waits during the fault until `sites`, by default all, are served again."""
        times = self.stage.wait_written(self.injected_at, LIVENESS_SECONDS, sites)
        self.outcome.failover = max(times.values()) - self.injected_at
        self.awaited = list(times)

    # Steps of a round

    def play(self):
        """Plays and judges the round, and returns its outcome. Heals every fault unless it is interrupted."""
        began = time.monotonic()
        try:
            self.stage.begin_round(self.own_seed)
            self.stage.resume_writing()
            self.stage.rocketmq.resume(self.is_brief)
            self.stage.wait_written(began, LIVENESS_SECONDS)
            self.stage.replace_topic()
            time.sleep(WARM_UP)
            self.stage.queues.wait_served(began, LIVENESS_SECONDS)
            self.stage.queues.wait_for_echoes()
            self.stage.rocketmq.wait_served(began, LIVENESS_SECONDS)
            self.fault.inject(self)
            if self.healed_at is None:
                self.heal()
            self._second_fault()
            self._await_recovery()
        except (ClusterError, OSError) as error:
            self.outcome.fail(error)
        self._judge(began)
        self.outcome.note_ends(self.stage)
        return self.outcome

    def _second_fault(self):
        """Kills or pauses a node in some of the rounds while the cluster recovers."""
        if not self.fault.second or self.random.random() > 0.35:
            return
        time.sleep(self.random.uniform(0, 0.4))
        running = [node for node in self.cluster.nodes if node.pid is not None]
        if not running:
            return
        victim = self.pick(running)
        self.healthy_until = dict.fromkeys(self.healthy_until, time.monotonic())
        if self.random.random() < 0.5:
            victim.kill()
            self.say(f"then kill -9 of node {victim.number}")
            time.sleep(self.random.uniform(0, 1))
        else:
            victim.signal(signal.SIGSTOP)
            self.say(f"then SIGSTOP of node {victim.number}")
            time.sleep(self.random.uniform(0.2, 1.5))
        self.heal()

    def _await_recovery(self):
        times = self.stage.wait_written(self.healed_at, LIVENESS_SECONDS)
        self.outcome.recovery = max(times.values()) - self.healed_at
        self.cluster.wait_ready(LIVENESS_SECONDS)
        time.sleep(WARM_UP * self.pace)
        self.outcome.queue_recovery = self.stage.queues.wait_served(self.healed_at, LIVENESS_SECONDS)
        # After a brief round, reading back waits for the RocketMQ consumers, and the next round for the producers.
        if not self.is_brief:
            self.outcome.rocketmq_recovery = self.stage.rocketmq.wait_served(self.healed_at, LIVENESS_SECONDS)

    def _judge(self, began):
        found = None
        try:
            if self.outcome.problem is not None:
                self.stage.restore()
            found = self._read_back(began)
        except (ClusterError, OSError) as error:
            self.outcome.fail(error)
        try:
            # Histories are taken after every failure, too: they help to find its cause.
            histories = self.stage.take_histories()
            queue_events = self.stage.queues.take_histories()
            self.stage.rocketmq.take_histories()
            self.stage.shares.take_histories()
            if found is not None:
                self._compare(histories, found)
                self.stage.queues.judge(self.outcome.verdict, self.healthy_until, *queue_events)
                self.stage.rocketmq.judge(self.outcome.verdict)
                # A brief round does not wait for locks and invisible times. The last round of the stage does.
                self.stage.shares.judge(self.outcome.verdict, LIVENESS_SECONDS, drains=not self.is_brief)
                self.stage.compare_topics(LIVENESS_SECONDS)
        except (ClusterError, OSError) as error:
            self.outcome.fail(error)

    def _read_back(self, began):
        """Reads all records that the round has stored, once the writers are done. Then waits for the consumers."""
        stage = self.stage
        stage.pause_writing(LIVENESS_SECONDS)
        gaps = ask_all(stage.sites, "gap", **{"from": began + WARM_UP, "to": time.monotonic() - WARM_UP})
        self.outcome.unavailable = max(reply["gap"] for reply in gaps)
        with ThreadPoolExecutor() as beside:
            draining = [beside.submit(traffic.drain, LIVENESS_SECONDS) for traffic in (stage.queues, stage.rocketmq)]
            found = stage.read_round(READ_SECONDS)
            stage.wait_seen(stage.ends(found), LIVENESS_SECONDS)
            for one in draining:
                one.result()
        stage.compare_nodes(LIVENESS_SECONDS)
        return found

    def _compare(self, histories, found):
        stage = self.stage
        verdict = self.outcome.verdict = judge_round(histories, stage.began_at, found, SIZE)
        stage.began_at = stage.ends(found)
        stage.keep_log(verdict.log)
        verdict.log = {}
        for words in stage.resources.leaks(LIVENESS_SECONDS):
            verdict.note("leaks", words)
