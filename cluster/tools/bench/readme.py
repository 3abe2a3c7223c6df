"""cluster/bench --readme: measures this build, and rewrites Holdfast's rows in the table of README.md."""

import datetime
import os
import statistics
import subprocess

from bench.peers.brokers import PROTOCOLS
from nodes import REPOSITORY, ClusterError

README = REPOSITORY / "README.md"
FLOOR = "the floor"


def replace_rows(text, rows):
    """Replaces the table rows of `text` that have the same first cell as one of `rows`."""
    lines = text.split("\n")
    for row in rows:
        places = [place for place, line in enumerate(lines) if line.startswith(f"| {row[0]} |")]
        if len(places) != 1:
            raise ClusterError(f"README.md needs one row for '{row[0]}', but has {len(places)}")
        lines[places[0]] = "|" + "".join(f" {cell} |" if cell else " |" for cell in row)
    return "\n".join(lines)


def table_rows(median, measured):
    """Rows of README's table. `median(series, key)` is a figure, and `measured` names date and commit."""
    for protocol, title in PROTOCOLS.items():
        batches = (f"{median('producer', 'mb_per_s'):,.0f}; {median('consumer', 'mb_per_s'):,.0f} MB/s"
                   if protocol == "kafka" else "")
        yield (f"Holdfast, {title} port", "yes", f"{median(f'one-{protocol}', 'median_us'):,.0f} µs",
               f"{round(median(f'connections-{protocol}', 'records_per_s'), -2):,.0f}/s", batches,
               f"{median(f'end-to-end-{protocol}', 'median_us'):,.0f} µs", measured)
    yield (FLOOR, "yes", f"{median('floor-ack', 'median_us'):,.0f} µs", "",
           f"{median('floor-bulk', 'mb_per_s'):,.0f} MB/s", "", measured)


class Readme:
    """Part of `Bench`."""

    def measure_for_readme(self):
        milliseconds, records = self.scaled(1500, 300), self.scaled(400_000, 20_000)
        for kind in ("bulk", "ack"):
            self.measure_floor(kind, milliseconds)
        with self.new_topic():
            for series, connections in (("one", 1), ("connections", 200)):
                for protocol in PROTOCOLS:
                    self.record(f"{series}-{protocol}", f"{protocol}-load",
                                *self.target(protocol, self.cluster.wait_ready()), 1024, f"ms={milliseconds}",
                                f"connections={connections}")
        with self.racked_cluster():
            for protocol in PROTOCOLS:
                self.keep(f"end-to-end-{protocol}", self.end_to_end(protocol, "leader", 1000, milliseconds))
        with self.new_topic() as (_, _, topic):
            self.keep("producer", self.fill_topic(records))
            self.record("consumer", "consumer", self.bootstrap, topic, records)

    def write_readme(self):
        commit = subprocess.run(["git", "describe", "--always", "--dirty", "--abbrev=8", "--exclude=*"], cwd=REPOSITORY,
                                capture_output=True, text=True).stdout.strip() or "no commit"
        self.section = "readme"
        for _ in range(self.arguments.runs):
            os.sync()
            self.measure_for_readme()
        rows = list(table_rows(lambda series, key: statistics.median(result[key] for result in self.raw[series]),
                               f"{datetime.date.today()}, `{commit}`"))
        print("", *(" | ".join(row) for row in rows), sep="\n")
        if not self.quick:
            README.write_text(replace_rows(README.read_text(), rows))
            print(f"\nThese rows are now in {README}.")
