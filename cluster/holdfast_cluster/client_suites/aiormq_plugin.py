"""Pytest plugin with the two fixtures that point aiormq's tests at a broker. Its source package lacks them."""

import gc
import os
from types import SimpleNamespace

import pytest
from yarl import URL

# The broker, in the shape in which the suite describes a container.
BROKER = SimpleNamespace(
    id="broker",
    host=os.environ["RABBITMQ_HOST"],
    ports={f"{port}/tcp": int(os.environ[f"RABBITMQ_{port}_TCP"]) for port in (5671, 5672)},
)


def pytest_collection_finish():
    # The suite collects garbage after each test. That is much faster without pytest's own objects.
    gc.freeze()


@pytest.fixture(scope="session")
def rabbitmq_container():
    return BROKER


@pytest.fixture(scope="session")
def amqp_direct_url():
    return URL(f"amqp://guest:guest@{BROKER.host}:{BROKER.ports['5672/tcp']}//")
