"""Ports for the clusters of tests. Each worker of pytest has a range of its own."""

import gc
import itertools
import os

from holdfast_cluster.ports import BLOCK, BROKER_OFFSET, FIRST_PORT, FIRST_SHARD_PORT, has_default_port

# The default ends below the ports that Linux gives to outgoing connections. Two runs at once need different ranges.
_FIRST, _END = (int(port) - FIRST_PORT for port in os.environ.get("CLUSTER_TEST_PORTS", "10000-32768").split("-"))
_WORKER = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0")[2:])
_SIZE = (_END - BROKER_OFFSET - _FIRST) // int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", 1)) // BLOCK * BLOCK

# Port offset of the worker's shared cluster.
SHARED_OFFSET = _FIRST + _WORKER * _SIZE
# Lowest port for the RocketMQ brokers of the worker's shards. Their range is a sixth of that of the blocks.
SHARD_BROKERS = FIRST_SHARD_PORT + SHARED_OFFSET // 6 % 4000
# The last two blocks are for `free_ports`, which takes the next block if one is in use.
_OFFSETS = [
    offset
    for offset in range(SHARED_OFFSET + BLOCK, SHARED_OFFSET + _SIZE - 2 * BLOCK, BLOCK)
    if not has_default_port(offset)
]
_indexes = itertools.cycle(range(len(_OFFSETS)))


def next_offset():
    """Port offset for another cluster: the one that was not used for the longest time.

    A client that an earlier test has left behind still connects to its old ports, and would write to the new nodes.
    If it is part of a reference cycle, only the garbage collector stops it. That runs twice for each round of offsets.
    """
    index = next(_indexes)
    if index in (0, len(_OFFSETS) // 2):
        gc.collect()
    return _OFFSETS[index]
