"""cluster/dev/pauses: clients go on after the leader has failed or a host has become unreachable."""

import os
import subprocess

import pytest

from holdfast_cluster.paths import REPOSITORY

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can make network namespaces")


def clients_that_went_on(*options):
    done = subprocess.run(
        [REPOSITORY / "cluster/dev/pauses", "--seconds", "120", *options], capture_output=True, text=True, timeout=280
    )
    assert done.returncode == 0, done.stderr
    return [line.split(maxsplit=1)[1] for line in done.stdout.splitlines()[1:] if ">" not in line]


@pytest.mark.long
@pytest.mark.slow(seconds=80)
@pytest.mark.timeout(300)
def test_clients_leave_an_unreachable_leader():
    assert clients_that_went_on("--only", "librdkafka_producer", "--only", "command_line", "--only", "spool") == [
        "a new leader",
        "librdkafka_producer",
        "librdkafka_producer socket.timeout.ms=5000",
        "command_line",
        "spool",
    ]


@pytest.mark.long
@pytest.mark.slow(seconds=70)
@pytest.mark.timeout(300)
@pytest.mark.parametrize("fault", ["cut-off", "killed"])
def test_clients_with_default_settings_find_the_new_leader(fault):
    assert clients_that_went_on("--leader", fault, "--defaults", "--only", "librdkafka", "--only", "pika_list") == [
        "a new leader",
        "librdkafka_producer",
        "librdkafka_idempotent",
        "librdkafka_consumer",
        "pika_list_publisher",
        "pika_list_consumer",
    ]


@pytest.mark.long
@pytest.mark.slow(seconds=65)
@pytest.mark.timeout(300)
def test_unreachable_consumers_without_heartbeats_give_their_messages_and_queues_back():
    assert clients_that_went_on(
        "--unreachable", "consumers", "--only", "sent-to", "--only", "idle", "--only", "queue"
    ) == [
        "amqp_holder state=idle",
        "amqp_holder state=sent-to",
        "exclusive_queue",
    ]
