"""Load on links with limited bandwidth is no fault. Only real sockets show how data waits in the kernel."""

import subprocess
import sys
from pathlib import Path

import pytest

from holdfast_cluster.faults import links

STORY = Path(__file__).with_name("slow_links_story.py")


def play(scene):
    if subprocess.run(["unshare", "--net", "--mount", "--pid", "--fork", "true"], capture_output=True).returncode != 0:
        pytest.skip("namespaces cannot be made here: that takes root")
    if reason := links.why_not() or links.why_no_limits():
        pytest.skip(reason)
    done = subprocess.run([sys.executable, STORY, scene], capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, done.stderr[-2000:] + done.stdout


@pytest.mark.slow
def test_a_large_message_does_not_depose_the_leader():
    play("large-message")


@pytest.mark.long
@pytest.mark.slow(seconds=20)
def test_a_follower_that_copies_a_burst_keeps_its_clients():
    play("burst")
