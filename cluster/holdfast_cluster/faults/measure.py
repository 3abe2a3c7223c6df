"""cluster/dev/measure: parses the arguments, and runs one long measurement under faults."""

import argparse
import os
import sys
from pathlib import Path

from holdfast_cluster.arguments import positive, positive_number, whole
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults import spaces
from holdfast_cluster.faults.masters import shard_run
from holdfast_cluster.faults.order import order_suite
from holdfast_cluster.paths import default_root
from holdfast_cluster.processes import lock, running_as

COMMAND = "cluster/dev/measure"
MEASUREMENTS = {
    "full-links": "Kafka and AMQP clients fill slow links; fails after an election",
    "replace-by-log": "a new node replaces a dead one over a slow link; fails if a producer pauses for 1 s",
    "replace-by-snapshot": "like replace-by-log, but the new node needs a snapshot",
    "soak": "all protocols on small disks, with a node down for half of the time; fails if a message is missing, a "
    "producer is refused, or the use of a resource does not level off",
    "order": "pauses of RocketMQ's keyed producers and orderly consumers; fails if a key changes its partition or its "
    "order, or if a send fails during a rolling restart",
    "shards": "kills each shard in turn under RocketMQ's plain producers; fails if a send fails, or if a push consumer "
    "misses a message",
}


def order_class(text: str) -> str:
    if text not in order_suite.CLASSES:
        raise argparse.ArgumentTypeError(f"{text!r} is not one of {', '.join(order_suite.CLASSES)}")
    return text


def parse(words: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog=COMMAND,
        allow_abbrev=False,
        description="Long measurements under faults. All but shards need root. The first four use the release build "
        "and up to 10 GB of disk. NAME --help lists the options of each.",
    )
    commands = parser.add_subparsers(dest="measure", metavar="NAME", required=True)
    links, by_log, by_snapshot, soak, order, shards = (
        commands.add_parser(name, help=text, description=text, allow_abbrev=False)
        for name, text in MEASUREMENTS.items()
    )
    for one in (links, by_log, by_snapshot):
        one.add_argument("--megabits", type=positive, default=100, help="speed of each link in Mbit/s (default 100)")
    for one, seconds in ((links, 600), (soak, 1200)):
        one.add_argument("--seconds", type=positive, default=seconds, help=f"duration (default {seconds})")
    for one in (by_log, by_snapshot):
        one.add_argument("--gigabytes", type=positive_number, default=1, help="GB that the new node copies (default 1)")
    soak.add_argument(
        "--turnovers", type=positive_number, default=20, help="bytes to write, as a multiple of the disk (default 20)"
    )
    soak.add_argument(
        "--live-percent",
        type=positive,
        default=60,
        help="live data, in percent of the space above min-free-bytes (default 60)",
    )
    order.add_argument("order", nargs="*", type=order_class, metavar="CLASS", help="classes to run (default: all)")
    order.add_argument("--list", action="store_true", help="list the classes")
    order.add_argument(
        "--address",
        action="append",
        choices=order_suite.ADDRESSES,
        help="whether each node has its own address, or all share that of HAProxy; may be repeated (default: own)",
    )
    order.add_argument("--at-once", type=positive, default=5, metavar="N", help="clusters side by side (default 5)")
    shards.add_argument("shards", type=whole, choices=(2, 3), help="number of shards")
    for one in (order, shards):
        one.add_argument(
            "--java",
            action="append",
            type=Path,
            metavar="FOLDER",
            help="also run Java clients, with rocketmq-client and its dependencies in FOLDER; may be repeated",
        )
        one.add_argument("--brief", action="store_true", help="shorten the faults")
        one.add_argument("--release", action="store_true", help="use the optimised build")
    for one in (links, by_log, by_snapshot, soak, shards):
        one.add_argument("--port-offset", type=whole, default=4000, help="first port offset to try (default 4000)")
    return parser.parse_args(words)


def measure(arguments: argparse.Namespace) -> int:
    from holdfast_cluster.faults import links, measurements
    from holdfast_cluster.faults.soak import long_run

    try:
        if arguments.measure == "soak":
            return long_run.run(arguments)
        if reason := links.why_not() or links.why_no_limits():
            raise ClusterError(f"{arguments.measure} cannot run here: {reason}")
        return measurements.run(arguments)
    except ClusterError as error:
        print(f"{COMMAND}: {error}", file=sys.stderr)
        return 1


def main() -> int:
    arguments = parse(sys.argv[1:])
    if os.environ.get("CLUSTER_ONLY_CHECK"):
        return 0
    if arguments.measure == "order":
        return order_suite.run(arguments)
    if arguments.measure == "shards":
        return shard_run.run(arguments)
    # A soak has its own folder and namespaces, so cluster/faults may run beside it.
    with lock(default_root() / ("soak" if arguments.measure == "soak" else "faults")):
        return spaces.run_inside(lambda: measure(arguments))


if __name__ == "__main__":
    with running_as(COMMAND, PermissionError):
        sys.exit(main())
