"""cluster/dev/measure shards: kills each shard in turn under plain producers. Push consumers then read all messages."""

import argparse
import os
import re
import shutil
import time
from collections.abc import Generator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults.order.order_suite import java_client, python_client
from holdfast_cluster.nodes import Cluster
from holdfast_cluster.paths import default_root, require_binary
from holdfast_cluster.processes import lock, session
from holdfast_cluster.shards import ephemeral_shards, spread_topic, wait_joined
from holdfast_cluster.waiting import wait_until

HERE = Path(__file__).resolve().parent
PARTITIONS = 4
# Clients renew their routes every 30 s. So they meet a dead shard with the old route, and then get a new one.
FAULT_SECONDS, BRIEF_SECONDS = 40, 8
PATIENCE_SECONDS = 90


class Client:
    """The producer and the consumer of one library. `name` is also that of their topic."""

    def __init__(self, name: str, program: dict[str, Any], folder: Path) -> None:
        self.name, self.program, self.home = name, program, folder / f"{name}-home"
        self.home.mkdir()

    @contextmanager
    def running(self, role: str, name_servers: str) -> Generator[None]:
        command = [word.replace("{home}", str(self.home)) for word in self.program["command"]]
        variables = {"PATH": os.environ["PATH"], "HOME": str(self.home), **self.program["environment"]}
        with (
            open(self.home / "events", "a") as events,
            open(self.home / "errors", "a") as errors,
            session([*command, role, name_servers, self.name], env=variables, stdout=events, stderr=errors),
        ):
            yield

    def numbers(self, kind: str) -> list[str]:
        """Numbers of the messages that were "sent", "failed" or "consumed"."""
        return re.findall(rf"^{kind} (\d+)\n", (self.home / "events").read_text(errors="replace"), re.MULTILINE)

    def missing(self) -> set[str]:
        return set(self.numbers("sent")) - set(self.numbers("consumed"))


def wait_sends(clients: Sequence[Client]) -> None:
    """Waits until each producer has used each queue of its route again."""
    for client in clients:
        wanted = len(client.numbers("sent")) + 3 * PARTITIONS
        wait_until(
            lambda: len(client.numbers("sent")) >= wanted,
            PATIENCE_SECONDS,
            f"sends of {client.name}; see {client.home / 'errors'}",
        )


def kill_each(shards: Sequence[Cluster], clients: Sequence[Client], is_brief: bool) -> None:
    """Kills the last shard first. A brief run kills no other."""
    seconds = BRIEF_SECONDS if is_brief else FAULT_SECONDS
    wait_sends(clients)
    for number in reversed(range(len(shards))):
        print(f"shard {number} is dead for {seconds} s", flush=True)
        shards[number].kill_all()
        time.sleep(seconds)
        shards[number].format_and_start()
        wait_joined(shards)
        wait_sends(clients)
        if is_brief or number == 0:
            return
        # The routes of the clients must have this shard again. Otherwise they know none that works after the next kill.
        time.sleep(FAULT_SECONDS)


def play(shards: Sequence[Cluster], clients: Sequence[Client], is_brief: bool) -> None:
    name_servers = ";".join(node.rocketmq for cluster in shards for node in cluster.nodes)
    with ExitStack() as producers:
        for client in clients:
            spread_topic(shards, client.name, PARTITIONS)
            producers.enter_context(client.running("produce", name_servers))
        kill_each(shards, clients, is_brief)
    with ExitStack() as consumers:
        for client in clients:
            consumers.enter_context(client.running("consume", name_servers))
        with suppress(ClusterError):  # The verdict counts the missing messages.
            wait_until(lambda: not any(client.missing() for client in clients), PATIENCE_SECONDS, "all messages")


def verdict(client: Client) -> bool:
    """Prints the counts of a client, and returns whether it has passed."""
    failed, missing, consumed = client.numbers("failed"), client.missing(), client.numbers("consumed")
    print(
        f"{client.name:<24}{'FAILED' if failed or missing else 'ok':<8}{len(client.numbers('sent'))} sent, "
        f"{len(failed)} failed, {len(missing)} missing, {len(consumed) - len(set(consumed))} duplicates"
    )
    return not failed and not missing


def run(arguments: argparse.Namespace) -> int:
    folder = default_root().absolute() / "shard-clients.run"
    with lock(folder):
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir()
        clients = [Client("python", python_client(HERE / "plain_client.py"), folder)]
        for place, jars in enumerate(arguments.java or (), 1):
            name = re.sub(r"[^A-Za-z0-9]", "-", f"java{place} {jars.absolute().name}")
            clients.append(Client(name, java_client(jars, folder / name, HERE / "PlainClient.java"), folder))
        print(f"Shards: {arguments.shards}, with three nodes each. Logs of the clients: {folder}", flush=True)
        with ephemeral_shards(
            "faults-shard", [arguments.port_offset] * arguments.shards, require_binary(), [3] * arguments.shards
        ) as shards:
            play(shards, clients, arguments.brief)
        return 0 if all([verdict(client) for client in clients]) else 1
