"""Scenes on links with limited bandwidth. test_slow_links.py runs each in namespaces: `slow_links_story.py NAME`."""

import os
import sys
import time

from pamqp.commands import Basic, Confirm, Queue

from holdfast_cluster.faults.bulk import patient_link, write_records
from holdfast_cluster.faults.cuts import place
from holdfast_cluster.faults.measurements import change_topics, figure, leader_and_followers, linked_cluster
from holdfast_cluster.faults.placed import highest_term
from holdfast_cluster.faults.spaces import run_inside
from holdfast_cluster.waiting import wait_until


def publish(link, queue, body):
    link.publish(queue, body)
    link.expect(Basic.Ack)


def large_message(cluster, network):
    """The message needs more than twice the longest election timeout to reach both followers."""
    with patient_link(cluster.wait_ready()) as link:
        link.declare("scans", is_passive=False)
        link.call(Confirm.Select())
        network.limit(100, map(place, cluster.nodes))
        publish(link, "scans", os.urandom(10 << 20))
        assert link.declare("scans", is_passive=True) == (1, 0)


def burst(cluster, network):
    """The follower needs 16 s for the burst. Meanwhile its client must keep its exclusive queue, and get messages."""
    change_topics(cluster, create=["bulk"])
    leader, slow, _ = leader_and_followers(cluster)
    sent, received = [], []

    def is_copied():
        sent.append(b"%d" % len(sent))
        publish(publisher, "replies", sent[-1])
        consumer.receive(time.monotonic() + 0.2)
        return figure(slow, "applied") >= commit

    def has_all():
        consumer.receive(time.monotonic() + 0.05)
        return len(received) >= len(sent)

    with patient_link(slow) as consumer, patient_link(leader) as publisher:
        consumer.on_delivery = lambda _, body: received.append(body)
        consumer.call(Queue.Declare(queue="replies", exclusive=True))
        consumer.consume("replies", no_ack=True)
        publisher.call(Confirm.Select())
        network.limit(10, [place(slow)])
        write_records(cluster.bootstrap, "bulk", 20e6)
        commit = figure(leader, "commit")
        wait_until(is_copied, 120, "the follower to copy the burst")
        wait_until(has_all, 60, "the consumer to get all messages")
    assert received == sent


def main():
    with linked_cluster(0) as (cluster, network):
        term = highest_term(cluster)
        {"large-message": large_message, "burst": burst}[sys.argv[1]](cluster, network)
        assert any(counts["overlimits"] for counts in network.queue_counts()), "no link was full"
        assert highest_term(cluster) == term, "an election took place"
    return 0


if __name__ == "__main__":
    sys.exit(run_inside(main))
