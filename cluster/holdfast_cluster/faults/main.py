"""cluster/faults: parses the arguments and tests an application or the broker."""

from __future__ import annotations

import argparse
import os
import shlex
import shutil
import sys
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

from holdfast_cluster.arguments import positive, positive_number, whole
from holdfast_cluster.errors import ClusterError

# These modules register their fault classes. Their order decides which class a seed chooses.
# isort: off
from holdfast_cluster.faults import clocks, crashes, cuts, disks, five_nodes, members, networks, storms  # noqa: F401
from holdfast_cluster.faults import lost_entries, outages, spaces  # noqa: F401

# isort: on
from holdfast_cluster.faults.abilities import Abilities
from holdfast_cluster.faults.applications import contract
from holdfast_cluster.faults.applications.examples import EXAMPLES
from holdfast_cluster.faults.applications.options import Options
from holdfast_cluster.faults.applications.scenes import SCENES
from holdfast_cluster.faults.catalogue import FAMILIES, FAULTS
from holdfast_cluster.faults.outcomes import RunFolder
from holdfast_cluster.paths import default_root
from holdfast_cluster.processes import lock, running_as

if TYPE_CHECKING:
    from holdfast_cluster.faults.campaign import Campaign


USAGE = """
  cluster/faults --producer CMD --consumer CMD   does my application lose messages? (5 minutes)
  cluster/faults --example NAME                  an unsafe and a safe program, compared (1 minute)
  cluster/faults --only partition                does the broker lose messages? (4 minutes)
  cluster/pause, cluster/cut, cluster/kill       break the cluster of cluster/up by hand"""
DESCRIPTION = f"""\
Starts a temporary cluster and injects faults while clients send and receive. The history and an HTML report are
saved in .cluster/fault-runs. The exit code is 0 only if the run has passed.

Your programs can be in any language:
{contract.SUMMARY}

$AMQP_URL names one node. To fail over, use $AMQP_ADDRESSES: HOST:PORT of all nodes, separated by commas.
$TOPIC can have several partitions, and the consumer can run twice.
The built-in producer sends the id as the whole message."""
# The options that each use takes, besides --release and --port-offset
TIMES = {"hold", "grace", "timeout"}
APPLICATION_OPTIONS = {"producer", "consumer", "scene", "spool", "no_duplicates", "junit", *TIMES}
EXAMPLE_OPTIONS = {"example", *TIMES}


def fault_name(text: str) -> str:
    if text not in FAULTS and text not in FAMILIES:
        raise argparse.ArgumentTypeError(
            f"{text!r} is neither one of the families {', '.join(FAMILIES)} nor a class; "
            "for the classes, run: cluster/faults --list"
        )
    return text


def shell_command(text: str) -> str:
    if not text.strip():
        raise argparse.ArgumentTypeError("the command is empty")
    return text


def add_application_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("testing your application (needs no root)")
    for role in ("producer", "consumer"):
        group.add_argument(
            f"--{role}", type=shell_command, metavar="CMD", help=f"shell command (default: a built-in {role})"
        )
    group.add_argument("--example", choices=EXAMPLES, metavar="NAME", help="run a pair from cluster/examples")
    group.add_argument(
        "--scene", action="append", choices=SCENES, metavar="NAME", help="run only this scene; may be repeated"
    )
    for name, text in (
        ("hold", "length of each cut or outage"),
        ("grace", "time without progress after which a missing message is lost"),
        ("timeout", "time that a program gets to start, recover or catch up"),
    ):
        group.add_argument(
            f"--{name}", type=positive_number, metavar="SECONDS", help=f"{text} (default {getattr(Options, name)})"
        )
    group.add_argument("--no-duplicates", action="store_true", help="also fail if a message is processed twice")
    group.add_argument("--spool", action="store_true", help="let the producer send through 'holdfast spool'")
    group.add_argument("--junit", type=Path, metavar="FILE", help="JUnit XML (default: junit.xml beside the report)")


def add_broker_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("testing the broker, with the suite's own Kafka, AMQP and RocketMQ clients")
    group.add_argument(
        "--list",
        action="store_true",
        help="list the fault classes, and why some cannot run here; unlike a run, it installs no missing tools",
    )
    group.add_argument(
        "--only",
        action="append",
        type=fault_name,
        metavar="NAME",
        help=f"run only this family ({', '.join(FAMILIES)}) or class; may be repeated",
    )
    group.add_argument("--rounds", type=positive, default=1, help="rounds of each class (default 1)")
    group.add_argument("--seed", type=whole, default=1, help="seed of the first round of each class (default 1)")
    group.add_argument(
        "--rate",
        type=positive,
        help="records per second of each full-speed Kafka client; AMQP clients send a tenth, "
        "RocketMQ clients 1.5 %% (default 250, or 2000 on the release build)",
    )
    group.add_argument("--brief", action="store_true", help="hold each fault for a third of the usual time")
    group.add_argument(
        "--lying-disks",
        action="store_true",
        help="let disks report data as synced that is not: the power-loss classes must then fail",
    )
    group.add_argument("--peer-tls", action="store_true", help="encrypt the links between the nodes")
    group.add_argument(
        "--proxy",
        action="store_true",
        help="connect everything through a proxy in user space, as for users other than root",
    )


def parse(arguments: list[str]) -> argparse.Namespace:
    lists = (
        f"{title}:\n" + "".join(f"  {name:<22}{item.description}\n" for name, item in items.items())
        for title, items in (("scenes", SCENES), ("examples", EXAMPLES))
    )
    parser = argparse.ArgumentParser(
        prog="cluster/faults",
        allow_abbrev=False,
        usage=USAGE,
        description=DESCRIPTION,
        epilog="\n".join([*lists, "Measurements for contributors: cluster/dev/measure --help"]),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add_application_options(parser)
    add_broker_options(parser)
    parser.add_argument(
        "--check",
        type=Path,
        metavar="FOLDER",
        help="check the saved history of a run again, and write its report; starts no cluster",
    )
    parser.add_argument("--release", action="store_true", help="use the optimised build, which takes longer to compile")
    parser.add_argument("--port-offset", type=whole, default=4000, help="first port offset to try (default 4000)")
    parsed = parser.parse_args(arguments)
    given = {name for name, value in vars(parsed).items() if value != parser.get_default(name)}
    if parsed.check and given != {"check"}:
        parser.error("--check takes no other option")
    given -= {"release", "port_offset"}
    if parsed.example:
        wrong, problem = given - EXAMPLE_OPTIONS, "cannot be used with --example"
    elif parsed.producer or parsed.consumer:
        wrong, problem = given - APPLICATION_OPTIONS, "cannot be used with --producer or --consumer"
    else:
        wrong, problem = given & APPLICATION_OPTIONS, "needs --producer or --consumer"
    if wrong:
        parser.error(f"--{min(wrong).replace('_', '-')} {problem}")
    return parsed


def main() -> int:
    arguments = parse(sys.argv[1:])
    if os.environ.get("CLUSTER_ONLY_CHECK"):
        return 0
    if arguments.list:
        return in_namespaces(arguments, lambda: Abilities(arguments).print_list())
    from holdfast_cluster.faults.applications import run as applications

    if arguments.check and "scenes" in RunFolder(arguments.check).description():
        return applications.check_again(RunFolder(arguments.check))
    if arguments.example or arguments.producer or arguments.consumer:
        play = applications.run_example if arguments.example else applications.run_application
        with lock(default_root() / "faults"):
            return play(arguments, shlex.join(["cluster/faults", *sys.argv[1:]]))
    from holdfast_cluster.faults.campaign import Campaign, check_again

    if arguments.check:
        return check_again(arguments.check)
    with lock(default_root() / "faults"):
        return in_namespaces(arguments, lambda: run(Campaign, arguments))


def in_namespaces(arguments: argparse.Namespace, body: Callable[[], int]) -> int:
    """Runs `body` in new namespaces, if this user can create them."""
    # --list installs nothing, so `ip` may be missing.
    if os.geteuid() == 0 and not arguments.proxy and (shutil.which("ip") or not arguments.list):
        try:
            return spaces.run_inside(body)
        except PermissionError as error:
            print(f"cluster/faults: running as with --proxy, without namespaces: {error}", file=sys.stderr)
            arguments.proxy = True
    return body()


def run(campaign: type[Campaign], arguments: argparse.Namespace) -> int:
    try:
        return campaign(arguments, parse([])).run()
    except ClusterError as error:
        print(f"cluster/faults: {error}", file=sys.stderr)
        return 1


if __name__ == "__main__":
    with running_as("cluster/faults"):
        sys.exit(main())
