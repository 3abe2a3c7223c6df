"""Data of earlier builds is refused, and stays as it is. Those builds had the levels 1 to 9, with other formats."""

import hashlib
import os
import shutil
import subprocess
import uuid

import pytest

from holdfast_cluster.keys import key_file
from holdfast_cluster.nodes import Cluster
from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.ports import free_ports
from holdfast_cluster.testing.commands import holdfast
from holdfast_cluster.testing.port_blocks import next_offset

ARCHIVES = REPOSITORY / "Tests" / "Formats" / "earlier-builds"
FIRST_BACKUP = "000001-2026-01-01T000000Z"


@pytest.fixture(params=["level-1", "level-9"])
def old(request, scratch):
    """Folder with the directories `data` and `backup` of an earlier build."""
    shutil.unpack_archive(ARCHIVES / f"{request.param}.tar.xz", scratch / "old")
    return scratch / "old"


def contents(folder):
    return {
        path: (path.stat().st_mtime_ns, path.is_file() and hashlib.sha256(path.read_bytes()).digest())
        for path in [folder, *folder.rglob("*")]
    }


def check_refusal(cluster, old, *words):
    before = contents(old)
    text = holdfast(cluster, *words, code=1)
    assert "Another build of Holdfast wrote" in text and "empty directory" in text and "damage" not in text, text
    assert contents(old) == before


@pytest.mark.parametrize("state", ["whole", "without identity", "found damaged", "in recovery"])
@pytest.mark.slow
def test_a_data_directory_is_refused(cluster, old, state):
    data = old / "data"
    if state == "found damaged":
        (data / "damage-found").touch()
    if state == "in recovery":
        shutil.copy(data / "identity", data / "new-identity")
        shutil.copytree(data / "group-0", data / "new-log")
    if state in ("without identity", "in recovery"):
        for path in data.glob("identity*"):
            path.unlink()
    node = ("--data", data, "--node-id", 1, "--peers", "1=127.0.0.1:1")
    check_refusal(cluster, old, "serve", *node)
    check_refusal(cluster, old, "serve", *node, "--auto-format", "true", "--cluster-key-file", key_file(cluster))
    check_refusal(cluster, old, "format", *node, "--cluster-id", uuid.uuid4())
    check_refusal(cluster, old, "verify", data)
    check_refusal(cluster, old, "verify", data / "group-0")
    check_refusal(cluster, old, "recover", "--data", data, "--accept-loss", "--give-up-damaged")
    check_refusal(cluster, old, "backup", "--to", data, "--keep", 1, "--admin", cluster.admin)
    (data / "dev").touch()
    check_refusal(cluster, old, "dev", "--data", data)
    (data / "spool.json").write_text("{}\n")
    check_refusal(cluster, old, "spool", "--data", data, "--to", cluster.bootstrap)


@pytest.mark.slow
@pytest.mark.parametrize("manifest", ["manifest", "manifest.unfinished"])
def test_a_backup_is_refused(cluster, old, manifest):
    backup = old / "backup"
    (backup / "manifest").rename(backup / manifest)
    check_refusal(cluster, old, "verify", backup)
    check_refusal(
        cluster, old, "restore", "--from", backup, "--data", old / "new", "--node-id", 1, "--peers", "1=127.0.0.1:1"
    )
    check_refusal(cluster, old, "restore-topic", "t", "--from", backup, "--admin", cluster.admin)
    check_refusal(cluster, old, "backup", "--to", backup, "--admin", cluster.admin)
    check_refusal(cluster, old, "backup", "--to", backup, "--keep", 1, "--admin", cluster.admin)


@pytest.mark.slow
@pytest.mark.parametrize("name", [FIRST_BACKUP, "unfinished"])
def test_an_incremental_backup_does_not_displace_the_old_ones(cluster, old, name):
    (old / "series").mkdir()
    (old / "backup").rename(old / "series" / name)
    check_refusal(cluster, old, "backup", "--to", old / "series", "--keep", 1, "--admin", cluster.admin)


@pytest.mark.slow
def test_cluster_up_advises_a_fresh_cluster(cluster, old, scratch):
    local = Cluster.create(scratch / "main", 1, free_ports(next_offset()), cluster.binary)
    local.shape.formatted.append(1)
    local.save()
    data = shutil.copytree(old / "data", local.nodes[0].data)
    before = contents(data)
    variables = {**os.environ, "CLUSTER_ROOT": str(scratch), "CLUSTER_HOLDFAST": str(cluster.binary)}
    done = subprocess.run([REPOSITORY / "cluster" / "up"], capture_output=True, text=True, timeout=60, env=variables)
    assert done.returncode == 1 and "Start from scratch with: cluster/up --fresh" in done.stderr, done.stderr
    assert contents(data) == before
