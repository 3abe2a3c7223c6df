"""--help and --list install nothing, and need no Python package."""

import os
import shutil
import subprocess
import sys

import pytest

from holdfast_cluster.paths import REPOSITORY

COMMANDS = sorted(
    str(path.relative_to(REPOSITORY))
    for pattern in ("cluster/*", "cluster/dev/*", "docker/*")
    for path in REPOSITORY.glob(pattern)
    if path.is_file() and os.access(path, os.X_OK)
)


@pytest.fixture
def run(tmp_path):
    """Runs a command in a copy of the scripts, on a system with few programs. Fails if it tries to install or build."""
    for name in ("cluster", "docker"):
        shutil.copytree(REPOSITORY / name, tmp_path / name, ignore=shutil.ignore_patterns("tests"))
    (tmp_path / "bin").mkdir()
    for name in ("bash", "cat", "dirname", "env", "grep", "id", "sed", "uname"):
        (tmp_path / "bin" / name).symlink_to(shutil.which(name))
    forbidden = f'echo "$0 $*" >>"{tmp_path}/calls"; exit 1'
    stubs = dict.fromkeys(("apt-get", "micromamba", "sudo", "swift"), forbidden)
    stubs["python3"] = f'if [ "$1" = -m ]; then {forbidden}; fi; exec "{sys.executable}" -S "$@"'
    for name, script in stubs.items():
        (tmp_path / "bin" / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / "bin" / name).chmod(0o755)

    def run(*words, code=0):
        environment = {"PATH": str(tmp_path / "bin")}
        done = subprocess.run(words, cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=60)
        assert sorted(os.listdir(tmp_path)) == ["bin", "cluster", "docker"], words
        assert done.returncode == code, done.stderr
        return done.stdout + done.stderr

    return run


@pytest.mark.slow
@pytest.mark.parametrize("has_python", [True, False], ids=["with Python", "without Python"])
def test_help_installs_nothing(run, tmp_path, has_python):
    if not has_python:
        (tmp_path / "bin/python3").unlink()
    assert len(COMMANDS) > 30
    for command in COMMANDS:
        assert command in run(command, "--help")


@pytest.mark.slow
def test_the_list_of_faults_installs_nothing(run, tmp_path):
    assert "isolate-leader" in run("cluster/faults", "--list")
    (tmp_path / "bin/python3").unlink()
    assert "needs Python" in run("cluster/faults", "--list", code=1)
