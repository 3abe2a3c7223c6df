"""The first message of the page "Local clusters" does what the page says."""

import re
import subprocess
import sys

import pytest

from holdfast_cluster.paths import REPOSITORY

PAGE = (REPOSITORY / "Sources" / "Handbook" / "GettingStarted" / "LocalCluster.md").read_text()


def test_the_example_installs_the_client_that_the_tests_use():
    requirement = re.search(r"pip install (\S+)", PAGE)[1]
    assert requirement in (REPOSITORY / "cluster" / "lib" / "requirements.txt").read_text().split()


@pytest.mark.slow
def test_a_first_message_is_stored_and_read_back(cluster):
    example = re.search(r"<<'END'\n(.*?)^END$", PAGE, re.MULTILINE | re.DOTALL)[1]
    source = re.sub(r"\b909([234])\b", lambda port: str(cluster.node(int(port[1]) - 1).kafka_port), example)
    output = subprocess.check_output([sys.executable, "-c", source], text=True, timeout=120)
    assert output == "stored at offset 0\nread back: b'hello'\n"
