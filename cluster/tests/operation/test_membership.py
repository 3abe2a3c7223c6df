"""Changes of membership while records are written, and nodes that have lost their data."""

import json
import shutil
import signal
import subprocess
import urllib.error
import urllib.request

import pytest
from confluent_kafka.admin import AdminClient, NewTopic

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.history import QUIET, Writer
from holdfast_cluster.keys import admin_token, key_file
from holdfast_cluster.nodes import Node
from holdfast_cluster.paths import require_binary
from holdfast_cluster.testing.writers import PARTITIONS, finish_and_judge, start_writer, wait_more
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import Connection, create_topic


@pytest.fixture
def growing(new_cluster):
    cluster = new_cluster()
    create_topic([node.kafka_port for node in cluster.nodes], "t", PARTITIONS)
    return cluster


def brokers(node):
    with Connection(node.kafka_port) as connection:
        return sorted(connection.metadata(["t"])["brokers"])


def voters(cluster):
    return cluster.leader().status()["voters"]


@pytest.mark.slow
def test_nothing_is_lost_while_the_cluster_grows_and_shrinks(growing):
    """Adds two nodes, then removes two initial voters, one of which leads."""
    cluster = growing
    writer = start_writer(cluster)
    wait_more(writer)
    for number in (4, 5):
        assert cluster.grow().number == number
        wait_more(writer)
    assert voters(cluster) == [1, 2, 3, 4, 5]
    wait_until(lambda: all(brokers(node) == [1, 2, 3, 4, 5] for node in cluster.nodes), 60, "metadata with all nodes")
    # Five nodes go on without two of them.
    lost = [node for node in cluster.nodes if node is not cluster.leader()][:2]
    for node in lost:
        node.kill()
    wait_more(writer)
    for node in lost:
        node.start()
    cluster.wait_ready(60)
    first = wait_until(cluster.leader, 60, "a leader")
    cluster.shrink(first)
    assert first.child.returncode == 0, "a removed node exits cleanly"
    assert "removed from the cluster" in first.log_tail(40)
    wait_more(writer)
    second = next(node for node in cluster.nodes if node.number <= 3 and node is not cluster.leader())
    term = cluster.leader().status()["term"]
    cluster.shrink(second)
    wait_more(writer)
    assert cluster.leader().status()["term"] == term, "removing a follower disturbs nobody"
    left = sorted(node.number for node in cluster.nodes)
    assert voters(cluster) == left and len(left) == 3
    wait_until(lambda: all(brokers(node) == left for node in cluster.nodes), 60, "metadata without the removed")
    finish_and_judge(cluster, writer)
    # After a restart of all nodes, the members and their addresses come from the log.
    cluster.kill_all()
    for node in cluster.nodes:
        node.start()
    cluster.wait_ready(60)
    assert voters(cluster) == left
    # A removed node that is started again learns that it was removed, and exits.
    second.start()
    second.wait_gone(60)
    assert second.child.returncode == 0 and cluster.leader().status()["voters"] == left


def run_until_exit(node, seconds=30):
    """Starts a node that must refuse to run. Returns its exit code and the end of its log."""
    node.start()
    node.wait_gone(seconds)
    return node.child.returncode, node.log_tail(5)


@pytest.mark.slow
def test_a_node_without_its_data_runs_only_after_reseeding(growing):
    cluster = growing
    writer = start_writer(cluster)
    wait_more(writer)
    node = next(node for node in cluster.nodes if node is not cluster.leader())
    node.kill()
    shutil.rmtree(node.data)
    # The node refuses to start without its directory, and also with an empty one.
    assert run_until_exit(node)[0] == 1
    node.data.mkdir()
    code, log = run_until_exit(node)
    assert code == 1 and "format --join" in log and "cluster remove" in log, log
    # A node that is formatted as an initial voter does not get in: the others know it with another data directory.
    shape = cluster.shape
    done = subprocess.run(
        [
            str(require_binary()),
            "format",
            "--data",
            str(node.data),
            "--cluster-id",
            shape.cluster_id,
            "--node-id",
            str(node.number),
            "--peers",
            shape.address_list("peer"),
            "--key-file",
            key_file(cluster),
        ],
        capture_output=True,
        text=True,
    )
    assert done.returncode == 0, done.stderr
    code, log = run_until_exit(node)
    assert code == 1 and "a different data directory" in log and "format --join" in log, log
    wait_more(writer)
    cluster.reseed(node)
    assert voters(cluster) == [1, 2, 3]
    wait_more(writer)
    # With another node down, the majority needs the restored one. So it must have all records.
    other = next(n for n in cluster.nodes if n is not cluster.leader() and n is not node)
    other.kill()
    wait_more(writer)
    other.start()
    cluster.wait_ready(60)
    finish_and_judge(cluster, writer)


@pytest.mark.slow
@pytest.mark.essential
def test_a_reseeded_node_gets_a_snapshot_for_deleted_entries(new_cluster):
    """The other nodes have deleted the beginning of their logs together with a topic."""
    segments = ("--segment-bytes", str(2 << 20))
    small = (*segments, "--snapshot-bytes", str(1 << 20), "--max-request-bytes", str(2 << 20))
    cluster = new_cluster(serve_options=small, format_options=segments)
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap, **QUIET})
    for topic in ("gone", "t"):
        admin.create_topics([NewTopic(topic, PARTITIONS)])[topic].result(60)
    gone = Writer(cluster.bootstrap, "gone", PARTITIONS, size=1000)
    gone.allowed = 10_000
    gone.start()
    gone.finish(60)
    admin.delete_topics(["gone"])["gone"].result(60)
    writer = start_writer(cluster)

    def has_lost_beginning(node):
        status = node.status()
        return status is not None and status["first"] > 1

    wait_until(lambda: all(map(has_lost_beginning, cluster.nodes)), 60, "the log's beginning to go")
    node = next(node for node in cluster.nodes if node is not cluster.leader())
    cluster.reseed(node)
    assert "snapshot received" in node.log_tail(1000) and has_lost_beginning(node)
    wait_more(writer)
    finish_and_judge(cluster, writer)
    wait_until(lambda: len({str(node.digest()) for node in cluster.nodes}) == 1, 30, "equal logs and states")


@pytest.mark.slow(seconds=10)
def test_a_node_needed_for_the_majority_is_not_reseeded(growing):
    """While another node is down, a wrong number must stop nothing and delete nothing."""
    cluster = growing
    down = next(node for node in cluster.nodes if node is not cluster.leader())
    down.kill()
    last, other = cluster.running()
    pid = other.pid
    with pytest.raises(ClusterError, match="2 are needed"):
        cluster.reseed(other)
    assert other.pid == pid and other.ready()
    other.kill()
    for change in (cluster.reseed, cluster.shrink):
        with pytest.raises(ClusterError, match="no other node is running"):
            change(last)
    assert last.pid is not None and last.data.exists()


@pytest.mark.slow
def test_leadership_goes_to_the_chosen_node(growing):
    cluster = growing
    writer = start_writer(cluster)
    wait_more(writer)
    for _ in range(4):
        target = next(node for node in cluster.nodes if node is not cluster.leader())
        # Any node can be asked.
        other = next(node for node in cluster.nodes if node is not target)
        cluster.change("transfer", "--to", target.number, via=[other])
        assert cluster.leader() is target
        wait_more(writer, 500)
    finish_and_judge(cluster, writer)


ADDRESSES = ["--peer", "127.0.0.1:9"]


@pytest.mark.slow
@pytest.mark.parametrize(
    "words, named",
    [
        (["add", "--node", 1, *ADDRESSES], "already"),
        (["remove", "--node", 9], "not a member"),
        (["promote", "--node", 9], "not a member"),
        (["promote", "--node", 2], "already"),
        (["transfer", "--to", 9], "not a member"),
        (["add", "--node", 9, "--peer", "nowhere"], "--peer 'nowhere' is not HOST:PORT"),
        (["add", "--node", 9, "--peer", "0.0.0.0:9"], "cannot be connected to"),
        (["add", "--node", 9], "--peer is required"),
        (["add", "--node", 0, *ADDRESSES], "--node '0'"),
    ],
)
def test_wrong_changes_are_refused_with_a_reason(cluster, words, named):
    with pytest.raises(ClusterError, match=named):
        cluster.change(*words)
    assert cluster.leader().status()["voters"] == [1, 2, 3]


@pytest.mark.parametrize(
    "body, status",
    [
        ("", 400),
        ("[]", 400),
        ("{", 400),
        ('{"node": "1"}', 400),
        ('{"node": 1, "why": 2}', 400),
        ('{"node": 77}', 404),
        ('{"node": 4294967297}', 400),
    ],
)
def test_the_admin_port_refuses_bad_requests(cluster, body, status):
    """All nodes answer so, not only the leader."""
    for node in cluster.nodes:
        assert post(node, "/api/v1/cluster/remove", body)[0] == status
    assert post(cluster.nodes[0], "/api/v1/cluster/nonsense", '{"node": 1}')[0] == 404
    assert cluster.nodes[0].get("/api/v1/cluster/remove")[0] == 405


@pytest.mark.parametrize("kind", ["text/plain", "application/x-www-form-urlencoded"])
def test_the_admin_port_refuses_requests_of_web_pages(cluster, kind):
    """Browsers send these content types to other sites without asking those sites first."""
    assert post(cluster.nodes[0], "/api/v1/cluster/remove", '{"node": 2}', kind)[0] == 415
    assert cluster.leader().status()["voters"] == [1, 2, 3]


def post(node: Node, path, body, kind="application/json"):
    headers = {"Content-Type": kind, "Authorization": "Bearer " + admin_token(node.cluster)}
    request = urllib.request.Request(f"http://{node.admin}{path}", body.encode(), headers)
    with pytest.raises(urllib.error.HTTPError) as refusal:
        urllib.request.urlopen(request, timeout=30)
    text = refusal.value.read().decode()
    assert "error" in json.loads(text), text
    return refusal.value.code, text


@pytest.mark.slow
def test_changes_that_would_stop_the_cluster_are_refused(new_cluster):
    """A leader without a majority steps down after an election timeout. The requests must reach it before that."""
    cluster = new_cluster(serve_options=("--election-ms", "5000"))
    leader = cluster.leader()
    down, up = [node for node in cluster.nodes if node is not leader]
    down.kill()
    with pytest.raises(ClusterError, match="start the others first"):
        cluster.change("remove", "--node", up.number, "--timeout-ms", 1000)
    # The node that is down may be removed.
    cluster.change("remove", "--node", down.number)
    # Removing one of two voters needs both running. The last voter cannot be removed.
    up.kill()
    with pytest.raises(ClusterError, match=f"node {up.number} is not responding"):
        cluster.change("remove", "--node", up.number, "--timeout-ms", 1000, via=[leader])
    up.start()
    cluster.wait_ready(60, [leader, up])
    cluster.change("remove", "--node", up.number)
    with pytest.raises(ClusterError, match="only voter"):
        cluster.change("remove", "--node", leader.number)


@pytest.mark.slow
def test_a_hung_node_counts_for_no_majority(new_cluster):
    cluster = new_cluster()
    leader = cluster.leader()
    hung, healthy = [node for node in cluster.nodes if node is not leader]
    hung.signal(signal.SIGSTOP)
    try:
        wait_until(lambda: leader.status()["reachableVoters"] == 2, 60, "the leader to miss the replies")
        for words in (["remove", "--node", healthy.number], ["transfer", "--to", hung.number], ["upgrade"]):
            with pytest.raises(ClusterError, match=f"node {hung.number} is not responding"):
                cluster.change(*words, "--timeout-ms", 1000, via=[leader])
        leader.stop()
        assert "no working majority without this node" in leader.log_tail(50)
    finally:
        hung.signal(signal.SIGCONT)


@pytest.mark.slow
def test_without_a_majority_nothing_is_changed(new_cluster):
    cluster = new_cluster()
    leader = cluster.leader()
    down, other = [node for node in cluster.nodes if node is not leader]
    down.kill()
    other.kill()
    with pytest.raises(ClusterError, match="no leader|start the others first|not committed|leadership was lost"):
        cluster.change("remove", "--node", down.number, "--timeout-ms", 3000)
    down.start()
    other.start()
    cluster.wait_ready(60)
    assert voters(cluster) == [1, 2, 3]


@pytest.mark.slow
def test_an_added_node_that_never_starts_is_not_promoted(cluster):
    with pytest.raises(ClusterError, match="entries up to 0"):
        cluster.change("add", "--node", 9, *ADDRESSES, "--wait-s", 2)
    status = cluster.leader().status()
    assert status["learners"] == [9] and status["voters"] == [1, 2, 3]
    cluster.change("remove", "--node", 9)
    assert cluster.leader().status()["learners"] == []
