"""Keeps a producer writing while a test changes the cluster, and checks its records afterwards."""

from holdfast_cluster.history import Writer, judge, read_all
from holdfast_cluster.waiting import wait_until

PARTITIONS = 3


def start_writer(cluster, rate=6000):
    writer = Writer(cluster.bootstrap, "t", PARTITIONS, rate=rate)
    writer.allowed = 1 << 30
    writer.start()
    return writer


def wait_more(writer, count=1500, seconds=60):
    goal = len(writer.acknowledged) + count
    wait_until(lambda: len(writer.acknowledged) >= goal or writer.fatal, seconds, f"{count} more acknowledgements")
    assert writer.fatal is None


def finish_and_judge(cluster, writer):
    writer.allowed = len(writer.sent_at) + 500
    writer.finish(90)
    assert not writer.refused, list(writer.refused.items())[:3]
    found = read_all(cluster.bootstrap, "t", PARTITIONS)
    verdict = judge(writer.acknowledged, writer.allowed, writer.size, found)
    assert len(writer.acknowledged) == writer.allowed and verdict.good, str(verdict)
