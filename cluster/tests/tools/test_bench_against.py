"""cluster/bench --against: its brokers, load generator and picture. No other broker is installed here."""

import socket
from concurrent.futures import ThreadPoolExecutor
from xml.etree import ElementTree

import pytest

from holdfast_cluster import wire
from holdfast_cluster.bench import authentication
from holdfast_cluster.bench.context import Bench, compile_programs
from holdfast_cluster.bench.end_to_end import PLACES, RackedNode, end_to_end
from holdfast_cluster.bench.mixed import metric
from holdfast_cluster.bench.options import parse
from holdfast_cluster.bench.peers.brokers import PROTOCOLS, declare_queue, parse_brokers
from holdfast_cluster.bench.peers.loads import RATES, curve_points, new_topic
from holdfast_cluster.bench.peers.picture import Curve, chart, draw
from holdfast_cluster.certificates import SASL
from holdfast_cluster.errors import ClusterError


@pytest.fixture(scope="module")
def bench(tmp_path_factory):
    made = Bench(parse([]))
    made.directory = tmp_path_factory.mktemp("programs")
    compile_programs(made.directory)
    return made


def test_each_broker_brings_its_port_of_holdfast():
    assert [broker.name for broker in parse_brokers("rabbitmq,nats,kafka=a.example:9092")] == [
        "Holdfast, Kafka port",
        "Holdfast, AMQP port",
        "RabbitMQ, quorum queue",
        "NATS, default",
        "Kafka",
    ]


@pytest.mark.parametrize("value", ("", "kafka", "kafka=", "kafka=a", "kafka=a:70000", "nats=a:1", "nats,nats"))
def test_a_wrong_broker_is_refused(value, capsys):
    with pytest.raises(SystemExit):
        parse(["--against", value])
    assert "argument --against" in capsys.readouterr().err


def test_a_folder_of_kafka_must_have_its_script_and_gives_the_version(tmp_path):
    for path in (tmp_path / "libs" / "kafka_2.13-4.3.1.jar", tmp_path / "bin" / "kafka-server-start.sh"):
        with pytest.raises(SystemExit):
            parse(["--against", f"kafka={tmp_path}"])
        path.parent.mkdir()
        path.touch()
    broker = parse_brokers(f"kafka-sync={tmp_path}")[-1]
    assert (broker.title, broker.folder, broker.address) == ("Kafka 4.3.1, flush.messages=1", tmp_path, "")


def test_a_curve_has_the_rates_that_most_runs_reached():
    runs = [dict.fromkeys(RATES[:count], {"median_us": 1000 * count, "p99_us": 9000}) for count in (1, 2, 3)]
    assert curve_points(runs) == {1000: (2, 9), 2000: (3, 9)}


@pytest.mark.slow
def test_the_picture_says_who_syncs_and_has_a_panel_for_each_percentile():
    curves = [Curve("A & B", True, {1000: (0.5, 2), 2000: (3, 400)}, True), Curve("C", False, {}, False)]
    picture = ElementTree.fromstring(draw(curves, RATES, "conditions"))
    texts = {one.text for one in picture.findall(".//{*}text")}
    assert texts >= {"A & B", "syncs before it acknowledges", "C", "does not sync", "conditions"}
    medians, tails = (panel.lines[0] for panel in chart(curves, RATES, "conditions").axes)
    assert medians.get_xydata().tolist() == [[1000, 0.5], [2000, 3]] and list(tails.get_ydata()) == [2, 400]


def check_running_broker(bench, leader, value):
    broker = parse_brokers(value)[-1]
    with wire.Connection(leader.kafka_port) as link:
        with broker.running(bench) as create:
            host, port, name = new_topic(create)
            result = bench.run(
                f"{broker.protocol}-load", host, port, name, 100, "count=100", "connections=3", "window=7"
            )
            assert result["records"] == 100 and link.list_offset(name, 0, -1)[2] == result["sent"]
        assert name not in link.metadata()["topics"]


def check_authentication(bench, cluster, capfd):
    """Each client logs in, and is refused where the user has no permission."""
    authentication.add_user(cluster)
    node = cluster.node(1)
    for topic in ("bench", "other"):
        wire.create_topic([node.kafka_port], topic, 1)

    def run(*words):
        return bench.run(*words, variables=authentication.VARIABLES)

    for program, port, refusal in (
        ("kafka-load", node.kafka_port + SASL, "error code 29"),
        ("rocketmq-load", node.rocketmq_port, '"code":16'),
    ):
        assert run(program, node.host, port, "bench", 100, "count=2")["records"] == 2
        with pytest.raises(ClusterError):
            run(program, node.host, port, "other", 100, "count=2")
        assert refusal in capfd.readouterr().err
    assert run("queues", "declare", node.amqp_port, "bench", 1, 30_000)["count"] == 1
    with pytest.raises(ClusterError):
        run("queues", "declare", node.amqp_port, "other", 1, 30_000)
    assert "the broker says 403" in capfd.readouterr().err


def load_with_answer(bench, answer, *options):
    """Runs the load generator against a server that gives `answer` to each publish of NATS."""
    with ThreadPoolExecutor() as pool, socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(30)
        result = pool.submit(bench.run, "nats-load", *server.getsockname(), "subject", 10, *options)
        with server.accept()[0] as link, link.makefile("rb") as lines:
            for line in lines:
                if line.startswith(b"PUB"):
                    link.sendall(b"PING\r\nMSG %s 1 %d\r\n%s\r\n" % (line.split()[2], len(answer), answer))
        return result.result()


@pytest.mark.long
@pytest.mark.slow(seconds=5)
def test_the_load_generator_in_each_protocol(bench, new_cluster, capfd):
    leader = new_cluster().wait_ready()
    check_running_broker(bench, leader, f"kafka={leader.bootstrap}")
    check_running_broker(bench, leader, f"rocketmq={leader.rocketmq}")

    host, port = declare_queue(bench, leader, "load-1")
    sent = bench.run("amqp-load", host, port, "load-1", 100, "count=100", "window=7")["sent"]
    assert bench.run("queues", "consume", port, "load-1", sent, 1)["count"] == 111
    check_authentication(bench, new_cluster(nodes=1, serve_options=authentication.SERVE_OPTIONS), capfd)

    with pytest.raises(ClusterError):
        load_with_answer(bench, b'{"error":{}}', "count=1")
    # All messages are planned for the first millisecond, so the median includes 1,000 earlier round trips.
    result = load_with_answer(bench, b'{"seq":1}', "ms=1", "rate=2000000")
    assert result["records"] + result["missed"] == 2000 and result["median_us"] > 1000


@pytest.mark.long
@pytest.mark.slow(seconds=3)
def test_each_message_reaches_the_consumer_at_the_leader_and_at_a_follower(bench, new_cluster):
    bench.cluster = new_cluster(node_type=RackedNode)
    for protocol in PROTOCOLS:
        for place in PLACES:
            # The load generator fails if the consumer gets more or fewer messages than were sent.
            assert end_to_end(bench, protocol, place, 2000, 100)["records"] > 0
    assert metric(bench.followers()[0], "kafka_follower_fetched_bytes_total") > 0


@pytest.mark.long
@pytest.mark.slow
def test_the_baseline_ends_all_its_processes_and_leaves_no_file(bench, scratch):
    assert bench.run("baseline", scratch, "ack", 10)["records"] > 0
    assert bench.run("baseline", scratch, "disk", 10)["p999_us"] > 0
    assert bench.run("baseline", scratch, "bulk", 10)["mb_per_s"] > 0
    assert not list(scratch.iterdir())
