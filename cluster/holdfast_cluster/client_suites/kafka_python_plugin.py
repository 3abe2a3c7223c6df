"""Pytest plugin that runs kafka-python's tests against our cluster. It is loaded with -p, before the suite's conftest.

The environment (KAFKA_URI) tells the suite of the running cluster. The source package lacks two files that the suite
needs, and this plugin defines their modules:
- test/__init__.py. Without it, Python would import `test` from the standard library.
- test/service.py, which starts processes. Here nothing has to be started, so placeholders are enough.
"""

import os
import sys
import types
from pathlib import Path

import pytest

from holdfast_cluster.certificates import SSL
from holdfast_cluster.nodes import Cluster


class ExternalService:
    """A broker that runs already."""

    def __init__(self, host, port):
        self.host, self.port = host, port

    def stop(self):
        pass

    def dump_logs(self):
        pass


class SpawnedService:
    def __init__(self, *_, **__):
        pytest.skip("starts a Kafka of its own")


class SecureBroker:
    """The TLS listener of our cluster, instead of a broker that the suite would start."""

    def __init__(self):
        folder = Path(os.environ["SUITE_CERTIFICATES"])
        (folder / "ca-cert").write_bytes((folder / "ca.crt").read_bytes())
        self.ssl_dir = str(folder)
        self.port = Cluster.find(Path(os.environ["SUITE_CLUSTER"])).nodes[0].kafka_port + SSL

    def start(self):
        pass

    def close(self):
        pass


def pytest_collection_finish():
    from test.integration.fixtures import KafkaFixture

    instance = KafkaFixture.instance

    def replaced(*arguments, transport="PLAINTEXT", **options):
        return SecureBroker() if transport == "SSL" else instance(*arguments, transport=transport, **options)

    KafkaFixture.instance = replaced


package, service = types.ModuleType("test"), types.ModuleType("test.service")
package.__path__ = [os.path.join(os.getcwd(), "test")]
package.service = service
service.ExternalService, service.SpawnedService = ExternalService, SpawnedService
sys.modules["test"], sys.modules["test.service"] = package, service
