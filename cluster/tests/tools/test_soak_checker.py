"""The checks of cluster/dev/measure soak, with hand-made curves and messages."""

import pytest

from holdfast_cluster.faults.measure import parse
from holdfast_cluster.faults.soak.ledger import WINDOW, Ledger, body
from holdfast_cluster.faults.soak.levels import CHECKER, OUTAGE, Sample, judge, judge_restarts
from holdfast_cluster.faults.soak.space import Reading, judge_space


def objections(process="node 1", **curves):
    """Judges an hour in which node 3 is down. `curves` give fields of `process` by the minute; all others are flat."""
    samples = []
    for seconds in range(0, 3600, 10):
        part = seconds // 450 + 1
        for name in ("node 1", "node 2", *["node 3"] * (part not in OUTAGE), CHECKER):
            own = {field: curve(seconds / 60) for field, curve in curves.items() if name == process}
            samples.append(Sample(seconds, part, name, 60, 30, 50, 0)._replace(**own))
    return " ".join(judge(samples)[1])


@pytest.mark.parametrize(
    "process, curves",
    [
        ("node 1", {"disk": lambda minute: 60 + minute % 3 * 20}),
        ("node 1", {"memory": lambda minute: min(10 * minute, 70)}),
        ("node 1", {"descriptors": lambda minute: 200 if minute == 58 else 50}),
        ("node 1", {"disk": lambda minute: min(60 + 20 * (minute - 15), 150) if 15 < minute < 46 else 60}),
        ("node 3", {"memory": lambda minute: 90 if minute > 46 else 30}),
    ],
    ids=["sawtooth", "warming up", "spike", "bounded segments for the follower", "buffers for catching up"],
)
def test_a_level_curve_passes(process, curves):
    assert objections(process, **curves) == ""


@pytest.mark.parametrize(
    "process, field",
    [("node 1", "disk"), ("node 2", "memory"), ("node 1", "descriptors"), ("node 2", "snapshot"), (CHECKER, "memory")],
)
def test_a_growing_curve_fails(process, field):
    found = objections(process, **{field: lambda minute: 60 + 1.5 * minute})
    assert field in found and "over the run" in found and (CHECKER in found) == (process == CHECKER)


@pytest.mark.parametrize(
    "process, curve, when",
    [
        ("node 1", lambda minute: 60 + 3 * (minute - 15) if 15 < minute < 45 else 60, "during the outage"),
        ("node 3", lambda minute: 60 + 6 * max(minute - 45, 0), "after the return"),
        ("node 1", lambda minute: 60 + minute % 2 * 90, "at its peak"),
    ],
)
def test_each_condition_fails_alone(process, curve, when):
    found = objections(process, disk=curve)
    assert when in found and found.count("The curve") == 1


def test_a_growing_restart_time_fails():
    assert [len(judge_restarts([(600, 0.5), (1200, 1), (5000, last)])) for last in (3, 4)] == [0, 1]


@pytest.mark.parametrize("are_all_up", [False, True])
def test_a_refusal_fails_with_all_nodes_up(are_all_up):
    rows, found = judge_space([Reading(2, True, 50, 10, 5, 0), Reading(7, are_all_up, 70, 30, 25, 1)], 100)
    assert rows[-1] == ("2 to 8", "60 %", "4.00", "1") and ("70 % live" in "".join(found)) == are_all_up


def test_only_an_acknowledged_message_that_nobody_reads_is_lost():
    ledger = Ledger("jobs")
    early, late, lost, _unanswered, replaced = (ledger.begin()[0] for _ in range(5))
    ledger.read(body("jobs", early))
    for number in (early, late, lost, replaced):
        ledger.acknowledge(number)
    ledger.release(replaced)
    for _ in range(2):
        ledger.read(body("jobs", late))
    ledger.close()
    assert ledger.verdict.examples == [f"lost: message {lost} was acknowledged, but never read"]


@pytest.mark.parametrize(
    "content, kind",
    [
        (body("jobs", 0)[:-1], "phantom"),
        (body("other", 0), "phantom"),
        (body("jobs", 2), "phantom"),
        (b"", "phantom"),
        (body("jobs", 1), "aborted"),
    ],
    ids=["cut", "other stream", "never sent", "empty", "aborted"],
)
def test_a_wrong_message_is_an_error_and_replaces_no_other(content, kind):
    ledger = Ledger("jobs")
    ledger.acknowledge(ledger.begin()[0])
    ledger.begin(will_abort=True)
    ledger.read(content)
    assert getattr(ledger.verdict, kind) == 1 and ledger.owed == {0}


def test_a_writer_waits_for_its_oldest_unread_message():
    ledger = Ledger("jobs")
    ledger.acknowledge(ledger.begin()[0])
    while not ledger.is_full():
        ledger.begin()
    assert len(ledger.states) == WINDOW
    ledger.read(body("jobs", 0))
    assert not ledger.is_full()


def test_a_measurement_has_a_default_duration():
    options = ("soak", "full-links", "soak --seconds 3600")
    assert [parse(words.split()).seconds for words in options] == [1200, 600, 3600]
