"""The producers and consumers of numbered Kafka records on one topic of a stage."""

from __future__ import annotations

import time
from array import array
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults.narrowing import required
from holdfast_cluster.faults.sites import ClientSite, ask_all, wait_served
from holdfast_cluster.faults.testbed import Testbed
from holdfast_cluster.history import Record, RoundVerdict, judge_again, read_all, read_each, record
from holdfast_cluster.waiting import wait_until

PARTITIONS = 3
SIZE = 100


class RecordTraffic:
    """writers: for each site from the first on, the producer's `acks`, whether it is idempotent, and its share of the
    stage's rate. timeouts: a key of `client.TIMEOUTS`."""

    def __init__(
        self, testbed: Testbed, topic: str, writers: Sequence[tuple[str, bool, float]], timeouts: str = "quick"
    ) -> None:
        self.testbed, self.topic, self.writers, self.timeouts, self.sites = testbed, topic, writers, timeouts, []
        # For each partition: the offset at which the round began, and the records of all judged rounds
        self.began_at = [0] * PARTITIONS
        self.archive = [array("q") for _ in range(PARTITIONS)]
        # Records that the round has stored, as `read_all` returns them; None until they are read
        self.found = None

    def open(self) -> None:
        testbed = self.testbed
        for number, (acks, idempotent, share) in enumerate(self.writers, 1):
            name, log = f"c{number}", testbed.directory / f"{self.topic}-c{number}.log"
            self.sites.append(ClientSite(name, testbed.network.prefix(name), log))
            self.sites[-1].ask(
                "begin",
                site=name,
                writer=number,
                acks=acks,
                idempotent=idempotent,
                size=SIZE,
                rate=testbed.rate * share,
                bootstrap=testbed.cluster.bootstrap,
                topic=self.topic,
                partitions=PARTITIONS,
                bases=[0] * PARTITIONS,
                timeouts=self.timeouts,
            )

    def resume(self) -> None:
        ask_all(self.sites, "resume")

    def wait_served(self, after: float, seconds: float, sites: Sequence[ClientSite] | None = None) -> dict[str, float]:
        """Waits until every partition has acknowledged a record that each site sent later than `after`.

        Returns the time at which that was so, by site.
        """
        return wait_served(self.sites if sites is None else sites, after, seconds, "acknowledgement")

    def pause(self, seconds: float) -> None:
        """Stops writing and waits for the answers. Raises ClusterError if a record gets none."""
        replies = ask_all(self.sites, "pause", seconds + 10, patience=seconds)
        left = {site.name: reply["left"] for site, reply in zip(self.sites, replies) if reply["left"]}
        if left:
            raise ClusterError(f"records of '{self.topic}' without an answer {seconds:g} s after writing ended: {left}")

    def longest_gap(self, began: float, margin: float) -> float:
        """Longest time without an acknowledgement since `began`, in seconds. `margin` is left out at both ends."""
        replies = ask_all(self.sites, "gap", **{"from": began + margin, "to": time.monotonic() - margin})
        return max(reply["gap"] for reply in replies)

    def read_back(self, read_seconds: float, wait_seconds: float) -> None:
        """Reads the records of the round, and waits for the consumers. The checker reports those that are behind."""
        self.found = read_all(
            self.testbed.cluster.bootstrap, self.topic, PARTITIONS, read_seconds, starts=self.began_at
        )
        ends = self._ends()
        with suppress(ClusterError):
            wait_until(
                lambda: all(reply["next"] == ends for reply in ask_all(self.sites, "seen")),
                wait_seconds,
                "the consumers",
            )

    def _ends(self) -> list[int]:
        return [start + len(required(self.found)[partition]) for partition, start in enumerate(self.began_at)]

    def take_history(self) -> dict[str, Any]:
        """Returns the history of the round, and begins the next one."""
        history = {"sites": ask_all(self.sites, "history"), "starts": self.began_at, "found": None}
        if self.found is not None:
            history["found"] = [[pack(*one) for one in self.found[partition]] for partition in range(PARTITIONS)]
            self.began_at, self.found = self._ends(), None
        return history

    def keep_log(self, log: Mapping[int, list[int]]) -> None:
        """Keeps the records of a judged round for `read_again`."""
        for partition, records in log.items():
            self.archive[partition].extend(records)

    def read_again(self, seconds: float) -> RoundVerdict:
        """Reads the records of all judged rounds again and judges them. Skips those that are being written."""
        records = read_each(self.testbed.cluster.bootstrap, self.topic, PARTITIONS, seconds)
        old = (found for found in records if found[1] < self.began_at[found[0]])
        return judge_again(self.archive, old, SIZE)


def pack(offset: int, key: bytes | None, value: bytes | None) -> list[int | str]:
    """A stored record for JSON: [offset, writer, number] if that says all of it, or else [offset, key, value]."""
    writer, _, number = (key or b"").partition(b":")
    if writer.isdigit() and number.isdigit() and record(int(writer), int(number), SIZE) == (key, value):
        return [offset, int(writer), int(number)]
    return [offset, (key or b"").decode("latin-1"), (value or b"").decode("latin-1")]


def unpack(offset: int, first: int | str, second: Any) -> Record:
    if isinstance(first, int):
        return offset, *record(first, second, SIZE)
    return offset, first.encode("latin-1"), second.encode("latin-1")
