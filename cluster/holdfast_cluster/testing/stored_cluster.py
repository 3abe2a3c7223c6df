"""Three nodes with a bucket, a backup and a spool, filled by one build and checked by another.

Each node stops with its snapshot at another entry. So the checking build replays different parts of the log on each,
and must still reach one state.
"""

import json
import shutil

import confluent_kafka

from holdfast_cluster.keys import admin_token
from holdfast_cluster.remoting import COMMIT, Connection
from holdfast_cluster.share_wire import ShareMember
from holdfast_cluster.spools import Spool
from holdfast_cluster.testing import compaction, importing, spooling, tiering
from holdfast_cluster.testing.amqp_client import Client, bodies
from holdfast_cluster.testing.api_client import Api
from holdfast_cluster.testing.backups import await_upload, read, write
from holdfast_cluster.testing.commands import holdfast
from holdfast_cluster.testing.stored_state import (
    COUNT,
    NAMES,
    SERVE,
    SIZE,
    add_state,
    ask,
    check_state,
    publish_with_ids,
)
from holdfast_cluster.waiting import wait_until

NOWHERE = "127.0.0.1:1"
REMOTE_COUNT = 150
QUICK = (*tiering.QUICK, *compaction.QUICK, "--remote-segment-bytes=64KiB")


def serve_options(bucket):
    return (*SERVE, *QUICK, *bucket.serve_options)


def create(cluster, topic, *settings):
    ask(cluster, "topic", "create", topic, "--partitions", 1, *(f"--config={one}" for one in settings))


def transactional(cluster):
    producer = confluent_kafka.Producer(
        {"bootstrap.servers": cluster.bootstrap, "transactional.id": "undecided", "transaction.timeout.ms": 900_000}
    )
    producer.list_topics("open", 30)
    producer.init_transactions(30)
    producer.begin_transaction()
    return producer


def start_spool(cluster, to=None):
    amqp = NOWHERE if to else ",".join(node.amqp for node in cluster.nodes)
    return Spool(cluster, "--max-bytes", 128 << 20, "--to-amqp", amqp, to=to)


def fill(cluster, folder, source=None):
    """Fills a new cluster, and stops it. Puts `backup` and `notes.json` into `folder`.

    The cluster imports a topic from `source`, if there is one.
    """
    for topic in ("t", "paid", "waiting", "open", "half", "spooled"):
        create(cluster, topic, "retention.ms=-1")
    # Node 1 takes a snapshot only if its log gets shorter, node 2 takes one in the middle, and node 3 one at the end.
    with_snapshots(cluster, cluster.node(2))
    add_state(cluster, NAMES[0])
    add_rare_changes(cluster, NAMES[0])
    add_remote_segments(cluster)
    write(cluster, COUNT // 2, SIZE)
    wait_until(lambda: cluster.node(2).status()["snapshot"], 30, "a snapshot")
    restart(cluster, cluster.node(2))
    with_snapshots(cluster, cluster.node(3))
    add_state(cluster, NAMES[1])
    add_rare_changes(cluster, NAMES[1])
    write(cluster, COUNT - COUNT // 2, SIZE)
    notes = {"cluster": cluster.shape.cluster_id, "imported": source and add_import(cluster, source)}
    add_spool(cluster)
    producer = transactional(cluster)
    producer.produce("open", b"undecided")
    assert producer.flush(30) == 0
    with Connection(cluster.leader().rocketmq_port) as raw:
        notes["half"] = raw.send_half("half", b"decided later", "payer")
    (folder / "notes.json").write_text(json.dumps(notes))
    await_upload(cluster)
    holdfast(cluster, "backup", "--to", folder / "backup", "--admin", cluster.admin)
    cluster.node(1).kill()
    cluster.stop_all()


def restart(cluster, node):
    node.stop()
    node.start()
    cluster.wait_ready()


def with_snapshots(cluster, node):
    usual = cluster.serve_options
    cluster.serve_options = [*usual, "--snapshot-bytes", str(1 << 20)]
    restart(cluster, node)
    cluster.serve_options = usual


def add_rare_changes(cluster, name):
    """Makes entries whose layout or effect differs between released formats."""
    compacted = f"latest-{name}"
    create(cluster, compacted, *(f"{key}={value}" for key, value in compaction.EAGER.items()))
    writer = spooling.Writer(cluster)
    for value in (b"old", b"new", b"last"):
        writer.send(compacted, value, b"other" if value == b"last" else b"key")
        writer.flush()
    wait_until(lambda: len(compaction.read(cluster.bootstrap, compacted)) == 2, 60, "a compaction")
    publish_with_ids(cluster, name)
    gone = f"gone-{name}"
    create(cluster, gone)
    with ShareMember(cluster.leader().kafka_port, gone, gone) as member:
        member.share_fetch()
    ask(cluster, "topic", "delete", gone, "--yes")
    for age in ("1h", "2h"):
        policy = {"name": "age", "vhost": name, "pattern": "^none", "definition": {"max-age": age}}
        answer = Api(cluster.leader(), admin_token(cluster))("/definitions/import", definitions={"policies": [policy]})
        assert not answer["refusal"]


def add_remote_segments(cluster):
    tiering.create(cluster, "local.retention.ms=60000", "retention.ms=-1")
    writer = tiering.Writer(cluster)
    while writer.count < REMOTE_COUNT:
        writer.write(50)
        tiering.await_local_start(cluster, writer.count - 20)


def add_import(cluster, source):
    """Leaves an unfinished import of a topic. Returns its values."""
    create(source, "imported", "retention.ms=-1")
    spooling.write(source, "imported", spooling.numbered(0, 5))
    with importing.Import(source, cluster) as run:
        run.await_progress()
    return ["0", "1", "2", "3", "4"]


def add_spool(cluster):
    """Kills a spool that has delivered the numbers 0 to 9 by each protocol, and has 10 to 29 in its backlog."""
    with Client(cluster.leader().amqp_port) as client:
        client.channel.queue_declare("spooled jobs", durable=True)
    for to, values in ((None, spooling.numbered(0, 10)), (NOWHERE, spooling.numbered(10, 20))):
        spool = start_spool(cluster, to).start()
        try:
            spooling.write(spool, "spooled", values)
            with Client(spool.amqp_port) as client:
                client.publish("spooled jobs", *values)
            if not to:
                spool.wait_empty()
        finally:
            spool.kill()


def check(cluster, folder):
    """Finds all that `fill` has stored, except for the spool's backlog."""
    notes = json.loads((folder / "notes.json").read_text())
    with Connection(cluster.leader().rocketmq_port) as raw:
        raw.end(notes["half"], "payer", COMMIT).ok()
    check_state(cluster)
    for name in NAMES:
        assert compaction.read(cluster.bootstrap, f"latest-{name}") == [(1, b"key", b"new"), (2, b"other", b"last")]
    tiering.read_all(cluster, REMOTE_COUNT)
    # The new producer aborts the open transaction, unless its timeout or the restore has done so.
    producer = transactional(cluster)
    producer.produce("open", b"decided")
    producer.commit_transaction(30)
    assert read(cluster, "open") == [b"decided"]
    everything = compaction.read(cluster.bootstrap, "open", **{"isolation.level": "read_uncommitted"})
    assert [value for _, _, value in everything] == [b"undecided", b"decided"]
    with Connection(cluster.leader().rocketmq_port) as raw:
        assert [message.body for message in raw.read("half", 1)] == [b"decided later"]
        wait_until(lambda: raw.end_offset("waiting") == 2, 90, "the delayed messages")
        assert [message.body.decode() for message in raw.read("waiting", 2)] == list(NAMES)
    if notes["imported"]:
        [(first, end, records)] = importing.contents(cluster, "imported")
        assert (first, end, [record[3].decode() for record in records]) == (0, 5, notes["imported"])
        assert "1 topic is being imported" in holdfast(cluster, "status", "--admin", cluster.admin)


def check_spool(cluster, data=None):
    """Starts the spool, or one with a copy of `data`, and finds each of its messages once in the cluster."""
    spool = start_spool(cluster)
    if data:
        shutil.copytree(data, spool.data)
    try:
        spool.start().wait_empty()
    finally:
        spool.kill()
    assert spooling.values(cluster, "spooled") == spooling.numbered(0, 30)
    with Client(cluster.leader().amqp_port) as client:
        assert bodies(client.drain("spooled jobs")) == spooling.numbered(0, 30)


def wait_for_equal_states(cluster):
    first, *others = cluster.nodes
    wait_until(lambda: (digest := first.digest()) and all(one.digest() == digest for one in others), 30, "equal states")
    for node in cluster.nodes:
        assert "different state" not in node.log.read_text()
