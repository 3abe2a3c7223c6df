"""Section of cluster/bench that counts the bytes that the leader reads to deliver a backlog with priorities."""

from pathlib import Path

from holdfast_cluster.bench.context import Bench

SIZE, LEVELS, UNCONFIRMED = 1000, 32, 1000
# Without the cache of recent entries, the whole backlog comes from the disk.
SERVE_OPTIONS = ("--cache-bytes=0",)


def read_bytes(node):
    """Bytes that the node has read from files, also from the page cache."""
    return int(dict(line.split(": ") for line in Path(f"/proc/{node.pid}/io").read_text().splitlines())["rchar"])


def measure_priorities(bench: Bench) -> None:
    count = bench.scaled(100_000, 10_000)
    with bench.new_cluster(serve_options=SERVE_OPTIONS):
        leader = bench.cluster.leader()
        bench.run("priorities", "fill", leader.amqp_port, count, SIZE, LEVELS, UNCONFIRMED)
        before = read_bytes(leader)
        drained = bench.run("priorities", "drain", leader.amqp_port, count)
        bench.raw["priorities"] = drained | {"bytes": count * SIZE, "read_bytes": read_bytes(leader) - before}


def report_priorities(bench: Bench) -> None:
    seen = bench.raw["priorities"]
    ratio = seen["read_bytes"] / seen["bytes"]
    bench.row(
        f"a backlog of {seen['bytes'] // 10**6} MB with {LEVELS} priorities: bytes read per byte",
        f"{ratio:.2f}",
        "≤ 3",
        ratio <= 3,
    )
    bench.row("    delivered", f"{seen['per_s']:,.0f} messages/s")
