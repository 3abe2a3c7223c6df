"""Text output of cluster/faults: progress, tables, the verdict, and the command that repeats a run or a round."""

import argparse
import os
import textwrap
from collections.abc import Container, Sequence
from pathlib import Path
from typing import Any

from holdfast_cluster.faults.catalogue import FAULTS
from holdfast_cluster.faults.outcomes import CONTROL, READ_AGAIN, Outcome
from holdfast_cluster.faults.properties import WORKLOADS, checked, violations

WIDTH = 100

Row = tuple[str, ...]


def seconds(value: float | None) -> str:
    return "-" if value is None else f"{value:.2f} s"


def wrapped(words: str, indent: int = 6, most_lines: int | None = None) -> str:
    """Text in lines of at most WIDTH characters. Its own line breaks stay."""
    lines = [
        part
        for line in words.splitlines()
        for part in textwrap.wrap(line, WIDTH, initial_indent=" " * indent, subsequent_indent=" " * (indent + 2))
    ]
    return "\n".join(lines[:most_lines])


def shown(path: Path) -> str:
    """A path as short as possible."""
    return min(str(path), os.path.relpath(path), key=len)


def progress_line(number: int, total: int, outcome: Outcome) -> str:
    """One line with the result of a round, and below it what was done."""
    words = f"{f'{number}/{total}':>7} {outcome.fault:<20} seed {outcome.seed:<5}"
    if outcome.fault == READ_AGAIN:
        words = f"{'':>7} {READ_AGAIN:<87}"
    else:
        words += (
            f" {acknowledged([outcome]):>7,} acks  gap {seconds(outcome.unavailable):>6}  "
            f"leader-only control: {outcome.count(CONTROL, 'lost'):>3,} lost"
        )
    return f"{words}  {'ok' if outcome.good else 'FAILED'}\n{wrapped('; '.join(outcome.told), 10, 3)}".rstrip()


def command(arguments: argparse.Namespace, defaults: argparse.Namespace, **changes: object) -> str:
    """Command line for these arguments with `changes`. It has every option that differs from `defaults`."""
    words = ["cluster/faults"]
    for name, value in {**vars(arguments), **changes}.items():
        option = "--" + name.replace("_", "-")
        if value != getattr(defaults, name):
            for one in value if isinstance(value, list) else [value]:
                words += [option] if one is True else [option, str(one)]
    return " ".join(words)


def repetition(outcome: Outcome, run: dict[str, Any]) -> str:
    """Command that repeats one round of the run with the description `run`."""
    if outcome.fault == READ_AGAIN:
        return run["command"]
    return f"{run['options']} --only {outcome.fault} --seed {outcome.seed}"


def percentile(values: Sequence[float], percent: int) -> float | None:
    """The nearest-rank percentile, or None without values."""
    if not values:
        return None
    ordered = sorted(values)
    return ordered[max(0, -(-len(ordered) * percent // 100) - 1)]


def played(outcomes: Sequence[Outcome]) -> list[Outcome]:
    """The rounds that had a fault."""
    return [outcome for outcome in outcomes if outcome.fault != READ_AGAIN]


def acknowledged(outcomes: Sequence[Outcome]) -> int:
    """Number of writes that a quorum has acknowledged, in all protocols. A transaction counts once."""
    committed = sum(
        outcome.verdicts["transactions"].totals["committed"]
        for outcome in outcomes
        if "transactions" in outcome.verdicts
    )
    return committed + sum(checked(outcomes, name) for name in ("records", "keys", "queues", "rocketmq"))


def lost(outcomes: Sequence[Outcome]) -> int:
    """Number of losses that are errors."""
    return sum(count for outcome in outcomes for (_, kind), count in outcome.errors.items() if kind == "lost")


def class_rows(outcomes: Sequence[Outcome]) -> list[Row]:
    """Table of the fault classes, with its headings first and its totals last."""

    def row(name: str, rounds: Sequence[Outcome]) -> Row:
        other = sum(sum(outcome.errors.values()) for outcome in rounds) - lost(rounds)
        counts = (
            len(played(rounds)),
            sum(not outcome.good for outcome in rounds),
            acknowledged(rounds),
            lost(rounds),
            other,
            violations(rounds, CONTROL, "lost"),
        )
        gap = max((one.unavailable for one in rounds), default=None)
        return name, *(f"{count:,}" for count in counts), seconds(gap)

    names = sorted({outcome.fault for outcome in outcomes if outcome.fault != READ_AGAIN or not outcome.good})
    return [
        ("class", "rounds", "failed", "acknowledged", "lost", "other errors", "acks=1 lost", "longest gap"),
        *(row(name, [one for one in outcomes if one.fault == name]) for name in names),
        row("all", outcomes),
    ]


def workload_rows(outcomes: Sequence[Outcome]) -> list[Row]:
    rows = [("workload", "checked", "", "errors")]
    for name, workload in WORKLOADS.items():
        counts = {kind: violations(outcomes, name, kind) for kind in workload.properties}
        errors = ", ".join(f"{count:,} {kind}" for kind, count in counts.items() if count)
        if workload.unit or errors:
            rows.append(
                (
                    workload.title,
                    f"{checked(outcomes, name):,}" if workload.unit else "",
                    workload.unit,
                    errors or "none",
                )
            )
    return rows


def table(rows: Sequence[Row], left: Container[int] = (0,)) -> str:
    """`left`: the columns that are aligned to the left."""
    widths = [max(map(len, column)) for column in zip(*rows)]
    lines = (
        "  ".join(
            cell.ljust(width) if column in left else cell.rjust(width)
            for column, (cell, width) in enumerate(zip(row, widths))
        ).rstrip()
        for row in rows
    )
    return "\n".join(line if len(line) <= WIDTH else line[: WIDTH - 1] + "…" for line in lines)


def goal_rows(outcomes: Sequence[Outcome]) -> list[Row]:
    """Table that compares measured times with their targets. The times depend on the machine, too."""

    def p99(name: str, fault: str | None = None) -> float | None:
        times = [getattr(outcome, name) for outcome in outcomes if fault in (None, outcome.fault)]
        return percentile([time for time in times if time is not None], 99)

    handed = [one.unavailable for one in outcomes if one.fault in ("transfer", "hand-over")]
    lines: list[tuple[str, float | None, float]] = [
        (f"{clients} clients {words}", p99(prefix + name, fault), aim)
        for clients, prefix in (("Kafka", ""), ("AMQP", "queue_"), ("RocketMQ", "rocketmq_"))
        for words, name, fault, aim in (
            ("after kill -9 of the leader", "failover", "kill-leader", 2),
            ("after the leader is cut off", "failover", "isolate-leader", 5),
            ("after the leader becomes unreachable", "failover", "unreachable-leader", 5),
            ("after the end of a fault", "recovery", None, 3),
        )
    ]
    lines.append(("Kafka producer with only socket.timeout.ms=5000, unreachable leader", p99("advised_failover"), 15))
    lines.append(("Kafka clients around a planned leader change", max(handed, default=None), 0.2))
    return [
        ("served again, in 99 % of the rounds", "within", "target", ""),
        *(
            (words, seconds(value), f"{aim:g} s", "" if value <= aim else "missed")
            for words, value, aim in lines
            if value is not None
        ),
    ]


def control_proves_nothing(outcomes: Sequence[Outcome]) -> bool:
    """Whether the control has lost nothing, although a leader was cut off that went on acknowledging."""
    return any(
        FAULTS[one.fault].control_loses for one in played(outcomes) if one.good and one.fault in FAULTS
    ) and not violations(outcomes, CONTROL, "lost")


def objections(outcomes: Sequence[Outcome], run: dict[str, Any]) -> list[str]:
    """Reasons why the run with the description `run` does not pass; none if it does."""
    failed = sum(not outcome.good for outcome in outcomes)
    silent = {outcome.fault for outcome in outcomes} - {outcome.fault for outcome in outcomes if outcome.fired}
    found = [f"{failed} of {len(played(outcomes))} rounds failed."] if failed else []
    found += [f"{name} never took effect, so it proves nothing. Try more rounds." for name in sorted(silent)]
    if control_proves_nothing(outcomes):
        found.append("The leader-only control lost nothing when its leader was cut off, so the checker may be blind.")
    # Unless a round has failed, the last step of each cluster reads all its records again.
    if len(played(outcomes)) < run["rounds"] or outcomes and outcomes[-1].good and outcomes[-1].fault != READ_AGAIN:
        found.append(f"The run was interrupted after {len(played(outcomes))} of {run['rounds']} rounds.")
    return found if outcomes else ["No round was run."]


def verdict(outcomes: Sequence[Outcome], run: dict[str, Any]) -> str:
    """The result of a run, in a few sentences."""
    if found := objections(outcomes, run):
        return "FAILED. " + " ".join(found)
    control = violations(outcomes, CONTROL, "lost")
    count = len(played(outcomes))
    return (
        f"Passed. {count} round{'s' * (count != 1)}, {acknowledged(outcomes):,} writes with quorum acks, "
        f"none lost. The control with leader-only acks lost {control:,} of {checked(outcomes, CONTROL):,}."
    )


def summary(outcomes: Sequence[Outcome], run: dict[str, Any]) -> str:
    tables = [table(class_rows(outcomes)), table(workload_rows(outcomes), left=(0, 2, 3))]
    if len(goals := goal_rows(outcomes)) > 1:
        tables.append(table(goals))
    if served := [outcome.majority_served for outcome in outcomes if outcome.majority_served is not None]:
        tables.append(f"After a power failure of all nodes, two nodes served in {sum(served)} of {len(served)} rounds.")
    return "\n\n".join([*tables, wrapped(verdict(outcomes, run), 0)])
