"""cluster/holdfast: replaces itself with the local cluster's program, and passes the addresses in the environment."""

from __future__ import annotations

import argparse
import os
import sys
from pathlib import Path
from typing import NoReturn

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.local.launch import current_program, up_command
from holdfast_cluster.local.main import find, run_on_shards
from holdfast_cluster.local.options import add_cluster_arguments
from holdfast_cluster.paths import default_root
from holdfast_cluster.ports import port_is_free


def parse(words: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="cluster/holdfast",
        allow_abbrev=False,
        description="Runs a command of holdfast against the local cluster, with its build and ports. Run cluster/up "
        "first. The options below come before the command.",
    )
    add_cluster_arguments(parser, default_shard=0)
    parser.add_argument("--version", action="store_true", help="the same as the command 'version'")
    parser.add_argument(
        "words", nargs=argparse.REMAINDER, metavar="COMMAND ...", help="'cluster/holdfast help' lists the commands"
    )
    return parser.parse_args(words)


def execute(arguments: argparse.Namespace, directory: Path) -> NoReturn:
    cluster = find(directory)
    if not cluster.running():
        if not all(port_is_free(node.kafka_port) for node in cluster.nodes):
            raise ClusterError(
                f"the cluster {directory.name} is stopped, and another program is using its ports. Stop that "
                f"program, then run: {up_command(directory)}"
            )
        # Some commands, such as verify, need no running node.
        print(f"note: the cluster is stopped; start it with: {up_command(directory)}", file=sys.stderr, flush=True)
    # Addresses in the environment override a saved context. The program finds the key below CLUSTER_ROOT;
    # HOLDFAST_KEY_FILE would override --login.
    environment = {
        **os.environ,
        "HOLDFAST_BOOTSTRAP": cluster.bootstrap,
        "HOLDFAST_ADMIN": cluster.admin,
        "CLUSTER_ROOT": str(default_root()),
    }
    for name in ("HOLDFAST_CONTEXT", "HOLDFAST_AMQP"):
        environment.pop(name, None)
    program = current_program(directory)
    os.execve(program, [program, *(["version"] if arguments.version else arguments.words)], environment)


def main() -> None:
    arguments = parse(sys.argv[1:])
    try:
        run_on_shards("holdfast", execute, arguments, default_root() / arguments.name)
    except ClusterError as error:
        sys.exit(f"cluster/holdfast: {error}")


if __name__ == "__main__":
    main()
