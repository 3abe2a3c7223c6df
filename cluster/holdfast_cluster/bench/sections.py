"""The sections of cluster/bench, in the order in which they run.

A section is a function of `Bench`, with an entry in `SECTIONS`.
"""

from argparse import Namespace
from collections.abc import Callable
from dataclasses import dataclass

from holdfast_cluster.bench import emulated
from holdfast_cluster.bench.against import measure_backlog, measure_queue_speed, measure_queues, measure_unacked
from holdfast_cluster.bench.basics import (
    measure_consumer,
    measure_latency,
    measure_memory,
    measure_pipeline,
    measure_restart,
    measure_throughput,
    measure_transactions,
    report_consumer,
    report_latency,
    report_memory,
    report_pipeline,
    report_restart,
    report_throughput,
    report_transactions,
)
from holdfast_cluster.bench.bucket import measure_bucket, report_bucket
from holdfast_cluster.bench.context import Bench
from holdfast_cluster.bench.costs import (
    measure_dev,
    measure_groups,
    measure_partitions,
    report_dev,
    report_groups,
    report_partitions,
)
from holdfast_cluster.bench.dedup import measure_dedup, report_dedup
from holdfast_cluster.bench.delayed import measure_delayed, report_delayed
from holdfast_cluster.bench.end_to_end import PLACES, RATES, measure_end_to_end, report_end_to_end
from holdfast_cluster.bench.fan_out import measure_fan_out, report_fan_out
from holdfast_cluster.bench.features.figures import COMPARED
from holdfast_cluster.bench.features.section import measure_features, report_features
from holdfast_cluster.bench.fetch_sessions import measure_fetch_sessions, report_fetch_sessions
from holdfast_cluster.bench.importing import measure_import, report_import
from holdfast_cluster.bench.leader_cost import (
    measure_connections,
    measure_instructions,
    report_connections,
    report_instructions,
)
from holdfast_cluster.bench.limits import measure_limits, report_limits
from holdfast_cluster.bench.long_log import measure_backup, measure_long_log, report_backup, report_long_log
from holdfast_cluster.bench.mixed import (
    measure_background,
    measure_mixed,
    measure_sustained,
    report_background,
    report_mixed,
    report_sustained,
)
from holdfast_cluster.bench.neighbours import measure_neighbours, report_neighbours
from holdfast_cluster.bench.outage import measure_spool, report_spool
from holdfast_cluster.bench.peers.brokers import PROTOCOLS
from holdfast_cluster.bench.peers.loads import measure_curve, measure_loads
from holdfast_cluster.bench.peers.swift_client import measure_swift_client, report_swift_client
from holdfast_cluster.bench.policies import measure_policies, report_policies
from holdfast_cluster.bench.priorities import measure_priorities, report_priorities
from holdfast_cluster.bench.remedies import measure_ack_levels, measure_remedies, report_ack_levels, report_remedies
from holdfast_cluster.bench.rocketmq import (
    measure_rocketmq,
    measure_rocketmq_kill,
    measure_rocketmq_pending,
    report_rocketmq,
    report_rocketmq_kill,
    report_rocketmq_pending,
)
from holdfast_cluster.bench.share_groups import measure_share_groups, report_share_groups
from holdfast_cluster.bench.slowed_disks import measure_shards, report_shards
from holdfast_cluster.bench.tiering import measure_tiering, report_tiering
from holdfast_cluster.bench.tls import measure_threads, measure_tls, report_threads, report_tls
from holdfast_cluster.bench.web_ui import measure_web_ui, report_web_ui

# Disk space in GB for one node besides its records: the active segment, the spare one, snapshots and index files.
NODE_GIGABYTES = 0.3
# Disk space in GB that must stay free. A node refuses records below its setting min-free-bytes.
RESERVE_GIGABYTES = 0.4


@dataclass(frozen=True)
class Figure:
    """A line of --beside. It compares `key` of the results of `series`, or without one, of each series."""

    label: str
    series: str | None
    key: str
    more_is_better: bool = True


@dataclass(frozen=True)
class Section:
    """One value of --sections."""

    # Function that stores its results in `Bench.raw`.
    measure: Callable[[Bench], None]
    # Function that makes rows of those results. None for a section of --against, which adds to its own table.
    report: Callable[[Bench], None] | None
    summary: str
    # Function of the parsed arguments: the most disk space that the section takes at one time, in GB.
    disk: Callable[[Namespace], float]
    # Figures that --beside compares. --beside refuses a section without figures.
    beside: tuple[Figure, ...] = ()
    # Whether the section runs with --against, and only then.
    against: bool = False
    # Whether the clients of the section can log in. --authentication refuses other sections.
    authentication: bool = False
    # Whether the section runs with --emulate, and only then.
    emulated: bool = False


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


def on_emulated_machines(measure, report, summary):
    """A section of --emulate. Its disks are in memory."""
    return Section(measure, report, summary, lambda _: 0, emulated=True)


SECTIONS = {
    "latency": Section(
        measure_latency,
        report_latency,
        "one record of 1 KB in flight, in turn with the baseline",
        lambda arguments: stored(all_runs(arguments, 0.03)),
        beside=(
            Figure("1 KB, one in flight: median, µs", "latency", "median_us", more_is_better=False),
            Figure("    times the baseline", "latency", "times_baseline", more_is_better=False),
            Figure("    99.9th percentile, µs", "latency", "p999_us", more_is_better=False),
        ),
        authentication=True,
    ),
    "throughput": Section(
        measure_throughput,
        report_throughput,
        "librdkafka producer with records of 1 KB and of 100 bytes",
        lambda arguments: stored(one_run(arguments, 1.03)),
        beside=(
            Figure("librdkafka producer, 1 KB: MB/s", "throughput-1024", "mb_per_s"),
            Figure("    processor time of all nodes: ms/GB", "throughput-cost-1024", "ms_per_gb", more_is_better=False),
            Figure("librdkafka producer, 100 bytes: records/s", "throughput-100", "records_per_s"),
        ),
        authentication=True,
    ),
    "pipeline": Section(
        measure_pipeline,
        report_pipeline,
        "one record of 100 bytes or 1 KB per request, 1,000 requests in flight on one connection",
        lambda arguments: stored(all_runs(arguments, 0.62)),
        authentication=True,
        beside=(
            Figure("100 bytes, 1,000 in flight: acks/s", "pipeline-100", "records_per_s"),
            Figure("1 KB, 1,000 in flight: acks/s", "pipeline-1024", "records_per_s"),
        ),
    ),
    "connections": Section(
        measure_connections,
        report_connections,
        "200 connections, each with one record of 1 KB in flight: rate and time of the leader's loop, by protocol",
        lambda arguments: stored(all_runs(arguments, 0.45)),
        authentication=True,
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
        measure_instructions,
        report_instructions,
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
        measure_end_to_end,
        report_end_to_end,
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
        measure_mixed,
        report_mixed,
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
        measure_background,
        report_background,
        "a small producer beside a follower that catches up, a backup, and compaction",
        lambda arguments: stored(one_run(arguments, 0.65), nodes=4),
        beside=tuple(
            percentile(f"1 KB record, {name}", f"background-{name}")
            for name in ("alone", "catch-up", "backup", "compaction")
        ),
    ),
    "sustained": Section(
        measure_sustained,
        report_sustained,
        "leader changes under a bulk producer: with equal disks, and with a slow one",
        lambda _: stored(2),
    ),
    "tls": Section(
        measure_tls,
        report_tls,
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
    "threads": Section(
        measure_threads,
        report_threads,
        "processor time by thread for bulk writes with 0, 1 and 10 consumers, with and without TLS",
        lambda arguments: stored(one_run(arguments, 0.65) + 0.1),
    ),
    "ack-levels": Section(
        measure_ack_levels,
        report_ack_levels,
        "latency and rate for each level of acknowledgement: a majority, its memory, the leader alone, all nodes",
        lambda arguments: stored(all_runs(arguments, 0.11)),
    ),
    "remedies": Section(
        measure_remedies,
        report_remedies,
        "rates with and without acknowledgements, commits of offsets and transactions, in all three protocols",
        lambda arguments: stored(all_runs(arguments, 0.4)),
    ),
    "dedup": Section(
        measure_dedup,
        report_dedup,
        "rates with and without deduplication by message id, in all three protocols; memory of a million ids",
        lambda arguments: stored(one_run(arguments, 0.35)),
    ),
    "import": Section(
        measure_import,
        report_import,
        "rate and memory of `holdfast import kafka` beside a plain producer; the cutover of 1,000 partitions",
        lambda arguments: stored(one_run(arguments, 1.1), nodes=4),
    ),
    "dev": Section(
        measure_dev,
        report_dev,
        "from the start of `holdfast dev` to a message of each protocol",
        lambda _: stored(nodes=1),
    ),
    "fan-out": Section(
        measure_fan_out,
        report_fan_out,
        "AMQP messages of 10 KB to 1, 10 and 100 queues: rate, and bytes written",
        lambda arguments: stored(one_run(arguments, 2 if arguments.beside else 0.45)),
        authentication=True,
        beside=tuple(
            Figure(f"10 KB, fan-out to {queues}: publishes/s", f"fan-out-{queues}", "per_s") for queues in (1, 10, 100)
        ),
    ),
    "priorities": Section(
        measure_priorities,
        report_priorities,
        "a backlog of 100 MB with 32 priorities: bytes read to deliver it",
        lambda _: stored(0.1),
    ),
    "policies": Section(
        measure_policies,
        report_policies,
        "100,000 queues: the longest turn during a policy, a list and a deletion",
        lambda _: stored(),
    ),
    "consumer": Section(
        measure_consumer,
        report_consumer,
        "librdkafka consumer: throughput from the start of a topic",
        lambda arguments: stored(one_run(arguments, 2.05)),
        beside=(Figure("librdkafka consumer, 1 KB: MB/s", "consumer", "mb_per_s"),),
        authentication=True,
    ),
    "fetch-sessions": Section(
        measure_fetch_sessions,
        report_fetch_sessions,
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
        measure_share_groups,
        report_share_groups,
        "100 share consumers on one partition, beside AMQP; memory while 10 million records pass an unacknowledged one",
        lambda arguments: stored(one_run(arguments, 1.1)),
    ),
    "swift-client": Section(
        measure_swift_client,
        report_swift_client,
        "HoldfastClient beside librdkafka: throughput, one awaited send, an idle client and a stalled loop",
        lambda arguments: stored(one_run(arguments, 0.6)),
    ),
    "memory": Section(
        measure_memory,
        report_memory,
        "resident memory: idle, and after many records were written",
        lambda arguments: stored(arguments.gigabytes),
    ),
    "transactions": Section(
        measure_transactions,
        report_transactions,
        "a transaction of 100 records in 5 partitions: latency, compared with single records",
        lambda arguments: stored(all_runs(arguments, 0.7)),
        beside=(Figure("a transaction of 100 records: µs", "transactions", "transaction_us", more_is_better=False),),
    ),
    "restart": Section(
        measure_restart,
        report_restart,
        "time until ready after kill -9 of all nodes, with a filled log",
        lambda arguments: stored(arguments.gigabytes),
    ),
    "groups": Section(
        measure_groups,
        report_groups,
        "committed offsets of 1,000 groups on 100 partitions each: memory and restart",
        lambda _: stored(),
    ),
    "partitions": Section(
        measure_partitions,
        report_partitions,
        "1,000 to 100,000 partitions: memory, idle processor time, creation and restart",
        lambda _: stored(0.1),
    ),
    "neighbours": Section(
        measure_neighbours,
        report_neighbours,
        "a producer beside 1,000 silent connections, 1,000 idle consumers, a slow leader disk",
        lambda arguments: stored(one_run(arguments, 0.7)),
    ),
    "web-ui": Section(
        measure_web_ui,
        report_web_ui,
        "open tabs of the web UI: processor time of one, and a producer's latency beside 50",
        lambda arguments: stored(all_runs(arguments, 0.6)) + stored(),
    ),
    "backup": Section(
        measure_backup,
        report_backup,
        "a full backup, an incremental one after 100 MB more, and a restore with all records verified",
        lambda arguments: stored(arguments.gigabytes + 0.1, nodes=3 if arguments.keep else 2),
    ),
    "bucket": Section(
        measure_bucket,
        report_bucket,
        "continuous backup: the leader's processor time and memory at 20 MB/s, and a restore beside a plain download",
        lambda arguments: max(stored(0.7, nodes=4), stored(arguments.gigabytes, nodes=2) + 0.3),
    ),
    "tiering": Section(
        measure_tiering,
        report_tiering,
        "tiered storage: read rate beside a plain download, memory, and a producer beside a waiting reader",
        lambda arguments: stored(4 * max(arguments.gigabytes, 0.2) + 0.2, nodes=1),
    ),
    "long-log": Section(
        measure_long_log,
        report_long_log,
        "one node with millions of small entries in its log: restart and memory",
        lambda arguments: stored(arguments.entries * 300 / 1e9, nodes=1),
    ),
    "spool": Section(
        measure_spool,
        report_spool,
        "a local spool: latency, and time to empty it after an outage, compared with writing to the cluster",
        lambda arguments: max(
            stored(max(arguments.gigabytes, 0.15), nodes=4), stored(all_runs(arguments, 0.03), nodes=5)
        ),
    ),
    "limits": Section(
        measure_limits,
        report_limits,
        "one node with each limit of the queues at its maximum: longest turn of the loop, memory and restart",
        lambda _: stored(0.4, nodes=1),
    ),
    "rocketmq": Section(
        measure_rocketmq,
        report_rocketmq,
        "RocketMQ's protocol beside the Kafka port: one message per request, with 1 and 1,000 in flight",
        lambda arguments: stored(all_runs(arguments, 0.75)),
        authentication=True,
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
        measure_rocketmq_kill,
        report_rocketmq_kill,
        "RocketMQ clients at the followers after kill -9 of the leader: pause, errors, duplicates",
        lambda _: stored(),
    ),
    "rocketmq-pending": Section(
        measure_rocketmq_pending,
        report_rocketmq_pending,
        "a million delayed and 100,000 half messages: memory, and the time when the million is due",
        lambda arguments: stored(arguments.messages * 1500 / 1e9),
    ),
    "shards": Section(
        measure_shards,
        report_shards,
        "one RocketMQ producer and a spread topic, with slowed disks: three shards beside one",
        lambda _: 0,
    ),
    "delayed": Section(
        measure_delayed,
        report_delayed,
        "a million messages wait in a delayed exchange while all nodes are killed; none may be lost or early",
        lambda arguments: stored(arguments.messages * 700 / 1e9),
    ),
    "features": Section(
        measure_features,
        report_features,
        "each feature through each interface: processor time, awaited commits and bytes against its plain path",
        lambda _: stored(0.6),
        beside=tuple(Figure(label, None, key, more_is_better=False) for label, key in COMPARED.items()),
    ),
    "commits": on_emulated_machines(
        emulated.measure_commits,
        emulated.report_commits,
        "time to the acknowledgement and to the delivery, by protocol",
    ),
    "bulk": on_emulated_machines(
        emulated.measure_bulk, emulated.report_bulk, "a burst after a calm; small requests beside a bulk producer"
    ),
    "relay": on_emulated_machines(
        emulated.measure_relay, emulated.report_relay, "throughput of AMQP and RocketMQ at the leader and at a follower"
    ),
    "replay": on_emulated_machines(
        emulated.measure_replay, emulated.report_replay, "a small topic read from the disk, beside a cached consumer"
    ),
    "loads": Section(
        measure_loads,
        None,
        "the same loads for each broker: one in flight, 200 connections, 1,000 in flight, batches, consumers",
        lambda arguments: stored(0.9 * arguments.load_seconds),
        against=True,
    ),
    "curve": Section(
        measure_curve,
        None,
        "latency at fixed rates of 1,000 to 128,000 messages/s, as a table and a picture",
        lambda arguments: stored(0.4 * arguments.load_seconds),
        against=True,
    ),
    "queue-speed": Section(
        measure_queue_speed,
        None,
        "messages of 100 bytes: confirmed publishes, consume and ack, latency with one in flight",
        lambda arguments: stored(all_runs(arguments, 0.5)) + stored(),
        against=True,
    ),
    "backlog": Section(
        measure_backlog,
        None,
        "memory with a million pending messages",
        lambda arguments: stored(arguments.messages * 600 / 1e9),
        against=True,
    ),
    "queues": Section(
        measure_queues,
        None,
        "100 to 100,000 queues: creation, memory, idle processor time and restart",
        lambda _: stored(0.1),
        against=True,
    ),
    "unacked": Section(
        measure_unacked,
        None,
        "disk space while messages pass a queue whose first message is never acked (Holdfast alone)",
        lambda arguments: stored(arguments.gigabytes),
        against=True,
    ),
}
PLAIN = [name for name, section in SECTIONS.items() if not section.against and not section.emulated]
EMULATED = [name for name, section in SECTIONS.items() if section.emulated]
AGAINST = [name for name, section in SECTIONS.items() if section.against]
# Sections of --against that need no queues
ANY_BROKER = ["loads", "curve"]
BESIDE = [name for name, section in SECTIONS.items() if section.beside]
AUTHENTICATED = [name for name, section in SECTIONS.items() if section.authentication]


def needed_gigabytes(arguments: Namespace) -> float:
    """Free disk space that the chosen sections need. Each deletes its data when it ends, except with --keep."""
    if arguments.link_order:
        return stored(0.6) + RESERVE_GIGABYTES
    sizes = [SECTIONS[name].disk(arguments) for name in arguments.sections]
    return (sum if arguments.keep else max)(sizes) + RESERVE_GIGABYTES
