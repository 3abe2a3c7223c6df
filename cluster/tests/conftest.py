"""Fixtures of the client tests. Most tests share a three-node cluster; those that break things have their own."""

import itertools
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path
from types import SimpleNamespace

import pytest

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
from amqp_client import Client  # noqa: E402
from nodes import REPOSITORY, Cluster, default_root, ephemeral_cluster, require_binary  # noqa: E402
from wire import create_topic  # noqa: E402

OFFSET = int(os.environ.get("CLUSTER_TEST_OFFSET") or 1000)
# Members of the consumer protocol get these times from the broker. Classic members have the same in these tests.
QUICK_MEMBERS = ("--group-consumer-session-ms", "6000", "--group-consumer-heartbeat-ms", "500")
# Port of a RabbitMQ on this machine. The AMQP tests then run against it, which checks what they expect.
RABBITMQ = int(os.environ.get("CLUSTER_TEST_RABBITMQ") or 0)
_numbers = itertools.count(1)


def pytest_configure():
    # SIGTERM and SIGHUP interrupt the run as Ctrl-C does, so that the fixtures stop their nodes.
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)


def pytest_collection_modifyitems(items):
    # The fuzzer is built while the other tests run, so its tests come last.
    items.sort(key=lambda item: item.path.name == "test_fuzz.py")


def pytest_runtest_setup(item):
    if RABBITMQ and "cluster" in item.fixturenames:
        pytest.skip("tests what only Holdfast does")


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    """Adds the ends of the nodes' logs to the report of a failed test."""
    report = (yield).get_result()
    if report.failed:
        for value in getattr(item, "funcargs", {}).values():
            if isinstance(value, Cluster):
                for node in value.nodes:
                    report.sections.append((f"log of node {node.number} ends", node.log_tail(12)))


@pytest.fixture(scope="session")
def shared_cluster():
    options = (*QUICK_MEMBERS, "--amqp-vhosts", "/;odd host")
    cluster = ephemeral_cluster("test", OFFSET, require_binary(), serve_options=options)
    yield cluster
    codes = cluster.stop_all()
    assert all(code == 0 for code in codes.values()), f"a clean stop must exit 0; exit codes: {codes}"
    shutil.rmtree(cluster.directory)


@pytest.fixture
def cluster(shared_cluster):
    """The shared cluster with all nodes ready. Starts nodes that an earlier test has left dead."""
    for node in shared_cluster.nodes:
        node.start()
    shared_cluster.wait_ready(60)
    return shared_cluster


@pytest.fixture(scope="session")
def own_ports():
    """Port offset of the next cluster, above all that were used before.

    A client that an earlier test has left behind still connects to its old ports, and would write to the new nodes.
    """
    return {"offset": OFFSET + 500}


@pytest.fixture
def new_cluster(own_ports):
    """Function that starts a cluster for this test alone. It takes the arguments of `ephemeral_cluster`."""
    started = []

    def make(**options):
        name = f"test-own-{len(started) + 1}"
        cluster = ephemeral_cluster(name, own_ports["offset"], require_binary(), **options)
        own_ports["offset"] = cluster.shape.ports.offset + 20
        started.append(cluster)
        return cluster

    yield make
    for cluster in started:
        cluster.delete()


@pytest.fixture
def scratch():
    """An empty folder for this test, on the disk that clusters use."""
    parent = default_root() / "test-scratch"
    parent.mkdir(parents=True, exist_ok=True)
    directory = Path(tempfile.mkdtemp(dir=parent))
    yield directory
    shutil.rmtree(directory)


@pytest.fixture(scope="session")
def packages(tmp_path_factory):
    """Results of docker/package for this build: `deb`, `archive`, and the folder `files` with the unpacked `deb`."""
    objects = require_binary().parent / "holdfast.product" / "Objects.LinkFileList"
    if not objects.exists():
        pytest.skip(f"{require_binary()} was not built here: {objects} is missing")
    if not shutil.which("dpkg-deb"):
        pytest.skip("packages are made with dpkg-deb, which this machine lacks")
    folder = tmp_path_factory.mktemp("packages")
    done = subprocess.run([REPOSITORY / "docker" / "package", folder], capture_output=True, text=True, timeout=200)
    assert done.returncode == 0, done.stderr
    deb, archive = map(Path, done.stdout.splitlines())
    subprocess.run(["dpkg-deb", "--raw-extract", deb, folder / "files"], check=True)
    yield SimpleNamespace(deb=deb, archive=archive, files=folder / "files")
    shutil.rmtree(folder)


@pytest.fixture
def prometheus():
    """Folder with the programs prometheus and promtool."""
    if not os.environ.get("CLUSTER_PROMETHEUS"):
        pytest.skip("CLUSTER_PROMETHEUS is not set; cluster/test sets it on Debian")
    return Path(os.environ["CLUSTER_PROMETHEUS"])


@pytest.fixture
def small_disk(scratch):
    """Function that mounts a file system of some MiB in memory. Skips the test if this machine does not allow it."""
    mounted = []

    def make(megabytes):
        point = scratch / f"disk-{len(mounted)}"
        point.mkdir()
        done = subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={megabytes}m", "none", str(point)],
                              capture_output=True, text=True)
        if done.returncode != 0:
            pytest.skip(f"cannot mount a small file system here: {done.stderr.strip()}")
        mounted.append(point)
        return point

    yield make
    for point in mounted:
        # Lazy, because a failed test may still have a file open there.
        subprocess.run(["umount", "--lazy", str(point)], check=True)


def on_small_disks(new_cluster, small_disk, megabytes, *serve_options):
    """Starts a cluster with segments of 8 MiB and a small disk for each node. Returns it and the disks by node."""
    segments = ("--segment-bytes", str(8 << 20))
    disks = {}

    def place(cluster):
        for node in cluster.nodes:
            disks[node.number] = small_disk(megabytes)
            node.directory.mkdir(parents=True)
            node.data.symlink_to(disks[node.number])

    cluster = new_cluster(prepare=place, format_options=segments,
                          serve_options=(*segments, "--max-request-bytes", str(4 << 20), *map(str, serve_options)))
    return cluster, disks


def leave_room(disk, megabytes):
    """Changes the size of a small disk so that `megabytes` are free."""
    size = (shutil.disk_usage(disk).used >> 20) + megabytes
    subprocess.run(["mount", "-o", f"remount,size={size}m", str(disk)], check=True)


@pytest.fixture
def topic(cluster):
    """Function that creates a topic with a name of its own and returns the name."""
    def make(partitions=1):
        name = f"topic-{next(_numbers)}"
        create_topic(kafka_ports(cluster), name, partitions)
        return name

    return make


def kafka_ports(cluster):
    return [node.kafka_port for node in cluster.running()]


def follower(cluster):
    leader = cluster.wait_ready(60, cluster.running())
    return next(node for node in cluster.running() if node is not leader)


@pytest.fixture
def amqp_port(request):
    """AMQP port of a follower of the shared cluster, so that the relay to the leader is tested as well."""
    return RABBITMQ or follower(request.getfixturevalue("cluster")).amqp_port


@pytest.fixture
def amqp(amqp_port):
    """An AMQP client. Its queues and exchanges are deleted after the test."""
    with Client(amqp_port) as made:
        yield made
    with Client(amqp_port) as cleaner:
        cleaner.remove_all(made.names)
