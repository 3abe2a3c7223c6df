"""cluster/dev/record-data: lets a released build fill a cluster, and stores its files in Tests/Formats."""

import argparse
import os
import tarfile
import tempfile
from contextlib import ExitStack, closing
from pathlib import Path

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.nodes import Cluster, ephemeral_cluster
from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.processes import running_as


def record(program: Path, archive: Path, has_import: bool) -> None:
    # These modules need the clients in .venv/, which --help must do without.
    from holdfast_cluster.testing import stored_cluster
    from holdfast_cluster.testing.backups import SEGMENTS
    from holdfast_cluster.testing.folder_bucket import FolderBucket

    with ExitStack() as stack:

        def start(name: str, offset: int, nodes: int, options: tuple[str, ...]) -> Cluster:
            cluster = ephemeral_cluster(
                name, offset, program, nodes, format_options=SEGMENTS, serve_options=options, tolerates_stalls=True
            )
            stack.callback(cluster.delete)
            return cluster

        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        bucket = stack.enter_context(closing(FolderBucket(folder / "bucket")))
        cluster = start("record-data", 2000, 3, stored_cluster.serve_options(bucket))
        stored_cluster.fill(cluster, folder, start("record-source", 3000, 1, ()) if has_import else None)
        parts = {name: folder / name for name in ("notes.json", "backup", "bucket")}
        parts |= {f"node-{node.number}": node.data for node in cluster.nodes}
        parts["spool"] = stored_cluster.start_spool(cluster).data
        with tarfile.open(archive, "x:xz") as tar:
            for name, path in parts.items():
                tar.add(path, name, filter=None if name == "spool" else without_cluster_key)


def record_names(program: Path, sources: Path, path: Path) -> None:
    from holdfast_cluster.testing.public_names import public_names

    with open(path, "x") as file:
        file.writelines(f"{name}\n" for name in sorted(public_names(sources, program)))


def without_cluster_key(member: tarfile.TarInfo) -> tarfile.TarInfo | None:
    return None if member.name.endswith("/cluster.key") else member


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="cluster/dev/record-data",
        description="Lets the build of a released commit fill three nodes, a bucket, a backup and a spool, and stores "
        "them as Tests/Formats/FOLDER/cluster.tar.xz. It never replaces an archive.",
    )
    parser.add_argument("program", type=Path, help="the program holdfast of that commit")
    parser.add_argument("folder", help="folder in Tests/Formats, such as level-2")
    parser.add_argument("--sources", type=Path, help="a checkout of that commit; its public names are stored, too")
    parser.add_argument("--without-import", action="store_true", help="for a build without 'holdfast import kafka'")
    arguments = parser.parse_args()
    if os.environ.get("CLUSTER_ONLY_CHECK"):
        return
    archive = REPOSITORY / "Tests" / "Formats" / arguments.folder / "cluster.tar.xz"
    if archive.exists():
        raise ClusterError(f"{archive} exists, and the data of a released format is never rewritten")
    archive.parent.mkdir(exist_ok=True)
    record(arguments.program.resolve(), archive, not arguments.without_import)
    if arguments.sources:
        record_names(arguments.program, arguments.sources, archive.with_name("names"))
    print(f"wrote {archive}; add the checksums of its folder to cluster/tests/operation/test_formats.py")


if __name__ == "__main__":
    with running_as("cluster/dev/record-data", OSError):
        main()
