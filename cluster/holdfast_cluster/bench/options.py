"""Command-line options of cluster/bench."""

import argparse
import os
import re
from collections.abc import Sequence
from pathlib import Path

from holdfast_cluster.arguments import positive as at_least_one
from holdfast_cluster.arguments import positive_number as positive
from holdfast_cluster.arguments import whole
from holdfast_cluster.bench.emulation import PRESETS, SETTINGS, parse_machines
from holdfast_cluster.bench.peers.brokers import CHOICES, parse_brokers
from holdfast_cluster.bench.sections import AGAINST, ANY_BROKER, AUTHENTICATED, BESIDE, EMULATED, PLAIN, SECTIONS


def program(text):
    if not os.access(text, os.X_OK) or os.path.isdir(text):
        raise argparse.ArgumentTypeError(f"{text!r} is not an executable file")
    return os.path.abspath(text)


def pattern(text):
    try:
        return re.compile(text, re.IGNORECASE)
    except re.error as error:
        raise argparse.ArgumentTypeError(f"{text!r} is not a regular expression: {error}") from None


def listed(names):
    return "".join(f"\n  {name:18}{SECTIONS[name].summary}" for name in names)


def chosen_sections(parser, parsed):
    """Names of the sections to run, in the order of `SECTIONS`. Exits with code 2 if --sections has a wrong name."""
    possible, when = (
        (BESIDE, "with --beside")
        if parsed.beside
        else (AGAINST, "with --against")
        if parsed.against
        else (EMULATED, "with --emulate")
        if parsed.emulate
        else (PLAIN, "without --against or --emulate")
    )
    if parsed.against and not any(broker.protocol == "amqp" for broker in parsed.against):
        possible, when = ANY_BROKER, "against these brokers"
    if parsed.authentication:
        if parsed.against or parsed.emulate:
            parser.error("--authentication cannot be used with --against or --emulate")
        possible, when = [name for name in possible if name in AUTHENTICATED], "with --authentication"
    names = possible if parsed.sections is None else parsed.sections.split(",")
    for name in names:
        if name not in possible:
            problem = f"{name} cannot run {when}" if name in SECTIONS else f"there is no section {name!r}"
            parser.error(f"--sections: {problem}; the sections {when} are: {', '.join(possible)}")
    return [name for name in possible if name in names]


def add_modes(parser):
    other = parser.add_mutually_exclusive_group()
    other.add_argument(
        "--beside",
        type=program,
        metavar="PROGRAM",
        help="compare this build of holdfast with another one, run by run, in the sections " + ", ".join(BESIDE),
    )
    other.add_argument(
        "--against",
        type=parse_brokers,
        metavar="BROKER,…",
        help=f"compare with other brokers: {CHOICES}; or 'nothing'. Those with an address must "
        "already be running; the others are started for each run",
    )
    other.add_argument(
        "--emulate",
        type=parse_machines,
        metavar="PRESET[,NAME=NUMBER…]",
        help="run on emulated disks and links; needs root. The presets are "
        + " and ".join(f"{name} ({machines})" for name, machines in PRESETS.items())
        + f". NAME is one of {', '.join(SETTINGS)}; slower=N makes disks and links N times slower",
    )
    other.add_argument(
        "--link-order", action="store_true", help="rewrite the list of functions that the linker stores side by side"
    )
    parser.add_argument(
        "--readme", action="store_true", help="with --against: run the section loads, and print README's speed table"
    )
    parser.add_argument(
        "--authentication",
        action="store_true",
        help="turn authorization on; the clients log in as a user with access rules. Also with "
        "--beside. Only in the sections " + ", ".join(AUTHENTICATED),
    )


def add_sizes(parser):
    parser.add_argument(
        "--warm-up-seconds",
        type=positive,
        help="time for which Kafka and RocketMQ get load before each run (default 75, quick 1)",
    )
    parser.add_argument(
        "--load-seconds",
        type=positive,
        help="time for each load of --emulate, and of the sections loads and curve (default 3, quick 0.3)",
    )
    parser.add_argument(
        "--producers", type=at_least_one, default=4, help="connections of the section curve (default 4)"
    )
    parser.add_argument(
        "--picture",
        type=Path,
        metavar="FILE",
        help="SVG file that the section curve writes (default .cluster/bench-curve.svg)",
    )
    parser.add_argument(
        "--messages",
        type=at_least_one,
        help="messages of the sections backlog, delayed and rocketmq-pending (default 1000000, quick 50000)",
    )
    parser.add_argument("--queues", type=at_least_one, help="queues of the section queues (default 100000, quick 1000)")
    parser.add_argument(
        "--limit",
        type=at_least_one,
        default=30,
        metavar="SECONDS",
        help="time in which a broker may create the queues of the section queues; a restart may take "
        "twice as long (default 30)",
    )
    parser.add_argument(
        "--seconds",
        type=at_least_one,
        help="duration of the section sustained (default 60, quick 5); shortest delay of the section "
        "delayed (default 45, quick 8)",
    )
    parser.add_argument(
        "--gigabytes",
        type=positive,
        help="GB that the sections memory, restart, spool, backup, bucket, tiering and unacked write "
        "(default 2, quick 0.2)",
    )
    parser.add_argument(
        "--entries", type=whole, help="log entries of the section long-log (default 20000000, quick 1000000)"
    )


def parse(arguments: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="cluster/bench",
        allow_abbrev=False,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        description="Measures a new three-node cluster and its baseline. CLUSTER_HOLDFAST may name a built program."
        "\nSections:"
        + listed(PLAIN)
        + "\nSections with --emulate:"
        + listed(EMULATED)
        + "\nSections with --against (all but the first two need rabbitmq or nothing):"
        + listed(AGAINST),
    )
    parser.add_argument("--quick", action="store_true", help="short runs, only to check that everything works")
    parser.add_argument("--sections", metavar="NAME,…", help="sections to measure, comma-separated (default all)")
    parser.add_argument(
        "--features",
        type=pattern,
        metavar="REGEX",
        help="in the section features, measure only those whose name contains a match, and their plain paths",
    )
    parser.add_argument(
        "--runs", type=at_least_one, help="runs per figure; the median is reported (default 3, quick 1)"
    )
    add_modes(parser)
    add_sizes(parser)
    parser.add_argument("--port-offset", type=whole, default=3000, help="first port offset to try (default 3000)")
    parser.add_argument(
        "--keep",
        action="store_true",
        help="keep the data and logs of each section's last cluster in .cluster/bench-SECTION.run",
    )
    parsed = parser.parse_args(arguments)
    if parsed.readme and (parsed.sections or not parsed.against):
        parser.error("--readme needs --against, and cannot be used with --sections")
    if parsed.readme:
        parsed.sections = "loads"
    parsed.sections = chosen_sections(parser, parsed)
    if parsed.picture and ("curve" not in parsed.sections or not parsed.picture.parent.is_dir()):
        parser.error("--picture needs the section curve of --against, and a folder that exists")
    if parsed.features and "features" not in parsed.sections:
        parser.error("--features needs the section features")
    parsed.load_seconds = parsed.load_seconds or (0.3 if parsed.quick else 3)
    parsed.warm_up_seconds = parsed.warm_up_seconds or (1 if parsed.quick else 75)
    parsed.messages = parsed.messages or (50_000 if parsed.quick else 1_000_000)
    parsed.queues = parsed.queues or (1000 if parsed.quick else 100_000)
    parsed.runs = parsed.runs or (1 if parsed.quick else 3)
    parsed.gigabytes = parsed.gigabytes or (0.2 if parsed.quick else 2.0)
    parsed.entries = parsed.entries or (1_000_000 if parsed.quick else 20_000_000)
    return parsed
