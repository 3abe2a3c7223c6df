"""Safely configured applications get a clean report from `holdfast doctor`, and leave the cluster green.

CLUSTER_TEST_SAFE_JOBS sets how many jobs each one finishes. With 1600, they run for about ten minutes.
"""

import os
import shutil
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from holdfast_cluster.keys import admin_token
from holdfast_cluster.testing.api_client import Api
from holdfast_cluster.testing.clusters import follower, metric
from holdfast_cluster.waiting import wait_until

NAMES = ("with_celery.py", "with_dramatiq.py", "with_symfony.php", "with_rpc.py", "with_fanout.py")
PROGRAMS = [Path(__file__).parent / "safe_applications" / name for name in NAMES]
JOBS = int(os.environ.get("CLUSTER_TEST_SAFE_JOBS", "30"))
SECONDS = 120 + JOBS


def start(stack, program, url, output, role):
    command = ["php" if program.suffix == ".php" else sys.executable, program, role]
    with output.open("a") as out, output.with_suffix(".log").open("a") as log:
        process = subprocess.Popen(command, env={**os.environ, "AMQP_URL": url}, stdout=out, stderr=log)
    stack.callback(process.wait)
    stack.callback(process.kill)
    return process


@pytest.mark.slow(seconds=30)
@pytest.mark.timeout(2 * SECONDS)
def test_safe_applications_cause_no_finding_and_no_alarm(new_cluster, scratch):
    if not shutil.which("php"):
        pytest.skip("PHP is not installed")
    cluster = new_cluster()
    api = Api(follower(cluster), admin_token(cluster))
    outputs = {program: scratch / f"{program.stem}.out" for program in PROGRAMS}
    with ExitStack() as stack:
        processes = []
        for program, output in outputs.items():
            for role, node in (("worker", 1), ("publisher", 2)):
                url = f"amqp://guest:guest@127.0.0.1:{cluster.node(node).amqp_port}"
                processes.append((output, start(stack, program, url, output, role)))

        def is_finished():
            for output, process in processes:
                assert process.poll() is None, output.with_suffix(".log").read_text()
            # The applications must really cause the drops that do not count.
            reasons = ("unroutable", "expired")
            missing = [one for one in reasons if not metric(api.node, f'holdfast_queues_drops_total{{reason="{one}"}}')]
            if not any(queue["name"].startswith("dlq.") for queue in api("/queues")["queues"]):
                missing.append("rejected")
            missing += [path.stem for path in outputs.values() if len(path.read_text().splitlines()) < JOBS]
            print("waiting for", missing)
            assert api("/doctor", ignore="no-backup")["findings"] == []
            assert api("/overview")["alarms"] == []
            return not missing

        wait_until(is_finished, SECONDS, f"{JOBS} jobs of each application, and each kind of drop")
