"""Fault classes of real networks: slow links, links that drop large packets, and machines that vanish or move."""

import time
from collections.abc import Collection, Generator, Sequence
from contextlib import contextmanager

from holdfast_cluster.faults.catalogue import fault
from holdfast_cluster.faults.crashes import new_leader
from holdfast_cluster.faults.cuts import both_ways, fired, place
from holdfast_cluster.faults.machines import MovingNode
from holdfast_cluster.faults.narrowing import narrow, required
from holdfast_cluster.faults.placed import highest_term
from holdfast_cluster.faults.rounds import Round
from holdfast_cluster.faults.testbed import LIVENESS_SECONDS
from holdfast_cluster.nodes import Node
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import Closed, Connection

# Size of a record that fits into a request of a stage
LARGE_BYTES = 3 << 20


@contextmanager
def throttled(round_: Round, megabits: int, nodes: Sequence[Node]) -> Generator[None]:
    """Limits the links of `nodes`. That is no fault: the leader must stay, and every node must keep its clients."""
    term = highest_term(round_.cluster)
    round_.hits_only()
    round_.kernel.limit(megabits, map(place, nodes))
    round_.injected(f"{megabits} Mbit/s for node {', '.join(str(node.number) for node in nodes)}")
    yield
    round_.outcome.fired = sum(counts["overlimits"] for counts in round_.kernel.queue_counts())
    round_.heal()
    if elections := highest_term(round_.cluster) - term:
        round_.found("elections", f"{elections} elections, although no node and no link has failed")


@fault(
    "slow-links",
    "all nodes have links of 40 to 70 Mbit/s, which a producer fills; no election may follow",
    needs={"bandwidth"},
    second=False,
)
def slow_links(round_: Round) -> None:
    topic = round_.stage.replace_topic({"max.message.bytes": str(2 * LARGE_BYTES)})
    with (
        throttled(round_, round_.random.randint(40, 70), round_.cluster.nodes),
        round_.stage.extras.filling(topic, LARGE_BYTES) as writer,
    ):
        round_.hold(6, 10)
    round_.say(f"{writer.bytes // LARGE_BYTES} records of 3 MiB meanwhile")


@fault(
    "slow-follower",
    "a follower copies a burst over 20 to 50 Mbit/s; it must keep its clients",
    needs={"bandwidth"},
    second=False,
)
def slow_follower(round_: Round) -> None:
    topic, megabits = round_.stage.replace_topic(), round_.random.randint(20, 50)
    seconds = 20 * round_.pace
    with throttled(round_, megabits, [round_.pick(round_.followers())]):
        round_.stage.extras.burst(topic, seconds * megabits * 1e6 / 8)
        round_.say(f"a burst that fills this link for {seconds:.0f} s")
        time.sleep(seconds)


@fault("large-packets", "the leader's links pass only small packets, so it must be replaced", needs={"loss"})
def large_packets(round_: Round) -> None:
    leader, largest = round_.leader(), round_.random.randint(500, 1400)
    round_.hits_only(leader)
    round_.kernel.drop_large(largest, both_ways([place(leader)], map(place, round_.others(leader))))
    round_.injected(f"no packets over {largest} bytes between node {leader.number}, the leader, and its peers")
    round_.say(f"node {new_leader(round_, leader).number} is the leader")
    round_.await_failover()
    round_.hold(0.5, 3)
    fired(round_)


def power_off(round_: Round, node: Node, role: str) -> None:
    """Terminates a node behind a cut. So no peer and no client learns that its connection has ended."""
    round_.hits_only(node)
    others = [other for other in round_.network.places if other != place(node)]
    round_.network.cut(*both_ways([place(node)], others))
    round_.injected(f"the host of node {node.number}, {role}, becomes unreachable")
    node.kill()


@fault(
    "unreachable-leader",
    "the leader's machine loses power: nothing closes its connections, not even those of clients",
    needs={"vanish"},
)
def unreachable_leader(round_: Round) -> None:
    # The other clients have timeouts of 2 s, which few users set.
    with round_.stage.extras.advised_producer() as advised:
        power_off(round_, round_.leader(), "the leader")
        round_.await_failover()
        [served_at] = advised.wait_served(required(round_.injected_at), LIVENESS_SECONDS).values()
    round_.outcome.advised_failover = served_at - required(round_.injected_at)
    round_.say(f"a producer with socket.timeout.ms=5000 pauses for {round_.outcome.advised_failover:.1f} s")
    fired(round_)


@fault("unreachable-follower", "a follower's machine loses power: nothing closes its connections", needs={"vanish"})
def unreachable_follower(round_: Round) -> None:
    power_off(round_, round_.pick(round_.followers()), "a follower")
    round_.await_failover()
    round_.hold(1, 4)
    fired(round_)


@fault(
    "new-address",
    "a host becomes unreachable; its node returns with a new address, and then becomes leader",
    stage="moving",
    needs={"vanish", "move"},
    second=False,
)
def new_address(round_: Round) -> None:
    cluster, node = round_.cluster, narrow(round_.pick(round_.cluster.nodes), MovingNode)
    power_off(round_, node, "the leader" if node is round_.leader() else "a follower")
    round_.await_failover()
    # librdkafka keeps the address of its transaction coordinator until another node takes that role.
    round_.stage.kafka.wait_served(required(round_.injected_at), LIVENESS_SECONDS)
    round_.say(f"it returns as {node.move()}")
    round_.hold(0, 2)
    round_.heal()
    if cluster.wait_ready(LIVENESS_SECONDS) is not node:
        cluster.change("transfer", "--to", node.number)
    for other in cluster.nodes:
        wait_until(
            lambda: node.advertised in kafka_addresses(other),
            LIVENESS_SECONDS,
            f"{other} to tell Kafka clients the new address",
        )
    round_.stage.records.wait_served(time.monotonic(), LIVENESS_SECONDS)


def kafka_addresses(node: Node) -> Collection[str]:
    """The addresses in the node's metadata. None are known if it closes the connection, as at a failover."""
    try:
        with Connection(node.kafka_port, node.host) as connection:
            return connection.metadata([])["addresses"].values()
    except Closed:
        return ()
