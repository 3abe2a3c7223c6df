"""The program and the settings with which the nodes of a local cluster run.

cluster/up links .cluster/NAME/program to the program that it starts. The other commands use it, and build nothing.
"""

from __future__ import annotations

import argparse
import os
from collections.abc import Sequence
from pathlib import Path

from holdfast_cluster.builds import DEVELOPMENT, RELEASE, Build
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.nodes import Cluster, Node
from holdfast_cluster.paths import name_flag, require_binary
from holdfast_cluster.shards import shard_directories

# Variables that configure the command line, not a node
CLIENT_VARIABLES = {
    f"HOLDFAST_{name}"
    for name in (
        "BOOTSTRAP",
        "ADMIN",
        "AMQP",
        "CONTEXT",
        "TLS",
        "TLS_CA",
        "TLS_INSECURE",
        "CLIENT_CERTIFICATE",
        "CLIENT_KEY",
        "LOGIN",
        "PASSWORD",
        "PASSWORD_FILE",
        "SASL_MECHANISM",
        "KEY_FILE",
        "TOKEN_FILE",
        "TIMEOUT",
        "TIMEOUT_MS",
    )
}


def program_of(build: Build) -> Path:
    return (build.products / "holdfast").resolve()


def program_link(directory: Path) -> Path:
    return shard_directories(directory)[0] / "program"


def record_program(directory: Path, program: Path) -> None:
    fresh = program_link(directory).with_suffix(".new")
    fresh.unlink(missing_ok=True)
    fresh.symlink_to(program.absolute())
    fresh.replace(program_link(directory))


def recorded_program(directory: Path) -> Path:
    """The program of the last cluster/up, or the development build if none has started a node."""
    link = program_link(directory)
    return link.resolve() if link.is_symlink() else program_of(DEVELOPMENT)


def current_program(directory: Path) -> Path:
    """CLUSTER_HOLDFAST, or else the program of the last cluster/up."""
    if os.environ.get("CLUSTER_HOLDFAST"):
        return require_binary()
    program = recorded_program(directory)
    if not program.exists():
        raise ClusterError(f"the cluster's program {program} is missing; build it with: {up_command(directory)}")
    return program


def up_command(directory: Path, program: Path | None = None) -> str:
    """The command that starts the cluster with `program`, by default with its current one."""
    program = program or recorded_program(directory)
    command = f"cluster/up{name_flag(directory)}"
    commands = {program_of(DEVELOPMENT): command, program_of(RELEASE): f"{command} --release"}
    return commands.get(program, f"CLUSTER_HOLDFAST={program} {command}")


def missing_settings(node: Node) -> set[str]:
    """Names of the settings in the environment that the running `node` lacks, or has with another value."""
    try:
        present = os.fsdecode(Path(f"/proc/{node.pid}/environ").read_bytes()).split("\0")
    except OSError:
        present = []
    return {
        name
        for name, value in os.environ.items()
        if name.startswith("HOLDFAST_") and name not in CLIENT_VARIABLES and f"{name}={value}" not in present
    }


def check_running_nodes(arguments: argparse.Namespace, first: Path) -> None:
    """Raises ClusterError if cluster/up asks for a build or for settings that the running nodes do not have."""
    if arguments.fresh:
        return
    running = [
        (shard, node)
        for shard, cluster in enumerate(map(Cluster.find, shard_directories(first)))
        if cluster
        for node in cluster.running()
    ]
    given = os.environ.get("CLUSTER_HOLDFAST")
    wanted = Path(given).resolve() if given else program_of(RELEASE if arguments.release else DEVELOPMENT)
    present, down = recorded_program(first), f"cluster/down{name_flag(first)}"
    if running and wanted != present:
        titles = {program_of(DEVELOPMENT): "the development build", program_of(RELEASE): "the release build"}
        raise ClusterError(
            f"the nodes are running {titles.get(present, present)}, so nothing was changed.\n"
            f"  To keep that build:          {up_command(first)}\n"
            f"  To switch and keep the data: {down}; {up_command(first, wanted)}"
        )
    check_settings([node for shard, node in running if arguments.shard in (None, shard)])


def check_settings(nodes: Sequence[Node]) -> None:
    """Raises ClusterError if a setting in the environment would have no effect on one of `nodes`."""
    flags = {word.partition("=")[0] for node in nodes for word in map(str, node.serve_command()) if word[:2] == "--"}
    if overridden := {"HOLDFAST_" + flag[2:].upper().replace("-", "_") for flag in flags} & os.environ.keys():
        raise ClusterError(
            f"did not apply {', '.join(sorted(overridden))}: a local cluster sets this itself. For "
            "other ports, see: cluster/up --help"
        )
    if missing := {name for node in nodes if node.pid for name in missing_settings(node)}:
        down = f"cluster/down{name_flag(shard_directories(nodes[0].cluster.directory)[0])}"
        raise ClusterError(
            f"did not apply {', '.join(sorted(missing))}: nodes read their settings only when they "
            f"start. Run {down}, which keeps the data, and then cluster/up with your settings"
        )


def print_build_note(cluster: Cluster) -> None:
    if any((node.status() or {}).get("build") == "development" for node in cluster.nodes):
        name = name_flag(shard_directories(cluster.directory)[0])
        print(
            "\nThe nodes are running a development build, which is slow. For the fast one: "
            f"cluster/down{name}; cluster/up{name} --release"
        )
