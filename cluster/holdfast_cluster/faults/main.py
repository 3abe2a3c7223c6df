"""cluster/faults: parses the arguments and runs the rounds, as root in namespaces of their own."""

import argparse
import os
import sys
from pathlib import Path

from holdfast_cluster.arguments import positive, positive_number, whole
from holdfast_cluster.errors import ClusterError

# These modules register their fault classes. Their order decides which class a seed chooses.
# isort: off
from holdfast_cluster.faults import clocks, crashes, cuts, disks, five_nodes, members, networks, storms  # noqa: F401
from holdfast_cluster.faults import lost_entries, outages, spaces  # noqa: F401

# isort: on
from holdfast_cluster.faults.catalogue import FAMILIES, FAULTS
from holdfast_cluster.faults.masters import shard_run
from holdfast_cluster.faults.order import order_suite
from holdfast_cluster.paths import default_root
from holdfast_cluster.processes import lock, running_as

MEASUREMENTS = ("full-links", "replace-by-log", "replace-by-snapshot", "soak")
DEFAULT_SECONDS = {"full-links": 600, "soak": 1200}
# The options that only --measure takes, and those that it takes, too
SOAK_OPTIONS = {"turnovers", "live_percent"}
MEASURE_OPTIONS, SHARED_OPTIONS = {"megabits", "seconds", "gigabytes", *SOAK_OPTIONS}, {"measure", "port_offset"}
# The options that only --order takes
ORDER_OPTIONS = {"java", "address", "at_once"}


def fault_name(text):
    if text not in FAULTS and text not in FAMILIES:
        raise argparse.ArgumentTypeError(
            f"{text!r} is none of the families {', '.join(FAMILIES)}, and no class; "
            "for the classes, run: cluster/faults --list"
        )
    return text


def order_class(text):
    if text not in order_suite.CLASSES:
        raise argparse.ArgumentTypeError(f"{text!r} is none of {', '.join(order_suite.CLASSES)}")
    return text


def add_order_options(parser):
    group = parser.add_argument_group(
        "order by key", "RocketMQ's own keyed producers and orderly consumers, instead of the rounds. Needs root."
    )
    group.add_argument(
        "--order",
        nargs="*",
        type=order_class,
        metavar="CLASS",
        help="play these classes, or all; --order --list names them. Prints the pauses of the clients. "
        "Exit code 1 if a key changes its partition or its order, or if a send fails during a "
        "rolling restart",
    )
    group.add_argument(
        "--java",
        action="append",
        type=Path,
        metavar="FOLDER",
        help="also run Java clients, with the jars of rocketmq-client and its dependencies in FOLDER; may be repeated",
    )
    group.add_argument(
        "--address",
        action="append",
        choices=order_suite.ADDRESSES,
        help="whether each node has its own address, or all share that of HAProxy; may be repeated (default: own)",
    )
    group.add_argument(
        "--at-once", type=positive, default=5, metavar="N", help="clusters that run side by side (default 5)"
    )


def parse(arguments):
    parser = argparse.ArgumentParser(
        prog="cluster/faults",
        allow_abbrev=False,
        description="Breaks a cluster of its own while Kafka, AMQP and RocketMQ clients write and read. "
        "Each round injects a fault, heals it, and compares what the clients were told with what is "
        "stored. The history and an HTML report are saved in .cluster/fault-runs. Exit code 1 if a "
        "property is broken, such as by a lost message, or if a healed cluster does not serve.",
        epilog="Example: cluster/faults --only partition",
    )
    parser.add_argument("--list", action="store_true", help="list the fault classes, and why some cannot run here")
    parser.add_argument(
        "--only",
        action="append",
        type=fault_name,
        metavar="NAME",
        help=f"run only this family ({', '.join(FAMILIES)}) or class; may be repeated",
    )
    parser.add_argument(
        "--check",
        type=Path,
        metavar="FOLDER",
        help="judge the saved history of a run again, and write its report; starts no cluster",
    )
    parser.add_argument("--rounds", type=positive, default=1, help="rounds of each class (default 1)")
    parser.add_argument("--seed", type=whole, default=1, help="seed of the first round of each class (default 1)")
    parser.add_argument(
        "--rate",
        type=positive,
        help="records per second of each full-speed Kafka client; AMQP clients send a tenth, "
        "RocketMQ clients 1.5 %% (default 250, or 2000 on the release build)",
    )
    parser.add_argument("--release", action="store_true", help="use the optimised build, which takes longer to compile")
    parser.add_argument("--brief", action="store_true", help="hold each fault for a third of the usual time")
    parser.add_argument(
        "--lying-disks",
        action="store_true",
        help="let disks report data as synced that is not: the power-loss classes must then fail",
    )
    parser.add_argument(
        "--proxy",
        action="store_true",
        help="connect everything through a proxy in user space, as for users other than root",
    )
    parser.add_argument("--port-offset", type=whole, default=4000, help="first port offset to try (default 4000)")
    group = parser.add_argument_group(
        "measurements", "They run instead of the rounds, on the release build, and need root and up to 10 GB of disk."
    )
    group.add_argument(
        "--measure",
        choices=MEASUREMENTS,
        metavar="NAME",
        help="full-links: Kafka and AMQP clients fill the links; exit code 1 after an election. "
        "replace-by-log, replace-by-snapshot: a new node replaces a dead one; exit code 1 if a "
        "producer pauses for 1 s. soak: all protocols on small disks, with a node down for half "
        "of the time; exit code 1 if a message is missing, a producer is refused, or the use of a "
        "resource does not level off",
    )
    group.add_argument("--megabits", type=positive, default=100, help="speed of each link in Mbit/s (default 100)")
    group.add_argument("--seconds", type=positive, help="duration of full-links (default 600) or soak (default 1200)")
    group.add_argument(
        "--turnovers",
        type=positive_number,
        default=20,
        help="soak: bytes to write, as a multiple of the disk (default 20)",
    )
    group.add_argument(
        "--live-percent",
        type=positive,
        default=60,
        help="soak: live data, in percent of the space above min-free-bytes (default 60)",
    )
    group.add_argument(
        "--gigabytes", type=positive_number, default=1, help="GB of records that the new node copies (default 1)"
    )
    add_order_options(parser)
    group = parser.add_argument_group("several masters", "RocketMQ's own plain producers, instead of the rounds.")
    group.add_argument(
        "--shards",
        type=whole,
        choices=(2, 3),
        metavar="N",
        help="start 2 or 3 shards, and kill each in turn with all its nodes. Exit code 1 if a send "
        "fails, or if a push consumer misses a message afterwards. Takes --java and --brief",
    )
    parsed = parser.parse_args(arguments)
    given = {name for name, value in vars(parsed).items() if value != parser.get_default(name)} - {"release"}
    if parsed.order is not None and given - ORDER_OPTIONS - {"order", "brief", "list"}:
        parser.error("--order takes only --java, --address, --at-once, --brief and --list")
    if parsed.shards and given - {"shards", "java", "brief", "port_offset"}:
        parser.error("--shards takes only --java, --brief and --port-offset")
    if parsed.order is None and not parsed.shards and given & ORDER_OPTIONS:
        parser.error("--java, --address and --at-once need --order; --java also goes with --shards")
    if parsed.measure != "soak" and given & SOAK_OPTIONS:
        parser.error("--turnovers and --live-percent need --measure soak")
    if parsed.measure and given - MEASURE_OPTIONS - SHARED_OPTIONS:
        parser.error("--measure takes only --megabits, --seconds, --gigabytes and --port-offset")
    if not parsed.measure and given & MEASURE_OPTIONS:
        parser.error("--megabits, --seconds and --gigabytes need --measure")
    if parsed.check and parsed != parser.parse_args(["--check", str(parsed.check)]):
        parser.error("--check takes no other option")
    parsed.seconds = parsed.seconds or DEFAULT_SECONDS.get(parsed.measure)
    return parsed


def main():
    arguments = parse(sys.argv[1:])
    if os.environ.get("CLUSTER_ONLY_CHECK"):
        return 0
    if arguments.order is not None:
        return order_suite.run(arguments)
    if arguments.shards:
        return shard_run.run(arguments)
    from holdfast_cluster.faults.campaign import Campaign, check_again

    if arguments.check:
        return check_again(arguments.check)
    # A soak has its own folder and namespaces, so rounds may run beside it.
    with lock(default_root() / ("soak" if arguments.measure == "soak" else "faults")):
        if os.geteuid() == 0 and not arguments.proxy:
            try:
                return spaces.run_inside(lambda: run(Campaign, arguments))
            except PermissionError as error:
                print(f"cluster/faults: runs as with --proxy, without namespaces: {error}", file=sys.stderr)
                arguments.proxy = True
        return run(Campaign, arguments)


def run(campaign, arguments):
    try:
        if arguments.measure == "soak":
            from holdfast_cluster.faults.soak import long_run

            return long_run.run(arguments)
        return campaign(arguments, parse([])).run()
    except ClusterError as error:
        print(f"cluster/faults: {error}", file=sys.stderr)
        return 1


if __name__ == "__main__":
    with running_as("cluster/faults"):
        sys.exit(main())
