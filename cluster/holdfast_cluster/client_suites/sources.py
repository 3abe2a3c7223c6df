"""Fetches the clients' own test suites at the versions in .venv, checks them, and unpacks them below .cluster/.

The repository contains no copy of them. A SHA-256 over the names and contents of the test files pins what is run, so it
does not matter from where they are downloaded.
"""

import hashlib
import os
import shutil
import subprocess
import sys
import tarfile
from dataclasses import dataclass
from pathlib import Path

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.paths import default_root


@dataclass(frozen=True)
class Suite:
    client: str
    version: str
    # Folder with the tests, in the source package or the repository.
    tests: str
    # Files to run: those whose tests use a broker.
    files: tuple
    # `digest` of the folder `tests`
    sha256: str
    # Repository and commit of the version, if the source package has no tests.
    repository: str = ""
    commit: str = ""
    # Options of `holdfast serve` that the suite expects
    serve_options: tuple = ()
    # Delay of every byte between client and broker, in seconds each way.
    distance: float = 0
    # Kafka version for which the suite is configured. `kafka_version_alone` is for the tests against a single node.
    kafka_version: str = ""
    kafka_version_alone: str = ""
    # Whether the suite shows a client certificate when it connects by TLS.
    has_certificate: bool = False
    pytest_options: tuple = ()
    # File in this folder that points the suite at our cluster.
    plugin: str = ""
    # Packages that only this suite loads. They stay out of .venv, where their pytest plugins would change other tests.
    extras: tuple = ()


# Both suites set these for their own brokers.
QUICK_GROUPS = ("--group-rebalance-delay-ms", "0", "--group-min-session-ms", "1000")
# Other properties of the brokers that the suites set up: broker ids start at 0, committed offsets are in a topic, and
# ACLs restrict only resources that have some. The suites create ACLs through the plain port, without authentication.
LIKE_KAFKA = (
    *QUICK_GROUPS,
    "--first-broker-id",
    "0",
    "--offsets-topic",
    "true",
    "--authorization",
    "true",
    "--allow-without-acl",
    "true",
    "--super-users",
    "User:ANONYMOUS",
)

KAFKA_PYTHON = Suite(
    "kafka-python",
    "3.0.12",
    "test",
    (
        "test/integration/test_admin_integration.py",
        "test/integration/test_consumer_integration.py",
        "test/integration/test_producer_integration.py",
        "test/integration/test_sasl_integration.py",
        "test/integration/test_ssl_integration.py",
    ),
    "f1eae7ef5f8ca00ad1e2a1bca22b68db5237d96bf391ea551bf51ca97ed379f8",
    serve_options=("--default-partitions", "4", *LIKE_KAFKA),
    kafka_version="4.2.0",
    kafka_version_alone="4.2.0",
    plugin="kafka_python_plugin.py",
    # Without this delay, the consumer sometimes misses its topics: it does not ask for those added during its first
    # metadata request until metadata.max.age.ms has passed. With the delay, they are added before that request, while
    # the connection is being set up.
    distance=0.02,
    pytest_options=("-W", "ignore::DeprecationWarning"),
)

AIOKAFKA = Suite(
    "aiokafka",
    "0.14.0",
    "tests",
    tuple(
        f"tests/test_{name}.py"
        for name in (
            "admin",
            "client",
            "conn",
            "consumer",
            "coordinator",
            "pep492",
            "producer",
            "sasl",
            "sender",
            "transactional_consumer",
            "transactional_producer",
        )
    ),
    "66db26c79d441ce7ff8e1e080d3b84148d3db73a519b0fe4cb3a9571e44fbf7c",
    "https://github.com/aio-libs/aiokafka",
    "672947afe85c91b7d953f0259e69837a711d3246",
    serve_options=("--default-partitions", "2", *LIKE_KAFKA),
    kafka_version="3.9.0",
    kafka_version_alone="3.9.0",
    has_certificate=True,
    plugin="aiokafka_plugin.py",
    # The suite reads the Kafka version from the name of the Docker image. Warnings are errors, as in its own settings.
    pytest_options=(
        "--docker-image=holdfast:2.13_3.9.0",
        "--no-pull",
        "-W",
        "error",
        "-W",
        "default:unclosed event loop:ResourceWarning",
    ),
)

KAFKA_SUITES = (KAFKA_PYTHON, AIOKAFKA)

CELERY_STYLE = ("-o", "python_classes=test_*", "-W", "ignore::pytest.PytestUnknownMarkWarning")
# The suites of aiormq and aio-pika raise this limit in their RabbitMQ, too.
LARGE_MESSAGES = ("--amqp-max-message-bytes", str(32 << 20))
AIOMISC = (
    "aiomisc==18.0.40",
    "aiomisc-pytest==2.0.0",
    "aiothreads==1.1.4",
    "colorlog==6.12.0",
    "logging-journald==0.6.12",
)

PY_AMQP = Suite(
    "amqp",
    "5.4.2",
    "t/integration",
    ("t/integration/test_rmq.py",),
    "632c892bbac56c6107787a50ac1342febb1d722449ed9b983b1c4fd50b3738cc",
    plugin="py_amqp_plugin.py",
    # These two tests connect to a public web site, not to the broker.
    pytest_options=(
        *CELERY_STYLE,
        "--deselect",
        "t/integration/test_rmq.py::test_tls_default_certs",
        "--deselect",
        "t/integration/test_rmq.py::test_tls_no_default_certs_fails",
    ),
)

KOMBU = Suite(
    "kombu",
    "5.7.0",
    "t/integration",
    ("t/integration/test_py_amqp.py",),
    "5ede7c0f1acc2ce9f8637ef0a8977e309b556a01d204a28827c9cebbd08acc5d",
    pytest_options=CELERY_STYLE,
)

AIORMQ = Suite(
    "aiormq",
    "7.2.4",
    "tests",
    ("tests",),
    "36a0689725227a7a39c0da31d11a51c9c5e0a8412b37980d9eea87cff6b67b95",
    serve_options=LARGE_MESSAGES,
    plugin="aiormq_plugin.py",
    extras=AIOMISC,
)

AIO_PIKA = Suite(
    "aio-pika",
    "10.2.1",
    "tests",
    ("tests",),
    "25ee0840f8c523d2cf6b441173129a2e902a4f45ce1c49f6d7b3da60b24bd5cf",
    serve_options=LARGE_MESSAGES,
    plugin="aio_pika_plugin.py",
    extras=(*AIOMISC, "shortuuid==1.0.13"),
    # The tests of this file restart RabbitMQ inside a container.
    pytest_options=("--ignore", "tests/test_robust_recovery.py"),
)

AMQP_SUITES = (PY_AMQP, KOMBU, AIORMQ, AIO_PIKA)
SUITES = {suite.client: suite for suite in (*KAFKA_SUITES, *AMQP_SUITES)}


def digest(folder):
    """SHA-256 over path, length and content of all files below `folder`, in the order of their paths."""
    total = hashlib.sha256()
    files = (path for path in folder.rglob("*") if path.is_file() and "__pycache__" not in path.parts)
    for name, path in sorted((str(path.relative_to(folder)), path) for path in files):
        content = path.read_bytes()
        total.update(f"{name}\n{len(content)}\n".encode())
        total.update(content)
    return total.hexdigest()


def run(command, seconds=600):
    try:
        done = subprocess.run(list(map(str, command)), capture_output=True, text=True, timeout=seconds)
    except subprocess.TimeoutExpired:
        raise ClusterError(f"{' '.join(map(str, command))} did not finish within {seconds} s") from None
    if done.returncode != 0:
        last = (done.stderr or done.stdout).strip().splitlines()[-5:]
        raise ClusterError(f"{' '.join(map(str, command))} failed:\n" + "\n".join(last))


def unpack(archive, suite, folder):
    """Unpacks the tests alone. The client itself is the one installed in .venv."""
    with tarfile.open(archive) as tar:
        for member in tar:
            parts = Path(member.name).parts[1:]
            if member.isfile() and Path(*parts).is_relative_to(suite.tests) and ".." not in parts:
                path = folder.joinpath(*parts)
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(tar.extractfile(member).read())


def download(suite, folder):
    """Downloads the source package from PyPI, or the client's repository if the package has no tests."""
    if not suite.repository:
        run(
            [
                sys.executable,
                "-m",
                "pip",
                "download",
                "--quiet",
                "--disable-pip-version-check",
                "--no-deps",
                "--no-binary",
                suite.client,
                "--dest",
                folder,
                f"{suite.client}=={suite.version}",
            ]
        )
        return next(folder.glob("*.tar.gz"))
    origin = os.environ.get("CLUSTER_" + suite.client.upper().replace("-", "_") + "_GIT") or suite.repository
    clone = folder / "clone"
    run(["git", "init", "--quiet", "--bare", clone])
    run(["git", "-C", clone, "fetch", "--quiet", "--depth", "1", origin, suite.commit])
    archive = folder / "tests.tar"
    run(["git", "-C", clone, "archive", "--prefix", "suite/", "--output", archive, suite.commit, suite.tests])
    return archive


def fetch(suite: Suite) -> Path:
    """Returns the folder with the suite's tests. Raises ClusterError if they cannot be fetched or have been changed."""
    folder = default_root() / "suites" / f"{suite.client}-{suite.version}"
    if (folder / suite.tests).is_dir() and digest(folder / suite.tests) == suite.sha256:
        return folder
    shutil.rmtree(folder, ignore_errors=True)
    fresh = folder.with_name(folder.name + ".new")
    shutil.rmtree(fresh, ignore_errors=True)
    (fresh / "download").mkdir(parents=True)
    unpack(download(suite, fresh / "download"), suite, fresh)
    shutil.rmtree(fresh / "download")
    found = digest(fresh / suite.tests)
    if found != suite.sha256:
        raise ClusterError(
            f"the tests of {suite.client} {suite.version} are not those that were pinned: SHA-256 "
            f"{found}, expected {suite.sha256}; they are in {fresh}"
        )
    if suite.extras:
        run(
            [
                sys.executable,
                "-m",
                "pip",
                "install",
                "--quiet",
                "--disable-pip-version-check",
                "--no-deps",
                "--target",
                fresh / "extras",
                *suite.extras,
            ]
        )
    fresh.rename(folder)
    return folder
