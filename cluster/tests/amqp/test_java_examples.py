"""The examples of the page "Java examples" run with Debian's RabbitMQ client, and print what the page says."""

import re
import subprocess

import pytest

from holdfast_cluster.paths import REPOSITORY

PAGE = (REPOSITORY / "Sources" / "Handbook" / "Guides" / "JavaExamples.md").read_text()
EXAMPLES = re.findall(r"^```java\n(.*?)^```", PAGE, re.MULTILINE | re.DOTALL)
CLASS_PATH = re.search(r"^export CLASSPATH=(.*)", PAGE, re.MULTILINE)[1]


@pytest.mark.slow(seconds=15)
def test_confirms_a_transaction_and_manual_acks(amqp, cluster, scratch):
    amqp.names += ["invoices", "receipts-to-print"]
    assert len(EXAMPLES) == 3
    for example in EXAMPLES:
        path = scratch / (re.search(r"public class (\w+)", example)[1] + ".java")
        path.write_text(re.sub(r"\b567([234])\b", lambda port: str(cluster.node(int(port[1]) - 1).amqp_port), example))
        # The option only shortens the start.
        done = subprocess.run(
            ["java", "-XX:TieredStopAtLevel=1", "-cp", CLASS_PATH, path], capture_output=True, text=True, timeout=180
        )
        expected = "".join(f"{line}\n" for line in re.findall(r"// Prints: (.*)", example))
        assert (done.returncode, done.stdout, done.stderr) == (0, expected, "")
    for queue in amqp.names:
        assert amqp.channel.queue_declare(queue, passive=True).method.message_count == 0
