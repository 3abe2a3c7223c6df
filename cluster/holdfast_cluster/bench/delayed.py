"""Section of cluster/bench that restarts all nodes while the messages of a delayed exchange wait."""

import time

from holdfast_cluster.bench.against import UNLIMITED
from holdfast_cluster.bench.costs import resident_megabytes
from holdfast_cluster.errors import ClusterError


class Delayed:
    """Part of `Bench`."""

    def section_delayed(self):
        count, seconds = self.arguments.messages, self.arguments.seconds or self.scaled(45, 8)
        with self.new_topic() as (_, _, name):
            port, queue, began = self.cluster.leader().amqp_port, f"{name}-1", time.monotonic()
            self.run("queues", "declare", port, name, 1, UNLIMITED)
            sent = self.run("queues", "delay", port, queue, count, seconds * 1000)
            self.cluster.kill_all()
            for node in self.cluster.nodes:
                node.start()
            self.cluster.wait_ready(120)
            if time.monotonic() - began > seconds - 1:
                raise ClusterError("the first messages were nearly due before the restart had ended; raise --seconds")
            memory = resident_megabytes(self.cluster)
            arrived = self.run("queues", "await", self.cluster.leader().amqp_port, queue, count)
        self.raw["delayed"] = arrived | {"sent_per_s": sent["per_s"], "waiting_mb": memory}

    def row_delayed(self):
        seen, count = self.raw["delayed"], self.arguments.messages
        self.row(
            "delayed messages that arrive after kill -9 of all nodes",
            f"{seen['count']:,}",
            f"{count:,}",
            seen["count"] == count,
        )
        self.row("    after their time by", f"{seen['earliest_us'] / 1000:,.0f} to {seen['latest_us'] / 1000:,.0f} ms")
        self.row("    published, with confirms", f"{seen['sent_per_s']:,.0f} messages/s")
        self.row("    resident after the restart, largest node", f"{seen['waiting_mb']:.0f} MB")
