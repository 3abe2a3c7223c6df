"""Section of cluster/bench that restarts all nodes while the messages of a delayed exchange wait."""

import time

from holdfast_cluster.bench.against import UNLIMITED
from holdfast_cluster.bench.context import Bench
from holdfast_cluster.bench.costs import resident_megabytes
from holdfast_cluster.errors import ClusterError


def measure_delayed(bench: Bench) -> None:
    count, seconds = bench.arguments.messages, bench.arguments.seconds or bench.scaled(45, 8)
    with bench.new_topic() as (_, _, name):
        port, queue, began = bench.cluster.leader().amqp_port, f"{name}-1", time.monotonic()
        bench.run("queues", "declare", port, name, 1, UNLIMITED)
        sent = bench.run("queues", "delay", port, queue, count, seconds * 1000)
        bench.cluster.kill_all()
        for node in bench.cluster.nodes:
            node.start()
        bench.cluster.wait_ready(120)
        if time.monotonic() - began > seconds - 1:
            raise ClusterError("the first messages were nearly due before the restart had ended; raise --seconds")
        memory = resident_megabytes(bench.cluster)
        arrived = bench.run("queues", "await", bench.cluster.leader().amqp_port, queue, count)
    bench.raw["delayed"] = arrived | {"sent_per_s": sent["per_s"], "pending_mb": memory}


def report_delayed(bench: Bench) -> None:
    seen, count = bench.raw["delayed"], bench.arguments.messages
    bench.row(
        "delayed messages that arrive after kill -9 of all nodes",
        f"{seen['count']:,}",
        f"{count:,}",
        seen["count"] == count,
    )
    bench.row("    after their time by", f"{seen['earliest_us'] / 1000:,.0f} to {seen['latest_us'] / 1000:,.0f} ms")
    bench.row("    published, with confirms", f"{seen['sent_per_s']:,.0f} messages/s")
    bench.row("    resident after the restart, largest node", f"{seen['pending_mb']:.0f} MB")
