"""Advice that can lose data says so in the same sentence: in alarms, findings, alert rules and Troubleshooting."""

import re

import pytest

from holdfast_cluster.paths import REPOSITORY

# An instruction begins a sentence or a clause, or names a command.
START = r"(?:^|[,;:] |\b(?:or|and|then) )"
DANGEROUS = re.compile(
    rf"{START}(?:delete|deleting|purge|purging|abort|shorten|reject|empty its|restart(?:ing)? (?:the|its) producer)\b"
    rf"|{START}lower (?:the cluster's )?min\.insync|transaction abort|half rollback|accept-loss|give-up-damaged"
    r"|group delete|resume-expiry",
    re.IGNORECASE,
)
WARNING = re.compile(r"\b(?:los[est]|losing|discard|drop|skips|never|nothing)", re.IGNORECASE)


def careless(text):
    sentences = re.split(r"(?<=[.*])\s+(?=[A-Z*'`])|\n\n", text)
    sentences = [" ".join(one.split()) for one in sentences]
    return [one for one in sentences if DANGEROUS.search(one) and not WARNING.search(one)]


def swift_sentences(path):
    """The file's string literals that end a sentence. Constants and concatenations are resolved."""
    code = re.sub(r'"\s*\+\s*"', "", re.sub(r"^\s*//.*", "", path.read_text(), flags=re.MULTILINE))
    for name, value in re.findall(r'let (\w+) = "(.*)"$', code, re.MULTILINE):
        code = code.replace(f"\\({name})", value)
    code = re.sub(r"\\\(\w+\)", "X", code)
    # A sentence that starts in lower case continues another literal.
    return "\n\n".join(one for one in re.findall(r'"(.*?)"', code) if re.fullmatch(r"[A-Z' ].*\. ?", one))


@pytest.mark.parametrize(
    "text, count",
    [
        ("Fix its producer. Or end it with 'holdfast transaction abort'. That discards the records.", 1),
        ("Free disk space, or delete topics.", 1),
        ("Deleting the queue drops the pending messages.", 0),
    ],
)
def test_careless_advice_is_recognised(text, count):
    assert len(careless(text)) == count


def test_no_advice_hides_a_loss():
    sources = REPOSITORY / "Sources"
    files = [*(sources / "Programs" / "Monitoring").rglob("*.swift"), *sources.rglob("QueueLogEvents.swift")]
    texts = [swift_sentences(path) for path in files]
    texts.append((sources / "Handbook" / "Operations" / "Troubleshooting.md").read_text())
    rules = (REPOSITORY / "docker" / "monitoring" / "holdfast-alerts.yml").read_text()
    texts += re.findall(r'description: "(.*)"', rules)
    assert "holdfast transaction abort" in texts[files.index(next(sources.rglob("TransactionWatch.swift")))]
    assert [sentence for text in texts for sentence in careless(text)] == []
