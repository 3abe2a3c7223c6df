"""cluster/bench: measures the speed of a three-node cluster and, in the same run, of its baseline."""

import argparse
import json
import os
import platform
import shutil
import sys
from collections.abc import Sequence
from pathlib import Path

from holdfast_cluster.bench.comparison import HEADING, compare
from holdfast_cluster.bench.context import Bench, compile_programs, note
from holdfast_cluster.bench.emulation import why_no_disks
from holdfast_cluster.bench.link_order import write_link_order
from holdfast_cluster.bench.options import parse
from holdfast_cluster.bench.readme import print_speed_table
from holdfast_cluster.bench.sections import SECTIONS, needed_gigabytes
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults.spaces import keep_mounts_private
from holdfast_cluster.paths import default_root
from holdfast_cluster.processes import lock, running_as
from holdfast_cluster.wire import WireError


def print_table(bench: Bench) -> None:
    print(
        f"\n{os.cpu_count()} cores, {platform.system()} {platform.release()}, three nodes on this machine, "
        f"quorum fsync; median of {bench.arguments.runs} runs"
        + (", --quick: short runs" if bench.quick else "")
        + (", with authentication" if bench.arguments.authentication else "")
        + (f"\nEmulated: {bench.arguments.emulate}" if bench.arguments.emulate else "")
    )
    print_aligned(
        [("section", "figure", "ours", "target", "met", "baseline", "ratio")]
        + [
            (
                row.section,
                row.figure,
                row.ours,
                row.target,
                {True: "yes", False: "NO", None: ""}[row.met],
                row.baseline,
                "" if row.ratio is None else f"{row.ratio:.2f}",
            )
            for row in bench.rows
        ]
    )


def save(bench: Bench) -> None:
    path = default_root() / "bench-results.json"
    saved = {"raw": bench.raw, "rows": [vars(row) for row in bench.rows]}
    path.write_text(json.dumps(saved, indent=2, ensure_ascii=False) + "\n")
    print(f"\nEvery run: {path}")


def measure(bench: Bench, name: str) -> None:
    bench.section = name
    note(f"\n{name}: {SECTIONS[name].summary}")
    SECTIONS[name].measure(bench)


def print_aligned(lines: Sequence[Sequence[str]]) -> None:
    widths = [max(map(len, column)) for column in zip(*lines)]
    print()
    for line in lines:
        print("  ".join(cell.ljust(width) for cell, width in zip(line, widths)).rstrip())


def print_beside(arguments: argparse.Namespace, binary: Path | str) -> None:
    """Compares `binary` with the program of --beside. After a failure or Ctrl-C, prints the sections that are done."""

    def measure_once(build, name):
        bench = Bench(argparse.Namespace(**{**vars(arguments), "runs": 1}), build)
        measure(bench, name)
        return bench.raw

    lines = [HEADING]
    try:
        for line in compare((arguments.beside, binary), arguments, measure_once, note):
            lines.append(line)
    finally:
        print_aligned(lines)


def check_disk(arguments: argparse.Namespace) -> None:
    """Raises ClusterError if the disk has no room for the chosen sections."""
    needed = needed_gigabytes(arguments)
    default_root().mkdir(parents=True, exist_ok=True)
    free = shutil.disk_usage(default_root()).free / 1e9
    if free < needed:
        raise ClusterError(
            f"about {needed:.1f} GB are needed in {default_root()}, but only {free:.1f} GB are free; "
            "write less with --sections, --gigabytes, --entries, --runs or --quick"
        )


def prepare_emulation(arguments: argparse.Namespace) -> None:
    """Raises ClusterError if --emulate cannot work here. Otherwise makes sure that no mount outlives the command."""
    if not arguments.emulate and "shards" not in arguments.sections:
        return
    if not (reason := why_no_disks()):
        keep_mounts_private()
    elif arguments.emulate:
        raise ClusterError(f"--emulate needs root, FUSE and loop devices: {reason}")


def main() -> int:
    arguments = parse(sys.argv[1:])
    if os.environ.get("CLUSTER_ONLY_CHECK"):
        return 0
    check_disk(arguments)
    prepare_emulation(arguments)
    with lock(default_root() / "bench"):
        bench = Bench(arguments)
        compile_programs(bench.directory)
        if arguments.beside:
            print_beside(arguments, bench.binary)
            return 0
        if arguments.readme:
            print_speed_table(bench)
        elif arguments.link_order:
            write_link_order(bench)
        else:
            for name in arguments.sections:
                measure(bench, name)
                if report := SECTIONS[name].report:
                    report(bench)
            if bench.rows:
                print_table(bench)
            for table in bench.tables.values():
                print_aligned(table)
    save(bench)
    return 0


if __name__ == "__main__":
    with running_as("cluster/bench", WireError):
        sys.exit(main())
