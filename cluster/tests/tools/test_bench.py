"""How cluster/bench chooses its sections, and how much disk space they need. Nothing is measured here."""

import sys

import pytest

from bench.against import Against
from bench.main import Bench, parse
from bench.sections import AGAINST, PLAIN, needed_gigabytes


def names_of_methods(owner, prefix):
    return {name.removeprefix(prefix).replace("_", "-") for name in dir(owner) if name.startswith(prefix)}


def test_every_section_has_its_code():
    assert names_of_methods(Bench, "section_") == set(PLAIN)
    assert names_of_methods(Bench, "row_") >= set(PLAIN)
    assert names_of_methods(Against, "section_") == set(AGAINST)


def test_sections_are_chosen_by_name():
    assert parse(["--sections", "long-log,latency"]).sections == ["latency", "long-log"]
    assert parse([]).sections == PLAIN
    assert parse(["--against", "nothing"]).sections == AGAINST
    assert parse(["--logins"]).sections == parse(["--logins", "--beside", sys.executable]).sections == [
        "latency", "throughput", "pipeline", "connections", "fan-out", "consumer", "rocketmq"]


@pytest.mark.parametrize("arguments, problem", (
    (["--sections", "a"], "there is no section 'a'; the sections without --against are: latency, throughput"),
    (["--sections", "backlog"], "backlog cannot run without --against"),
    (["--sections", "latency", "--against", "nothing"], "latency cannot run with --against"),
    (["--sections", "backlog", "--against", "nats"], "the sections against these brokers are: loads, curve"),
    (["--sections", "memory", "--beside", sys.executable], "memory cannot run with --beside"),
    (["--sections", "mixed", "--logins"], "mixed cannot run with --logins; the sections with --logins are: latency"),
    (["--logins", "--against", "nothing"], "--logins cannot be used with --against"),
))
def test_a_wrong_section_is_refused_with_the_possible_names(arguments, problem, capsys):
    with pytest.raises(SystemExit) as ended:
        parse(arguments)
    assert ended.value.code == 2 and problem in capsys.readouterr().err


def test_a_default_run_needs_ten_gigabytes_and_larger_sizes_need_more():
    assert needed_gigabytes(parse([])) <= 10
    assert needed_gigabytes(parse(["--against", "rabbitmq"])) <= 10
    assert needed_gigabytes(parse(["--sections", "long-log", "--entries", "100000000"])) > 30
