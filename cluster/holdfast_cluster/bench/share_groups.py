"""Section of cluster/bench with 100 share consumers on one partition."""

from holdfast_cluster.bench.against import UNLIMITED
from holdfast_cluster.bench.context import Bench, note
from holdfast_cluster.bench.costs import resident_megabytes
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.share_wire import RENEW, ShareMember

CONSUMERS, SIZE, GROUP = 100, 100, "workers"


def measure_share_groups(bench: Bench) -> None:
    count = bench.scaled(1_000_000, 20_000)
    for _ in range(bench.arguments.runs):
        with bench.new_topic() as (host, port, topic), ShareMember(port, GROUP, topic) as member:
            member.configure(auto_offset_reset="earliest")
            # A batch for each record is the most work for a share group.
            bench.run("kafka-load", host, port, topic, SIZE, f"count={count}", "window=1000")
            bench.record("share-groups", "share", host, port, GROUP, member.topic_id.hex(), CONSUMERS, count)
            amqp = bench.cluster.leader().amqp_port
            bench.run("queues", "declare", amqp, topic, 1, UNLIMITED)
            bench.run("queues", "publish", amqp, f"{topic}-1", count, UNLIMITED, SIZE, 1000)
            bench.record("share-groups-amqp", "queues", "consume", amqp, f"{topic}-1", count, 1)
    pass_unacknowledged(bench, 10 * count)


def pass_unacknowledged(bench: Bench, count):
    """One member keeps the first record, while the others acknowledge `count` later ones in up to ten parts."""
    with bench.new_topic() as (host, port, topic):
        bench.run("producer", bench.cluster.bootstrap, topic, count + 1, SIZE)
        with ShareMember(port, GROUP, topic) as holder:
            holder.configure(auto_offset_reset="earliest")
            holder.share_fetch(count=1)
            left, parts = holder.offsets()[0][1] - 1, []
            while left > 0:
                part = bench.run("share", host, port, GROUP, holder.topic_id.hex(), CONSUMERS, min(left, count // 10))
                parts.append(part | {"resident_mb": resident_megabytes(bench.cluster)})
                note(f"  {parts[-1]}")
                left -= part["count"]
                if error := holder.acknowledge((0, 0, [RENEW])):
                    raise ClusterError(f"renewing the lock of the first record failed with error {error}")
            if (offsets := holder.offsets()) != [(0, 1)]:
                raise ClusterError(f"only the first record should be left, but start and lag are {offsets}")
    bench.raw["share-groups-held"] = parts


def report_share_groups(bench: Bench) -> None:
    ours, amqp, batched = (bench.median(f"share-groups{kind}", "per_s")["per_s"] for kind in ("", "-amqp", "-held"))
    bench.row(
        f"{CONSUMERS} share consumers, one record per batch",
        f"{ours:,.0f} acks/s",
        f"≥ {0.7 * amqp:,.0f} (0.7 × AMQP)",
        ours >= 0.7 * amqp,
        f"{amqp:,.0f} acks/s",
        ours / amqp,
    )
    parts = bench.raw["share-groups-held"]
    count, sizes = sum(part["count"] for part in parts), [part["resident_mb"] for part in parts]
    bench.row(f"{count:,} in large batches, past an unacknowledged one", f"{batched:,.0f} acks/s")
    bench.row(
        "    resident after the first part, and at most",
        f"{sizes[0]:.0f}, {max(sizes):.0f} MB",
        "≤ 20 MB more",
        max(sizes) <= sizes[0] + 20,
    )
