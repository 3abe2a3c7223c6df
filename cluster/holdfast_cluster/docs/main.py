"""Generates the reference pages from the program, and builds the documentation site with MkDocs."""

import argparse
import os
import subprocess
import sys
from pathlib import Path

from holdfast_cluster.arguments import positive, whole
from holdfast_cluster.docs import metrics, reference
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.paths import REPOSITORY, require_binary
from holdfast_cluster.processes import running_as
from holdfast_cluster.shards import ephemeral_shards


def parse():
    parser = argparse.ArgumentParser(prog="cluster/dev/docs", description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    pages = commands.add_parser("reference", help="regenerate the reference of settings, commands and metrics")
    pages.add_argument(
        "--port-offset", type=whole, default=8000, help="offset of the temporary cluster's ports (default: 8000)"
    )
    commands.add_parser("build", help="build the site in .build/site; broken links and anchors are errors")
    serve = commands.add_parser("serve", help="serve the site, and rebuild it when the README or the handbook changes")
    serve.add_argument("--port", type=positive, default=8000, help="port on 127.0.0.1 (default: 8000)")
    return parser.parse_args()


def write_reference(port_offset):
    pages = reference.pages(require_binary())
    offsets = [port_offset] * len(metrics.SHARD_SIZES)
    with ephemeral_shards("docs", offsets, require_binary(), metrics.SHARD_SIZES, metrics.enable_features) as shards:
        pages["Metrics.md"] = metrics.page(shards[0])
    for name in reference.committed():
        (reference.FOLDER / name).unlink()
    for name, text in pages.items():
        path = reference.FOLDER / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(text)
    print(f"wrote {len(pages)} pages in {reference.FOLDER.relative_to(REPOSITORY)}")


def mkdocs(*words):
    command = [sys.executable, "-m", "mkdocs", *words, "--config-file", Path(__file__).with_name("mkdocs.yml")]
    if subprocess.run(command).returncode != 0:
        raise ClusterError("MkDocs failed")


def main():
    arguments = parse()
    if os.environ.get("CLUSTER_ONLY_CHECK"):
        return
    if arguments.command == "reference":
        write_reference(arguments.port_offset)
    elif arguments.command == "build":
        mkdocs("build", "--strict")
    else:
        mkdocs("serve", "--livereload", "--dev-addr", f"127.0.0.1:{arguments.port}")


if __name__ == "__main__":
    with running_as("cluster/dev/docs"):
        main()
