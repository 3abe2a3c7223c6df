"""Plays one scene: normal traffic, the fault, recovery, and the wait for missing messages."""

from __future__ import annotations

import itertools
import os
import shlex
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterable
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING, cast

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults.applications.contract import KAFKA, new_token
from holdfast_cluster.faults.applications.evidence import Evidence
from holdfast_cluster.faults.applications.options import Options
from holdfast_cluster.faults.applications.programs import MAX_IDS, Program
from holdfast_cluster.faults.applications.scene import Scene
from holdfast_cluster.faults.applications.scene_stage import SceneStage
from holdfast_cluster.faults.applications.verdicts import History, first_times, judge
from holdfast_cluster.faults.crashes import new_leader
from holdfast_cluster.faults.outcomes import Outcome
from holdfast_cluster.faults.rounds import Fault, Round, finish
from holdfast_cluster.nodes import Node
from holdfast_cluster.paths import REPOSITORY

if TYPE_CHECKING:
    from holdfast_cluster.faults.stage import Stage


BUILT_IN = Path(__file__).with_name("built_in.py")
# Messages that must get through before the fault, and again after it
PROOF_MESSAGES = 5
# Later messages that the consumer gets, so that it can fill a batch or overtake a missing message in each partition
LATER_MESSAGES = 30
MAX_FAILED_STARTS = 4
# Number of the second consumer's first start, which keeps its $ID_PREFIX unique
SECOND_CONSUMER_START = 1001
# Facts that are normal while the programs start, for example before the consumer has declared its queue
START_UP_FACTS = ("refused", "unrouted", "unroutable", "deleted", "rolled_back")
MAX_PIPE_DELAY_SECONDS = 1
POLL_SECONDS, SEARCH_SECONDS, PROGRESS_SECONDS = 0.1, 1, 15


class SceneRound(Round):
    """A round whose clients are the application's. The suite's own fault classes run on it unchanged."""

    def __init__(self, scene: "Scene[SceneRound]", options: Options, port_offset: int, cleanup: ExitStack) -> None:
        self.scene_stage = SceneStage(scene, port_offset, options.spool, cleanup)
        # A scene and its stage have only the members that the scenes' fault classes use.
        super().__init__(cast("Stage", self.scene_stage), cast(Fault, scene), seed=1)
        self.scene, self.options, self.token, self._cleanup = scene, options, new_token(), cleanup
        self.evidence = Evidence(self.cluster, self.token)
        self.history = History(forbids_duplicates=options.no_duplicates)
        self.victims: tuple[Node, ...] = ()
        self._start_up_facts: Counter[str] = Counter()
        self._interrupted_at = 0.0
        # All instances, and the one that faults hit and that must recover
        self.consumers = [self._start("consumer", options.consumer)]
        self.consumer = self.consumers[0]
        self.producer = self._start("producer", options.producer)

    def _start(self, role: str, command: str | None, first_start: int = 1) -> Program:
        variables = {**os.environ, **self.scene_stage.variables(role)}
        # cluster/faults has replaced the user's PYTHONPATH by its own.
        variables["PYTHONPATH"] = (
            os.environ.get("CLUSTER_USER_PYTHONPATH", "") if command else str(REPOSITORY / "cluster")
        )
        command = command or shlex.join([sys.executable, str(BUILT_IN), role])
        program = Program(role, command, variables, self.token, first_start)
        self._cleanup.callback(program.close)
        return program

    # Interface for fault classes

    def say(self, words: str) -> None:
        super().say(words)
        self._progress(words)

    def pick(self, nodes: Iterable[Node]) -> Node:
        return self.leader()

    def hits_only(self, *nodes: Node) -> None:
        self.victims = nodes

    def injected(self, words: str, count: int = 1) -> None:
        super().injected(words, count)
        self.held_until = time.monotonic() + self.options.hold

    def hold(self, low: float = 0, high: float = 0) -> None:
        """Waits for --hold, whatever the fault class asks for."""
        time.sleep(max(self.held_until - time.monotonic(), 0))

    def await_failover(self, sites: object = None) -> None:
        for node in self.victims:
            self.say(f"{new_leader(self, node)} is the new leader")
            self.hold()

    def wait(self, condition: Callable[[], object], problem: str, program: Program) -> None:
        if not self._poll(condition, f"the {program.role}"):
            raise blame(program, f"{problem} (--timeout {self.options.timeout:g}).")

    def happens(self, condition: Callable[[], object], seconds: float) -> bool:
        """Returns whether `condition` becomes true within `seconds`."""
        return self._poll(condition, "the consumer", extra=seconds - self.options.timeout)

    def await_shutdown(self, program: Program) -> None:
        """Kills a program that does not exit after its SIGTERM, as Kubernetes does."""
        if not program.exits_within(self.options.stall):
            program.kill()
            self.say(f"kill -9 of the {program.role}, which has not exited")

    def reconnect_producer(self, links: list[tuple[str, str]]) -> None:
        self.proxy.reset(links)
        self.say("the producer's connections are reset")
        goal = len(self.producer.output.ids) + PROOF_MESSAGES
        self.wait(lambda: len(self.producer.output.ids) > goal, "The producer did not reconnect", self.producer)
        # The old channel's confirms say nothing about the new one.
        self.history.facts.pop("confirming", None)
        self._note_findings()

    def add_consumer(self) -> Program:
        self.consumers.append(self._start("consumer", self.options.consumer, SECOND_CONSUMER_START))
        return self.consumers[-1]

    def interrupt_consumer(self) -> None:
        self._interrupted_at = time.monotonic()
        self.consumer.block_output()

    def remove_consumer(self, members: list[tuple[str, str]]) -> None:
        """Kills the consumer if it still runs, and ends the sessions of its group members."""
        self.consumer.kill()
        self.scene_stage.expire(members)
        self.history.interrupted += [id_ for moment, id_ in self.consumer.output.ids if moment > self._interrupted_at]

    def checkpoint(self, moment: str) -> None:
        """Notes which unfinished messages the consumer has acknowledged. This shows when it gave up a lost one."""
        acked = self.evidence.acked(lambda: sum(map(len, self._consumed())))
        done = self._done()
        sent = itertools.dropwhile(lambda id_: id_ not in done, self._sent())
        unfinished = [id_ for id_ in sent if id_ not in done]
        parts = [id_ for id_ in unfinished if id_ in acked], [id_ for id_ in unfinished if id_ not in acked]
        self.history.checkpoints.append((moment, *parts))
        if self.history.protocols.get("consumer") == KAFKA and not self.evidence.has_commits():
            self.history.facts["uncommitted"] = len(unfinished)
        self._note_findings()

    def _note_findings(self) -> None:
        """Keeps the highest counts, because nodes forget counts and findings when they restart."""
        history = self.history
        history.doctor |= self.evidence.doctor()
        history.facts = dict(Counter(history.facts) | (self.evidence.facts() - self._start_up_facts))

    def _poll(
        self, condition: Callable[[], object], subject: str, interval: float = POLL_SECONDS, extra: float = 0
    ) -> bool:
        """Returns whether `condition` becomes true within --timeout and `extra` seconds."""
        began = reported = time.monotonic()
        while not condition():
            self._check_programs()
            if time.monotonic() > began + self.options.timeout + extra:
                return False
            if time.monotonic() > reported + PROGRESS_SECONDS:
                reported = time.monotonic()
                self._progress(f"waiting for {subject}")
            time.sleep(interval)
        return True

    def _check_programs(self) -> None:
        for program in (self.producer, *self.consumers):
            if program.error:
                raise ClusterError(f"The suite cannot run the {program.role}: {program.error}")
            if program.output.is_full:
                raise blame(program, f"The {program.role} printed {MAX_IDS:,} ids. Send fewer messages a second.")

    def _progress(self, words: str) -> None:
        print(f"{time.monotonic() - self.outcome.began:>7.0f} s  {words}", flush=True)

    # Steps of a scene

    def play(self) -> Outcome:
        self.outcome.began = time.monotonic()
        try:
            self._warm_up()
            self.history.protocols = self.evidence.protocols()
            if self.options.spool:
                # The cluster sees the spool's protocol, which need not be the producer's.
                self.history.protocols.pop("producer", None)
            facts = self.evidence.facts()
            self._start_up_facts = Counter({name: facts[name] for name in START_UP_FACTS})
            self._note_findings()
            self.fault.inject(self)
            self.heal()
            exits = self.consumer.exits
            self._recover()
            self._settle()
            self.history.facts["exits"] = self.consumer.exits - exits
            self._check_programs()
            self._check_unique_ids()
        except (ClusterError, OSError) as error:
            self.outcome.fail(error)
        if self.cluster.leader():
            self._note_findings()
        self._end_fault()
        lost = {id_ for ids in judge(self.history).losses.values() for id_ in ids}
        for program in (self.producer, *self.consumers):
            if line := program.output.mention(lost):
                self.history.mentions[program.role] = line
        self.outcome.histories = {"application": vars(self.history)}
        return finish(self.outcome, self.stage)

    def _warm_up(self) -> None:
        for program in (self.producer, self.consumer):
            self._await_first_id(program)
        self._check_unique_ids()
        self.wait(
            lambda: len(self._done().intersection(self._sent())) >= PROOF_MESSAGES,
            f"The consumer printed fewer than {PROOF_MESSAGES} of the producer's ids",
            self.consumer,
        )
        self.wait(
            self.evidence.has_messages,
            "The messages bypass the suite's cluster: take its addresses from the environment",
            self.producer,
        )
        self._check_pipes()

    def _check_pipes(self) -> None:
        """A consumer's pipe would cause a false loss. A producer's would hide a real one, if it delays the ids."""
        (sent_at, _), (processed_at, _) = self.producer.output.ids[0], self.consumer.output.ids[0]
        is_delayed = sent_at > processed_at + MAX_PIPE_DELAY_SECONDS
        for program in (self.consumer, self.producer) if is_delayed else (self.consumer,):
            if program.has_piped_output():
                raise blame(
                    program, f"The {program.role} prints into a pipe, where a kill would lose ids. Start it directly."
                )

    def _await_first_id(self, program: Program) -> None:
        limit = program.exits + MAX_FAILED_STARTS
        self._poll(lambda: program.output.ids or program.exits >= limit, f"the {program.role}'s first id")
        if program.output.ids:
            return
        if program is self.consumer and not self.options.consumer:
            raise blame(
                self.producer,
                "No message with an id has arrived. Put the id into the message as plain text, "
                "and send it to $TOPIC, or declare $QUEUE.",
            )
        if program.exits >= limit:
            raise blame(program, f"The {program.role} exited {program.exits} times, and printed no id.")
        raise blame(
            program,
            f"The {program.role} printed no id in {self.options.timeout:g} s. An id is the producer's $ID_PREFIX "
            "followed by a number, alone on a line of standard output.",
        )

    def _check_unique_ids(self) -> None:
        lines = self.producer.output.ids[:]
        if len(first_times(lines)) < len(lines):
            raise blame(self.producer, "The producer printed an id twice, which could hide a loss. Print each id once.")

    def _sent(self, since: float = 0) -> list[str]:
        return [id_ for moment, id_ in self.producer.output.ids[:] if moment > since]

    def _consumed(self) -> tuple[list[tuple[float, str]], list[tuple[float, str]]]:
        """The processed and the skipped ids of all consumers, in the order of time."""
        outputs = [consumer.output for consumer in self.consumers]
        return (
            sorted(line for output in outputs for line in output.ids[:]),
            sorted(line for output in outputs for line in output.skipped[:]),
        )

    def _done(self) -> set[str]:
        return {id_ for _, id_ in self._consumed()[0]}

    def _observe(self) -> set[str]:
        """Updates the history, and returns all arrived ids. The log is read last, so it has all processed ids."""
        history = self.history
        history.processed, history.skipped = self._consumed()
        history.later, history.observed_at = self._sent()[len(history.sent) :], time.monotonic()
        history.stored = sorted(self.evidence.stored())
        return {*history.stored, *(id_ for _, id_ in history.processed + history.skipped)}

    def _recover(self) -> None:
        """Waits until new messages get through. Those that the producer sends afterwards are not judged."""
        for program in (self.producer, self.consumer):
            program.restart()
        self._progress("the fault is over")
        healed_at = time.monotonic()

        def has_recovered() -> bool:
            self.history.sent = self.producer.output.ids[:]
            recent = self._sent(healed_at)
            return len(self._observe().intersection(recent)) >= PROOF_MESSAGES

        if not self._poll(has_recovered, "new messages to arrive", SEARCH_SECONDS):
            program = self.consumer if self._sent(healed_at) and not self.history.stored else self.producer
            self.outcome.fail(
                blame(
                    program,
                    f"The {program.role} is slow or stuck: new messages did not get through within "
                    f"{self.options.timeout:g} s after the fault.",
                )
            )

    def _settle(self) -> None:
        """Waits for the missing ids. The producer keeps running at first, because it may still retry them."""
        history = self.history
        missing = set(judge(history).pending)
        progress = Quiet(self.options.grace)
        halves_are_resolved = False

        def has_producer_settled() -> bool:
            nonlocal halves_are_resolved
            halves_are_resolved = halves_are_resolved or not self.evidence.withheld("open", "parked")
            missing.difference_update(self._observe())
            return not missing or (progress.is_unchanged(len(missing)) and halves_are_resolved)

        is_settled = self._poll(
            has_producer_settled, "messages that have not reached the log", SEARCH_SECONDS, self.options.grace
        )
        self._poll(self._is_consumer_past_fault, "the consumer to catch up", SEARCH_SECONDS)
        self.producer.stop(self.options.grace if missing else 0)
        is_released = not missing or self._poll(
            lambda: not self.scene_stage.spooled() + self.evidence.withheld("delayed"),
            "spooled or delayed messages",
            SEARCH_SECONDS,
        )
        self._observe()
        history.is_producer_settled = is_settled and is_released
        self._await_consumer()

    def _is_consumer_past_fault(self) -> bool:
        self._observe()
        later = self._done().intersection(self.history.later)
        return len(later) >= LATER_MESSAGES or not judge(self.history).awaits_consumer

    def _await_consumer(self) -> None:
        history, progress = self.history, Quiet(self.options.grace)

        def has_settled() -> bool:
            unacked, history.backlogs = self.evidence.backlogs(self._sent(), self._done())
            acked = set(history.stored) - unacked
            self._observe()
            history.unacked = [id_ for id_ in history.stored if id_ not in acked]
            is_quiet = progress.is_unchanged((len(history.processed), len(history.skipped), history.backlogs))
            # A consumer that retries through a delayed exchange has acked a message that will return.
            history.is_consumer_settled = is_quiet and not self.evidence.withheld("delayed")
            may_duplicate = history.forbids_duplicates and history.backlogs and not is_quiet
            return not judge(history).awaits_consumer and not may_duplicate

        self._poll(has_settled, "the consumer to catch up", SEARCH_SECONDS, self.options.grace)

    def keep_logs(self, folder: Path) -> None:
        folder.mkdir()
        self.scene_stage.keep_logs(folder)
        (folder / "producer.log").write_bytes(self.producer.output.tail)
        tails = (consumer.output.tail for consumer in self.consumers)
        (folder / "consumer.log").write_bytes(b"[the second consumer]\n".join(tails))


class Quiet:
    """Detects that a value has stayed the same for some seconds."""

    def __init__(self, seconds: float) -> None:
        self._seconds, self._since = seconds, time.monotonic()
        self._value: object = None

    def is_unchanged(self, value: object) -> bool:
        if value != self._value:
            self._value, self._since = value, time.monotonic()
        return time.monotonic() >= self._since + self._seconds


def blame(program: Program, problem: str) -> ClusterError:
    return ClusterError(f"{problem}\nThe {program.role}'s output ends:\n{program.output.last_lines()}")
