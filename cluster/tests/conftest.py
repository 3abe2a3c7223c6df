"""Fixtures of the client tests. Most tests share a three-node cluster; those that break things have their own."""

import gc
import itertools
import os
import shutil
import signal
import subprocess
import tempfile
import threading
from contextlib import ExitStack
from pathlib import Path
from types import SimpleNamespace

import pytest
from aiokafka.consumer.fetcher import Fetcher
from aiokafka.errors import NotLeaderForPartitionError
from crc32c import crc32c
from kafka.cluster import ClusterMetadata
from kafka.protocol.schemas import StructField

from holdfast_cluster import wire
from holdfast_cluster.certificates import make_certificates
from holdfast_cluster.keys import admin_token
from holdfast_cluster.nodes import Cluster
from holdfast_cluster.paths import REPOSITORY, default_root, require_binary
from holdfast_cluster.planted.main import TEST_BUILD, build
from holdfast_cluster.shards import ephemeral_shards
from holdfast_cluster.testing.amqp_client import Client
from holdfast_cluster.testing.api_client import Api
from holdfast_cluster.testing.buckets import any_bucket, bucket, moto, program, seaweedfs, signed_bucket  # noqa: F401
from holdfast_cluster.testing.clusters import (
    delete_checked,
    fail_if_crashed,
    follower,
    kafka_ports,
    start_cluster,
    wait_applied,
)
from holdfast_cluster.testing.commands import run
from holdfast_cluster.testing.port_blocks import SHARD_BROKERS, SHARED_OFFSET, next_offset
from holdfast_cluster.testing.rocketmq_clients import QUICK_TIMERS, Clients
from holdfast_cluster.testing.tiering import tiered  # noqa: F401
from holdfast_cluster.wire import create_topic

# Members of the consumer protocol get these times from the broker. Classic members have the same in these tests.
QUICK_MEMBERS = ("--group-consumer-session-ms", "6000", "--group-consumer-heartbeat-ms", "500")
# Port of a RabbitMQ on this machine. The AMQP tests then run against it, which checks what they expect.
RABBITMQ = int(os.environ.get("CLUSTER_TEST_RABBITMQ") or 0)
_numbers = itertools.count(1)


def lock_decoder_cache_of_kafka_python():
    """Works around a race in kafka-python 3.0.12 and 3.0.13, which compile each decoder at its first use.

    Two threads that do so at once can cache a broken decoder. Then no client of this process can connect any more.
    """
    unlocked, lock = StructField.compiled_decode_from, threading.RLock()

    def locked(*arguments, **options):
        with lock:
            return unlocked(*arguments, **options)

    StructField.compiled_decode_from = locked


def retry_outdated_metadata_requests_of_kafka_python():
    """Works around a race in kafka-python 3.0.12, if a consumer subscribes while a metadata request is under way.

    The answer lacks the new topic, but counts as the update for it. The consumer then reads nothing for five minutes.
    """
    refresh = ClusterMetadata._do_refresh_metadata

    async def refresh_until_current(metadata, node):
        asked = set(metadata._topics)
        await refresh(metadata, node)
        if metadata._topics - asked:
            metadata.request_update()

    ClusterMetadata._do_refresh_metadata = refresh_until_current


def refresh_metadata_after_refused_offset_requests_of_aiokafka():
    """Works around a fault in aiokafka 0.14, if the leader changes before a consumer has its first offset.

    The consumer then asks the former leader again and again, until its metadata expires after five minutes.
    """
    request = Fetcher._proc_offset_request

    async def request_and_refresh(fetcher, *arguments):
        try:
            return await request(fetcher, *arguments)
        except NotLeaderForPartitionError:
            fetcher._client.force_metadata_update()
            raise

    Fetcher._proc_offset_request = request_and_refresh


def pytest_configure(config):
    refresh_metadata_after_refused_offset_requests_of_aiokafka()
    lock_decoder_cache_of_kafka_python()
    retry_outdated_metadata_requests_of_kafka_python()
    # `wire` may use only the standard library, so its own checksum is slow for large batches.
    wire.crc32c = crc32c
    # With the default of 700 objects, garbage collection takes an eighth of the time that a worker computes.
    gc.set_threshold(50_000)
    # SIGTERM and SIGHUP interrupt the run as Ctrl-C does, so that the fixtures stop their nodes.
    # A background job starts with SIGINT ignored, and the programs that the tests interrupt would inherit that.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    # cluster/test sends SIGTERM to the workers, too. Their controller waits until they have exited: if it were
    # interrupted itself, it would kill them before their fixtures have stopped.
    if config.getoption("numprocesses", None):
        signal.signal(signal.SIGTERM, lambda *_: None)
    # Tests start the programs in cluster/holdfast_cluster, which need this path; needs.sh sets the same.
    os.environ["PYTHONPATH"] = f"{REPOSITORY}/cluster"
    # No test may depend on the file system of its folder.
    os.environ["CLUSTER_VOLATILE_DATA"] = "1"
    if worker := os.environ.get("PYTEST_XDIST_WORKER"):
        os.environ["CLUSTER_ROOT"] = str(default_root() / "test-workers" / worker)


def pytest_collection_modifyitems(items):
    # The longest tests come first, so that all workers end at about the same time.
    items.sort(key=lambda item: -max((mark.kwargs.get("seconds", 0) for mark in item.iter_markers("slow")), default=0))


def pytest_runtest_setup(item):
    if RABBITMQ and "cluster" in item.fixturenames:
        pytest.skip("tests what only Holdfast does")


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    """Adds the ends of the logs of nodes and RocketMQ clients to the report of a failed test."""
    report = (yield).get_result()
    if report.failed:
        fixtures = getattr(item, "funcargs", {}).values()
        for value in itertools.chain.from_iterable(one if isinstance(one, tuple) else [one] for one in fixtures):
            if isinstance(value, Cluster):
                for node in value.nodes:
                    report.sections.append((f"log of node {node.number} ends", node.log_tail(12)))
            if isinstance(value, Clients):
                report.sections += [(f"log of {client} ends", client.log_tail()) for client in value.started]


@pytest.fixture(scope="session")
def shared_cluster():
    # The losses of one test must not raise an alarm in the next one.
    options = (*QUICK_MEMBERS, *QUICK_TIMERS, "--amqp-vhosts", "/;odd host", "--loss-alarm-ms", "0")
    cluster = start_cluster("test", SHARED_OFFSET, serve_options=options)
    yield cluster
    codes = cluster.stop_all()
    assert all(code == 0 for code in codes.values()), f"a clean stop must exit 0; exit codes: {codes}"
    shutil.rmtree(cluster.directory)


@pytest.fixture
def cluster(shared_cluster):
    """The shared cluster with all nodes ready. Starts nodes that an earlier test has stopped or killed."""
    try:
        fail_if_crashed(shared_cluster)
    finally:
        for node in shared_cluster.nodes:
            node.start()
    shared_cluster.wait_ready(60)
    yield shared_cluster
    fail_if_crashed(shared_cluster)


@pytest.fixture
def new_cluster():
    """Function that starts a cluster for this test alone. It takes the arguments of `ephemeral_cluster`."""
    started = []

    def make(**options):
        name = f"test-own-{len(started) + 1}"
        cluster = start_cluster(name, **options)
        started.append(cluster)
        return cluster

    yield make
    delete_checked(*started)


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
    done = subprocess.run([REPOSITORY / "docker" / "package", folder], capture_output=True, text=True, timeout=400)
    assert done.returncode == 0, done.stderr
    deb, archive = map(Path, done.stdout.splitlines())
    subprocess.run(["dpkg-deb", "--raw-extract", deb, folder / "files"], check=True)
    yield SimpleNamespace(deb=deb, archive=archive, files=folder / "files")
    shutil.rmtree(folder)


@pytest.fixture
def unpackaged_program():
    """Skips the test on the program of a package, which is static and stripped."""
    if "INTERP" not in subprocess.check_output(["readelf", "-lW", require_binary()], text=True):
        pytest.skip("the program of a package has no symbols, and ignores LD_PRELOAD")


@pytest.fixture
def plant(monkeypatch):
    """Function that makes the test use a program with the named defect.

    The program is built here, unless CLUSTER_PLANTED_HOLDFAST names one that `cluster/dev/planted --build` has built.
    """

    def use(defect):
        if not (given := os.environ.get("CLUSTER_PLANTED_HOLDFAST")):
            build(["holdfast"], TEST_BUILD)
        monkeypatch.setenv("CLUSTER_HOLDFAST", given or str(TEST_BUILD.products / "holdfast"))
        monkeypatch.setenv("PLANTED_BUG_NAME", defect)
        monkeypatch.setenv("SWIFT_BACKTRACE", "enable=no")

    return use


@pytest.fixture
def prometheus():
    """Folder with the programs prometheus and promtool."""
    folder = Path(os.environ.get("CLUSTER_PROMETHEUS") or REPOSITORY / ".build" / "prometheus" / "usr" / "bin")
    if not folder.is_dir():
        pytest.skip(f"{folder} is missing; cluster/test --release unpacks Prometheus there on Debian")
    return folder


@pytest.fixture
def small_disk(scratch):
    """Function that mounts a file system of some MiB in memory. Skips the test if this machine does not allow it."""
    mounted = []

    def make(megabytes):
        point = scratch / f"disk-{len(mounted)}"
        point.mkdir()
        done = subprocess.run(
            ["mount", "-t", "tmpfs", "-o", f"size={megabytes}m", "none", str(point)], capture_output=True, text=True
        )
        if done.returncode != 0:
            pytest.skip(f"cannot mount a small file system here: {done.stderr.strip()}")
        mounted.append(point)
        return point

    yield make
    for point in mounted:
        # Lazy, because a failed test may still have a file open there.
        subprocess.run(["umount", "--lazy", str(point)], check=True)


@pytest.fixture
def topic(cluster):
    """Function that creates a topic with a name of its own and returns the name."""

    def make(partitions=1):
        name = f"topic-{next(_numbers)}"
        create_topic(kafka_ports(cluster), name, partitions)
        wait_applied(cluster)
        return name

    return make


@pytest.fixture
def cli(cluster):
    """Function that runs a command and checks its exit code. Returns the output; after a failure, also the errors."""

    def call(*words, code=0, stdin="", **variables):
        got, out, err = run(*words, "--bootstrap", cluster.bootstrap, stdin=stdin, **variables)
        assert got == code, out + err
        return out + err if code else out

    return call


@pytest.fixture
def amqp_port(request):
    """AMQP port of a follower of the shared cluster, so that the way to the leader is tested as well."""
    return RABBITMQ or follower(request.getfixturevalue("cluster")).amqp_port


@pytest.fixture
def amqp(amqp_port):
    """An AMQP client. Its queues and exchanges are deleted after the test."""
    with Client(amqp_port) as made:
        yield made
    with Client(amqp_port) as cleaner:
        cleaner.remove_all(made.names)


@pytest.fixture
def rocketmq(scratch):
    """Starts producers and consumers of RocketMQ's Python packages. They end with the test."""
    with Clients(scratch) as clients:
        yield clients


@pytest.fixture
def new_shards():
    """Function that starts shards of these sizes for this test. It takes the options of `ephemeral_shards`."""
    with ExitStack() as stack:

        def make(*sizes, **options):
            shards = stack.enter_context(
                ephemeral_shards(
                    "test-shard",
                    [next_offset() for _ in sizes],
                    require_binary(),
                    sizes,
                    serve_options=QUICK_TIMERS,
                    brokers=SHARD_BROKERS,
                    tolerates_stalls=True,
                    **options,
                )
            )
            for cluster in shards:
                stack.callback(fail_if_crashed, cluster)
            return shards

        yield make


@pytest.fixture(scope="module")
def certificates(tmp_path_factory):
    folder = tmp_path_factory.mktemp("certificates")
    make_certificates(folder)
    return folder


@pytest.fixture
def api(cluster):
    return Api(follower(cluster), admin_token(cluster))
