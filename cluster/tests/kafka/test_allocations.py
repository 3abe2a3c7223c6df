"""Number of allocations that the release build needs for a produce request."""

import signal
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from holdfast_cluster.nodes import Node
from holdfast_cluster.wire import NO_ERROR, PRODUCE, Connection, batch, create_topic, produce_body, read_produce

REQUEST = produce_body("t", 0, batch([bytes(100)]))


def send_round(node, connections, in_flight):
    # The node is stopped meanwhile, so that it finds all requests at once, whatever the speed of the machine.
    node.signal(signal.SIGSTOP)
    for connection in connections:
        connection.send(connection.frame(PRODUCE, 7, REQUEST) * in_flight)
    node.signal(signal.SIGCONT)
    for connection in connections * in_flight:
        assert read_produce(connection.receive())[0] == NO_ERROR


@pytest.mark.optimised
@pytest.mark.usefixtures("unpackaged_program")
@pytest.mark.parametrize("clients, in_flight, limit", ((1, 1, 45), (1, 300, 0.5), (200, 1, 4)))
def test_allocations_for_each_request(new_cluster, scratch, clients, in_flight, limit):
    library, counter = scratch / "allocations.so", scratch / "count"
    source = Path(__file__).with_name("allocations.c")
    subprocess.run(["gcc", "-O2", "-shared", "-fPIC", "-o", library, source], check=True)
    counter.write_bytes(bytes(8))

    class CountingNode(Node):
        def serve_command(self):
            return ["env", f"LD_PRELOAD={library}", f"ALLOCATIONS_FILE={counter}", *super().serve_command()]

    (node,) = new_cluster(nodes=1, node_type=CountingNode).nodes
    create_topic([node.kafka_port], "t", 1)
    counts = []
    with ExitStack() as stack:
        connections = [stack.enter_context(Connection(node.kafka_port)) for _ in range(clients)]
        for _ in range(30):
            send_round(node, connections, in_flight)
            counts.append(int.from_bytes(counter.read_bytes(), sys.byteorder))
    # Timers allocate, too. The smallest round has the fewest of them.
    fewest = min(after - before for before, after in zip(counts, counts[1:]))
    assert 0 < fewest / (clients * in_flight) <= limit
