"""The report of a run: one HTML file that needs no other file and no network."""

from base64 import b64encode
from collections.abc import Container, Iterator, Sequence
from html import escape
from pathlib import Path
from typing import Any

from holdfast_cluster.faults import report, timeline
from holdfast_cluster.faults.outcomes import CONTROL, Outcome, RunFolder
from holdfast_cluster.faults.properties import WORKLOADS, checked, violations
from holdfast_cluster.faults.report import Row

# A picture has at most this many rounds, so that their names fit. A failed round has a picture of its own.
ROUNDS_PER_PICTURE = 5
STYLE = """
body { font: 15px/1.5 system-ui, sans-serif; color: #1c2430; max-width: 1200px; margin: 2em auto; padding: 0 1em }
h1 { font-size: 1.5em; margin-bottom: .4em } h2 { font-size: 1.2em; margin-top: 2em }
.verdict { padding: .8em 1em; border-left: 5px solid #2b8a3e; background: #ebf7ee; font-size: 1.1em }
.verdict.bad { border-color: #c1121f; background: #fdecec }
img { width: 100% } .scroll { overflow-x: auto } table { border-collapse: collapse; min-width: 60% }
th, td { padding: .25em .8em; border-bottom: 1px solid #e3e5e8; text-align: left; vertical-align: top }
.numbers td + td, .numbers th + th, .count { text-align: right; font-variant-numeric: tabular-nums;
  white-space: nowrap }
tr.bad { background: #fdecec; font-weight: 600 } tr.expected { background: #fff6e0 } tr.group { background: #f3f4f6 }
code, pre { background: #f3f4f6; padding: .15em .4em; overflow-wrap: anywhere } pre { white-space: pre-wrap }
.muted { color: #5b6573; font-weight: 400 } details { margin-bottom: 1.5em }
"""


def write_report(folder: RunFolder, outcomes: Sequence[Outcome]) -> None:
    run = folder.description()
    failures = [failure(number, outcome, run) for number, outcome in enumerate(outcomes, 1) if not outcome.good]
    sizes = " or ".join(map(str, sorted({outcome.nodes for outcome in report.played(outcomes)}))) or "No"
    sections = [
        f"<p class='verdict{' bad' * bool(report.objections(outcomes, run))}'>"
        f"{escape(report.verdict(outcomes, run))}</p>",
        f"<p>{sizes} nodes, {escape(run['network'])}; started {escape(run['started'])}.<br>"
        f"Repeat the run: <code>{escape(run['command'])}</code><br>"
        f"Check this history again: <code>cluster/faults --check {escape(report.shown(folder.path))}</code></p>",
        *(["<h2>Failed rounds</h2>", *failures] if failures else []),
        "<h2>Writes, faults and leaders over time</h2>"
        "<p class=muted>Each dot is the slowest write of its workload in 20 ms. The control has leader-only acks. "
        "It must lose records when its leader is cut off: that shows that the checker can see a loss. Between two "
        "rounds, the writers pause while everything is read back. A cut-off or paused leader is drawn until it steps "
        "down.</p>",
        *pictures(outcomes),
        "<h2>Properties</h2>",
        properties(outcomes),
        "<h2>Classes of faults</h2>",
        table(report.class_rows(outcomes)),
        *(
            ["<h2>Time until clients were served again</h2>", table(goals)]
            if len(goals := report.goal_rows(outcomes)) > 1
            else []
        ),
        "<h2>Not covered</h2><ul>",
        *(f"<li><b>{escape(name)}</b> could not run here: {escape(why)}</li>" for name, why in run["skipped"].items()),
        "<li>The handbook's page Fault suite lists what no run covers.</li></ul>",
    ]
    write_page(folder.report, "Holdfast: fault report", sections)


def write_page(path: Path, title: str, sections: list[str]) -> None:
    head = (
        "<!doctype html><html lang=en><meta charset=utf-8><meta name=viewport content='width=device-width'>"
        f"<title>{title}</title><style>{STYLE}</style><h1>{title}</h1>"
    )
    path.write_text("\n".join([head, *sections, ""]), encoding="utf-8")


def failure(number: int, outcome: Outcome, run: dict[str, Any]) -> str:
    counts = ", ".join(f"{count:,} {kind} ({name})" for (name, kind), count in outcome.errors.items())
    examples = "\n".join(words[:1500] for words in outcome.examples[:8])
    return (
        f"<h3>{escape(outcome.fault)}, seed {outcome.seed}</h3><p>{escape(counts or 'The round did not finish')}. "
        f"What was done: {escape('; '.join(outcome.told))}.</p><pre>{escape(examples)}</pre>"
        f"<p>The logs are in <code>round-{number:04}</code>. "
        f"Repeat it: <code>{escape(report.repetition(outcome, run))}</code></p>"
    )


def pictures(outcomes: Sequence[Outcome]) -> Iterator[str]:
    groups, leaders = [], timeline.leaderships(outcomes)
    for outcome in report.played(outcomes):
        last = groups[-1] if groups else []
        if 0 < len(last) < ROUNDS_PER_PICTURE and outcome.good and last[-1].good and outcome.stage == last[-1].stage:
            last.append(outcome)
        else:
            groups.append([outcome])
    for rounds in groups:
        picture = b64encode(timeline.draw(rounds, leaders, outcomes[0].began)).decode()
        told = "".join(
            f"<li><b>{escape(one.fault)}</b>, seed {one.seed}: {escape('; '.join(one.told))}</li>" for one in rounds
        )
        names = escape(", ".join(one.fault for one in rounds))
        yield (
            f"<img alt='Latencies and leaders in the rounds {names}' src='data:image/png;base64,{picture}'>"
            f"<details><summary class=muted>What was done</summary><ul>{told}</ul></details>"
        )


def properties(outcomes: Sequence[Outcome]) -> str:
    rows = []
    for name, workload in WORKLOADS.items():
        amount = f"{checked(outcomes, name):,} {workload.unit}" if workload.unit else ""
        rows.append(
            f"<tr class=group><th colspan=3>{escape(workload.title)} <span class=muted>{amount}</span></th></tr>"
        )
        for kind, words in workload.properties.items():
            count, is_control = violations(outcomes, name, kind), (name, kind) == (CONTROL, "lost")
            look = "expected" if is_control else "bad" if count else ""
            words += " The control must break this." * is_control
            rows.append(
                f"<tr class='{look}'><td>{escape(words)}</td><td>{kind}</td><td class=count>{count:,}</td></tr>"
            )
    return (
        "<div class=scroll><table><tr><th>property</th><th>error</th><th class=count>violations</th></tr>"
        + "".join(rows)
        + "</table></div>"
    )


def table(rows: Sequence[Row], bad: Container[str] = ()) -> str:
    """`bad` has the first cells of the rows to highlight."""

    def line(tag: str, row: Row) -> str:
        start = "<tr class=bad>" if row[0] in bad else "<tr>"
        return start + "".join(f"<{tag}>{escape(cell)}</{tag}>" for cell in row) + "</tr>"

    return (
        f"<div class=scroll><table class=numbers>{line('th', rows[0])}"
        f"{''.join(line('td', row) for row in rows[1:])}</table></div>"
    )
