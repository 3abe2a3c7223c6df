"""Section of cluster/bench that publishes to a fanout exchange with many queues."""

from holdfast_cluster.bench.against import UNLIMITED

SIZE, UNCONFIRMED = 10_000, 100
QUEUE_COUNTS = (1, 10, 100)
# A build that stores a copy for each queue stops after this time, so that it does not fill the disk.
MILLISECONDS = 10_000


class FanOut:
    """Part of `Bench`."""

    def section_fan_out(self):
        for queues in QUEUE_COUNTS:
            for _ in range(self.arguments.runs):
                with self.new_topic() as (_, _, name):
                    port = self.cluster.leader().amqp_port
                    self.run("queues", "declare", port, name, queues, UNLIMITED)
                    self.run("queues", "bind", port, name, queues)
                    self.record(
                        f"fan-out-{queues}",
                        "queues",
                        "fan-out",
                        port,
                        name,
                        self.scaled(40_000, 4000),
                        self.scaled(MILLISECONDS, MILLISECONDS // 4),
                        SIZE,
                        UNCONFIRMED,
                    )

    def row_fan_out(self):
        for queues in QUEUE_COUNTS:
            rate, written = (self.median(f"fan-out-{queues}", key)[key] for key in ("per_s", "written_per_byte"))
            self.row(f"10 KB, fan-out to {queues}", f"{rate:,.0f} publishes/s", "≥ 1,500 publishes/s", rate >= 1500)
            self.row("    written to disk per byte published, each node", f"{written:.2f}", "≤ 1.5", written <= 1.5)
