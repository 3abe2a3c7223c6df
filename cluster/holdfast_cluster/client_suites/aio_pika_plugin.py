"""Pytest plugin that replaces the Docker client of aio-pika's tests: the container that they start is our broker."""

import sys
from unittest.mock import MagicMock

from holdfast_cluster.client_suites.aiormq_plugin import BROKER, pytest_collection_finish  # noqa: F401

docker = MagicMock(__name__="tests.docker_client")
docker.DockerClient.return_value.run.return_value = BROKER
sys.modules[docker.__name__] = docker
