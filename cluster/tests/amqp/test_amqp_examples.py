"""The examples of the page "Using RabbitMQ clients" do what the page says."""

import re
import subprocess
import sys
from contextlib import contextmanager

import pytest

from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.testing.amqp_client import SECONDS
from holdfast_cluster.waiting import wait_until

PAGE = REPOSITORY / "Sources" / "Handbook" / "Guides" / "RabbitMQClients.md"
PUBLISHER, CONSUMER, RETRIES = re.findall(r"^```python\n(.*?)^```", PAGE.read_text(), re.MULTILINE | re.DOTALL)


@contextmanager
def running(example, cluster):
    """Runs an example with the ports of `cluster`. Yields a function that waits for its output."""
    source = re.sub(r"\b567([234])\b", lambda port: str(cluster.node(int(port[1]) - 1).amqp_port), example)
    with subprocess.Popen([sys.executable, "-c", source], stdout=subprocess.PIPE, text=True) as process:
        try:
            yield lambda: process.communicate(timeout=2 * SECONDS)[0]
        finally:
            process.kill()


@pytest.mark.slow
@pytest.mark.essential
def test_publisher_and_consumer_survive_the_death_of_the_leader(amqp, cluster):
    amqp.names.append("pizzas")
    leader = cluster.leader()
    amqp.channel.queue_declare("pizzas", durable=True)
    with running(CONSUMER, cluster) as consumed:
        wait_until(
            lambda: amqp.channel.queue_declare("pizzas", passive=True).method.consumer_count, SECONDS, "the consumer"
        )
        start = leader.status()["commit"]
        with running(PUBLISHER, cluster) as published:
            wait_until(lambda: leader.status()["commit"] > start + 10, SECONDS, "the first orders")
            leader.kill()
            assert (published(), consumed()) == ("all orders are confirmed\n", "100 orders are done\n")
    leader.start()
    cluster.wait_ready(60)


@pytest.mark.slow
def test_a_job_is_retried_after_a_delay(amqp, cluster):
    amqp.names += ["chores", "chores.wait"]
    with running(RETRIES, cluster) as output:
        assert output() == "done after 2 failures\n"
