"""cluster/dev/measure soak: ages a cluster on small disks with all protocols. A node is down for half the run."""

import argparse
import csv
import logging
import os
import shutil
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from statistics import fmean

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults import report
from holdfast_cluster.faults.measurements import conclude, figure, leader_and_followers
from holdfast_cluster.faults.narrowing import required
from holdfast_cluster.faults.placed import compare_nodes, metric_sums
from holdfast_cluster.faults.soak.ageing import SASL_OFFSET, AgeingTraffic
from holdfast_cluster.faults.soak.ledger import MESSAGE_BYTES
from holdfast_cluster.faults.soak.levels import CHECKER, OUTAGE, PARTS, Sample, judge, judge_restarts
from holdfast_cluster.faults.soak.space import SpaceMeter, judge_space
from holdfast_cluster.faults.soak.traffic import RATES, Client
from holdfast_cluster.faults.stage import LOG_SETTINGS
from holdfast_cluster.faults.storage import SMALL_MEGABYTES, WatchedStorage, why_no_loop_devices
from holdfast_cluster.nodes import Cluster, Node, ephemeral_cluster
from holdfast_cluster.paths import default_root, require_binary
from holdfast_cluster.waiting import wait_until

MEBIBYTE = 1 << 20
# Files, caches and intervals are small, as the disks are. A busy machine should cause few elections.
SERVE_SETTINGS = (
    *LOG_SETTINGS,
    "--snapshot-bytes",
    str(8 << 20),
    "--max-request-bytes",
    str(4 << 20),
    "--cache-bytes",
    str(4 << 20),
    "--retention-check-ms",
    "1000",
    "--rewrite-check-ms",
    "1000",
    "--election-ms",
    "1500",
    "--heartbeat-ms",
    "150",
    "--group-rebalance-delay-ms",
    "0",
    "--memory-bytes",
    str(1 << 30),
    "--producer-id-expiration-ms",
    "60000",
    "--transactional-id-expiration-ms",
    "60000",
    "--offset-retention-minutes",
    "1",
    "--authorization=true",
    "--super-users=User:ANONYMOUS",
    f"--sasl-port-offset={SASL_OFFSET}",
    "--amqp-authentication=false",
    "--rocketmq-authentication=false",
)
# Part of the bytes that the checked streams send. The bulk writer sends the rest.
CHECKED_SHARE = 0.2
# Readings over which the live data is averaged, and seconds without a move after which a cluster is at rest
LIVE_READINGS, REST_SECONDS = 10, 10
SAMPLES_PER_PART = 450
# Seconds after which a cluster counts as stuck
PATIENCE = 600


def usage(pid: int | None) -> tuple[float, int, float]:
    """Memory in MiB, descriptors and processor seconds of a process. The memory is without mapped files."""
    folder = Path(f"/proc/{pid}")
    status = dict(line.split(":", 1) for line in (folder / "status").read_text().splitlines())
    ticks = (folder / "stat").read_text().rpartition(")")[2].split()[11:13]
    return (
        round(int(status["RssAnon"].split()[0]) / 1024, 1),
        len(os.listdir(folder / "fd")),
        sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK"),
    )


def snapshot_size(node: Node) -> float:
    """Size of the node's newest snapshot, in MiB."""
    newest = max(node.data.glob("*/*.snapshot"), default=None)
    return round(newest.stat().st_size / MEBIBYTE, 2) if newest else 0


def start(clients: Sequence[Client]) -> None:
    for client in clients:
        client.start()


def stop(clients: Sequence[Client]) -> None:
    for client in clients:
        client.is_over.set()
    for client in clients:
        wait_until(lambda: not client.is_alive(), PATIENCE, f"the {client.name} to stop")


class HiddenNode(Node):
    """A node in a network namespace. Another cluster may have the same address, so its key gets no link."""


class Soak:
    # The follower that goes down. `play` chooses it.
    follower: Node

    def __init__(self, cluster: Cluster, arguments: argparse.Namespace) -> None:
        self.cluster, self.part_seconds = cluster, arguments.seconds / len(PARTS)
        self.part_bytes = arguments.turnovers * SMALL_MEGABYTES * MEBIBYTE / len(PARTS)
        rate = self.part_bytes / self.part_seconds
        pace = CHECKED_SHARE * rate / (sum(RATES.values()) * MESSAGE_BYTES)
        self.traffic = AgeingTraffic(cluster, pace, (1 - CHECKED_SHARE) * rate)
        self.live_share, self.usable_bytes = arguments.live_percent / 100, 0
        self.meter, self.next_reading = SpaceMeter(), 0
        # Live bytes outside the archive at each reading; MiB passed and seconds of each restart
        self.other_live, self.restarts = [], []
        self.samples, self.began = [], time.monotonic()
        # Processor seconds by process id
        self.used = {}
        # The nodes that must be running
        self.expected = cluster.nodes

    def play(self) -> None:
        traffic = self.traffic
        _, self.follower, _ = leader_and_followers(self.cluster, PATIENCE)
        disk = shutil.disk_usage(self.follower.data)
        reserve = wait_until(lambda: metric_sums(self.follower).get("disk_minimum_bytes"), PATIENCE, "the metrics")
        self.usable_bytes = disk.used + disk.free - reserve
        traffic.add_user()
        wait_until(traffic.declare, PATIENCE, "the topics and queues")
        start(traffic.first_writers)
        wait_until(lambda: not any(one.is_alive() for one in traffic.first_writers), PATIENCE, "the backlogs")
        start(traffic.writers + traffic.readers)
        self.began = time.monotonic()
        for part in PARTS:
            if part == OUTAGE.start:
                self.stop_follower()
            self.play_part(part, self.start_follower() if part == OUTAGE.stop else None)
            if part < OUTAGE.start or part == PARTS[-1]:
                self.fail_over()
        stop(traffic.writers)
        wait_until(self.is_at_rest, PATIENCE, "the idle cluster to stop rewriting its log")
        self.read_back()

    def fail_over(self) -> None:
        """Kills a leader, and times its restart. It is always the same node, so that the others grow old."""
        wait_until(self.let_follower_lead, PATIENCE, f"{self.follower} to lead")
        applied = figure(self.follower, "applied", PATIENCE)
        self.follower.kill()
        wait_until(self.cluster.leader, PATIENCE, "a new leader")
        began = time.monotonic()
        self.follower.start()
        wait_until(lambda: figure(self.follower, "applied", PATIENCE) >= applied, PATIENCE, "the restart")
        self.restarts.append((self.traffic.acknowledged_bytes / MEBIBYTE, time.monotonic() - began))
        print(f"Killed the leader; its restart took {self.restarts[-1][1]:.1f} s", flush=True)

    def is_at_rest(self) -> bool:
        def moved() -> list[float | None]:
            return [metric_sums(node).get("moved_bytes_total") for node in self.cluster.nodes]

        before = moved()
        time.sleep(REST_SECONDS)
        return None not in before and moved() == before

    def read_space(self, part: int, are_all_up: bool) -> None:
        """Takes a reading each second. In the first part, the archive makes up the planned live data."""
        if time.monotonic() < self.next_reading:
            return
        self.next_reading, archive = time.monotonic() + 1, self.traffic.archive
        self.meter.read(self.expected, part, are_all_up, self.traffic.bulk.refusals)
        if part == PARTS[0] and self.meter.readings:
            self.other_live.append(self.meter.readings[-1].live - archive.stored_bytes)
            archive.wanted_bytes = self.live_share * self.usable_bytes - fmean(self.other_live[-LIVE_READINGS:])
            if self.meter.readings[-1].refusals:
                raise ClusterError("the live data cannot reach its planned size without refusals")

    def stop_follower(self) -> None:
        self.expected = [node for node in self.cluster.nodes if node is not self.follower]
        self.follower.kill()
        print(f"Killed {self.follower}", flush=True)

    def start_follower(self) -> int:
        """Returns the index that the follower must reach."""
        commit = max(figure(node, "commit", PATIENCE) for node in self.expected)
        self.follower.start()
        self.expected = self.cluster.nodes
        print(f"Started {self.follower}", flush=True)
        return commit

    def play_part(self, part: int, commit: int | None) -> None:
        """A part lasts until its bytes have passed, the archive is full, and the follower has applied `commit`."""
        traffic, began, used = self.traffic, time.monotonic(), sum(self.used.values())
        wanted, archive = traffic.acknowledged_bytes + self.part_bytes, traffic.archive
        while traffic.acknowledged_bytes < wanted or archive.stored_bytes < archive.wanted_bytes or commit:
            time.sleep(max(self.part_seconds / SAMPLES_PER_PART, 0.25))
            self.check_health()
            latest = self.sample(part)
            self.read_space(part, are_all_up=part not in OUTAGE and not commit)
            if commit and (self.follower.status() or {}).get("applied", 0) >= commit:
                print(f"{self.follower} caught up after {time.monotonic() - began:.0f} s".capitalize(), flush=True)
                commit = None
            if commit and time.monotonic() > began + PATIENCE:
                raise ClusterError(f"{self.follower} did not catch up within {PATIENCE} s")
        figures = (
            "/".join(f"{getattr(one, field):.0f}" for one in latest[:-1]) for field in ("disk", "memory", "descriptors")
        )
        print(
            "{}/{}: {:,.0f} MiB passed; disk {} MiB, memory {} MiB, descriptors {}; {:.2f} cores".format(
                part,
                len(PARTS),
                latest[-1].passed,
                *figures,
                (sum(self.used.values()) - used) / (time.monotonic() - began),
            ),
            flush=True,
        )

    def check_health(self) -> None:
        self.cluster.fail_if_ended(self.expected)
        if self.traffic.problems:
            raise ClusterError("a client cannot continue")
        if time.monotonic() > self.traffic.bulk.acknowledged_at + PATIENCE:
            raise ClusterError(f"the bulk writer has had no acknowledgement for {PATIENCE} s: see clients.log")
        for ledger in (self.traffic.ledgers[stream] for stream in RATES):
            if time.monotonic() > ledger.acknowledged_at + PATIENCE:
                reason = f"message {ledger.oldest_owed()} is not read" if ledger.is_full() else "see clients.log"
                raise ClusterError(f"'{ledger.name}' has had no acknowledgement for {PATIENCE} s: {reason}")

    def sample(self, part: int) -> list[Sample]:
        """Adds a sample of each running node and then one of the checker, and returns them."""
        now, first = round(time.monotonic() - self.began, 2), len(self.samples)
        processes = [(str(node), node.pid, shutil.disk_usage(node.data).used, node) for node in self.expected]
        for name, pid, disk, node in [*processes, (CHECKER, os.getpid(), 0, None)]:
            # `check_health` reports a node that has just exited. A snapshot may just have been replaced.
            with suppress(FileNotFoundError, ProcessLookupError, KeyError):
                memory, descriptors, self.used[pid] = usage(pid)
                self.samples.append(
                    Sample(
                        now,
                        part,
                        name,
                        round(disk / MEBIBYTE, 1),
                        memory,
                        descriptors,
                        self.traffic.acknowledged_bytes / MEBIBYTE,
                        snapshot_size(node) if node else 0,
                    )
                )
        return self.samples[first:]

    def read_back(self) -> None:
        """The follower leads while the oldest messages are read, so they come from its copy."""
        traffic, ledgers = self.traffic, self.traffic.ledgers.values()
        wait_until(self.let_follower_lead, PATIENCE, f"{self.follower} to lead")
        start(traffic.last_readers)
        with suppress(ClusterError):
            wait_until(lambda: traffic.problems or not any(one.owed for one in ledgers), PATIENCE, "the readers")
        stop(traffic.readers + traffic.last_readers)
        self.cluster.fail_if_ended(self.cluster.nodes)
        for ledger in ledgers:
            ledger.close()
        compare_nodes(self.cluster, PATIENCE)

    def let_follower_lead(self) -> bool:
        self.cluster.fail_if_ended(self.cluster.nodes)
        try:
            self.cluster.change("transfer", "--to", self.follower.number)
        except ClusterError as error:
            logging.info("%s", error)
            time.sleep(1)
        return self.cluster.leader() is self.follower

    def save(self, folder: Path, title: str) -> None:
        with open(folder / "samples.csv", "w", newline="") as file:
            csv.writer(file).writerows([Sample._fields, *self.samples])
        for node in self.cluster.nodes:
            shutil.copy(node.log, folder / f"node-{node.number}.log")
        if self.samples:
            # matplotlib would count as the checker's memory.
            from holdfast_cluster.faults.soak.curves import draw

            draw(self.samples, self.restarts, title, folder / "curves.png")

    def conclude(self) -> None:
        """Prints the results. Raises ClusterError if there are objections."""
        ledgers, passed = self.traffic.ledgers.values(), self.traffic.acknowledged_bytes / MEBIBYTE
        print(
            "\n"
            + report.table(
                [
                    ("stream", "sent", "acknowledged", "unread"),
                    *(
                        (
                            one.name,
                            *(f"{count:,}" for count in (len(one.states), one.verdict.acknowledged, len(one.owed))),
                        )
                        for one in ledgers
                    ),
                ]
            )
        )
        print(f"\n{passed:,.0f} MiB have passed, which is {passed / SMALL_MEGABYTES:.1f} times a disk.")
        rows, refusals = judge_space(self.meter.readings, self.usable_bytes)
        print("\n" + report.table(rows))
        rows, objections = judge(self.samples)
        conclude(
            rows,
            [
                *self.traffic.problems,
                *objections,
                *refusals,
                *judge_restarts(self.restarts),
                *(f"'{one.name}', {words}." for one in ledgers for words in one.verdict.examples),
            ],
        )


def run(arguments: argparse.Namespace) -> int:
    """Raises ClusterError if a curve does not level off, a producer is refused, or a message is missing."""
    if reason := "it needs root and namespaces" if os.getpid() != 1 else why_no_loop_devices():
        raise ClusterError(f"the measurement 'soak' cannot run here: {reason}")
    folder, storage = default_root() / "soak-runs" / time.strftime("%Y%m%d-%H%M%S"), WatchedStorage()
    folder.mkdir(parents=True)
    logging.basicConfig(filename=folder / "clients.log", level=logging.INFO, format="%(asctime)s %(message)s")
    print(f"{arguments.seconds} s on disks of {SMALL_MEGABYTES} MiB. Results: {report.shown(folder)}", flush=True)

    def prepare(cluster: Cluster) -> None:
        # A build may replace the program before the follower starts again.
        cluster.binary = shutil.copy(required(cluster.binary), cluster.directory)
        storage.prepare(cluster)

    cluster = ephemeral_cluster(
        "soak",
        arguments.port_offset,
        require_binary(),
        prepare=prepare,
        node_type=HiddenNode,
        serve_options=SERVE_SETTINGS,
        format_options=LOG_SETTINGS,
    )
    soak = Soak(cluster, arguments)
    try:
        soak.play()
    except ClusterError as error:
        soak.traffic.problems.append(f"The run ended early: {error}.")
    finally:
        cluster.kill_all()
        soak.save(
            folder,
            f"cluster/dev/measure soak --seconds {arguments.seconds} "
            f"--turnovers {arguments.turnovers:g} --live-percent {arguments.live_percent}",
        )
        storage.close()
        cluster.delete()
        print(f"Curves: {report.shown(folder / 'curves.png')}", flush=True)
    soak.conclude()
    return 0
