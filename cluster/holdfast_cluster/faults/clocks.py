"""Fault classes in which the wall clock of one node jumps."""

from holdfast_cluster.faults.catalogue import fault

# Seconds by which an append time may lie outside the time of its request. Each jump is an hour at least.
TOLERANCE = 10


def check_time(round_, topic, when):
    error = round_.stage.extras.append_time_error(topic)
    if abs(error) > TOLERANCE:
        round_.found("mistimed", f"{when}, an append time is wrong by {error:+,.0f} s")


def jump(round_, node, role, hours):
    """Shifts a clock for a while. Afterwards, this leader and the next one must stamp records with the right time."""
    topic = round_.stage.replace_topic({"message.timestamp.type": "LogAppendTime"})
    round_.hits_only()
    node.shift_clock(hours * 3600)
    try:
        round_.injected(f"the clock of node {node.number}, {role}, jumps by {hours:+} h")
        round_.hold(1, 2)
        check_time(round_, topic, "while the clock is wrong")
        round_.hold(2, 4)
    finally:
        round_.outcome.fired = node.correct_clock()
    round_.heal()
    check_time(round_, topic, "when the clock is right again")
    heir = round_.pick(round_.followers())
    round_.cluster.change("transfer", "--to", heir.number)
    round_.say(f"it is set right; leadership to node {heir.number}")
    check_time(round_, topic, "under the next leader")


@fault(
    "leader-clock",
    "the leader's clock is 1 to 100 hours ahead for some seconds; the log's time must stay right",
    stage="clocks",
    needs={"gcc"},
)
def leader_clock(round_):
    jump(round_, round_.leader(), "the leader", round_.random.randint(1, 100))


@fault(
    "follower-clock",
    "a follower's clock is 1 to 100 hours ahead or behind for some seconds",
    stage="clocks",
    needs={"gcc"},
)
def follower_clock(round_):
    hours = round_.random.choice((-1, 1)) * round_.random.randint(1, 100)
    jump(round_, round_.pick(round_.followers()), "a follower", hours)
