"""Finds the entries in the log files of a node. Sources/Core/LogStore describes the layout, in `EntryHeader`."""

import struct
from pathlib import Path
from typing import NamedTuple

from holdfast_cluster.nodes import Node

FIRST_POSITION = 8192
# Magic, salt, index and payload length
HEADER = struct.Struct(">4s4xQQ32xI36x")
# Index of the last entry in the state file's `TailHint`
HINT = struct.Struct(">8208xQ")


class Entry(NamedTuple):
    path: Path
    index: int
    # Positions of its header, and of the end of its payload
    start: int
    end: int


def entries_of(path: Path) -> list[Entry]:
    """The entries of one segment, in order. Old bytes of a recycled file may follow them."""
    content, entries, start, salts = path.read_bytes(), [], FIRST_POSITION, set()
    while start + HEADER.size <= len(content):
        magic, salt, index, length = HEADER.unpack_from(content, start)
        salts.add(salt)
        if magic != b"HFe1" or len(salts) > 1 or index != int(path.stem) + len(entries):
            break
        entries.append(Entry(path, index, start, start + HEADER.size + length))
        start = (entries[-1].end + 7) // 8 * 8
    return entries


def hinted_index(segment: Path) -> int:
    """Last entry that the log of `segment` may have acknowledged. Later entries belong to an unfinished write."""
    return HINT.unpack_from(segment.with_name("term-and-vote").read_bytes())[0]


def segments_of(node: Node) -> list[Path]:
    """Paths of the node's segments, oldest first."""
    return sorted(path for path in node.data.rglob("*.log") if path.stem.isdigit())


def newest_entries(node: Node) -> list[Entry]:
    """The entries of the newest segment that has any."""
    return next(filter(None, map(entries_of, reversed(segments_of(node)))))
