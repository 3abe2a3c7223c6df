"""Runs the nodes of the Docker image as a container engine would. test_docker.py starts it in namespaces of its own.

Each node has a root directory with only the binary, an empty data directory, /proc, and the two files of /etc that an
engine writes. It runs as the image's user, with the environment of the image and the compose file. A name server on
127.0.0.11 knows the nodes' names, as Docker's does. The plan comes from standard input as JSON.
"""

import fcntl
import json
import os
import shutil
import signal
import socket
import struct
import subprocess
import sys
import threading
import time
from pathlib import Path

from holdfast_cluster import wire
from holdfast_cluster.management import Management
from holdfast_cluster.remoting import Connection

PLAN = json.load(sys.stdin)
PATIENCE = 30
SETTINGS = ("KAFKA_LISTEN", "AMQP_LISTEN", "ROCKETMQ_LISTEN", "PEER_LISTEN", "ADMIN_LISTEN")


def address(name):
    """Address of a node: node2 has 127.0.1.2. The nodes share one network, so each needs its own."""
    return f"127.0.1.{name[len('node') :]}"


def bring_up_loopback():
    with socket.socket() as any_socket:
        up = struct.pack("16sh", b"lo", 1)
        fcntl.ioctl(any_socket, 0x8914, up)


def answer(question):
    """Reply to one DNS question (RFC 1035, section 4): an address, no address of that type, or no such name."""
    end, labels = 12, []
    while question[end]:
        labels.append(question[end + 1 : end + 1 + question[end]].decode())
        end += 1 + question[end]
    name, (kind,) = ".".join(labels), struct.unpack(">H", question[end + 1 : end + 3])
    asked = question[12 : end + 5]
    if name not in PLAN["nodes"]:
        return question[:2] + struct.pack(">5H", 0x8183, 1, 0, 0, 0) + asked
    if kind != 1:
        return question[:2] + struct.pack(">5H", 0x8180, 1, 0, 0, 0) + asked
    record = struct.pack(">HHHIH", 0xC00C, 1, 1, 600, 4) + socket.inet_aton(address(name))
    return question[:2] + struct.pack(">5H", 0x8180, 1, 1, 0, 0) + asked + record


def serve_names():
    server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    server.bind(("127.0.0.11", 53))

    def run():
        while True:
            question, client = server.recvfrom(4096)
            server.sendto(answer(question), client)

    threading.Thread(target=run, daemon=True).start()


class Container:
    def __init__(self, name, environment):
        self.root = Path(PLAN["directory"]) / name
        self.process = None
        for folder in ("etc", "proc", "data", "key"):
            (self.root / folder).mkdir(parents=True)
        shutil.copy(PLAN["binary"], self.root / "holdfast")
        (self.root / "etc/hosts").write_text("127.0.0.1 localhost\n")
        (self.root / "etc/resolv.conf").write_text("nameserver 127.0.0.11\noptions ndots:0\n")
        user, group = PLAN["user"].split(":")
        os.chown(self.root / "data", int(user), int(group))
        subprocess.run(["mount", "-t", "proc", "proc", str(self.root / "proc")], check=True)
        self.environment = {**PLAN["environment"], **environment}
        for setting in SETTINGS:
            port = self.environment[f"HOLDFAST_{setting}"].rpartition(":")[2]
            self.environment[f"HOLDFAST_{setting}"] = f"{address(name)}:{port}"
        for setting in {"HOLDFAST_LISTENERS", "HOLDFAST_MANAGEMENT_LISTEN"} & set(environment):
            self.environment[setting] = environment[setting].replace("0.0.0.0", address(name))

    def start(self, words, **options):
        command = [shutil.which("chroot"), f"--userspec={PLAN['user']}", "--groups=", str(self.root), *words]
        return subprocess.Popen(
            command,
            text=True,
            stdout=subprocess.PIPE,
            **{"env": self.environment, "stderr": subprocess.PIPE, **options},
        )

    def run(self, words, stdin="", **options):
        process = self.start(words, stdin=subprocess.PIPE, **options)
        output, errors = process.communicate(stdin, timeout=PATIENCE)
        return process.returncode, output, errors

    def serve(self):
        with open(self.root / "log", "a", encoding="utf-8") as log:
            self.process = self.start([*PLAN["entrypoint"], *PLAN["command"]], stderr=log)

    def is_healthy(self):
        return self.run(PLAN["health"])[0] == 0

    def stop(self):
        self.process.send_signal(signal.SIGTERM)
        return self.process.wait(PATIENCE)


def check(condition, *facts):
    if not condition:
        raise SystemExit(f"jail: {facts}")


def wait_healthy(containers):
    deadline = time.monotonic() + PATIENCE
    while not all(container.is_healthy() for container in containers):
        if time.monotonic() > deadline:
            logs = {str(container.root): (container.root / "log").read_text()[-2000:] for container in containers}
            raise SystemExit(f"jail: not healthy after {PATIENCE} s: {logs}")
        time.sleep(0.1)


def share_a_new_key(containers):
    maker = Container("node8", {})
    code, _, errors = maker.run([*PLAN["entrypoint"], *PLAN["key"]])
    check(code == 0, "the key", code, errors)
    for container in containers:
        subprocess.run(["mount", "-o", "bind,ro", maker.root / "data", container.root / "key"], check=True)


def run_dev():
    """`docker run IMAGE dev`, with a client that does not come from loopback."""
    subprocess.run(["ip", "address", "add", "192.0.2.1/32", "dev", "lo"], check=True)
    container = Container("node9", {})
    container.process = container.start([*PLAN["entrypoint"], "dev"], env=PLAN["environment"], stderr=None)
    check("is ready" in container.process.stdout.readline() and container.is_healthy(), "dev")
    with Connection(9876, "192.0.2.1") as rocketmq:
        rocketmq.send("jail", b"hello").ok()
    check(Management(15672, host="192.0.2.1")("GET whoami")["name"] == "guest", "the management port of dev")
    code, output, errors = container.run([*PLAN["entrypoint"], "consume", "jail"])
    check((code, output, container.stop()) == (0, "hello\n", 0), "dev", code, output, errors)


def main():
    bring_up_loopback()
    serve_names()
    run_dev()
    containers = [Container(name, environment) for name, environment in PLAN["nodes"].items()]
    share_a_new_key(containers)
    for container in containers:
        container.serve()
    wait_healthy(containers)
    sent = [f"record {number}" for number in range(2000)]
    client = [*PLAN["entrypoint"]]
    code, _, errors = containers[0].run(
        [*client, "produce", "--bootstrap", "node2:9092", "--topic", "jail"], "".join(f"{line}\n" for line in sent)
    )
    check(code == 0, "produce", code, errors)
    code, _, errors = containers[0].run([*client, "cluster", "remove", "--node", "9", "--admin", "node2:8081"])
    check(code == 1 and "not a member" in errors, "a command with the key of the volume", code, errors)
    # One node stops and starts while the others go on. They must find each other by name again.
    code = containers[2].stop()
    check(code == 0, "exit code at SIGTERM", code)
    check(not containers[2].is_healthy(), "a node that is down is healthy")
    wait_healthy(containers[:2])
    containers[2].serve()
    wait_healthy(containers)
    code, output, errors = containers[1].run([*client, "consume", "--bootstrap", "node3:9092", "--topic", "jail"])
    check(code == 0 and output.splitlines() == sent, "consume", code, errors, output[:200])
    with Connection(9876, address("node2")) as rocketmq:
        brokers, first = rocketmq.brokers("jail"), rocketmq.pull("jail").messages()[0]
    check(
        brokers == {"holdfast-0": f"{address('node2')}:10911"} and first.body == b"record 0",
        "a RocketMQ client",
        brokers,
        first,
    )
    with wire.Connection(19092, address("node2")) as kafka, Connection(19876, address("node2")) as rocketmq:
        told = kafka.metadata()["addresses"][1], rocketmq.brokers("jail")["holdfast-0"]
    check(told == ("127.0.0.1:9092", "127.0.0.1:10912"), "clients outside the network", told)
    codes = [container.stop() for container in containers]
    check(codes == [0, 0, 0], "exit codes at SIGTERM", codes)
    owners = {path.lstat().st_uid for container in containers for path in (container.root / "data").rglob("*")}
    check(owners == {int(PLAN["user"].split(":")[0])}, "owners of the data", owners)


main()
