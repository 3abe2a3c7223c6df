"""The handbook's commands for backup and recovery work on a cluster with TLS, a private CA and no open reads."""

import http.client
import os
import re
import shutil
import ssl
import subprocess
from contextlib import closing
from pathlib import Path

import pytest

from holdfast_cluster.certificates import make_certificates
from holdfast_cluster.keys import admin_token, key_file
from holdfast_cluster.nodes import Node
from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.testing.backups import SMALL, write
from holdfast_cluster.testing.clusters import kafka_ports
from holdfast_cluster.wire import create_topic

pytestmark = pytest.mark.slow


def commands(page, heading):
    """The shell blocks of a section."""
    section = (REPOSITORY / "Sources/Handbook/Operations" / page).read_text().split(f"## {heading}\n")[1]
    return re.findall(r"```sh\n(.*?)\n *```", section.split("\n## ")[0], re.DOTALL)


@pytest.fixture
def secure(new_cluster, scratch):
    """Three nodes. `scratch` has the files of the workstation and of /etc/holdfast."""
    make_certificates(scratch)

    class SecureNode(Node):
        def serve_command(self):
            files = (f"--tls-certificate={scratch}/server.crt", f"--tls-key={scratch}/server.key")
            return [*super().serve_command(), *files, "--admin-tls=true", "--admin-open-reads=false"]

        def get(self, path, seconds=30):
            context = ssl.create_default_context(cafile=scratch / "ca.crt")
            context.verify_flags &= ~ssl.VERIFY_X509_STRICT
            try:
                with closing(http.client.HTTPSConnection(self.admin, timeout=seconds, context=context)) as connection:
                    connection.request("GET", path, headers={"Authorization": f"Bearer {admin_token(self.cluster)}"})
                    response = connection.getresponse()
                    return response.status, response.read()
            except OSError:
                return None

    cluster = new_cluster(node_type=SecureNode, **SMALL)
    create_topic(kafka_ports(cluster), "t", 1)
    write(cluster, 3)
    shutil.copy(key_file(cluster), scratch / "cluster.key")
    return cluster


def paste(cluster, folder, script, code=0):
    """Runs `script` without a context or any HOLDFAST_ variable, as cron does."""
    for node in cluster.nodes:
        script = script.replace(f"node{node.number}:8081", node.admin)
    script = script.replace("/etc/holdfast", str(folder)).replace("/var/lib/holdfast", str(cluster.nodes[0].data))
    environment = {"PATH": f"{folder}/bin:{os.defpath}", "HOME": str(folder)}
    if not (folder / "bin").exists():
        (folder / "bin").mkdir()
        (folder / "bin/holdfast").symlink_to(Path(cluster.binary).resolve())
    done = subprocess.run(
        ["sh", "-ec", script], cwd=folder, env=environment, capture_output=True, text=True, timeout=120
    )
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout + done.stderr


def test_the_nightly_backup_works_by_hand_and_from_cron(secure, scratch):
    first, schedule = commands("Backup.md", "Nightly backup")
    assert "complete and verified" in paste(secure, scratch, first)
    job = paste(secure, scratch, schedule).split(maxsplit=5)[5]
    assert "already copied" in paste(secure, scratch, f"cd /; PATH={os.defpath}; {job}")
    assert "complete and verified" in paste(secure, scratch, *commands("Backup.md", "Verify a backup"))


def test_recover_asks_the_other_nodes_with_the_key_of_the_configuration(secure, scratch):
    [recover] = commands("DisasterRecovery.md", "Recover from one node")
    (scratch / "holdfast.conf").write_text(f"cluster-key-file = {scratch}/cluster.key\nsegment-bytes = 2MiB\n")
    survivor = secure.nodes[0]
    survivor.kill()
    (survivor.data / "cluster.key").unlink()
    assert "a majority is still available" in paste(secure, scratch, recover, code=1)
    secure.kill_all()
    assert "recovered " in paste(secure, scratch, f"{recover} --accept-loss")
    assert {path.stat().st_size for path in survivor.data.rglob("*.log")} == {2 << 20}
