"""A running cluster changes its build node by node.

The later build is either this program with `--unsafe-test-level true`, or another program. That one is compiled with
later_build.patch, which adds level 2 with a topic setting and a proxy message that this program lacks.
"""

import itertools
import threading
from pathlib import Path

import pytest
from pika.exceptions import AMQPError

from holdfast_cluster.builds import DEVELOPMENT, Progress, copy_package
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.paths import REPOSITORY, require_binary
from holdfast_cluster.planted.main import patched_files
from holdfast_cluster.processes import lock
from holdfast_cluster.remoting import SUCCESS, Connection
from holdfast_cluster.testing.amqp_client import Client, Consumer, bodies
from holdfast_cluster.testing.clusters import kafka_ports, leader_and_followers
from holdfast_cluster.testing.commands import holdfast
from holdfast_cluster.testing.writers import PARTITIONS, finish_and_judge, start_writer, wait_more
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import WireError, create_topic

OPTIONS = ("--snapshot-bytes", str(1 << 20))
PATCH = Path(__file__).with_name("later_build.patch")
# This setting makes a topic FIFO. Applying an entry that adds partitions to the topic then has no effect.
LATER_SETTING = "segment.order=fifo"


class Sender(threading.Thread):
    """Sends numbered messages one at a time, each only once. After a failure it connects to the next node."""

    def __init__(self, cluster, connect, send):
        super().__init__(daemon=True)
        self.nodes, self.connect, self.send = cluster.nodes, connect, send
        self.acknowledged, self.stopping = [], threading.Event()
        self.start()

    def run(self):
        numbers = itertools.count()
        for node in itertools.cycle(self.nodes):
            try:
                with self.connect(node) as connection:
                    while not self.stopping.wait(0.005) and self.send(connection, b"%d" % (number := next(numbers))):
                        self.acknowledged.append(number)
            except (OSError, AMQPError, WireError):
                pass  # The node stops, or is not ready yet.
            if self.stopping.is_set():
                return

    def wait_more(self):
        goal = len(self.acknowledged) + 20
        wait_until(lambda: len(self.acknowledged) >= goal, 60, "more acknowledgements")

    def finish(self):
        self.stopping.set()
        self.join(60)
        assert not self.is_alive()

    def judge(self, stored):
        numbers = [int(body) for body in stored]
        assert len(set(numbers)) == len(numbers), "a message is stored twice"
        acknowledged = set(self.acknowledged)
        assert [number for number in numbers if number in acknowledged] == self.acknowledged


def publish(client, body):
    client.publish("jobs", body)
    return True


@pytest.fixture
def loaded(new_cluster):
    """A cluster at level 1, its Kafka writer, its AMQP sender and its RocketMQ sender."""
    cluster = new_cluster(serve_options=OPTIONS)
    create_topic(kafka_ports(cluster), "t", PARTITIONS)
    create_topic(kafka_ports(cluster), "orders", 1)
    with Client(cluster.leader().amqp_port) as client:
        client.channel.queue_declare("jobs", durable=True)
    amqp = Sender(cluster, lambda node: Client(node.amqp_port), publish)
    rocketmq = Sender(
        cluster, lambda node: Connection(node.rocketmq_port), lambda raw, body: raw.send("orders", body).code == SUCCESS
    )
    yield cluster, start_writer(cluster), amqp, rocketmq
    amqp.finish()
    rocketmq.finish()


@pytest.fixture(scope="module")
def later_program():
    build = DEVELOPMENT.of_copy(REPOSITORY / ".build" / "later")
    with lock(build.package):
        copy_package(build.package, patched_files([PATCH]))
        build.run("holdfast", progress=Progress("building a later version"))
    return build.products / "holdfast"


def restart(node, build):
    node.stop()
    node.cluster.binary, node.cluster.serve_options = build
    node.start()


def levels_and_marks(cluster):
    """The test level stores a mark: the index of a command that each later build tries to write at any level."""
    return {(status["level"], status.get("testMark")) for status in (node.status() for node in cluster.nodes)}


def wait_for_snapshots(cluster):
    last = cluster.leader().status()["last"]
    wait_until(lambda: all(node.status()["snapshot"] > last for node in cluster.nodes), 60, "new snapshots")


def configure(cluster, code=0):
    return holdfast(cluster, "topic", "configure", "t", LATER_SETTING, "--bootstrap", cluster.bootstrap, code=code)


@pytest.mark.slow
def test_the_patch_of_the_later_program_fits_the_sources():
    assert patched_files([PATCH])


@pytest.mark.slow(seconds=20)
def test_a_cluster_is_upgraded_under_load_and_can_go_back_before(loaded):
    upgrade(loaded, (require_binary(), (*OPTIONS, "--unsafe-test-level", "true")))


@pytest.mark.long
@pytest.mark.timeout(1800)
@pytest.mark.xdist_group("later-program")
def test_a_cluster_is_upgraded_to_another_program_and_can_go_back_before(later_program, loaded):
    def refuse_setting(cluster):
        assert "level 2" in configure(cluster, code=1)

    upgrade(loaded, (later_program, OPTIONS), at_level_1=refuse_setting, at_level_2=configure)


@pytest.mark.long
@pytest.mark.timeout(1800)
@pytest.mark.xdist_group("later-program")
def test_a_program_that_forgot_a_level_does_not_lead_once_it_has_diverged(later_program, new_cluster, monkeypatch):
    cluster = new_cluster()
    create_topic(kafka_ports(cluster), "t", 1)
    old, odd, _ = leader_and_followers(cluster)
    monkeypatch.setenv("FORGET_LEVEL", "1")
    restart(odd, (later_program, ()))
    cluster.wait_ready(60)
    for leader, change in ((odd, ("configure", "t", LATER_SETTING)), (old, ("add-partitions", "t", "--total", 2))):
        cluster.change("transfer", "--to", leader.number)
        holdfast(cluster, "topic", *change, "--bootstrap", cluster.bootstrap)
    wait_until(lambda: f"Node {odd.number} has a different state" in odd.log.read_text(), 60, "a comparison")
    old.kill()
    assert wait_until(lambda: (leader := cluster.leader()) and leader.ready() and leader, 60, "a leader") is not odd


def upgrade(loaded, new, at_level_1=lambda _: None, at_level_2=lambda _: None):
    """A build is a program and its options. The two checks run while all nodes have the build `new`."""
    cluster, writer, amqp, rocketmq = loaded
    old = (cluster.binary, OPTIONS)

    def roll(nodes, build):
        for node in nodes:
            restart(node, build)
            cluster.wait_ready(60)
            wait_more(writer, 500)
            amqp.wait_more()
            rocketmq.wait_more()

    roll(cluster.nodes, new)
    at_level_1(cluster)
    # The old build must read snapshots that the new build has written.
    wait_for_snapshots(cluster)
    assert levels_and_marks(cluster) == {(1, None)}
    roll(cluster.nodes, old)

    roll(cluster.nodes[:2], new)
    assert "cluster level 1; nodes with an older build: 3" in holdfast(cluster, "status", "--admin", cluster.admin)
    with pytest.raises(ClusterError, match="node 3 supports only level 1"):
        cluster.change("upgrade")
    roll(cluster.nodes[2:], new)
    assert levels_and_marks(cluster) == {(1, None)}
    cluster.change("upgrade")
    mark = wait_until(lambda: cluster.nodes[0].status().get("testMark"), 60, "the command of the test level")
    at_level_2(cluster)
    # After these snapshots, a restarted node does not apply the command again.
    wait_for_snapshots(cluster)

    late = cluster.nodes[0]
    restart(late, old)
    late.wait_gone(30)
    assert late.child.returncode == 1
    assert "the cluster is at level 2, but this node supports only level 1" in late.log_tail(3)
    roll(cluster.nodes, new)
    assert levels_and_marks(cluster) == {(2, mark)}

    amqp.finish()
    rocketmq.finish()
    finish_and_judge(cluster, writer)
    with Client(late.amqp_port) as client:
        count = client.ready("jobs")
        amqp.judge(bodies(Consumer(client, "jobs").wait(count)))
    with Connection(cluster.leader().rocketmq_port) as raw:
        rocketmq.judge(message.body for message in raw.read("orders", raw.end_offset("orders")))
    wait_until(
        lambda: (first := late.digest()) and all(node.digest() == first for node in cluster.nodes), 30, "equal states"
    )
