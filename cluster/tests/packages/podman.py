"""Podman for a process that is the first one of its namespaces. All its files are in the current folder."""

import os
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

from holdfast_cluster.waiting import wait_until

SECONDS = 120
SETTINGS = """
[containers]
# A container cannot have higher limits than this process.
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
log_driver = "k8s-file"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc"
[network]
network_backend = "cni"
network_config_dir = "{folder}/networks"
"""
STORAGE = """
[storage]
driver = "{driver}"
runroot = "/run/containers"
graphroot = "{folder}/storage"
"""


def shell(script, code=0, stdin="", seconds=5 * SECONDS):
    """Runs a script, checks its exit code, and returns its output. After an expected failure, returns its errors."""
    print("$", script)
    done = subprocess.run(
        ["bash", "-eo", "pipefail", "-c", script], input=stdin, capture_output=True, text=True, timeout=seconds
    )
    assert done.returncode == code, f"exit code {done.returncode}\n{done.stdout}{done.stderr}"
    return (done.stderr if code else done.stdout).strip()


def succeeds(script):
    return subprocess.run(["bash", "-c", script], capture_output=True, timeout=SECONDS).returncode == 0


def wait_healthy(*containers):
    """Runs the image's health check. Podman leaves that to the timers of systemd, which does not run here."""
    for name in containers:
        wait_until(lambda name=name: succeeds(f"podman healthcheck run {name}"), SECONDS, f"the health of {name}")


@contextmanager
def engine(driver="vfs"):
    """Prepares podman, and serves Docker's API. Prints the containers' logs after a failure, and removes them."""
    for name, text in (("CONTAINERS_CONF", SETTINGS), ("CONTAINERS_STORAGE_CONF", STORAGE)):
        Path(name).write_text(text.format(folder=Path.cwd(), driver=driver))
        os.environ[name] = str(Path(name).resolve())
    os.environ["DOCKER_HOST"] = "unix:///run/podman.sock"
    shell(
        "ip link set lo up; for path in /run /dev/shm /var/lib/cni /var/lib/containers; do "
        "mkdir -p $path; mount -t tmpfs none $path; done"
    )
    subprocess.Popen(["podman", "--log-level=fatal", "system", "service", "--time=0", os.environ["DOCKER_HOST"]])
    try:
        yield
    except Exception:
        sys.stdout.flush()
        subprocess.run(
            "podman ps --all; for id in $(podman ps -aq); do podman logs --names --tail=15 $id; done", shell=True
        )
        raise
    finally:
        # The end of the namespaces would leave the containers' control groups behind.
        subprocess.run(["podman", "rm", "--all", "--force", "--time=0"], capture_output=True)
