"""Fault classes in which the wall clock of one node jumps."""

from holdfast_cluster.faults.catalogue import fault
from holdfast_cluster.faults.machines import ClockNode
from holdfast_cluster.faults.narrowing import narrow
from holdfast_cluster.faults.rounds import Round
from holdfast_cluster.nodes import Node

# Seconds by which an append time may lie outside the time of its request. Each jump is an hour at least.
TOLERANCE = 10


def check_time(round_: Round, topic: str, when: str) -> None:
    error = round_.stage.extras.append_time_error(topic)
    if abs(error) > TOLERANCE:
        round_.found("mistimed", f"{when}, an append time is wrong by {error:+,.0f} s")


def jump(round_: Round, node: Node, role: str, hours: int) -> None:
    """Shifts a clock for a while. Afterwards, this leader and the next one must stamp records with the right time."""
    topic = round_.stage.replace_topic({"message.timestamp.type": "LogAppendTime"})
    round_.hits_only()
    clock = narrow(node, ClockNode)
    clock.shift_clock(hours * 3600)
    try:
        round_.injected(f"the clock of node {node.number}, {role}, jumps by {hours:+} h")
        round_.hold(1, 2)
        check_time(round_, topic, "while the clock is wrong")
        round_.hold(2, 4)
    finally:
        round_.outcome.fired = clock.correct_clock()
    round_.heal()
    check_time(round_, topic, "when the clock is right again")
    heir = round_.pick(round_.followers())
    round_.cluster.change("transfer", "--to", heir.number)
    round_.say(f"it is corrected; leadership to node {heir.number}")
    check_time(round_, topic, "under the next leader")


@fault(
    "leader-clock",
    "the leader's clock is 1 to 100 hours ahead for a few seconds; the log's time must stay correct",
    stage="clocks",
    needs={"gcc"},
)
def leader_clock(round_: Round) -> None:
    jump(round_, round_.leader(), "the leader", round_.random.randint(1, 100))


@fault(
    "follower-clock",
    "a follower's clock is 1 to 100 hours ahead or behind for a few seconds",
    stage="clocks",
    needs={"gcc"},
)
def follower_clock(round_: Round) -> None:
    hours = round_.random.choice((-1, 1)) * round_.random.randint(1, 100)
    jump(round_, round_.pick(round_.followers()), "a follower", hours)
