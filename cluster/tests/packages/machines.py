"""Machines for the commands of Installation.md, made of namespaces. test_package.py runs `machines.py run FOLDER`.

A machine has a network of its own, and its own /etc, /usr, /var and /run: overlays in memory on those of this system.
So the real dpkg installs the real package. A node's data is on a small file system of its own.
The commands of the page run on a fourth machine, called desk.

This file also stands in for four programs, because neither sshd nor systemd runs here:

- `ssh` and `scp` enter the namespaces of a machine. They refuse a replaced machine until `ssh-keygen -R` names it.
- `systemctl` reads the installed unit. It starts ExecStart as User and Group, with Environment, the words of
  EnvironmentFile, UMask, NoNewPrivileges and the empty CapabilityBoundingSet. As ProtectSystem=strict demands, it makes
  those four folders read-only, except StateDirectory. It stops the process with SIGTERM, and fails unless that exits
  with 0. It applies no other setting of the unit: no restart after a fault, no limits and no filter of system calls.
  As Type=notify demands, a start waits for READY=1.
"""

import configparser
import os
import shlex
import signal
import socket
import string
import subprocess
import sys
import time
from pathlib import Path

NODES = ("node1", "node2", "node3")
ADDRESSES = {name: f"10.78.0.{number}" for number, name in enumerate((*NODES, "desk"), 1)}
SYSTEM = ("/etc", "/usr", "/var")
STAND_INS = ("ssh", "scp", "ssh-keygen", "systemctl", "replace-machine", "wipe-disk")
PATH = "/run/bin:/usr/sbin:/usr/bin:/sbin:/bin"
PATIENCE = 60
# Size of the file system for each node's data.
DISK = "1536m"


def shell(script):
    subprocess.run(["sh", "-ec", script], check=True)


def wait_for(condition, what):
    deadline = time.monotonic() + PATIENCE
    while not condition():
        if time.monotonic() > deadline:
            sys.exit(f"after {PATIENCE} s still waiting for {what}")
        time.sleep(0.01)


def home(name):
    """Folder of a machine, outside of its overlays."""
    return Path(os.environ["MACHINES"]) / name


def enter(name):
    """Words that run a command as root on a machine, with nothing of the caller's environment."""
    holder = (home(name) / "holder").read_text().strip()
    return [
        "nsenter",
        f"--target={holder}",
        "--net",
        "--mount",
        "--wd",
        "env",
        "-i",
        f"PATH={PATH}",
        f"HOME={home(name)}",
        f"MACHINES={os.environ['MACHINES']}",
    ]


def boot(name):
    """Makes a new machine. A process that sleeps holds its namespaces."""
    folder = home(name)
    folder.mkdir()
    # Debian gives a machine's own name a loopback address.
    hosts = {"localhost": "127.0.0.1", **ADDRESSES, name: "127.0.1.1"}
    (folder / "hosts").write_text("".join(f"{address} {host}\n" for host, address in hosts.items()))
    for program in STAND_INS:
        (folder / program).write_text(f'#!/bin/sh\nexec {shlex.join([sys.executable, "-S", __file__, program])} "$@"\n')
    setup = f"""
        for top in {" ".join(SYSTEM)}; do
            mkdir -p "layers$top" "spare$top"
            mount -t overlay overlay -o "lowerdir=$top,upperdir=layers$top,workdir=spare$top" $top
        done
        mount -t tmpfs tmpfs /run
        install -D -t /run/bin {" ".join(STAND_INS)}
        rm -rf /etc/hosts /etc/holdfast /var/lib/holdfast /var/lib/dpkg/triggers/File
        install -m 0644 hosts /etc/hosts
        [ {name} = desk ] || {{ mkdir /var/lib/holdfast && mount -t tmpfs -o size={DISK} disk /var/lib/holdfast; }}
        # The program must not depend on this file: a static program cannot load the sources that it names.
        [ {name} = desk ] || sed -i 's/^hosts:.*/hosts: unknown [UNAVAIL=return] files/' /etc/nsswitch.conf
        echo $$ > starting && mv starting holder
        exec sleep infinity"""
    holder = subprocess.Popen(
        ["unshare", "--net", "--mount", "sh", "-ec", setup],
        cwd=folder,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
    )
    wait_for(lambda: holder.poll() is not None or (folder / "holder").exists(), name)
    if holder.poll() is not None:
        sys.exit(f"{name} could not be made")
    # A new machine has the hardware address of the old one, which the others still remember.
    hardware = "02:00:00:00:00:0" + ADDRESSES[name][-1]
    shell(f"""
        nsenter --target=1 --net ip link add {name} type veth peer name eth0 address {hardware} netns {holder.pid}
        nsenter --target=1 --net ip link set {name} master switch up
        nsenter --target={holder.pid} --net sh -ec \
            'ip link set lo up; ip address add {ADDRESSES[name]}/24 dev eth0; ip link set eth0 up'""")


def wipe_disk(name):
    """Kills a machine's node, and gives it an empty disk of the same size."""
    os.kill(int((home(name) / "node").read_text()), signal.SIGKILL)
    wait_for((home(name) / "ended").read_text, "the node to exit")
    (home(name) / "node").unlink()
    options = f"size={DISK},mode=0700,uid=$(id -u holdfast)"
    script = f"umount --lazy /var/lib/holdfast; mount -t tmpfs -o {options} disk /var/lib/holdfast"
    subprocess.run([*enter(name), "sh", "-ec", script], check=True)


def replace_machine(name):
    """Destroys a machine with its node and its disk, and makes an empty one with the same name and address."""
    for file in ("node", "holder"):
        os.kill(int((home(name) / file).read_text()), signal.SIGKILL)
    # The namespaces of the old machine may end later, so its link is removed here.
    subprocess.run(["nsenter", "--target=1", "--net", "ip", "link", "delete", name], capture_output=True)
    home(name).rename(home(f"lost-{name}"))
    subprocess.run(["nsenter", "--target=1", "--mount", sys.executable, __file__, "boot", name], check=True)
    (home(name) / "changed-host-key").touch()


def log_in(target):
    """Words that run a command on root@NAME."""
    name = target.removeprefix("root@")
    if (home(name) / "changed-host-key").exists():
        sys.exit(f"the host key of {name} has changed")
    return enter(name)


def ssh_keygen(flag, name):
    assert flag == "-R"
    (home(name) / "changed-host-key").unlink(missing_ok=True)


def ssh(target, *words):
    os.execvp("nsenter", [*log_in(target), "sh", "-c", " ".join(words)])


def scp(*words):
    target, path = words[-1].split(":")
    subprocess.run([*log_in(target), "cp", *map(os.path.abspath, words[:-1]), path], check=True)


def start_unit(name):
    if Path("node").exists():
        return
    unit = configparser.ConfigParser(strict=False, interpolation=None)
    unit.read_string(Path(f"/lib/systemd/system/{name}.service").read_text())
    service = unit["Service"]
    assert (service["ProtectSystem"], service["NoNewPrivileges"]) == ("strict", "true")
    assert service["CapabilityBoundingSet"] == "" and service["Type"] == "notify"
    Path("/run/notify").unlink(missing_ok=True)
    notices = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    notices.bind("/run/notify")
    notices.settimeout(PATIENCE)
    os.chmod("/run/notify", 0o777)
    state = f"/var/lib/{service['StateDirectory']}"
    lines = Path(service["EnvironmentFile"]).read_text().splitlines() if "EnvironmentFile" in service else []
    variables = dict(line.split("=", 1) for line in lines if line and not line.startswith("#"))
    command = string.Template(service["ExecStart"]).substitute(variables)
    script = f"""
        exec 3> ended 4> node
        [ -d {state} ] || install -d -o {service["User"]} -m {service["StateDirectoryMode"]} {state}
        mount --bind {state} {state}
        for top in {" ".join(SYSTEM)} /run; do mount -o remount,bind,ro $top; done
        umask {service["UMask"]}
        cd /
        setpriv --reuid {service["User"]} --regid {service["Group"]} --init-groups --no-new-privs --bounding-set -all \
            env -i NOTIFY_SOCKET=/run/notify {service["Environment"]} {command} 3>&- 4>&- &
        echo $! >&4
        wait $! && echo 0 >&3 || echo $? >&3"""
    with open("journal", "ab") as journal:
        subprocess.Popen(
            ["unshare", "--mount", "sh", "-ec", script],
            stdin=subprocess.DEVNULL,
            stdout=journal,
            stderr=journal,
            start_new_session=True,
        )
    wait_for(lambda: Path("node").exists() and Path("node").read_text(), "the start of the node")
    while b"READY=1" not in notices.recv(4096).split():
        pass


def stop_unit(_):
    if not Path("node").exists():
        return
    os.kill(int(Path("node").read_text()), signal.SIGTERM)
    wait_for(Path("ended").read_text, "the node to exit")
    Path("node").unlink()
    if Path("ended").read_text() != "0\n":
        sys.exit(f"the node exited with {Path('ended').read_text()}")


def systemctl(*words):
    """One unit can run at a time. Its files are in the machine's folder, where `ssh` starts every command."""
    steps = {"start": [start_unit], "restart": [stop_unit, start_unit], "stop": [stop_unit]}
    for step in steps[" ".join(words[:-1]).replace("enable --now", "start")]:
        step(words[-1])


def run(folder):
    """Runs FOLDER/script in FOLDER on the desk. This must be process 1 of new namespaces, so that all ends with it."""
    machines = Path(folder) / "machines"
    machines.mkdir()
    os.environ["MACHINES"] = str(machines)
    shell(f"mount -t tmpfs tmpfs {shlex.quote(str(machines))}; ip link add switch up type bridge")
    for name in ADDRESSES:
        boot(name)
    code = subprocess.run([*enter("desk"), "env", "-C", folder, "bash", "-exo", "pipefail", "script"]).returncode
    for journal in sorted(machines.glob("*/journal")):
        print(f"\n{journal.parent.name}:", *journal.read_text().splitlines()[-15:], sep="\n", file=sys.stderr)
    sys.exit(code)


# The umask of the desk must not reach other machines.
os.umask(0o022)
{
    "run": run,
    "boot": boot,
    "ssh": ssh,
    "scp": scp,
    "ssh-keygen": ssh_keygen,
    "systemctl": systemctl,
    "replace-machine": replace_machine,
    "wipe-disk": wipe_disk,
}[sys.argv[1]](*sys.argv[2:])
