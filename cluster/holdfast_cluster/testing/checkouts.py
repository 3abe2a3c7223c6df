"""Runs the scripts of a local cluster as a user who is not root."""

import os
import shutil
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path

from holdfast_cluster.paths import REPOSITORY, require_binary
from holdfast_cluster.ports import KINDS, free_ports
from holdfast_cluster.testing.clusters import find_cluster
from holdfast_cluster.testing.port_blocks import next_offset

NOBODY = 65534


class Checkout:
    """A copy of the scripts and the program, which any user can reach. As root, the tests run them as nobody."""

    def __init__(self, folder):
        self.folder, ports = folder, free_ports(next_offset())
        shutil.copytree(REPOSITORY / "cluster", folder / "cluster", ignore=shutil.ignore_patterns("tests"))
        (folder / ".build" / "release").mkdir(parents=True)
        program = shutil.copy(require_binary(), folder / ".build" / "release" / "holdfast")
        self.user = {"user": NOBODY, "group": NOBODY, "extra_groups": []} if os.geteuid() == 0 else {}
        if self.user:
            os.chown(folder, NOBODY, NOBODY)
        self.environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(folder),
            "CLUSTER_HOLDFAST": str(program),
            "CLUSTER_PORT_OFFSET": str(ports.offset),
            "CLUSTER_VOLATILE_DATA": "1",
            **{f"CLUSTER_{kind.upper()}_PORT": str(getattr(ports, kind)) for kind in KINDS},
        }

    def shell(self, line, code=0):
        done = subprocess.run(
            ["bash", "-ec", line],
            capture_output=True,
            text=True,
            timeout=180,
            cwd=self.folder,
            env=self.environment,
            **self.user,
        )
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    @property
    def cluster(self):
        return find_cluster(self.folder / ".cluster" / "main")


@contextmanager
def temporary_checkout():
    """Yields a new `Checkout`, and stops its cluster afterwards."""
    with tempfile.TemporaryDirectory() as folder:
        checkout = Checkout(Path(folder))
        try:
            yield checkout
        finally:
            checkout.shell("cluster/down")
