"""The commands in cluster/ check what they need before they install or build anything."""

import shutil
import subprocess

import pytest

from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.ports import Ports


class Machine:
    """A copy of the scripts on a system without apt-get and kcat. Its compilers are stubs, and a build only fails."""

    def __init__(self, folder):
        self.folder = folder
        shutil.copytree(REPOSITORY / "cluster", folder / "cluster", ignore=shutil.ignore_patterns("tests"))
        with open(folder / "cluster/lib/needs.sh", "a") as needs:
            needs.write('build() { fail "would build $*"; }\n')
        (folder / "bin").mkdir()
        for name in ("bash", "cat", "cksum", "cp", "dirname", "env", "grep", "mkdir", "rm", "touch", "tr"):
            (folder / "bin" / name).symlink_to(shutil.which(name))
        for name, script in {
            "uname": "echo Linux",
            "id": "echo 0",
            "swift": "echo Swift version 6.3",
            "gcc": "cat",
            "g++": "",
        }.items():
            self.stub(name, script)
        self.python("3.11.2")

    def stub(self, name, script):
        (self.folder / "bin" / name).write_text(f"#!/bin/sh\n{script}\n")
        (self.folder / "bin" / name).chmod(0o755)

    def python(self, version, pip="true"):
        """Installs a python3 that reports `version`, accepts all arguments, and runs the shell command `pip` as pip."""
        self.stub(
            "python3",
            f"""case "$1 $2" in
            --version*) echo Python {version} ;;
            "-m venv") [ "$3" != --clear ] || shift; mkdir -p "$3/bin"; cp "$0" "$3/bin" ;;
            "-m pip") {pip} ;;
            esac""",
        )

    def error_of(self, line):
        done = subprocess.run(
            line.split(),
            cwd=self.folder,
            env={"PATH": str(self.folder / "bin")},
            capture_output=True,
            text=True,
            timeout=60,
        )
        assert done.returncode == 1, done.stdout + done.stderr
        return done.stderr


@pytest.fixture
def machine(scratch):
    return Machine(scratch)


@pytest.mark.parametrize(
    "line, build",
    [
        ("up", "development"),
        ("up --release", "release"),
        ("demo", "development"),
        ("demo --release", "release"),
        ("faults", "development"),
        ("faults --release", "release"),
        ("bench --readme --against rabbitmq,nats", "release"),
    ],
)
@pytest.mark.slow
def test_a_command_goes_on_to_its_build_if_nothing_is_missing(machine, line, build):
    machine.stub("id", "echo 1000")
    machine.stub("strace", "")
    machine.stub("micromamba", 'mkdir -p "$4"')
    assert f"would build {build} holdfast" in machine.error_of(f"cluster/{line}")


@pytest.mark.slow
def test_one_message_names_all_missing_packages(machine):
    machine.stub("gcc", "! grep -qE 'zstd|snappy'")
    (line,) = machine.error_of("cluster/up").splitlines()
    assert "missing: libzstd-dev libsnappy-dev (" in line
    (line,) = machine.error_of("cluster/faults").splitlines()
    assert "missing: nftables iproute2 strace e2fsprogs libzstd-dev libsnappy-dev (" in line


@pytest.mark.slow
@pytest.mark.parametrize("command", ["up", "demo", "faults"])
def test_nothing_is_installed_for_an_old_toolchain(machine, command):
    for name, script in {"swift": "echo Swift version 5.10", "apt-get": "", "dpkg-query": "false"}.items():
        machine.stub(name, script)
    (line,) = machine.error_of(f"cluster/{command}").splitlines()
    assert "Swift 6.2 or later" in line


@pytest.mark.slow
def test_another_system_is_told_what_to_do_instead(machine):
    machine.stub("uname", "echo Darwin")
    assert "docker compose up" in machine.error_of("cluster/up")


@pytest.mark.slow
def test_each_command_demands_only_the_python_that_it_needs(machine):
    machine.python("3.8.10")
    assert "Python 3.9 or later is needed, but python3 is Python 3.8.10" in machine.error_of("cluster/up")
    machine.python("3.9.2")
    assert "would build" in machine.error_of("cluster/up")
    assert "Python 3.10 or later" in machine.error_of("cluster/demo")


def test_the_annotations_of_ports_are_not_evaluated():
    """Python 3.9 cannot evaluate `int | None`."""
    assert Ports.__annotations__["amqp"] == "int | None"


@pytest.mark.slow
def test_python_3_10_gets_pinned_clients_and_any_matplotlib(machine):
    machine.stub("id", "echo 1000")
    machine.python("3.10.12", pip='grep confluent-kafka== "$7" && ! grep matplotlib "$7"')
    assert "would build" in machine.error_of("cluster/faults")


@pytest.mark.slow
def test_only_a_working_environment_is_kept(machine):
    machine.python("3.10.12", pip="false")
    assert "pip could not install" in machine.error_of("cluster/demo")
    assert not (machine.folder / ".build/venv").exists()
    for version in ("3.10.12", "3.11.2"):
        machine.python(version)
        assert ["installing" in machine.error_of("cluster/demo") for _ in range(2)] == [True, False]
