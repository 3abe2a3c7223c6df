"""Output of cluster/faults: progress lines, the table of results, and the command that repeats a round."""

from collections import Counter

from faults.shares.share_history import LIMITS
from history import RoundVerdict


def seconds(value):
    return "-" if value is None else f"{value:.2f} s"


def progress_line(number, total, outcome):
    words = "ok" if outcome.good else "FAILED"
    return (f"{number:>4}/{total} {outcome.fault:<22} seed {outcome.seed:<6} {outcome.verdict.acknowledged:>8,} acks  "
            f"failover {seconds(outcome.failover):>7}  after heal {seconds(outcome.recovery):>7}  "
            f"{outcome.verdict.confirmed:>6,} confirms  failover {seconds(outcome.queue_failover):>7}  "
            f"after heal {seconds(outcome.queue_recovery):>7}  "
            f"RocketMQ failover {seconds(outcome.rocketmq_failover):>7}  "
            f"after heal {seconds(outcome.rocketmq_recovery):>7}  {words}  "
            f"[{'; '.join(outcome.told)}]")


def command(arguments, **changes):
    """Command line for these arguments with `changes`. It has every option, so that none is forgotten."""
    words = ["cluster/faults"]
    for name, value in {**vars(arguments), **changes}.items():
        option = "--" + name.replace("_", "-")
        for one in value if isinstance(value, list) else [value]:
            if one is True:
                words.append(option)
            elif one is not None and one is not False:
                words += [option, str(one)]
    return " ".join(words)


def percentile(values, percent):
    """The nearest-rank percentile, or None without values."""
    if not values:
        return None
    ordered = sorted(values)
    return ordered[max(0, -(-len(ordered) * percent // 100) - 1)]


HEADINGS = ("class", "rounds", "failed", "fired", "acknowledged", "lost", "phantom", "duplicated", "reordered", "other",
            "longest gap", "failover p50", "p99", "after heal p50", "p99")


def row(name, outcomes):
    def total(kind):
        return sum(getattr(outcome.verdict, kind) for outcome in outcomes)

    failovers = [outcome.failover for outcome in outcomes if outcome.failover is not None]
    recoveries = [outcome.recovery for outcome in outcomes if outcome.recovery is not None]
    other = sum(total(kind) for kind in RoundVerdict.KINDS) - sum(
        total(kind) for kind in ("lost", "phantom", "duplicates", "reordered"))
    return (name, str(len(outcomes)), str(sum(not outcome.good for outcome in outcomes)),
            f"{sum(outcome.fired for outcome in outcomes):,}", f"{total('acknowledged'):,}", str(total("lost")),
            str(total("phantom")), str(total("duplicates")), str(total("reordered")), str(other),
            seconds(max((outcome.unavailable for outcome in outcomes), default=None)),
            seconds(percentile(failovers, 50)), seconds(percentile(failovers, 99)),
            seconds(percentile(recoveries, 50)), seconds(percentile(recoveries, 99)))


def table(outcomes):
    names = sorted({outcome.fault for outcome in outcomes})
    rows = [HEADINGS] + [row(name, [o for o in outcomes if o.fault == name]) for name in names]
    rows.append(row("all", outcomes))
    widths = [max(len(line[column]) for line in rows) for column in range(len(HEADINGS))]
    return "\n".join("  ".join(cell.ljust(width) if column == 0 else cell.rjust(width)
                               for column, (cell, width) in enumerate(zip(line, widths))) for line in rows)


def queue_totals(outcomes):
    """One line with the counts of the queue clients. Their lost and phantom messages are in the table."""
    kinds = ("confirmed", "redelivered", "returned", "forgotten", "unflagged", "torn", "disconnected")
    return "messages in queues: " + ", ".join(
        f"{sum(getattr(outcome.verdict, kind) for outcome in outcomes):,} {kind}" for kind in kinds)


def rocketmq_totals(outcomes):
    """One line with the counts of the RocketMQ clients. Their other errors are in the table."""
    totals = sum((outcome.verdict.rocketmq for outcome in outcomes), Counter())
    counts = [f"{totals[kind]:,} {kind}" for kind in ("plain", "delayed", "half", "committed after a check", "retried")]
    return f"RocketMQ messages: {', '.join(counts)}, {sum(outcome.verdict.early for outcome in outcomes):,} early"


def share_totals(outcomes):
    """One line with the counts of the share consumers and gRPC consumers. Their errors are in the table."""
    totals = sum((outcome.verdict.shared for outcome in outcomes), Counter())
    return "; ".join(f"{group}: {totals[group, 'Delivery']:,} deliveries, {totals[group, 'Settled']:,} settled, "
                     f"{totals[group, 'DeadLetter']:,} dead letters" for group in LIMITS)


def goals(outcomes):
    """Lines that compare measured times with their targets. The times depend on the machine, too."""
    def p99(name, fault=None):
        times = [getattr(outcome, name) for outcome in outcomes if fault in (None, outcome.fault)]
        return percentile([time for time in times if time is not None], 99)

    handed = [o.unavailable for o in outcomes if o.fault in ("transfer", "hand-over")]
    lines = [("served again after kill -9 of the leader, p99", p99("failover", "kill-leader"), 2.0),
             ("served again after healing, all classes, p99", p99("recovery"), 3.0),
             ("AMQP clients served again after kill -9 of the leader, p99", p99("queue_failover", "kill-leader"), 2.0),
             ("AMQP clients served again after healing, all classes, p99", p99("queue_recovery"), 3.0),
             ("RocketMQ clients served again after kill -9 of the leader, p99",
              p99("rocketmq_failover", "kill-leader"), 2.0),
             ("RocketMQ clients served again after healing, all classes, p99", p99("rocketmq_recovery"), 3.0),
             ("longest wait for an acknowledgement around a planned transfer", max(handed, default=None), 0.2)]
    return [f"{words}: {seconds(value)}, {'within' if value <= aim else 'NOT within'} the target of {aim:g} s"
            for words, value, aim in lines if value is not None]
