"""This build opens the data that the released builds have written; see Formats.md."""

import hashlib
import json
import shutil
from contextlib import closing

import pytest

from holdfast_cluster.keys import key_file
from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.testing import stored_cluster
from holdfast_cluster.testing.backups import SEGMENTS, restore
from holdfast_cluster.testing.commands import holdfast
from holdfast_cluster.testing.folder_bucket import FolderBucket
from holdfast_cluster.testing.imitated_kafka import ImitatedKafka, Log
from holdfast_cluster.testing.importing import contents, run_import
from holdfast_cluster.testing.stored_state import SERVE, check_state

FORMATS = REPOSITORY / "Tests" / "Formats"
# The first 16 digits of each file's SHA-256. If one differs, restore the file: users have data in these formats.
RELEASED = {
    "0e4bb64e/cluster.tar.xz": "bb9c702ba4556f1e",
    "level-1/cluster.tar.xz": "62ef2ed61fc52d3d",
    "level-1/codes": "488ad9a61dc8e081",
    "level-1/commands": "c61d991025702c3a",
    "level-1/files.tar.xz": "0cfccc8f2effee89",
    "level-1/messages": "9e01cbe698b5db03",
    "level-1/names": "734c0633fb63b0dc",
    "level-1/peer-frames": "618e25847d45aa96",
    "level-1/remote-segment": "23193f49cfebbe02",
    "level-1/settings": "539302ddd45c83e7",
    "level-1/snapshot": "537ae673bdda9494",
}


@pytest.fixture(params=["0e4bb64e", "level-1"])
def stored(request, scratch):
    """Folder with the files of `stored_cluster.fill`."""
    shutil.unpack_archive(FORMATS / request.param / "cluster.tar.xz", scratch)
    return scratch


@pytest.fixture
def stored_bucket(stored):
    """Name it before `new_cluster`, so that the nodes stop writing before the bucket's folder is deleted."""
    with closing(FolderBucket(stored / "bucket")) as bucket:
        yield bucket


def adopt(cluster, node, data):
    node.directory.mkdir()
    shutil.copytree(data, node.data)
    shutil.copy(key_file(cluster), node.data)
    cluster.shape.formatted.append(node.number)


def test_the_files_of_released_formats_are_unchanged():
    folders = {name.split("/")[0] for name in RELEASED}
    files = [path for folder in folders for path in (FORMATS / folder).iterdir()]
    found = {f"{path.parent.name}/{path.name}": hashlib.sha256(path.read_bytes()).hexdigest()[:16] for path in files}
    assert found == RELEASED


@pytest.mark.slow(seconds=15)
@pytest.mark.essential
def test_the_nodes_and_the_spool_of_a_released_build_are_opened(stored, stored_bucket, new_cluster):
    def prepare(cluster):
        cluster.shape.cluster_id = json.loads((stored / "notes.json").read_text())["cluster"]
        for node in cluster.nodes:
            adopt(cluster, node, stored / f"node-{node.number}")

    options = stored_cluster.serve_options(stored_bucket)
    cluster = new_cluster(prepare=prepare, format_options=SEGMENTS, serve_options=options)
    assert cluster.leader().status()["level"] == 1
    stored_cluster.wait_for_equal_states(cluster)
    assert "holdfast cluster upgrade" in holdfast(cluster, "status", "--admin", cluster.admin)
    cluster.change("upgrade")
    stored_cluster.check(cluster, stored)
    stored_cluster.check_spool(cluster, stored / "spool")
    # A new node gets the old entries, and indexes them itself.
    cluster.grow()
    stored_cluster.wait_for_equal_states(cluster)
    for node in cluster.nodes:
        assert "finding=" not in node.log.read_text()


@pytest.mark.slow
@pytest.mark.essential
@pytest.mark.parametrize("source", ["backup", "bucket"])
def test_a_backup_of_a_released_build_is_restored(stored, stored_bucket, new_cluster, source):
    backup, *flags = (stored / "backup",) if source == "backup" else (stored_bucket.url_of_bucket, *stored_bucket.flags)

    def prepare(cluster):
        holdfast(cluster, "verify", backup, *flags)
        cluster.nodes[0].directory.mkdir()
        segments = ("--remote-segments-in", stored_bucket.url_of_bucket) if source == "backup" else ()
        restore(cluster, backup, cluster.nodes[0].data, *stored_bucket.flags, *segments)
        cluster.shape.formatted.append(1)

    cluster = new_cluster(nodes=1, prepare=prepare, serve_options=stored_cluster.serve_options(stored_bucket))
    assert cluster.leader().status()["level"] == 1
    stored_cluster.check(cluster, stored)


@pytest.mark.slow
def test_commands_that_only_read_do_not_migrate(cluster, scratch):
    shutil.unpack_archive(FORMATS / "0e4bb64e" / "cluster.tar.xz", scratch)
    data = scratch / "node-1"
    before = {path: path.read_bytes() for path in data.rglob("*") if path.is_file()}
    salvage = ("recover", "--salvage", "--accept-loss", "--data", data, "--to", scratch / "copy")
    for words in (("verify", data), ("recover", "--data", data), salvage):
        assert "is from an earlier build" in holdfast(cluster, *words, code=1)
    assert {path: path.read_bytes() for path in data.rglob("*") if path.is_file()} == before


@pytest.mark.slow
@pytest.mark.parametrize("source", ["data", "backup"])
def test_the_single_node_of_level_1_is_opened(new_cluster, scratch, source):
    shutil.unpack_archive(FORMATS / "level-1" / "files.tar.xz", scratch)

    def prepare(cluster):
        node = cluster.nodes[0]
        holdfast(cluster, "verify", scratch / source)
        if source == "data":
            return adopt(cluster, node, scratch / source)
        node.directory.mkdir()
        restore(cluster, scratch / source, node.data)
        cluster.shape.formatted.append(1)

    cluster = new_cluster(nodes=1, prepare=prepare, serve_options=SERVE)
    assert cluster.leader().status()["level"] == 1
    check_state(cluster)
    # A file that this build could not read would have been made again.
    log = cluster.nodes[0].log.read_text()
    assert "finding=" not in log and "ERROR" not in log, log


@pytest.mark.slow
def test_an_import_from_kafka_waits_for_the_upgrade(scratch, new_cluster):
    shutil.unpack_archive(FORMATS / "level-1" / "files.tar.xz", scratch)
    cluster = new_cluster(
        nodes=1, prepare=lambda made: adopt(made, made.nodes[0], scratch / "data"), serve_options=SERVE
    )
    with ImitatedKafka() as source:
        source.logs["imported"] = Log()
        source.logs["imported"].append(b"value")
        for flag in ("--dry-run", "--finish"):
            assert "holdfast cluster upgrade" in run_import(source, cluster, flag, code=1).text
        cluster.change("upgrade")
        run_import(source, cluster, "--finish")
    assert contents(cluster, "imported")[0][2][0][3] == b"value"
