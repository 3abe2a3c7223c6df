"""cluster/dev/measure order: plays its classes side by side, and prints their verdicts and the clients' pauses."""

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Collection, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults.order.order_classes import CLASSES
from holdfast_cluster.faults.order.order_history import CONSUMED, SENT
from holdfast_cluster.paths import REPOSITORY, default_root
from holdfast_cluster.processes import end_all_sessions, lock, session

HERE = Path(__file__).resolve().parent
FAULT_SECONDS = 60
ADDRESSES = {"own": "own addresses", "shared": "shared address"}


def python_client(program: Path = HERE / "order_client.py") -> dict[str, Any]:
    package = Path(os.environ.get("CLUSTER_ROCKETMQ_CLIENTS") or REPOSITORY / ".venv" / "rocketmq")
    package = package.absolute() / "rocketmq-client-python"
    if not package.is_dir():
        raise ClusterError(f"{package} does not exist; on Linux, this client exists only for x86-64")
    return {"command": [sys.executable, "-S", str(program)], "environment": {"PYTHONPATH": str(package)}}


def java_client(jars: Path, classes: Path, source: Path = HERE / "OrderClient.java") -> dict[str, Any]:
    """Compiles the Java program `source` for the jars in the folder `jars`."""
    path = f"{classes}:{jars.absolute()}/*"
    if not shutil.which("javac"):
        raise ClusterError("--java needs a JDK; as root, run: apt-get install default-jdk-headless")
    done = subprocess.run(["javac", "-proc:none", "-cp", path, "-d", classes, source], text=True, capture_output=True)
    if done.returncode != 0:
        raise ClusterError(f"{jars} must have the jars of rocketmq-client and its dependencies:\n{done.stderr[:600]}")
    return {
        "command": [
            "java",
            "-XX:TieredStopAtLevel=1",
            "-XX:+UseSerialGC",
            "-Xmx128m",
            "-Duser.home={home}",
            "-cp",
            path,
            source.stem,
        ],
        "environment": {},
    }


def play(task: dict[str, Any]) -> dict[str, Any]:
    """Plays one class, and prints its verdict. Returns its result."""
    folder = Path(task["folder"])
    folder.mkdir()
    with (
        open(folder / "log", "w") as log,
        session([sys.executable, HERE / "order_task.py", json.dumps(task)], stdout=log, stderr=log) as process,
    ):
        process.wait()
    result: dict[str, Any] = {
        "clients": {},
        "problems": [(folder / "log").read_text()[-2000:] or "the run ended early"],
    }
    if process.returncode == 0:
        result = json.loads((folder / "result.json").read_text())
    result["problems"] += [f"{name}: {words}" for name, own in result["clients"].items() for words in own["violations"]]
    counts = ", ".join(
        f"{name} {own['steps']} steps and {own['errors']} errors" for name, own in result["clients"].items()
    )
    print(
        f"{folder.name:<24}{'FAILED' if result['problems'] else 'ok':<8}{counts}",
        *(f"    {words}" for words in result["problems"]),
        sep="\n",
        flush=True,
    )
    return result


def table(results: Mapping[tuple[str, str], dict[str, Any]], kind: str, clients: Collection[str]) -> str:
    """The pauses of one kind, in Markdown. `results` are by class and address."""
    addresses = dict.fromkeys(address for _, address in results)
    columns = [(address, client) for address in addresses for client in clients]
    rows = [
        ["event", *(f"{client}, {ADDRESSES[address]}" for address, client in columns)],
        ["---"] * (len(columns) + 1),
    ]
    for name in dict.fromkeys(name for name, _ in results):
        cells = [results[name, address]["clients"].get(client) for address, client in columns]
        rows.append([CLASSES[name].words, *(f"{own['pauses'][kind]:.1f} s" if own else "no result" for own in cells)])
    return "\n".join(f"| {' | '.join(row)} |" for row in rows)


def run_in(folder: Path, arguments: argparse.Namespace) -> int:
    addresses = arguments.address or ["own"]
    haproxy = shutil.which("haproxy") or shutil.which("haproxy", path="/usr/sbin")
    if "shared" in addresses and not haproxy:
        raise ClusterError("--address shared needs HAProxy; as root, run: apt-get install haproxy")
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    clients = {"python": python_client()}
    for jars in arguments.java or ():
        name = re.sub(r"[^A-Za-z0-9]", "-", f"java {jars.absolute().name}")
        if name in clients:
            raise ClusterError(f"two folders of --java have the name {jars.absolute().name}; rename one")
        clients[name] = java_client(jars, folder / name)
    seconds = FAULT_SECONDS // 3 if arguments.brief else FAULT_SECONDS
    tasks = {
        (name, address): {
            "class": name,
            "is_shared": address == "shared",
            "seconds": seconds,
            "haproxy": haproxy,
            "clients": clients,
            "folder": str(folder / f"{name}-{address}"),
        }
        for name in arguments.order or CLASSES
        for address in addresses
    }
    print(f"Clusters: {len(tasks)}, {arguments.at_once} at once. A fault lasts {seconds} s. Logs: {folder}", flush=True)
    with ThreadPoolExecutor(arguments.at_once) as pool:
        try:
            results = dict(zip(tasks, pool.map(play, tasks.values())))
        except BaseException:
            end_all_sessions()
            raise
    for kind, words in ((SENT, "sends"), (CONSUMED, "consumption")):
        print(f"\nLongest pause of a key's {words}:\n\n{table(results, kind, clients)}")
    return 1 if any(result["problems"] for result in results.values()) else 0


def run(arguments: argparse.Namespace) -> int:
    if arguments.list:
        print(*(f"{name:<21}{one.words}" for name, one in CLASSES.items()), sep="\n")
        return 0
    if os.geteuid() != 0:
        raise ClusterError("order needs root, for its network namespaces")
    folder = default_root().absolute() / "order.run"
    with lock(folder):
        return run_in(folder, arguments)
