"""The HTML report of an application's run."""

import io
from base64 import b64encode
from collections.abc import Iterator
from html import escape

from matplotlib.figure import Figure

from holdfast_cluster.faults import html_report, timeline
from holdfast_cluster.faults.applications.results import Result, has_passed, rows, summary
from holdfast_cluster.faults.applications.verdicts import first_times
from holdfast_cluster.faults.outcomes import RunFolder


def write_report(folder: RunFolder, results: list[Result]) -> None:
    run = folder.description()
    sections = [
        f"<p class='verdict{'' if has_passed(results, run) else ' bad'}'>{escape(summary(results, run))}</p>",
        f"<p>Started {escape(run['started'])}. Repeat the run: <code>{escape(run['command'])}</code></p>",
        html_report.table(rows(results), bad={result.scene.name for result in results if result.failures}),
        "<p class=muted>Sent and processed are the ids that the producer and the consumer printed. Stored are those of "
        "the sent ids that are in the log. The pause is the longest time without a newly processed message.</p>",
        *(f"<p class=muted>Skipped {name}: {escape(reason)}.</p>" for name, reason in run["skipped"].items()),
    ]
    findings = {code: finding for result in results for code, finding in result.history.doctor.items()}
    sections += (f"<p><code>holdfast doctor</code> {escape(finding)}</p>" for finding in findings.values())
    for number, result in sorted(enumerate(results, 1), key=lambda pair: not pair[1].failures):
        sections += section(result, folder.logs(number).name)
    html_report.write_page(folder.report, "Holdfast: fault report for your application", sections)


def section(result: Result, logs: str) -> Iterator[str]:
    yield f"<h2>{result.scene.name} <span class=muted>{result.scene.description}</span></h2>"
    for failure in result.failures:
        headline, _, details = escape(failure.text).partition("\n")
        advice = "<br>".join(escape(failure.advice).splitlines())
        yield f"<p class='verdict bad'><b>{headline}</b><br>{advice}</p>"
        if details:
            yield f"<pre>{details}</pre>"
    if result.verdict.sent:
        picture = b64encode(draw(result)).decode()
        yield f"<img alt='Sent, processed and lost messages over time' src='data:image/png;base64,{picture}'>"
    yield (
        f"<p class=muted>Fault: {escape('; '.join(result.outcome.told) or 'none')}. "
        f"Output: <a href='{logs}/producer.log'>producer</a>, <a href='{logs}/consumer.log'>consumer</a>.</p>"
    )


def draw(result: Result) -> bytes:
    outcome, history, origin = result.outcome, result.history, result.outcome.began
    sent = dict(list(first_times(history.sent).items())[-result.verdict.sent :])
    done = {id_: time for id_, time in first_times(history.processed).items() if id_ in sent}
    limits = 0, max(*sent.values(), *done.values()) - origin + 1
    figure = Figure(figsize=(12, 3.2), dpi=110)
    counts, roles = figure.subplots(2, sharex=True, height_ratios=(3, 1))
    figure.subplots_adjust(left=0.075, right=0.99, top=0.9, bottom=0.14, hspace=0.08)
    for label, times, colour, width in (("sent", sent, "#9ecae9", 4), ("processed", done, "#00674b", 1.3)):
        seconds = [0, *(time - origin for time in times.values()), limits[1]]
        counts.step(seconds, [*range(len(times) + 1), len(times)], where="post", label=label, color=colour, lw=width)
    ranks = {id_: rank for rank, id_ in enumerate(sent, 1)}
    for place, ids in result.verdict.losses.items():
        points = [sent[id_] - origin for id_ in ids], [ranks[id_] for id_ in ids]
        counts.scatter(*points, s=24, color=timeline.RED, marker="x", lw=1, zorder=3, label=f"lost: {place}")
    timeline.draw_leaders(roles, timeline.leaderships([outcome]), origin, limits, range(1, outcome.nodes + 1))
    for axes in (counts, roles):
        for start, end in outcome.faults:
            axes.axvspan(start - origin, end - origin, color=timeline.FAULT, alpha=0.2, lw=0, label="fault")
        axes.spines[["top", "right"]].set_visible(False)
        axes.tick_params(labelsize=9)
    roles.set(xlim=limits, xlabel="seconds since the start of the scene")
    counts.set_ylabel("messages")
    counts.legend(loc="lower left", bbox_to_anchor=(0, 0.98), ncols=5, frameon=False, fontsize=9)
    picture = io.BytesIO()
    figure.savefig(picture, format="png")
    return picture.getvalue()
