"""Section of cluster/bench that publishes to a fanout exchange with many queues."""

from holdfast_cluster.bench.against import UNLIMITED
from holdfast_cluster.bench.context import Bench

SIZE, UNCONFIRMED = 10_000, 100
QUEUE_COUNTS = (1, 10, 100)
# A build that stores a copy for each queue stops after this time, so that it does not fill the disk.
MILLISECONDS = 10_000


def measure_fan_out(bench: Bench) -> None:
    for queues in QUEUE_COUNTS:
        for _ in range(bench.arguments.runs):
            with bench.new_topic() as (_, _, name):
                port = bench.cluster.leader().amqp_port
                bench.run("queues", "declare", port, name, queues, UNLIMITED)
                bench.run("queues", "bind", port, name, queues)
                bench.record(
                    f"fan-out-{queues}",
                    "queues",
                    "fan-out",
                    port,
                    name,
                    bench.scaled(40_000, 4000),
                    bench.scaled(MILLISECONDS, MILLISECONDS // 4),
                    SIZE,
                    UNCONFIRMED,
                )


def report_fan_out(bench: Bench) -> None:
    for queues in QUEUE_COUNTS:
        rate, written = (bench.median(f"fan-out-{queues}", key)[key] for key in ("per_s", "written_per_byte"))
        bench.row(f"10 KB, fan-out to {queues}", f"{rate:,.0f} publishes/s", "≥ 1,500 publishes/s", rate >= 1500)
        bench.row("    written to disk per byte published, each node", f"{written:.2f}", "≤ 1.5", written <= 1.5)
