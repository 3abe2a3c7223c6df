"""Gives a real node a state that differs from that of the other nodes."""

import struct

from holdfast_cluster.testing.commands import holdfast
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import crc32c

# Options of `holdfast serve` that `make_state_differ` needs: a snapshot after each MiB of records.
FREQUENT_SNAPSHOTS = ("--snapshot-bytes", "1048576")
RIGHT, WRONG = b"8640012345", b"8640012346"
HEADER_BYTES = 72
# Topic whose records bring about the snapshot. Deleting it frees their segments, and the states still differ.
FILLER = "state-filler"


def snapshots_with(node, text):
    found = []
    for path in node.data.rglob("*.snapshot"):
        try:
            if text in path.read_bytes():
                found.append(path)
        except FileNotFoundError:
            continue  # A newer snapshot has just replaced it.
    return found


def edited(snapshot, old, new):
    """A snapshot file with `new` in place of `old`, and with valid checksums. SnapshotFile.swift has the layout."""
    header = bytearray(snapshot[:HEADER_BYTES])
    # The first needed index and the membership follow the header.
    start = HEADER_BYTES + 8 + struct.unpack_from(">I", header, 52)[0]
    position, state, chunks = start, b"", b""
    while position < len(snapshot):
        length = struct.unpack_from(">I", snapshot, position)[0]
        chunk = snapshot[position + 8 : position + 8 + length].replace(old, new)
        state += chunk
        chunks += struct.pack(">II", length, crc32c(chunk)) + chunk
        position += 8 + length
    struct.pack_into(">I", header, 48, crc32c(state))
    struct.pack_into(">I", header, 4, crc32c(header[8:]))
    return bytes(header) + snapshot[HEADER_BYTES:start] + chunks


def make_state_differ(cluster, node):
    """Restarts `node` with a snapshot in which one topic has another retention. `cluster.reseed(node)` repairs it."""
    topic = "state-differs"
    holdfast(
        cluster,
        "topic",
        "create",
        topic,
        "--bootstrap",
        cluster.bootstrap,
        "--config",
        f"retention.ms={RIGHT.decode()}",
    )
    holdfast(cluster, "produce", FILLER, "--bootstrap", cluster.bootstrap, given=("x" * 100_000 + "\n") * 12)

    def has_snapshot():
        # A follower that applies an entry before its own sync takes the snapshot only with a later entry.
        holdfast(cluster, "produce", FILLER, "--bootstrap", cluster.bootstrap, given="x\n")
        return snapshots_with(node, RIGHT)

    wait_until(has_snapshot, 30, f"a snapshot of {node} with the topic")
    node.stop()
    for path in snapshots_with(node, RIGHT):
        path.write_bytes(edited(path.read_bytes(), RIGHT, WRONG))
    node.start()
