"""The result of each scene in words, for the terminal, the HTML report and JUnit XML."""

from collections.abc import Container
from pathlib import Path
from typing import NamedTuple
from xml.etree import ElementTree

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults import report
from holdfast_cluster.faults.applications import advice
from holdfast_cluster.faults.applications.scenes import SCENES
from holdfast_cluster.faults.applications.verdicts import DUPLICATED, History, judge
from holdfast_cluster.faults.outcomes import Outcome


class Failure(NamedTuple):
    label: str
    text: str
    advice: str = ""


def some(ids: list[str]) -> str:
    return ", ".join(ids[:2]) + ", …" * (len(ids) > 2)


class Result:
    def __init__(self, outcome: Outcome) -> None:
        self.outcome, self.scene = outcome, SCENES[outcome.fault]
        self.history = History(**outcome.histories["application"])
        self.verdict = judge(self.history)
        self.failures = self._failures()
        self.label = self.failures[0].label if self.failures else "ok"

    def _failures(self) -> list[Failure]:
        verdict, outcome, history = self.verdict, self.outcome, self.history
        found = [
            Failure(
                "LOST", f"{len(ids):,} lost: {place} ({some(ids)}).", advice.on_loss(place, ids, history, outcome.fault)
            )
            for place, ids in verdict.losses.items()
        ]
        if history.forbids_duplicates and (ids := verdict.duplicated):
            found.append(Failure("DUPLICATED", f"{len(ids):,} {DUPLICATED} ({some(ids)}).", advice.ON_DUPLICATES))
        found += [Failure("ERROR", words) for *_, words in outcome.findings]
        if outcome.problem:
            found.append(Failure("ERROR", outcome.problem))
        if verdict.pending:
            found.append(self._pending())
        if not found and not (verdict.sent and outcome.fired):
            found.append(Failure("ERROR", "There was no traffic during the fault, so the scene proves nothing."))
        return found

    def _pending(self) -> Failure:
        history, ids = self.history, self.verdict.pending
        text = f"{len(ids):,} not processed yet, but not known to be lost ({some(ids)})."
        if not self.verdict.awaits_consumer:
            return Failure(
                "PENDING",
                f"{text} They have not reached their topic or queue.",
                "Fix: Check that the producer reconnects and ends its transactions, or raise --timeout.",
            )
        if history.backlogs:
            text += f" Backlog: {', '.join(history.backlogs)}."
        state = "stuck" if history.is_consumer_settled else "slow"
        return Failure(
            state.upper(), f"The consumer is {state}: {text}", advice.on_backlog(history, self.scene.partitions)
        )

    def explanation(self, known_codes: Container[str] = ()) -> str:
        lines = [failure.text + (failure.advice and f"\n{failure.advice}") for failure in self.failures]
        return "\n".join(
            lines
            + [
                f"holdfast doctor: {finding}"
                for code, finding in self.history.doctor.items()
                if code not in known_codes
            ]
        )

    def row(self, name: str = "") -> tuple[str, ...]:
        verdict = self.verdict
        counts = verdict.sent, verdict.stored, verdict.processed, verdict.lost, len(verdict.duplicated)
        cells = ("?" if count is None else f"{count:,}" for count in counts)
        return name or self.scene.name, *cells, report.seconds(verdict.pause), self.label


HEADINGS = ("sent", "stored", "processed", "lost", "duplicated", "longest pause", "result")


def rows(results: list[Result]) -> list[tuple[str, ...]]:
    return [("scene", *HEADINGS), *(result.row() for result in results)]


def has_passed(results: list[Result], run: dict) -> bool:
    return len(results) == len(run["scenes"]) and not any(result.failures for result in results)


def summary(results: list[Result], run: dict) -> str:
    sent, lost = sum(result.verdict.sent for result in results), sum(result.verdict.lost for result in results)
    if has_passed(results, run):
        duplicated = sum(len(result.verdict.duplicated) for result in results)
        return f"Passed. {sent:,} messages, none lost, {duplicated:,} {DUPLICATED}."
    failed = ", ".join(result.scene.name for result in results if result.failures)
    sentences = [f"FAILED in {failed}." if failed else "FAILED."]
    if lost:
        sentences.append(f"Lost: {lost:,} of {sent:,} messages.")
    if len(results) < len(run["scenes"]):
        sentences.append(f"The run stopped after {len(results)} of {len(run['scenes'])} scenes.")
    return " ".join(sentences)


def write_junit(path: Path, results: list[Result], run: dict) -> None:
    suite = ElementTree.Element("testsuite", name="cluster/faults")

    def add_case(name: str, seconds: float = 0) -> ElementTree.Element:
        return ElementTree.SubElement(suite, "testcase", classname="faults", name=name, time=f"{seconds:.1f}")

    for result in results:
        case = add_case(result.scene.name, result.outcome.ended - result.outcome.began)
        if result.failures:
            tag, message = "error" if result.label == "ERROR" else "failure", result.failures[0].text.splitlines()[0]
            ElementTree.SubElement(case, tag, type=result.label, message=message).text = result.explanation()
        ElementTree.SubElement(case, "system-out").text = report.table(rows([result]))
    for name in run["scenes"][len(results) :]:
        ElementTree.SubElement(add_case(name), "error", message="The run stopped before this scene was complete.")
    for name, reason in run["skipped"].items():
        ElementTree.SubElement(add_case(name), "skipped", message=reason)
    for attribute, tag in (("tests", "testcase"), ("failures", "failure"), ("errors", "error"), ("skipped", "skipped")):
        suite.set(attribute, str(len(suite.findall(f".//{tag}"))))
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        ElementTree.ElementTree(suite).write(path, encoding="utf-8", xml_declaration=True)
    except OSError as error:
        raise ClusterError(f"cannot write the JUnit XML to {path}: {error.strerror}") from error
