"""Command-line options of the commands on a local cluster."""

from __future__ import annotations

import argparse
import os

from holdfast_cluster.arguments import whole
from holdfast_cluster.ports import KINDS, SHARD_PERIOD, SHARD_PORTS, Ports

# Commands that work on all shards unless --shard names one
FOR_ALL_SHARDS = ("up", "down", "status", "heal")


def plain_name(text: str) -> str:
    if not text.replace("-", "").isalnum():
        raise argparse.ArgumentTypeError(f"{text!r}: a name consists of letters, digits and '-'")
    return text


def add_cluster_arguments(parser: argparse.ArgumentParser, default_shard: int | str) -> None:
    parser.add_argument(
        "--name",
        type=plain_name,
        default=os.environ.get("CLUSTER_NAME") or "main",
        help="name of the cluster; its files are in .cluster/NAME (default CLUSTER_NAME, or main)",
    )
    parser.add_argument(
        "--shard", type=whole, metavar="N", help=f"the shard, in a cluster with several (default: {default_shard})"
    )


def parser_for(command: str) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog=f"cluster/{command}", description=DESCRIPTIONS[command], allow_abbrev=False)
    add_cluster_arguments(parser, default_shard="all" if command in FOR_ALL_SHARDS else 0)
    if command == "up":
        add_up_arguments(parser)
    if command == "down":
        parser.add_argument("--delete", action="store_true", help="also DELETE the data of all nodes")
    if command == "status":
        parser.add_argument("--json", action="store_true", help="print the status as JSON, one document for each shard")
    if command == "kill":
        parser.add_argument("node", metavar="N|leader|all", help="number of the node to kill, 'leader' or 'all'")
    if command == "start":
        parser.add_argument("node", metavar="N", type=whole, help="number of the node to start")
    if command == "pause":
        parser.add_argument("node", metavar="N|leader", help="number of the node to freeze, or 'leader'")
    if command == "resume":
        parser.add_argument("node", metavar="N", type=whole, nargs="?", help="number of the node (default: all)")
    if command == "cut":
        parser.add_argument("node", metavar="N|leader", help="node whose links are cut")
        parser.add_argument("other", metavar="M|leader", nargs="?", help="cut only the link to this node")
        parser.add_argument(
            "--one-way", action="store_true", help="drop only what the first node sends; it still receives"
        )
    if command == "grow":
        parser.add_argument("--by", type=whole, default=1, metavar="COUNT", help="how many nodes to add (default 1)")
    if command == "shrink":
        parser.add_argument("node", metavar="N|leader", help="number of the node to remove, or 'leader'")
    if command == "reseed":
        parser.add_argument("node", metavar="N", type=whole, help="number of the node to reseed")
    if command == "transfer":
        parser.add_argument(
            "node", metavar="N", type=whole, nargs="?", help="number of the new leader (default: any other node)"
        )
    return parser


def add_up_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--release",
        action="store_true",
        help="use the optimised build, which takes longer to compile. To switch builds, run "
        "cluster/down first; the data is kept",
    )
    parser.add_argument(
        "--nodes", type=whole, choices=range(1, 10), metavar="NODES", help="how many nodes, 1 to 9 (default 3)"
    )
    parser.add_argument(
        "--shards",
        type=whole,
        choices=range(1, 10),
        metavar="SHARDS",
        help="how many shards, 1 to 9 (default 1). Each is a cluster of NODES nodes, with ports "
        f"{SHARD_PORTS} above those of the shard before it. RocketMQ's clients see them as broker "
        "groups",
    )
    parser.add_argument("--fresh", action="store_true", help="first stop the cluster and DELETE its data")
    parser.add_argument(
        "--wait", type=whole, default=30, metavar="SECONDS", help="how long to wait for a leader (default 30)"
    )
    for kind, words in (
        ("kafka", "Kafka port of node 1"),
        ("peer", "peer port of node 1"),
        ("admin", "admin port of node 1"),
    ):
        parser.add_argument(
            f"--{kind}-port",
            type=whole,
            help=f"{words}; node N uses this + N - 1 (default {getattr(Ports, kind)}, or CLUSTER_{kind.upper()}_PORT)",
        )
    for kind in ("amqp", "rocketmq", "management"):
        parser.add_argument(
            f"--{kind}-port",
            type=whole,
            help=f"{KINDS[kind]} port of node 1; node N uses this + N - 1 (default "
            f"{getattr(Ports(), kind)}, moved as far as the Kafka port is; or "
            f"CLUSTER_{kind.upper()}_PORT)",
        )
    parser.add_argument(
        "--port-offset",
        type=whole,
        help="added to every port (default 0, or CLUSTER_PORT_OFFSET). With shards, use a multiple "
        f"of {SHARD_PERIOD}, or RocketMQ's brokers move further",
    )


DESCRIPTIONS = {
    "up": "Builds holdfast, starts a local cluster and waits until it has a leader. Can be repeated at any time: "
    "running nodes are left alone, data is kept, paused nodes are resumed, and cut links are healed.",
    "down": "Stops all nodes cleanly. Their data is kept, and cluster/up starts them again.",
    "status": "Shows the health and the nodes of the cluster. Exit code 0 if all nodes are ready and no link is cut, "
    "else 1. For topics, groups and queues, run: cluster/holdfast status",
    "kill": "Kills one node, or all, with kill -9, as a crash would.",
    "start": "Starts one node that was killed or stopped, and waits until it is ready.",
    "pause": "Freezes one node with SIGSTOP, like a hung machine. Its connections stay open, so its clients must wait "
    "for their own timeouts.",
    "resume": "Lets paused nodes continue, and waits until they are ready.",
    "cut": "Cuts a node off from all other nodes, or cuts the link between two. The nodes drop what arrives there, as "
    "a broken network would. Client traffic is not cut. Cuts accumulate, and last until cluster/heal, even if"
    " a node restarts. Does not need root.",
    "heal": "Heals all links that cluster/cut has cut, and waits until the running nodes are ready.",
    "grow": "Adds nodes to the running cluster. Each begins as a learner, catches up and becomes a voter.",
    "shrink": "Removes one node, which may be the leader, from the running cluster. Its process exits. Its data is "
    "kept, but no node can use it again.",
    "reseed": "Copies the data back to a node that has lost it: removes the node from the cluster, DELETES what it "
    "still has, and adds it again with the same number.",
    "transfer": "Hands leadership to another node. cluster/transfer --measure ROUNDS measures, on a cluster of its "
    "own, how long a producer waits meanwhile.",
}


def parse(command: str, words: list[str]) -> argparse.Namespace:
    parser = parser_for(command)
    arguments = parser.parse_args(words)
    for option in ("fresh", "delete", "shards", "nodes"):
        if arguments.shard is not None and getattr(arguments, option, None):
            parser.error(f"--{option} applies to all shards; leave out --shard")
    return arguments
