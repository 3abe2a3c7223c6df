"""Commands on a local cluster, from cluster/up to cluster/transfer.

Uses only the standard library, so that it runs without .venv/.
"""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.keys import key_file
from holdfast_cluster.link_cuts import Cuts, allow_cuts, cut_file, describe, directions, present_cuts, set_cuts
from holdfast_cluster.local.launch import (
    check_running_nodes,
    check_settings,
    current_program,
    print_build_note,
    record_program,
    up_command,
)
from holdfast_cluster.local.options import FOR_ALL_SHARDS, parse
from holdfast_cluster.local.pausing import active_nodes, pause_node, resume_nodes
from holdfast_cluster.local.status import status_text
from holdfast_cluster.nodes import Cluster, Node
from holdfast_cluster.paths import default_root, name_flag, require_binary
from holdfast_cluster.ports import SHARD_PERIOD, SHARD_PORTS, Ports, port_is_free
from holdfast_cluster.processes import lock
from holdfast_cluster.shape import Shape
from holdfast_cluster.shards import shard_directories, shard_directory, shard_options, share_key, wait_joined
from holdfast_cluster.waiting import wait_until


def environment_number(name: str, default: int) -> int:
    text = os.environ.get(name, "")
    if not text:
        return default
    if not text.isdigit():
        raise ClusterError(f"{name}={text!r} is not a whole number")
    return int(text)


def wanted_ports(arguments: argparse.Namespace, existing: Shape | None) -> Ports:
    """Ports of the cluster. Flags come first, then the environment, then an existing cluster's ports, then defaults."""

    def pick(flag: int | None, variable: str, field: str) -> int:
        if flag is not None:
            return flag
        return environment_number(variable, getattr(existing.ports if existing else Ports, field))

    return Ports(
        pick(arguments.kafka_port, "CLUSTER_KAFKA_PORT", "kafka"),
        pick(arguments.peer_port, "CLUSTER_PEER_PORT", "peer"),
        pick(arguments.admin_port, "CLUSTER_ADMIN_PORT", "admin"),
        pick(arguments.port_offset, "CLUSTER_PORT_OFFSET", "offset"),
        pick(arguments.amqp_port, "CLUSTER_AMQP_PORT", "amqp"),
        pick(arguments.rocketmq_port, "CLUSTER_ROCKETMQ_PORT", "rocketmq"),
        pick(arguments.management_port, "CLUSTER_MANAGEMENT_PORT", "management"),
    )


def check_unchanged(arguments: argparse.Namespace, shape: Shape, ports: Ports) -> None:
    """Raises ClusterError for another size or other ports: formatted nodes know each other by both."""
    members = len(shape.members())
    if arguments.nodes is not None and arguments.nodes != members:
        raise ClusterError(
            f"this cluster has {members} nodes, and --nodes {arguments.nodes} cannot change that. Use "
            "cluster/grow or cluster/shrink, or start from scratch with --fresh (deletes its data)"
        )
    if ports != shape.ports:
        raise ClusterError(
            f"this cluster has {shape.ports} and cannot change to {ports}. Choose another --name, or "
            "start from scratch with --fresh (deletes its data)"
        )


def up(arguments: argparse.Namespace, directory: Path) -> int:
    check_running_nodes(arguments, default_root() / arguments.name)
    if arguments.shard is None:
        create_shards(arguments, directory)
        shards = [find(one) for one in shard_directories(directory)]
    else:
        shards = [find(directory)]
    for cluster in shards:
        cluster.binary = require_binary()
        check_settings(cluster.nodes)
        resume_nodes(cluster.nodes)
        if has_cuts(cluster):
            set_cuts(cluster, set())
            print("healed the links that were cut")
        report_used_ports(cluster)
    record_program(directory, require_binary())
    nodes = [node for cluster in shards for node in cluster.nodes]
    if all(node.pid for node in nodes):
        print(f"all {len(nodes)} nodes are already running")
    for cluster in shards:
        cluster.format_and_start()
    leaders = [cluster.wait_ready(arguments.wait) for cluster in shards]
    for cluster, leader in zip(shards, leaders):
        raise_level(cluster, leader)
    if len(shards) == 1:
        print_nodes(shards[0], leaders[0])
        print_endpoints(shards[0])
    else:
        wait_joined(shards, arguments.wait)
        print_shards(shards, leaders)
    print_build_note(shards[0])
    return 0


def raise_level(cluster: Cluster, leader: Node) -> None:
    """Finishes the upgrade of a cluster whose data is from an earlier build."""
    statuses = [node.status() or {} for node in cluster.nodes]
    level = (leader.status() or {}).get("level", 0)
    if level and all(status.get("maxLevel", 0) > level for status in statuses):
        print(f"{cluster.change('upgrade').strip()}; a build of level {level} cannot run it any more")


def create_shards(arguments: argparse.Namespace, directory: Path) -> None:
    """Makes the folders that are missing. A cluster without shards has only that of shard 0."""
    present = shard_directories(directory)
    existing = Shape.read(directory / "cluster.json") if not arguments.fresh else None
    if existing and not existing.formatted:
        existing = None
    ports = wanted_ports(arguments, existing)
    nodes = 3 if arguments.nodes is None else arguments.nodes
    if not existing:
        # This comes first, so that wrong ports delete nothing.
        ports.check(nodes)
    count = arguments.shards or (1 if arguments.fresh else len(present))
    check_shard_ports(ports, existing.nodes if existing else nodes, count)
    if arguments.fresh:
        for one in reversed(present):
            if one.exists():
                delete(one)
    if existing:
        check_unchanged(arguments, existing, ports)
        check_shard_count(present, count)
    first = Cluster(directory, existing, None) if existing else Cluster.create(directory, nodes, ports, None)
    for number in range(1, count):
        shape = Shape.read(shard_directory(directory, number) / "cluster.json")
        if shape is None or not shape.formatted:
            share_key(
                first,
                Cluster.create(shard_directory(directory, number), first.shape.nodes, shard_ports(ports, number), None),
            )


def shard_ports(first: Ports, number: int) -> Ports:
    return replace(first, offset=first.offset + number * SHARD_PORTS).in_shard(number)


def check_shard_ports(first: Ports, nodes: int, count: int) -> None:
    """Raises ClusterError if two of `count` shards would have the same port. `first` are the ports of shard 0."""
    owners = {}
    for number in range(count):
        ports = shard_ports(first, number) if count > 1 else first
        ports.check(nodes)
        for _, _, port in ports.all(nodes):
            if owners.setdefault(port, number) != number:
                raise ClusterError(f"port {port} would be both in shard {owners[port]} and in shard {number}")


def check_shard_count(present: Sequence[Path], count: int) -> None:
    """Raises ClusterError unless the shards in the folders `present` can become `count` shards."""
    name = name_flag(present[0])
    if count < len(present):
        raise ClusterError(
            f"this cluster has {len(present)} shards, and --shards {count} cannot remove one. Start "
            "from scratch with --fresh (deletes its data)"
        )
    if count > len(present) and any(find(one).running() for one in present):
        raise ClusterError(
            f"nodes learn of a new shard when they start. Run: cluster/down{name}; cluster/up{name} --shards {count}"
        )


def report_used_ports(cluster: Cluster) -> None:
    """Raises ClusterError with all ports that are in use, before any node is started."""
    taken = []
    for node in cluster.nodes:
        if node.pid is None:
            for kind, port in node.named_ports():
                if not port_is_free(port):
                    taken.append(f"{port} ({kind} port of node {node.number})")
    if taken:
        other = cluster.shape.ports.offset + SHARD_PERIOD
        raise ClusterError(
            f"ports in use: {', '.join(taken)}. Choose others, for example with --port-offset {other}. "
            "To see which processes use them, run: ss -ltnp"
        )


def print_nodes(cluster: Cluster, leader: Node) -> None:
    print(f"\n{'node':<6}{'Kafka':<18}{'AMQP':<18}{'RocketMQ':<18}{'peers':<18}{'admin (/metrics, /status)':<28}pid")
    for node in cluster.nodes:
        mark = "  leader" if node is leader else ""
        print(
            f"{node.number:<6}{node.bootstrap:<18}{node.amqp:<18}{node.rocketmq:<18}"
            f"{'127.0.0.1:' + str(node.peer_port):<18}{'http://' + node.admin:<28}{node.pid}{mark}"
        )


def print_shards(shards: Sequence[Cluster], leaders: Sequence[Node]) -> None:
    for number, (cluster, leader) in enumerate(zip(shards, leaders)):
        print(
            f"\nShard {number} is RocketMQ's broker holdfast-{number}. Web UI: http://{cluster.nodes[0].admin}/  "
            f"Logs and data: {cluster.directory}",
            end="",
        )
        print_nodes(cluster, leader)
        print(f"RocketMQ's brokers: {' '.join(node.rocketmq_broker for node in cluster.nodes)} (found by clients)")
    first, name = shards[0], name_flag(shards[0].directory)
    print(
        f"\nRocketMQ's clients see all shards at any node. Kafka and AMQP clients see separate clusters.\n"
        f"Token for changes:    cluster/holdfast{name} token --key-file {key_file(first)}\n\nTry next:\n"
        f"  export NAMESRV_ADDR='{';'.join(node.rocketmq for cluster in shards for node in cluster.nodes)}'"
    )
    for cluster in shards:
        print(f"  cluster/holdfast{name_flag(cluster.directory)} topic create events")
    print(
        f"  cluster/kill{name} --shard 1 all; cluster/status{name}; {up_command(first.directory)}\n  cluster/down{name}"
    )


def print_endpoints(cluster: Cluster) -> None:
    name = name_flag(cluster.directory)
    print(
        f"\nWeb UI: http://{cluster.nodes[0].admin}/ (every node serves it)\n"
        f"RabbitMQ's HTTP API:  {' '.join(f'http://127.0.0.1:{node.management_port}' for node in cluster.nodes)}\n"
        f"RocketMQ's brokers:   {' '.join(node.rocketmq_broker for node in cluster.nodes)} (found by clients)\n"
        f"Token for changes:    cluster/holdfast{name} token --key-file {key_file(cluster)}\n"
        f"Logs and data:        {cluster.directory}\n\nTry next:\n"
        f"  echo hello | cluster/holdfast{name} produce greetings\n"
        f"  cluster/holdfast{name} consume greetings\n"
        f"  cluster/cut{name} leader; cluster/status{name}; cluster/heal{name}\n"
        f"  cluster/kill{name} leader; cluster/status{name}\n"
        f"  cluster/down{name}"
    )


def delete(directory: Path) -> None:
    """Ends the nodes in `directory` and deletes it, even if cluster.json is damaged."""
    try:
        cluster = Cluster.find(directory)
    except ClusterError:
        cluster = None
    if cluster is None:
        nodes = len([path for path in directory.glob("node-*")])
        cluster = Cluster(directory, Shape(max(nodes, 1), "", Ports()), None)
    cluster.delete()


def find(directory: Path) -> Cluster:
    """The cluster or shard in `directory`, with the options of its nodes."""
    shards: dict[Path, Cluster] = {}
    present = shard_directories(directory)
    for one in present:
        if (cluster := Cluster.find(one)) is None:
            raise ClusterError(f"there is no cluster in {one}; start one with: cluster/up{name_flag(present[0])}")
        shards[one] = cluster
    cluster = shards[directory]
    if len(shards) > 1:
        cluster.shape.ports = cluster.shape.ports.in_shard(present.index(directory))
        cluster = Cluster(directory, cluster.shape, None)
    cluster.serve_options += shard_options(present.index(directory), [one.shape for one in shards.values()])
    allow_cuts(cluster)
    return cluster


def down(arguments: argparse.Namespace, directory: Path) -> int:
    if not directory.exists():
        print(f"no cluster named {directory.name}: nothing to stop")
        return 0
    cluster = find(directory)
    running = cluster.running()
    resume_nodes(running)
    cluster.stop_all()
    print(f"stopped {len(running)} nodes" if running else "no node was running")
    if arguments.delete:
        delete(directory)
        print(f"deleted {directory}")
    else:
        print(f"data kept in {directory}; start the nodes again with: {up_command(directory)}")
    return 0


def status(arguments: argparse.Namespace, directory: Path) -> int:
    cluster = find(directory)
    sys.stdout.flush()
    output = errors = ""
    try:
        command = [current_program(directory), "status", "--admin", cluster.admin, "--json"]
    except ClusterError as error:
        print(f"cluster/status: {error}", file=sys.stderr)
    else:
        # The ports of a stopped cluster may belong to another one.
        if arguments.json or cluster.running():
            done = subprocess.run(command, capture_output=True, text=True)
            output, errors = done.stdout, done.stderr
    if arguments.json:
        print(output, end="", flush=True)
    else:
        document = json.loads(output or "{}")
        print(status_text(cluster.nodes, document, up_command(directory)), flush=True)
        # With a verdict, the errors only name the nodes that the table shows as down.
        errors = "" if "health" in document else errors
    print(errors, end="", file=sys.stderr)
    return 0 if all(node.pid and node.ready() for node in cluster.nodes) and not has_cuts(cluster) else 1


def kill(arguments: argparse.Namespace, directory: Path) -> int:
    cluster = find(directory)
    if arguments.node == "all":
        count = len(cluster.running())
        cluster.kill_all()
        print(f"killed {count} nodes with SIGKILL; start them again with: {up_command(directory)}")
        return 0
    node = node_named(cluster, arguments.node)
    pid = node.pid
    if not node.kill():
        print(f"node {node.number} was not running")
        return 0
    print(
        f"killed node {node.number} (pid {pid}) with SIGKILL; start it again with: "
        f"cluster/start{name_flag(directory)} {node.number}"
    )
    return 0


def start(arguments: argparse.Namespace, directory: Path) -> int:
    cluster = find(directory)
    cluster.binary = current_program(directory)
    node = cluster.node(arguments.node)
    check_settings([node])
    if node.number not in cluster.shape.formatted:
        raise ClusterError(f"node {node.number} has never been formatted; use: cluster/up{name_flag(directory)}")
    if node.pid is not None and not resume_nodes([node]):
        print(f"node {node.number} is already running (pid {node.pid})")
        return 0
    node.format()
    node.start()

    def ready() -> bool:
        cluster.fail_if_ended([node])
        return node.ready() or (running < len(cluster.nodes) and is_old_copy())

    def is_old_copy() -> bool:
        return bool((node.status() or {}).get("oldCopy"))

    running = len(active_nodes(cluster))
    if any(node.number in pair for pair in present_cuts(cluster)):
        print(
            f"node {node.number} is running (pid {node.pid}); its links stay cut until: "
            f"cluster/heal{name_flag(directory)}"
        )
    elif 2 * running > len(cluster.nodes):
        wait_until(ready, 30, f"node {node.number} to be ready (its log: {node.log})")
        state = "and is ready" if not is_old_copy() else "from a copy of its data, and is waiting for the other nodes"
        print(f"node {node.number} is running (pid {node.pid}) {state}")
    else:
        print(
            f"node {node.number} is running (pid {node.pid}); {running} of {len(cluster.nodes)} nodes are not a "
            "majority, so there is no leader yet"
        )
    return 0


def pause(arguments: argparse.Namespace, directory: Path) -> int:
    cluster = find(directory)
    node, leader = node_named(cluster, arguments.node), cluster.leader()
    if node.pid is None:
        raise ClusterError(f"{node} is not running; start it with: cluster/start{name_flag(directory)} {node.number}")
    pause_node(node)
    print(f"paused {node} (pid {node.pid}) with SIGSTOP: its connections stay open, but it does not respond")
    if leader is not None and not has_majority(cluster, leader, cuts := present_cuts(cluster)):
        print(f"{leader} was the leader, and has lost its majority; {next_leader(cluster, leader, cuts)}")
    print(f"to let it continue, run: cluster/resume{name_flag(directory)}")
    return 0


def resume(arguments: argparse.Namespace, directory: Path) -> int:
    cluster = find(directory)
    if not resume_nodes(cluster.nodes if arguments.node is None else [cluster.node(arguments.node)]):
        print("no node is paused" if arguments.node is None else f"node {arguments.node} is not paused")
    elif 2 * len(active := active_nodes(cluster)) > len(cluster.nodes) and not has_cuts(cluster):
        print(f"{cluster.wait_ready(30, active)} is the leader")
    return 0


def has_cuts(cluster: Cluster) -> bool:
    return cut_file(cluster).exists() and cut_file(cluster).stat().st_size > 0


def cut(arguments: argparse.Namespace, directory: Path) -> int:
    cluster = find(directory)
    if not cluster.running():
        raise ClusterError(f"no node of {directory.name} is running; start them with: {up_command(directory)}")
    node, leader = node_named(cluster, arguments.node), cluster.leader()
    others = [node_named(cluster, arguments.other)] if arguments.other else cluster.nodes
    if not (added := directions(node, others, arguments.one_way)):
        raise ClusterError(f"node {node.number} has no link to itself; a cut needs another node")
    cuts = present_cuts(cluster) | added
    set_cuts(cluster, cuts)
    print("\n".join(describe(cuts)))
    if leader is not None and not has_majority(cluster, leader, cuts):
        print(f"node {leader.number} was the leader, and has lost its majority; {next_leader(cluster, leader, cuts)}")
    print(f"a node without a leader soon refuses clients; to end the cut, run: cluster/heal{name_flag(directory)}")
    return 0


def has_majority(cluster: Cluster, node: Node, cuts: Cuts) -> bool:
    """Whether `node` runs, and has links that work in both directions to enough running nodes."""
    running = active_nodes(cluster)
    return node in running and 2 * sum(not directions(node, [other]) & cuts for other in running) > len(cluster.nodes)


def next_leader(cluster: Cluster, old: Node, cuts: Cuts) -> str:
    """Waits for the election that follows a cut, and describes its result."""
    if not any(has_majority(cluster, node, cuts) for node in cluster.nodes):
        return "no other node has one"
    new = wait_until(lambda: (leader := cluster.leader()) is not old and leader, 30, "another node to be elected")
    return f"node {new.number} is the leader"


def heal(arguments: argparse.Namespace, directory: Path) -> int:
    cluster = find(directory)
    if not has_cuts(cluster):
        print("no link is cut")
        return 0
    set_cuts(cluster, set())
    running = active_nodes(cluster)
    if 2 * len(running) > len(cluster.nodes):
        print(f"all links are healed; node {cluster.wait_ready(30, running).number} is the leader")
    else:
        print(f"all links are healed; {len(running)} of {len(cluster.nodes)} nodes are running, so there is no leader")
    return 0


def node_named(cluster: Cluster, word: str) -> Node:
    """The node with the number `word`, or the leader if `word` is "leader"."""
    if word == "leader":
        node = cluster.leader()
        if node is None:
            raise ClusterError("there is no leader at the moment")
        return node
    if not word.isdigit():
        raise ClusterError(f"{word!r} is neither a node number nor 'leader'")
    return cluster.node(int(word))


def running_cluster(directory: Path) -> Cluster:
    cluster = find(directory)
    cluster.binary = current_program(directory)
    if not cluster.running():
        raise ClusterError(f"no node of {directory.name} is running; start them with: {up_command(directory)}")
    if any(node.is_paused for node in cluster.nodes):
        raise ClusterError(f"a node is paused; first kill it, or run: cluster/resume{name_flag(directory)}")
    return cluster


def grow(arguments: argparse.Namespace, directory: Path) -> int:
    cluster = running_cluster(directory)
    if not 1 <= arguments.by <= 9 or max(cluster.shape.ever()) + arguments.by > 20:
        raise ClusterError(f"--by {arguments.by}: 1 to 9 nodes can be added at a time, and node numbers end at 20")
    for _ in range(arguments.by):
        node = cluster.grow()
        print(
            f"node {node.number} is running (pid {node.pid}), has caught up, and is a voter; Kafka on {node.bootstrap}"
        )
    return 0


def shrink(arguments: argparse.Namespace, directory: Path) -> int:
    cluster = running_cluster(directory)
    node = node_named(cluster, arguments.node)
    cluster.shrink(node)
    print(f"node {node.number} was removed and has exited; no node can use its data again: {node.data}")
    return 0


def reseed(arguments: argparse.Namespace, directory: Path) -> int:
    cluster = running_cluster(directory)
    node = cluster.node(arguments.node)
    cluster.reseed(node)
    print(f"node {node.number} is running (pid {node.pid}), has all data again, and is a voter")
    return 0


def transfer(arguments: argparse.Namespace, directory: Path) -> int:
    cluster = running_cluster(directory)
    leader = cluster.leader()
    others = [node.number for node in cluster.running() if node is not leader]
    if not others:
        raise ClusterError("no other node is running")
    number = arguments.node or others[0]
    cluster.node(number)
    cluster.change("transfer", "--to", number)
    print(f"node {number} is the leader")
    return 0


def run_on_shards(
    command: str, function: Callable[[argparse.Namespace, Path], int], arguments: argparse.Namespace, first: Path
) -> int:
    """Runs a command on the shard of --shard, or else on all shards or on shard 0. Returns its worst exit code."""
    present = shard_directories(first)
    if arguments.shard is not None:
        if arguments.shard >= len(present):
            raise ClusterError(
                f"there is no shard {arguments.shard}: the last one is shard {len(present) - 1}. "
                f"To start N shards, run: cluster/up{name_flag(first)} --shards N"
            )
        return function(arguments, present[arguments.shard])
    if len(present) == 1 or command == "up" or command not in FOR_ALL_SHARDS:
        return function(arguments, first)
    codes = []
    # A shard is found through those before it, so the last one is deleted first.
    for number, directory in sorted(enumerate(present), reverse=command == "down"):
        if not getattr(arguments, "json", False):
            print(f"\nShard {number}:" if codes else f"Shard {number}:")
        codes.append(function(arguments, directory))
    return max(codes)


def main() -> int:
    commands = {
        "up": up,
        "down": down,
        "status": status,
        "kill": kill,
        "start": start,
        "pause": pause,
        "resume": resume,
        "cut": cut,
        "heal": heal,
        "grow": grow,
        "shrink": shrink,
        "reseed": reseed,
        "transfer": transfer,
    }
    if len(sys.argv) < 2 or sys.argv[1] not in commands:
        print(f"usage: main.py {'|'.join(commands)} …", file=sys.stderr)
        return 2
    command = sys.argv[1]
    arguments = parse(command, sys.argv[2:])
    directory = default_root() / arguments.name
    try:
        if os.environ.get("CLUSTER_ONLY_CHECK"):
            if command == "up":
                check_running_nodes(arguments, directory)
            return 0
        if command == "status":
            return run_on_shards(command, status, arguments, directory)
        with lock(directory):
            return run_on_shards(command, commands[command], arguments, directory)
    except ClusterError as error:
        print(f"cluster/{command}: {error}", file=sys.stderr)
        return 1
    except BrokenPipeError:
        # The reader has closed the pipe. Without this, Python would report an error when it flushes the rest at exit.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return 0


if __name__ == "__main__":
    sys.exit(main())
