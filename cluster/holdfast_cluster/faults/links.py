"""Network between nodes and client sites, made of the kernel's veth pairs and nftables.

Each place (a node "n1", a client site "c1") has a network namespace and a link of its own. The suite's namespace is the
router between them. Every packet from one place to another passes its forward chain, in which a fault is a rule. The
suite's own connections do not pass that chain, so faults do not disturb them.
"""

import itertools
import json
import re
import subprocess
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from holdfast_cluster.faults.spaces import NetworkSpace
from holdfast_cluster.ports import Ports

TABLE = "faults"
# Source place and destination place
Pair = tuple[str, str]


def token_bucket(megabits: int) -> list[str]:
    """Arguments of `tc qdisc` for a link of this speed, with a queue of 20 ms. A burst holds the largest packet."""
    return ["root", "tbf", "rate", f"{megabits}mbit", "burst", str(max(100_000, megabits * 500)), "latency", "20ms"]


class KernelNetwork:
    """Cuts, loss of packets, limited bandwidth and new addresses.

    A pair is (source place, destination place), so each direction has its own.
    """

    # "join" needs an address under which all nodes reach a node. The proxy has a different one for each pair.
    # "vanish" needs a cut that also holds back the end of a connection.
    can = {"cut", "loss", "sites", "join", "vanish", "move"}
    name = "namespaces"

    def __init__(self, nodes: int, sites: int) -> None:
        self.places = [f"n{n}" for n in range(1, nodes + 1)] + [f"c{n}" for n in range(1, sites + 1)]
        self.spaces = {}
        self.cuts, self.losses, self.largest = set(), {}, {}
        # The places whose links have limited bandwidth, and the second address of each place that has one
        self.limited, self.second_hosts = set(), {}
        self.host_numbers = itertools.cycle(range(10, 250))
        self.dropped = 0
        Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
        for number, place in enumerate(self.places, 1):
            self._attach(number, place)
        self._nft(f"table ip {TABLE} {{ chain links {{ type filter hook forward priority 0; policy accept; }}\n}}\n")

    def _attach(self, number: int, place: str) -> None:
        space = self.spaces[place] = NetworkSpace()
        inner, outer = f"{place}in", f"{place}out"
        self._ip("link", "add", outer, "type", "veth", "peer", "name", inner)
        self._ip("link", "set", inner, "netns", str(space.holder.pid))
        self._ip("address", "add", f"10.77.{number}.1/24", "dev", outer)
        self._ip("link", "set", outer, "up")
        space.run("ip", "link", "set", "lo", "up")
        space.run("ip", "address", "add", f"10.77.{number}.2/24", "dev", inner)
        space.run("ip", "link", "set", inner, "up")
        space.run("ip", "route", "add", "default", "via", f"10.77.{number}.1")

    @staticmethod
    def _ip(*arguments: str) -> None:
        subprocess.run(["ip", *arguments], check=True, capture_output=True)

    @staticmethod
    def _nft(script: str) -> None:
        done = subprocess.run(["nft", "-f", "-"], input=script, text=True, capture_output=True)
        if done.returncode != 0:
            raise OSError(f"nft refused its rules: {done.stderr.strip()}")

    # Interface that every network has for `Stage`

    def bind(self, ports: Ports) -> None:
        """Does nothing: each place has a namespace of its own, in which all ports are free."""

    def host(self, place: str) -> str:
        return f"10.77.{self.places.index(place) + 1}.2"

    def prefix(self, place: str) -> list[str]:
        return self.spaces[place].prefix

    def peer_address(self, source: int, destination: int, port: int) -> str:
        """Address at which `source` reaches the peer port of `destination`."""
        return f"{self.host(f'n{destination}')}:{port}"

    def kafka_address(self, node: int, port: int) -> str:
        return f"{self.host(f'n{node}')}:{port}"

    def site_address(self, site: str, node: int, port: int) -> str:
        """Address at which the clients of `site` reach the AMQP or RocketMQ port of `node`."""
        return self.kafka_address(node, port)

    # Faults.

    def seed(self, _: object) -> None:
        """Does nothing: the kernel chooses the lost packets and takes no seed."""

    def cut(self, *pairs: Pair) -> None:
        """Drops all packets from the first to the second place of each pair."""
        self.cuts.update(pairs)
        self._apply()

    def lose(self, percent: float, pairs: Iterable[Pair]) -> None:
        self.losses.update({pair: percent for pair in pairs})
        self._apply()

    def drop_large(self, largest: int, pairs: Iterable[Pair]) -> None:
        """Drops the packets that have more than `largest` bytes."""
        self.largest.update({pair: largest for pair in pairs})
        self._apply()

    def limit(self, megabits: int, places: Iterable[str]) -> None:
        """Gives the links of `places` this speed in each direction. The suite's own connections share it."""
        for place in places:
            self.limited.add(place)
            self._change_queues("replace", place, *token_bucket(megabits))

    def _ends(self, place: str) -> tuple[tuple[list[str], str], ...]:
        """The command `tc` and the device for each end of a link: first the end that sends for `place`."""
        return ([*self.prefix(place), "tc"], f"{place}in"), (["tc"], f"{place}out")

    def _change_queues(self, verb: str, place: str, *arguments: str) -> None:
        for tc, device in self._ends(place):
            subprocess.run([*tc, "qdisc", verb, "dev", device, *arguments], check=True, capture_output=True)

    def queue_counts(self) -> list[dict[str, Any]]:
        """Counts of each direction of each limited link: "bytes" that it has sent, "overlimits" for each wait."""
        return [
            json.loads(
                subprocess.run(
                    [*tc, "-s", "-j", "qdisc", "show", "dev", device], check=True, capture_output=True
                ).stdout
            )[0]
            for place in sorted(self.limited)
            for tc, device in self._ends(place)
        ]

    def move(self, place: str) -> str:
        """Gives a place a new second address, and returns it. The place opens its connections from that address."""
        space, device, subnet = self.spaces[place], f"{place}in", self.host(place).rpartition(".")[0]
        old, new = self.second_hosts.get(place), f"{subnet}.{next(self.host_numbers)}"
        space.run("ip", "address", "add", f"{new}/24", "dev", device)
        space.run("ip", "route", "replace", "default", "via", f"{subnet}.1", "src", new)
        if old is not None:
            space.run("ip", "address", "delete", f"{old}/24", "dev", device)
        self.second_hosts[place] = new
        return new

    def heal(self) -> None:
        self.cuts.clear()
        self.losses.clear()
        self.largest.clear()
        while self.limited:
            self._change_queues("delete", self.limited.pop(), "root")
        self._apply()

    def _apply(self) -> None:
        self.dropped += self._count()
        lines = [f"flush chain ip {TABLE} links"]
        for pair in sorted(self.cuts):
            lines.append(self._rule(pair, "counter drop"))
        for pair, percent in sorted(self.losses.items()):
            lines.append(self._rule(pair, f"numgen random mod 1000 < {round(percent * 10)} counter drop"))
        for pair, largest in sorted(self.largest.items()):
            lines.append(self._rule(pair, f"meta length > {largest} counter drop"))
        self._nft("\n".join(lines) + "\n")

    @staticmethod
    def _rule(pair: Pair, action: str) -> str:
        return f'add rule ip {TABLE} links iifname "{pair[0]}out" oifname "{pair[1]}out" {action}'

    def _count(self) -> int:
        """Packets that the present rules have dropped."""
        done = subprocess.run(
            ["nft", "-j", "list", "chain", "ip", TABLE, "links"], text=True, capture_output=True, check=True
        )
        return sum(json.loads(number) for number in re.findall(r'"packets": (\d+)', done.stdout))

    def fired(self) -> int:
        """Packets dropped since the last call."""
        count, self.dropped = self.dropped + self._count(), 0
        # New rules begin to count at 0, so that no packet is reported twice.
        self._apply()
        self.dropped = 0
        return count

    def close(self) -> None:
        self.heal()
        for space in self.spaces.values():
            space.close()


def why_not() -> str | None:
    """Reason why this network cannot be used on this machine, or None if it can."""
    return _why_it_fails(
        "veth or nftables",
        "nft",
        "add table ip probe; add chain ip probe c { type filter hook forward priority 0; }; "
        "add rule ip probe c numgen random mod 1000 < 10 counter drop",
    )


def why_no_limits() -> str | None:
    """Reason why the bandwidth of a link cannot be limited on this machine, or None if it can."""
    return _why_it_fails("veth or tc tbf", "tc", "qdisc", "add", "dev", "probe-a", *token_bucket(1))


def _why_it_fails(what: str, *command: str) -> str | None:
    """Runs `command` in a new namespace that has the link probe-a."""
    try:
        space = NetworkSpace()
    except OSError as error:
        return f"no network namespaces: {error}"
    try:
        space.run("ip", "link", "add", "probe-a", "type", "veth", "peer", "name", "probe-b")
        space.run(*command)
    except (OSError, subprocess.CalledProcessError) as error:
        words = getattr(error, "stderr", b"") or b""
        return f"no {what}: {error} {words.decode(errors='replace').strip()}"
    finally:
        space.close()
    return None
