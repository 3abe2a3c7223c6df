"""How cluster/bench chooses its sections, how much disk space they need, and its tables. Nothing is measured."""

import subprocess
import sys
from contextlib import nullcontext
from itertools import count
from types import SimpleNamespace

import pytest

from holdfast_cluster.bench import readme
from holdfast_cluster.bench.comparison import compare
from holdfast_cluster.bench.context import Bench
from holdfast_cluster.bench.leader_cost import read_profile
from holdfast_cluster.bench.options import parse
from holdfast_cluster.bench.peers import loads
from holdfast_cluster.bench.peers.brokers import Broker
from holdfast_cluster.bench.sections import AGAINST, EMULATED, PLAIN, SECTIONS, needed_gigabytes
from holdfast_cluster.builds import LINK_ORDER
from holdfast_cluster.paths import REPOSITORY, require_binary


def test_every_section_has_its_code():
    for name, section in SECTIONS.items():
        module, suffix = sys.modules[section.measure.__module__], name.replace("-", "_")
        assert section.measure is getattr(module, f"measure_{suffix}")
        assert section.report is (None if section.against else getattr(module, f"report_{suffix}"))


def test_sections_are_chosen_by_name():
    assert parse(["--sections", "long-log,latency"]).sections == ["latency", "long-log"]
    assert parse([]).sections == PLAIN
    assert parse(["--against", "nothing"]).sections == AGAINST
    assert parse(["--emulate", "zones"]).sections == EMULATED
    assert (
        parse(["--authentication"]).sections
        == parse(["--authentication", "--beside", sys.executable]).sections
        == ["latency", "throughput", "pipeline", "connections", "fan-out", "consumer", "rocketmq"]
    )


@pytest.mark.parametrize(
    "arguments, problem",
    (
        (
            ["--sections", "a"],
            "no section 'a'; the sections without --against or --emulate are: latency, throughput",
        ),
        (["--sections", "backlog"], "backlog cannot run without --against"),
        (["--sections", "latency", "--against", "nothing"], "latency cannot run with --against"),
        (["--sections", "backlog", "--against", "nats"], "the sections against these brokers are: loads, curve"),
        (["--sections", "memory", "--beside", sys.executable], "memory cannot run with --beside"),
        (
            ["--sections", "mixed", "--authentication"],
            "mixed cannot run with --authentication; the sections with --authentication are: latency",
        ),
        (["--authentication", "--against", "nothing"], "--authentication cannot be used with --against"),
        (["--readme"], "--readme needs --against"),
        (["--sections", "replay"], "replay cannot run without --against or --emulate"),
        (["--emulate", "zones", "--sections", "latency"], "the sections with --emulate are: commits, bulk"),
        (["--emulate", "moon"], "'moon' is not one of zones, regions"),
        (["--emulate", "zones,speed=1"], "'speed' is not one of disk-ms"),
        (["--emulate", "zones,slower=0"], "slower needs a positive number"),
        (["--emulate", "zones,iops=-1"], "iops needs a positive number"),
    ),
)
def test_a_wrong_section_is_refused_with_the_possible_names(arguments, problem, capsys):
    with pytest.raises(SystemExit) as ended:
        parse(arguments)
    assert ended.value.code == 2 and problem in capsys.readouterr().err


def test_a_default_run_needs_ten_gigabytes_and_larger_sizes_need_more():
    assert needed_gigabytes(parse([])) <= 10
    assert needed_gigabytes(parse(["--against", "rabbitmq"])) <= 10
    assert needed_gigabytes(parse(["--sections", "long-log", "--entries", "100000000"])) > 30


def test_two_builds_run_in_turn_and_less_time_is_better():
    calls, times = [], iter((400, 200, 300, 300, 900, 100))

    def measure(build, name):
        calls.append((build, name))
        return {"transactions": [{"transaction_us": next(times)}]}

    arguments = parse(["--beside", sys.executable, "--sections", "transactions", "--runs", "3"])
    ((*_, other, this, better, single),) = compare(("old", "new"), arguments, measure, print)
    assert calls == [("old", "transactions"), ("new", "transactions")] * 3
    assert (other, this, better, single) == ("400", "200", "2.00", "1.00 to 9.00")


def test_a_profile_counts_the_costs_of_a_called_function_once():
    lines = [
        "events: Ir sysCount sysTime",
        "summary: 37 2 9",
        "",
        "fn=turn",
        "0 10",
        "cfn=send",
        "calls=2 0",
        "* 27 2 9",
        "",
        "fn=send",
        "28 20",
        "+1 7 2 9",
        "-3",
    ]
    assert read_profile(line + "\n" for line in lines) == (37, {"send": 2})


def test_the_speed_table_has_medians_marks_losses_and_stays_out_of_readme(capsys, monkeypatch):
    before = (REPOSITORY / "README.md").read_text()
    bench = Bench(parse(["--readme", "--against", "kafka=a:1,kafka-sync=a:1,rabbitmq,nats"]))
    figures = (run * broker for run in (9000, 1001, 500) for broker in (3, 6, 1, 4, 5, 3))

    def all_loads(_, broker, __):
        result = dict.fromkeys((key for *_, key in readme.ROWS), next(figures))
        return [("one", result), *[("consumer", result)] * (broker.protocol == "kafka")]

    monkeypatch.setattr(loads, "all_loads", all_loads)
    monkeypatch.setattr(loads, "warm_up", lambda *_: None)
    monkeypatch.setattr(Broker, "running", lambda *_: nullcontext())
    readme.print_speed_table(bench)
    table = capsys.readouterr().out
    assert "| Load | Holdfast, Kafka port | Holdfast, AMQP port | Kafka | Kafka, flush.messages=1 | RabbitMQ" in table
    assert "| yes | yes | no | yes | yes | no |" in table
    assert table.count("latency, µs | 3,000 | 6,010 | **1,000** | 4,000 | **5,000** | 3,000 |") == 2
    assert "| One consumer, MB/s | 3,000 |  | 1,000 | **4,000** |  |  |" in table
    assert (REPOSITORY / "README.md").read_text() == before


def test_only_a_broker_on_the_jvm_is_warmed_up_until_the_time_is_over(monkeypatch):
    bench, programs = Bench(parse(["--against", "kafka=a:1", "--warm-up-seconds", "3"])), []
    monkeypatch.setattr(bench, "run", lambda program, *_: programs.append(program))
    monkeypatch.setattr(loads, "time", SimpleNamespace(monotonic=count().__next__))
    monkeypatch.setattr("os.sync", lambda: None)
    for broker in bench.arguments.against:
        loads.warm_up(bench, broker, lambda _: ("127.0.0.1", 1))
    assert programs == ["kafka-load"] * 2 + ["kafka-load", "kafka-load", "producer", "consumer"] * 2


@pytest.mark.optimised
@pytest.mark.usefixtures("unpackaged_program")
def test_the_link_order_names_functions_of_this_build():
    """The linker ignores a name that no longer exists, so an old list would lose its effect unnoticed."""
    listed = set(LINK_ORDER.read_text().splitlines()[1:])
    symbols = subprocess.check_output(["nm", "--just-symbols", require_binary()], text=True).splitlines()
    present = listed & {symbol.partition("@")[0] for symbol in symbols}
    assert len(present) >= 0.75 * len(listed), "the list is out of date; run: cluster/bench --link-order"
