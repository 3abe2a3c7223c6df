"""The sections of cluster/bench, in the order in which they run.

A new section needs one entry in `SECTIONS`, and its code. For the name `long-log`, `Bench.section_long_log` measures
and `Bench.row_long_log` adds the lines to the table. A section of --against has one method for both, in `Against`.
"""

from collections.abc import Callable
from dataclasses import dataclass

from holdfast_cluster.bench.peers.brokers import PROTOCOLS

# Disk space in GB for one node besides its records: the active segment, the spare one, snapshots and index files.
NODE_GIGABYTES = 0.3
# Disk space in GB that must stay free. A node refuses records below its setting min-free-bytes.
RESERVE_GIGABYTES = 0.4
# Messages per second in the section end-to-end, and the places of its consumer
RATES, PLACES = (1000, 10_000), ("leader", "follower")


@dataclass(frozen=True)
class Figure:
    """A line of --beside. It compares `key` of the results of `series`."""

    label: str
    series: str
    key: str
    more_is_better: bool = True


@dataclass(frozen=True)
class Section:
    """One value of --sections."""

    summary: str
    # Function of the parsed arguments: the most disk space that the section takes at one time, in GB.
    disk: Callable
    # Figures that --beside compares. --beside refuses a section without figures.
    beside: tuple = ()
    # Whether the section runs with --against, and only then.
    against: bool = False
    # Whether the clients of the section can log in. --logins refuses other sections.
    logins: bool = False


def stored(gigabytes=0, nodes=3):
    """Disk space in GB for `nodes` nodes that each store `gigabytes` of records. Headers and indexes add 5 %."""
    return nodes * (gigabytes * 1.05 + NODE_GIGABYTES)


def one_run(arguments, gigabytes):
    """Size of one run that writes `gigabytes`. With --quick it writes a quarter at most."""
    return gigabytes / 4 if arguments.quick else gigabytes


def all_runs(arguments, gigabytes):
    """Size of the runs that share a cluster. With --beside each run has its own."""
    return one_run(arguments, gigabytes) * (1 if arguments.beside else arguments.runs)


def percentile(label, series):
    return Figure(f"{label}: 99th percentile, µs", series, "p99_us", more_is_better=False)


SECTIONS = {
    "latency": Section(
        "one record of 1 KB in flight, in turn with the floor",
        lambda arguments: stored(all_runs(arguments, 0.03)),
        beside=(
            Figure("1 KB, one in flight: median, µs", "latency", "median_us", more_is_better=False),
            Figure("    times the floor", "latency", "times_floor", more_is_better=False),
        ),
        logins=True,
    ),
    "throughput": Section(
        "librdkafka producer with records of 1 KB and of 100 bytes",
        lambda arguments: stored(one_run(arguments, 1.03)),
        beside=(
            Figure("librdkafka producer, 1 KB: MB/s", "throughput-1024", "mb_per_s"),
            Figure("librdkafka producer, 100 bytes: records/s", "throughput-100", "records_per_s"),
        ),
        logins=True,
    ),
    "pipeline": Section(
        "one record of 100 bytes or 1 KB per request, 1,000 requests in flight on one connection",
        lambda arguments: stored(all_runs(arguments, 0.62)),
        logins=True,
        beside=(
            Figure("100 bytes, 1,000 in flight: acks/s", "pipeline-100", "records_per_s"),
            Figure("1 KB, 1,000 in flight: acks/s", "pipeline-1024", "records_per_s"),
        ),
    ),
    "connections": Section(
        "200 connections, each with one record of 1 KB in flight: rate and time of the leader's loop, by protocol",
        lambda arguments: stored(all_runs(arguments, 0.45)),
        logins=True,
        beside=tuple(
            figure
            for protocol, title in PROTOCOLS.items()
            for figure in (
                Figure(f"{title}, 1 KB, 200 connections: acks/s", f"connections-{protocol}", "records_per_s"),
                Figure("    the leader's loop, for a request: µs", f"connections-{protocol}", "loop_us", False),
            )
        ),
    ),
    "instructions": Section(
        "the same load under callgrind: instructions and system calls of the leader for a request",
        lambda _: stored(),
        beside=tuple(
            Figure(label, f"instructions-{protocol}", key, False)
            for protocol, title in PROTOCOLS.items()
            for label, key in (
                (f"{title}: instructions of the leader for a request", "instructions"),
                ("    in its loop", "loop_instructions"),
                ("    system calls", "system_calls"),
            )
        ),
    ),
    "end-to-end": Section(
        "time from producer to consumer at fixed rates: by protocol, at the leader and at a follower",
        lambda arguments: stored(one_run(arguments, 0.95)),
        beside=tuple(
            Figure(
                f"{rate:,}/s, {title}, consumer at the {place}: median, µs",
                f"end-to-end-{protocol}-{place}-{rate}",
                "median_us",
                False,
            )
            for rate in RATES
            for place in PLACES
            for protocol, title in PROTOCOLS.items()
        ),
    ),
    "mixed": Section(
        "small requests beside a bulk producer at full speed",
        lambda arguments: stored(one_run(arguments, 0.85)),
        beside=(
            percentile("1 KB record alone", "mixed-alone"),
            *(
                percentile(f"{name} beside a bulk producer", f"mixed-{name}")
                for name in ("1 KB record", "offset commit", "new topic")
            ),
            percentile("1 KB record beside a bulk AMQP publisher", "mixed-amqp"),
            Figure("bulk producer alone: MB/s", "mixed-bulk", "mb_per_s"),
            Figure("bulk producer beside small records: MB/s", "mixed-1 KB record", "mb_per_s"),
            Figure("bulk AMQP publisher beside small records: messages/s", "mixed-amqp", "per_s"),
        ),
    ),
    "background": Section(
        "a small producer beside a follower that catches up, a backup, and compaction",
        lambda arguments: stored(one_run(arguments, 0.65), nodes=4),
        beside=tuple(
            percentile(f"1 KB record, {name}", f"background-{name}")
            for name in ("alone", "catch-up", "backup", "compaction")
        ),
    ),
    "sustained": Section(
        "changes of leader under a bulk producer: with equal disks, and with a slow one", lambda _: stored(2)
    ),
    "tls": Section(
        "processor time that TLS adds for clients and between nodes, beside `openssl speed`",
        lambda _: stored(0.95),
        beside=(
            *(
                Figure(f"TLS of a {name}: added time, % of the cipher's", f"tls-{name}", "percent_of_cipher", False)
                for name in ("producer", "consumer", "leader", "follower")
            ),
            *(
                Figure(f"TLS of a {name}: MB/s", f"tls-{name}", "mb_per_s")
                for name in ("producer", "consumer", "leader")
            ),
        ),
    ),
    "ack-levels": Section(
        "latency and rate for each level of acknowledgement: a majority, its memory, the leader alone, all nodes",
        lambda arguments: stored(all_runs(arguments, 0.11)),
    ),
    "remedies": Section(
        "rates with and without acknowledgements, commits of offsets and transactions, in all three protocols",
        lambda arguments: stored(all_runs(arguments, 0.4)),
    ),
    "dedup": Section(
        "rates with and without deduplication by message id, in all three protocols; memory of a million ids",
        lambda arguments: stored(one_run(arguments, 0.35)),
    ),
    "dev": Section("from the start of `holdfast dev` to a message of each protocol", lambda _: stored(nodes=1)),
    "fan-out": Section(
        "AMQP messages of 10 KB to 1, 10 and 100 queues: rate, and bytes written",
        lambda arguments: stored(one_run(arguments, 2 if arguments.beside else 0.45)),
        logins=True,
        beside=tuple(
            Figure(f"10 KB, fan-out to {queues}: publishes/s", f"fan-out-{queues}", "per_s") for queues in (1, 10, 100)
        ),
    ),
    "priorities": Section("a backlog of 100 MB with 32 priorities: bytes read to deliver it", lambda _: stored(0.1)),
    "policies": Section("100,000 queues: the longest turn during a policy, a list and a deletion", lambda _: stored()),
    "consumer": Section(
        "librdkafka consumer: throughput from the start of a topic",
        lambda arguments: stored(one_run(arguments, 2.05)),
        beside=(Figure("librdkafka consumer, 1 KB: MB/s", "consumer", "mb_per_s"),),
        logins=True,
    ),
    "fetch-sessions": Section(
        "the leader's processor time for a consumer of 10,000 partitions, of which 10 get records",
        lambda _: stored(),
        beside=tuple(
            Figure(f"a fetch of {label}: µs", "fetch-sessions", key, more_is_better=False)
            for label, key in (
                ("10 partitions", "few_us"),
                ("10,000 partitions", "many_us"),
                ("10,000 without a session", "full_us"),
            )
        ),
    ),
    "share-groups": Section(
        "100 share consumers on one partition, beside AMQP; memory while 10 million records pass an unacknowledged one",
        lambda arguments: stored(one_run(arguments, 1.1)),
    ),
    "swift-client": Section(
        "HoldfastClient beside librdkafka: throughput, one awaited send, an idle client and a stalled loop",
        lambda arguments: stored(one_run(arguments, 0.6)),
    ),
    "memory": Section(
        "resident memory: idle, and after many records were written", lambda arguments: stored(arguments.gigabytes)
    ),
    "transactions": Section(
        "a transaction of 100 records in 5 partitions: latency, compared with single records",
        lambda arguments: stored(all_runs(arguments, 0.7)),
        beside=(Figure("a transaction of 100 records: µs", "transactions", "transaction_us", more_is_better=False),),
    ),
    "restart": Section(
        "time until ready after kill -9 of all nodes, with a filled log", lambda arguments: stored(arguments.gigabytes)
    ),
    "groups": Section(
        "committed offsets of 1,000 groups on 100 partitions each: memory and restart", lambda _: stored()
    ),
    "partitions": Section(
        "1,000 to 100,000 partitions: memory, idle processor time, creation and restart", lambda _: stored(0.1)
    ),
    "neighbours": Section(
        "a producer beside 1,000 silent connections, 1,000 idle consumers, a slow leader disk",
        lambda arguments: stored(one_run(arguments, 0.7)),
    ),
    "pages": Section(
        "open pages of the browser: processor time of one, and a producer's latency beside 50",
        lambda arguments: stored(all_runs(arguments, 0.6)) + stored(),
    ),
    "backup": Section(
        "a full backup, an incremental one after 100 MB more, and a restore with all records verified",
        lambda arguments: stored(arguments.gigabytes + 0.1, nodes=3 if arguments.keep else 2),
    ),
    "bucket": Section(
        "continuous backup: the leader's processor time and memory at 20 MB/s, and a restore beside a plain download",
        lambda arguments: max(stored(0.7, nodes=4), stored(arguments.gigabytes, nodes=2) + 0.3),
    ),
    "tiering": Section(
        "old records in the bucket: read rate beside a plain download, memory, and a producer beside a waiting reader",
        lambda arguments: stored(4 * max(arguments.gigabytes, 0.2) + 0.2, nodes=1),
    ),
    "long-log": Section(
        "one node with millions of small entries in its log: restart and memory",
        lambda arguments: stored(arguments.entries * 300 / 1e9, nodes=1),
    ),
    "spool": Section(
        "a local spool: latency, and time to empty it after an outage, compared with writing to the cluster",
        lambda arguments: max(
            stored(max(arguments.gigabytes, 0.15), nodes=4), stored(all_runs(arguments, 0.03), nodes=5)
        ),
    ),
    "limits": Section(
        "one node with each limit of the queues at its maximum: longest turn of the loop, memory and restart",
        lambda _: stored(0.4, nodes=1),
    ),
    "rocketmq": Section(
        "RocketMQ's protocol beside the Kafka port: one message per request, with 1 and 1,000 in flight",
        lambda arguments: stored(all_runs(arguments, 0.75)),
        logins=True,
        beside=tuple(
            Figure(f"at the {place}, {label}", f"rocketmq-{load}-{place}", key, key == "records_per_s")
            for place in ("leader", "follower")
            for label, load, key in (
                ("1 KB, one in flight: median, µs", "latency-1024", "median_us"),
                ("100 bytes, 1,000 in flight: acks/s", "pipeline-100", "records_per_s"),
                ("1 KB, 1,000 in flight: acks/s", "pipeline-1024", "records_per_s"),
            )
        ),
    ),
    "rocketmq-kill": Section(
        "RocketMQ clients at the followers after kill -9 of the leader: pause, errors, duplicates", lambda _: stored()
    ),
    "rocketmq-waiting": Section(
        "a million delayed and 100,000 half messages: memory, and the time when the million is due",
        lambda arguments: stored(arguments.messages * 1500 / 1e9),
    ),
    "shards": Section(
        "one RocketMQ producer and a spread topic, with slowed disks: three shards beside one",
        lambda arguments: stored(all_runs(arguments, 0.06), nodes=12 if arguments.keep else 9),
    ),
    "delayed": Section(
        "a million messages wait in a delayed exchange while all nodes are killed; none may be lost or early",
        lambda arguments: stored(arguments.messages * 700 / 1e9),
    ),
    "loads": Section(
        "the same loads for each broker: one in flight, 200 connections, 1,000 in flight, batches, consumers",
        lambda arguments: stored(0.8 * arguments.load_seconds),
        against=True,
    ),
    "curve": Section(
        "latency at fixed rates of 1,000 to 128,000 messages/s, as a table and a picture",
        lambda arguments: stored(0.4 * arguments.load_seconds),
        against=True,
    ),
    "queue-speed": Section(
        "messages of 100 bytes: confirmed publishes, consume and ack, latency with one in flight",
        lambda arguments: stored(all_runs(arguments, 0.5)) + stored(),
        against=True,
    ),
    "backlog": Section(
        "memory with a million waiting messages", lambda arguments: stored(arguments.messages * 600 / 1e9), against=True
    ),
    "queues": Section(
        "100 to 100,000 queues: creation, memory, idle processor time and restart", lambda _: stored(0.1), against=True
    ),
    "unacked": Section(
        "disk space while messages pass a queue whose first message is never acked (Holdfast alone)",
        lambda arguments: stored(arguments.gigabytes),
        against=True,
    ),
}
PLAIN = [name for name, section in SECTIONS.items() if not section.against]
AGAINST = [name for name, section in SECTIONS.items() if section.against]
# Sections of --against that need no queues
ANY_BROKER = ["loads", "curve"]
BESIDE = [name for name, section in SECTIONS.items() if section.beside]
LOGINS = [name for name, section in SECTIONS.items() if section.logins]


def method(owner, prefix, name):
    return getattr(owner, f"{prefix}_{name.replace('-', '_')}")


def needed_gigabytes(arguments):
    """Free disk space that the chosen sections need. Each deletes its data when it ends, except with --keep."""
    if arguments.readme or arguments.link_order:
        return stored(0.6) + RESERVE_GIGABYTES
    sizes = [SECTIONS[name].disk(arguments) for name in arguments.sections]
    return (sum if arguments.keep else max)(sizes) + RESERVE_GIGABYTES
