"""All rounds of a run of cluster/faults, grouped by stage."""

import argparse
import random
import subprocess
import time
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Any

from holdfast_cluster.certificates import encrypted_node, make_node_certificates
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults import links, report, storage
from holdfast_cluster.faults.abilities import Abilities
from holdfast_cluster.faults.catalogue import FAULTS, classes_of
from holdfast_cluster.faults.checkers import Checkers
from holdfast_cluster.faults.machines import ClockNode, MovingNode
from holdfast_cluster.faults.narrowing import narrow
from holdfast_cluster.faults.outcomes import READ_AGAIN, Outcome, RunFolder
from holdfast_cluster.faults.placed import Network, PlacedNode
from holdfast_cluster.faults.proxied import ProxyNetwork
from holdfast_cluster.faults.rounds import Fault, Round, read_again
from holdfast_cluster.faults.stage import GrownStage, Stage
from holdfast_cluster.paths import default_root, require_binary
from holdfast_cluster.ports import Ports, on_free_ports

SITES = 3
# Stages that do not begin with three nodes, and those whose nodes are no plain `PlacedNode`
NODE_COUNTS = {"five": 5, "grown": 1}
NODE_TYPES = {"clocks": ClockNode, "moving": MovingNode}
# Further rounds that the control gets to lose a record. A stalled disk can keep a cut-off leader from acknowledging.
CONTROL_ATTEMPTS = 3


def default_rate(program: Path) -> int:
    """Records per second of a full-speed client. A development build could not keep up with the usual rate."""
    version = subprocess.run([program, "version"], capture_output=True, text=True).stdout
    return 250 if "development build" in version else 2000


def conclude(folder: RunFolder, outcomes: Sequence[Outcome]) -> int:
    """Prints the results of a run, writes its report, and returns the exit code."""
    run = folder.description()
    print(f"\n{report.summary(outcomes, run)}", flush=True)
    # matplotlib takes a second to load, and only this step needs it.
    from holdfast_cluster.faults.html_report import write_report

    write_report(folder, outcomes)
    print(f"Report: {report.shown(folder.report)}")
    return 1 if report.objections(outcomes, run) else 0


def explain_failure(folder: RunFolder, number: int, outcome: Outcome) -> None:
    counts = ", ".join(f"{count:,} {kind} ({name})" for (name, kind), count in outcome.errors.items())
    for words in filter(None, [counts, *outcome.examples[:5]]):
        print(report.wrapped(words, 10, 10))
    print(
        f"  logs: {report.shown(folder.logs(number))}\n  repeat: {report.repetition(outcome, folder.description())}",
        flush=True,
    )


def check_again(path: Path) -> int:
    """Judges the saved history in the folder `path`, without a cluster. Returns the exit code."""
    folder, checkers, outcomes = RunFolder(path), Checkers(), []
    print(report.wrapped(f"Checking the history of: {folder.description()['command']}", 0), flush=True)
    for number, outcome in enumerate(folder.rounds(), 1):
        try:
            checkers.judge(outcome)
        except (LookupError, TypeError, ValueError) as error:
            raise ClusterError(f"the history of round {number} in {path} is damaged: {error!r}") from error
        outcomes.append(forget_history(outcome))
        if not outcome.good:
            print(f"{outcome.fault}, seed {outcome.seed}: FAILED")
            explain_failure(folder, number, outcome)
    return conclude(folder, outcomes)


def forget_history(outcome: Outcome) -> Outcome:
    """Frees the memory that only the checkers have needed."""
    outcome.histories = {}
    for verdict in outcome.verdicts.values():
        verdict.log = {}
    return outcome


class Campaign:
    def __init__(self, arguments: argparse.Namespace, defaults: argparse.Namespace) -> None:
        self.arguments, self.defaults = arguments, defaults
        self.outcomes, self.checkers = [], Checkers()
        self.networks = {}
        self.pace = 1 / 3 if arguments.brief else 1.0
        self.abilities = Abilities(arguments)

    def run(self) -> int:
        plan, skipped = {}, {}
        for name in classes_of(self.arguments.only):
            if reason := self.abilities.why_not(FAULTS[name]):
                skipped[name] = reason
                print(report.wrapped(f"The class '{name}' cannot run here: {reason}", 0), flush=True)
                continue
            plan.setdefault(FAULTS[name].stage, []).extend(
                (FAULTS[name], self.arguments.seed + number) for number in range(self.arguments.rounds)
            )
        self.total, self.number = sum(map(len, plan.values())), 0
        self.folder = RunFolder.create(self.description(skipped))
        print(
            f"Each round breaks something while clients write, heals it, and checks everything they were told.\n"
            f"Rounds: {self.total}, most of about 10 s. History: {report.shown(self.folder.path)}\n",
            flush=True,
        )
        try:
            for stage, rounds in plan.items():
                random.Random(self.arguments.seed).shuffle(rounds)
                self.play(stage, rounds)
            self.let_control_lose()
        finally:
            for network in self.networks.values():
                network.close()
        return conclude(self.folder, self.outcomes)

    def description(self, skipped: dict[str, str]) -> dict[str, Any]:
        network = "a proxy" if self.abilities.kernel_problem else "network namespaces and nftables"
        one_round = {name: getattr(self.defaults, name) for name in ("only", "rounds", "seed")}
        return {
            "command": report.command(self.arguments, self.defaults),
            "rounds": self.total,
            "skipped": skipped,
            "options": report.command(self.arguments, self.defaults, **one_round),
            "started": time.strftime("%Y-%m-%d %H:%M:%S %Z"),
            "network": f"connected through {network}",
        }

    def let_control_lose(self) -> None:
        for attempt in range(CONTROL_ATTEMPTS):
            if report.control_proves_nothing(self.outcomes):
                print("The control has lost nothing yet, so the leader is cut off once more.", flush=True)
                self.total += 1
                self.play("links", [(FAULTS["isolate-leader"], self.arguments.seed + self.arguments.rounds + attempt)])

    def network(self, stage: str) -> Network:
        kind = ProxyNetwork if self.abilities.uses_proxy(stage) else links.KernelNetwork
        if kind not in self.networks:
            self.networks[kind] = kind(max(NODE_COUNTS.values()), SITES)
        return self.networks[kind]

    @staticmethod
    def storage_for(stage: str) -> storage.PlainStorage:
        if stage == "small":
            return storage.SmallStorage()
        if stage == "watched":
            return storage.WatchedStorage()
        if stage in ("forgetful", "rebooting"):
            kind = storage.ForgetfulStorage if stage == "forgetful" else storage.RebootingStorage
            return kind(storage.build_forgetful(default_root() / "faults-build"))
        if stage == "volatile":
            program = storage.build_forgetful(default_root() / "faults-build", storage.BLOCK_DEVICE)
            return storage.VolatileStorage(program)
        return storage.PlainStorage()

    def node_type(self, stage: str) -> type[PlacedNode]:
        kind = NODE_TYPES.get(stage, PlacedNode)
        if not self.arguments.peer_tls:
            return kind
        folder = default_root() / "faults-build" / "certificates"
        make_node_certificates(folder, max(NODE_COUNTS.values()))
        return encrypted_node(folder, kind)

    def open_stage(self, name: str, ports: Ports) -> Stage:
        rate = self.arguments.rate or default_rate(require_binary())
        kind = GrownStage if name == "grown" else Stage
        stage = kind(
            name,
            self.network(name),
            self.storage_for(name),
            require_binary(),
            ports,
            rate,
            NODE_COUNTS.get(name, 3),
            self.node_type(name),
        )
        try:
            stage.open()
            if self.arguments.lying_disks and name in ("forgetful", "volatile"):
                narrow(stage.storage, storage.ForgetfulStorage).lie()
        except BaseException:
            stage.close()
            raise
        return stage

    def play(self, name: str, rounds: Sequence[tuple[Fault, int]]) -> None:
        """Plays rounds on one stage. A new one replaces it after a failed round and when its disks are too full."""
        stage = None
        try:
            for number, (fault, seed) in enumerate(rounds, 1):
                stage = stage or on_free_ports(self.arguments.port_offset, partial(self.open_stage, name))
                self.number += 1
                is_good = self.judge(stage, Round(stage, fault, seed, self.pace).play())
                if is_good and (number == len(rounds) or stage.storage.is_worn()):
                    is_good = self.judge(stage, read_again(stage))
                    if is_good:
                        stage.close()
                    stage = None
                stage = stage if is_good else None
        finally:
            if stage is not None:
                stage.close()

    def judge(self, stage: Stage, outcome: Outcome) -> bool:
        """Saves, judges and reports a round. Returns whether it was good. After a bad one, closes the stage."""
        number = len(self.outcomes) + 1
        self.folder.save(number, outcome)
        self.checkers.judge(outcome)
        if outcome.good and outcome.fault != READ_AGAIN:
            stage.records.keep_log(outcome.verdicts["records"].log)
        self.outcomes.append(forget_history(outcome))
        print(report.progress_line(self.number, self.total, outcome), flush=True)
        if not outcome.good:
            stage.close(keep=self.folder.logs(number))
            explain_failure(self.folder, number, outcome)
        return outcome.good
