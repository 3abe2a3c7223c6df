"""Network between nodes and client sites that goes through a proxy process (proxy.py). Needs no privileges."""

import json
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults.links import Pair
from holdfast_cluster.faults.narrowing import required
from holdfast_cluster.faults.spaces import die_with_parent
from holdfast_cluster.ports import Ports

PROXY = Path(__file__).with_name("proxy.py")


class ProxyNetwork:
    """Cuts, delays, swapped frames, resets and half-open connections. A cut link keeps its bytes until it is healed."""

    can = {"cut", "sites", "delay", "swap", "reset", "silence"}
    name = "proxy"

    def __init__(self, nodes: int, sites: int) -> None:
        self.nodes = nodes
        self.places = [f"n{n}" for n in range(1, nodes + 1)] + [f"c{n}" for n in range(1, sites + 1)]
        self.process = subprocess.Popen(
            [sys.executable, str(PROXY)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            preexec_fn=die_with_parent,
            start_new_session=True,
        )
        self.requests, self.replies = required(self.process.stdin), required(self.process.stdout)
        self.peer_ports, self.kafka_ports = {}, {}
        self.cuts, self.delays, self.swap = set(), {}, 0.0
        self.acted = 0

    def bind(self, ports: Ports) -> None:
        """Starts the listeners in front of a cluster with these ports."""
        for far in range(1, self.nodes + 1):
            self.kafka_ports[far] = self.listen(None, far, ports.of("kafka", far))
            for near in range(1, self.nodes + 1):
                if near != far:
                    self.peer_ports[near, far] = self.listen(f"n{near}", far, ports.of("peer", far))

    def listen(self, near: str | None, far: int, port: int) -> int:
        """Starts a listener in front of node `far` and returns its port. `near` is a place; None means any client."""
        return self._order(do="listen", near=near, far=f"n{far}", port=port)["port"]

    def _order(self, **order: object) -> dict[str, Any]:
        try:
            self.requests.write(json.dumps(order).encode() + b"\n")
            self.requests.flush()
            line = self.replies.readline()
        except OSError as error:
            raise ClusterError(f"the proxy process has exited: {error}") from error
        if not line:
            raise ClusterError("the proxy ended")
        reply = json.loads(line)
        self.acted += reply.get("acted", 0)
        return reply

    # Interface that every network has for `Stage`

    def host(self, _: object) -> str:
        return "127.0.0.1"

    def prefix(self, _: object) -> list[str]:
        return []

    def peer_address(self, source: int, destination: int, port: int) -> str:
        return f"127.0.0.1:{self.peer_ports.get((source, destination), port)}"

    def kafka_address(self, node: int, port: int) -> str:
        return f"127.0.0.1:{self.kafka_ports[node]}"

    def site_address(self, site: str, node: int, port: int) -> str:
        """Starts a listener for one site, because the first bytes of an AMQP or RocketMQ client do not name it."""
        return f"127.0.0.1:{self.listen(site, node, port)}"

    # Faults.

    def seed(self, seed: int | str) -> None:
        """Seeds the random numbers of delays and swaps."""
        self._order(do="seed", seed=seed)

    def cut(self, *pairs: Pair) -> None:
        self.cuts.update(f"{source}>{destination}" for source, destination in pairs)
        self._apply()

    def delay(self, low: float, high: float, pairs: Iterable[Pair]) -> None:
        """Delays each piece of the streams by `low` to `high` seconds. The order stays."""
        self.delays.update({f"{source}>{destination}": (low, high) for source, destination in pairs})
        self._apply()

    def swap_frames(self, probability: float) -> None:
        """Swaps a frame between nodes with the next one, with this probability."""
        self.swap = probability
        self._apply()

    def reset(self, pairs: Iterable[Pair]) -> None:
        """Closes the connections between the places of these pairs at once, on both sides."""
        self._order(do="reset", pairs=[f"{source}>{destination}" for source, destination in pairs])

    def silence(self, pairs: Iterable[Pair]) -> None:
        """Closes them on the accepting side only. The connecting side still believes that they are open."""
        self._order(do="silence", pairs=[f"{source}>{destination}" for source, destination in pairs])

    def heal(self) -> None:
        self.cuts.clear()
        self.delays.clear()
        self.swap = 0.0
        self._order(do="wake")
        self._apply()

    def _apply(self) -> None:
        self._order(do="rules", cuts=sorted(self.cuts), delays=self.delays, swap=self.swap)

    def fired(self) -> int:
        """Number of times that a rule has acted since the last call."""
        self._order(do="count")
        acted, self.acted = self.acted, 0
        return acted

    def close(self) -> None:
        self.process.kill()
        self.process.wait()
