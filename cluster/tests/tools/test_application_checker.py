"""The verdict on an application, with hand-made output and histories."""

from xml.etree import ElementTree

import pytest

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults.applications import examples, programs
from holdfast_cluster.faults.applications.results import Result, has_passed, write_junit
from holdfast_cluster.faults.applications.verdicts import NOT_PROCESSED, NOT_STORED, SKIPPED, UNPLACED
from holdfast_cluster.faults.outcomes import Outcome
from holdfast_cluster.paths import REPOSITORY

TOKEN = "hf0123abcds"


def result(sent="abc", stored="abc", processed="abc", skipped="", **changes):
    """Each letter is an id."""
    lines = {"sent": sent, "processed": processed, "skipped": skipped}
    history = {name: list(enumerate(ids)) for name, ids in lines.items()}
    history |= {"stored": list(stored), "is_producer_settled": True, "is_consumer_settled": True, **changes}
    return Result(Outcome("ack-lost", 1, fired=1, histories={"application": history}))


@pytest.mark.parametrize("stored, place", [("ac", NOT_STORED), ("abc", NOT_PROCESSED), ("", UNPLACED), ("c", UNPLACED)])
def test_a_loss_is_placed_only_if_the_search_has_found_all_processed_ids(stored, place):
    for judged in ({}, {"sent": "ab", "later": ["c"]}):
        found = result(stored=stored, processed="ac", **judged)
        assert (found.label, found.verdict.losses) == ("LOST", {place: ["b"]})


@pytest.mark.parametrize("stored", ["abc", ""])
@pytest.mark.parametrize("processed, skipped", [("ac", "b"), ("ab", "c")])
def test_a_duplicate_that_was_never_processed_is_lost(processed, skipped, stored):
    found = result(processed=processed, skipped=skipped, stored=stored)
    assert (found.label, found.verdict.losses, found.verdict.processed) == ("LOST", {SKIPPED: [skipped]}, 2)


@pytest.mark.parametrize(
    "label, history",
    [
        ("ok", {}),
        ("ok", {"processed": "bc"}),
        ("ok", {"processed": "abbc"}),
        ("ok", {"skipped": "bc", "forbids_duplicates": True}),
        ("ok", {"processed": "abbc", "interrupted": ["b"], "forbids_duplicates": True}),
        ("DUPLICATED", {"processed": "abbbc", "interrupted": ["b"], "forbids_duplicates": True}),
        ("SLOW", {"processed": "ac", "skipped": "b", "is_consumer_settled": False}),
        ("STUCK", {"processed": "ac", "skipped": "b", "unacked": ["b"]}),
        ("DUPLICATED", {"processed": "abbc", "forbids_duplicates": True}),
        ("SLOW", {"processed": "ac", "is_consumer_settled": False}),
        ("STUCK", {"processed": "a"}),
        ("STUCK", {"processed": "ac", "unacked": ["b"]}),
        ("STUCK", {"processed": "ac", "stored": "", "backlogs": ["1 in queue 'dead'"]}),
        ("PENDING", {"processed": "a", "stored": "a"}),
        ("PENDING", {"processed": "ac", "stored": "ac", "is_producer_settled": False}),
        ("ERROR", {"processed": ""}),
        ("ERROR", {"sent": ""}),
    ],
)
def test_what_is_not_a_loss(label, history):
    found = result(**history)
    assert (found.label, found.verdict.lost) == (label, 0)


def test_the_pause_of_a_stuck_consumer_lasts_to_the_end():
    assert [result(processed=ids, observed_at=60).verdict.pause for ids in ("abc", "ab")] == [1, 59]


def test_an_incomplete_run_fails_in_junit_too(tmp_path):
    run = {"scenes": ["ack-lost", "disk-lost"], "skipped": {"consumer-killed": "built in"}}
    assert not has_passed([result()], run)
    write_junit(tmp_path / "junit.xml", [result(processed="ac")], run)
    suite = ElementTree.parse(tmp_path / "junit.xml").getroot()
    assert [suite.get(name) for name in ("tests", "failures", "errors", "skipped")] == ["3", "1", "1", "1"]


def test_an_unwritable_junit_file_gives_a_clear_error(tmp_path):
    with pytest.raises(ClusterError, match="cannot write the JUnit XML"):
        write_junit(tmp_path, [], {"scenes": [], "skipped": {}})


def test_only_complete_lines_of_this_scenes_ids_count():
    output = programs.Output(TOKEN)
    for piece in ("@1", "0\r\nfailed: @2\n@3@4\n\nduplicate @5\nhf00000000s1-6\n@7"):
        output.parse(piece.replace("@", f"{TOKEN}1-").encode())
    output.exited(137)
    output.parse(b"8\n")
    assert [id_.partition("-")[2] for _, id_ in output.ids] == ["10", "3", "4"]
    assert (len(output.skipped), output.other_lines) == (1, 2)


def test_only_a_log_line_counts_as_the_mention_of_an_id():
    output = programs.Output(TOKEN)
    output.log("@1\nduplicate @1\nfailed: @10\nnack: @1\n".replace("@", f"{TOKEN}1-").encode())
    assert [output.mention({f"{TOKEN}1-{number}"}) for number in (1, 2)] == [f"nack: {TOKEN}1-1", ""]


def test_the_remedy_of_an_example_comes_with_its_reason_and_the_code_around_it():
    text = examples.remedy(examples.EXAMPLES["rabbitmq-ack"])
    assert "Safe: a message stays in the queue until its ack" in text and "import" not in text
    assert (
        """
    def on_message(channel, delivery, properties, body):
        print(body.decode())  # The work.
  +     channel.basic_ack(delivery.delivery_tag)
"""
        in text
    )


def test_a_flood_takes_bounded_memory(monkeypatch):
    monkeypatch.setattr(programs, "MAX_IDS", 10)
    output = programs.Output(TOKEN)
    output.parse(f"{TOKEN}1-1\n".encode() * 100 + bytes(1 << 20))
    assert output.is_full and len(output.ids) == 10 and len(output.tail) == programs.TAIL_BYTES


def test_the_handbook_links_every_example():
    for page in ("Guides/TestYourApplication.md", "Concepts/WhereMessagesGetLost.md"):
        text = (REPOSITORY / "Sources/Handbook" / page).read_text()
        for name, example in examples.EXAMPLES.items():
            assert name in text and example.unsafe in text and example.safe in text, (page, name)
