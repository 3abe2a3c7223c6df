"""Pytest plugin that runs aiokafka's tests against our cluster. It is loaded with -p, before the suite's conftest.

The suite starts Kafka, ZooKeeper and Kerberos in a Docker container. This plugin replaces the fixtures of that
container after conftest is imported and before pytest reads its fixtures.
"""

import os
import pathlib
import subprocess
import sys
import types
from dataclasses import dataclass

import pytest

from holdfast_cluster.certificates import SASL, SASL_SSL, SSL
from holdfast_cluster.nodes import Cluster
from holdfast_cluster.waiting import wait_until

docker = types.ModuleType("docker")
docker.models = types.SimpleNamespace(containers=types.SimpleNamespace(Container=object))
sys.modules.setdefault("docker", docker)


@dataclass
class KafkaServer:
    """Same fields as the class in the suite's conftest."""

    host: str
    port: int
    ssl_port: int
    sasl_plain_port: int
    sasl_ssl_port: int
    container: object = None

    @property
    def hosts(self):
        return [f"{self.host}:{self.port}"]


def holdfast(noun, verb, *words, stdin=None):
    """Runs a holdfast command and waits until every node has applied the change."""
    cluster = Cluster.find(pathlib.Path(os.environ["SUITE_CLUSTER"]))
    command = [os.environ["CLUSTER_HOLDFAST"], noun, verb, "--bootstrap", cluster.bootstrap, *words]
    subprocess.run(command, input=stdin, check=True, capture_output=True, text=True, timeout=60)
    committed = max(node.status()["commit"] for node in cluster.nodes)
    wait_until(lambda: all(node.status()["applied"] >= committed for node in cluster.nodes), 10, "every node")


class AccessRules:
    """Replaces the suite's class that runs kafka-acls.sh."""

    def __init__(self):
        self._active = []

    def add_acl(self, **rule):
        for words in self._commands(**rule):
            holdfast("acl", "add", *words)
        self._active.append(rule)

    def remove_acl(self, **rule):
        for words in self._commands(**rule):
            holdfast("acl", "remove", *words)
        self._active.remove(rule)

    def list_acl(self, principal=None):
        holdfast("acl", "list")

    def cleanup(self):
        for rule in list(self._active):
            self.remove_acl(**rule)

    @staticmethod
    def _commands(operation, allow_principal=None, deny_principal=None, cluster=False, **resources):
        words = ["--user", allow_principal or deny_principal, "--operation", operation.lower()]
        words += ["--deny"] if deny_principal else []
        if cluster:
            yield [*words, "--cluster"]
        for kind, name in resources.items():
            yield [*words, f"--{kind.replace('_', '-')}", name]


class Users:
    """Replaces the suite's class that runs kafka-configs.sh."""

    @staticmethod
    def add_scram_user(username, password):
        holdfast("user", "set", username, stdin=password)


class Unavailable:
    """Replaces something that only Kafka's container has. A test that uses it is skipped."""

    def __init__(self, what):
        self._what = what

    def __getattr__(self, name):
        if name == "cleanup":
            return lambda: None
        pytest.skip(f"needs {self._what}")


@pytest.fixture(scope="session")
def kafka_server():
    host, port = os.environ["SUITE_BROKER"].split(":")
    # The user of the suite's PLAIN logins. Kafka would read it from a file.
    Users.add_scram_user("test", "test")
    yield KafkaServer(host, *(int(port) + offset for offset in (0, SSL, SASL, SASL_SSL)))


@pytest.fixture(scope="session")
def ssl_folder():
    return pathlib.Path(os.environ["SUITE_CERTIFICATES"])


@pytest.fixture(scope="class")
def acl_manager():
    return AccessRules()


@pytest.fixture(scope="class")
def kafka_config():
    return Users()


@pytest.fixture(scope="class")
def kerberos_utils():
    return Unavailable("a Kerberos server")


REPLACED = {
    "kafka_server": kafka_server,
    "ssl_folder": ssl_folder,
    "acl_manager": acl_manager,
    "kafka_config": kafka_config,
    "kerberos_utils": kerberos_utils,
}


def pytest_configure(config):
    config.addinivalue_line("markers", "ssl: tests that need certificates")


@pytest.hookimpl(tryfirst=True)
def pytest_plugin_registered(plugin):
    if isinstance(plugin, types.ModuleType) and pathlib.Path(plugin.__file__ or "").name == "conftest.py":
        for name, fixture in REPLACED.items():
            setattr(plugin, name, fixture)
