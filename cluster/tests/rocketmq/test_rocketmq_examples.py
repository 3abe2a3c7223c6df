"""The examples of the pages "Using RocketMQ clients" and "Where messages get lost" do what the pages say."""

import os
import re
import signal
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pytest

from holdfast_cluster.keys import keyed_environment
from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.spools import Spool
from holdfast_cluster.testing.rocketmq_clients import NEW, SECONDS, package_folder


def examples(page, language):
    text = (REPOSITORY / "Sources" / "Handbook" / page).read_text()
    return re.findall(rf"^```{language}\n(.*?)^```", text, re.MULTILINE | re.DOTALL)


def with_ports(example, cluster):
    example = re.sub(r"\b909([234])\b", lambda port: str(cluster.node(int(port[1]) - 1).kafka_port), example)
    return re.sub(r"\b987([678])\b", lambda port: str(cluster.node(int(port[1]) - 5).rocketmq_port), example)


def check_output(example, output):
    """The output has each line that a comment of the example promises. The C++ library prints other lines, too."""
    promised = re.findall(r"^# Prints: (.*)", example, re.MULTILINE)
    assert promised and set(promised) <= set(output.splitlines()), example + output


def run_python(example, cluster, variables=None):
    command = [sys.executable, "-c", with_ports(example, cluster)]
    check_output(example, subprocess.check_output(command, env=variables, text=True, timeout=2 * SECONDS))


def run_with_cpp_library(example, cluster, scratch):
    """The library fails a first send while another of its threads connects. Only then is the example started again."""
    # The library's threads would keep the process alive after an exception.
    hook = "import os, sys; sys.excepthook = lambda *e: (sys.__excepthook__(*e), print(e[1], flush=True), os._exit(1))"
    while True:
        home = tempfile.mkdtemp(dir=scratch)
        variables = {"HOME": home, "PYTHONPATH": str(package_folder(NEW)), "PATH": ""}
        try:
            return run_python(f"{hook}\n{example}", cluster, variables)
        except subprocess.CalledProcessError as error:
            logs = b"".join(log.read_bytes() for log in Path(home).glob("logs/*/*.log*"))
            if "No route info" not in error.output or b"get timed_mutex timeout" not in logs:
                raise


@pytest.mark.slow
def test_the_examples_for_rocketmq_print_what_they_promise(cluster, scratch):
    programs = examples("Guides/RocketMQClients.md", "python")
    assert len(programs) == 4
    with ThreadPoolExecutor(len(programs)) as pool:
        list(pool.map(lambda program: run_with_cpp_library(program, cluster, scratch), programs))


@pytest.mark.slow
def test_the_example_for_grpc_prints_what_it_promises(cluster, scratch):
    [program] = examples("Guides/GRPCClients.md", "python")
    run_python(program, cluster, {"HOME": str(scratch)})


@pytest.mark.slow
def test_the_example_of_a_kafka_transaction_prints_what_it_promises(cluster):
    [program] = examples("Concepts/DeliverySemantics.md", "python")
    produce = [cluster.binary, "produce", "tickets", "--bootstrap", cluster.bootstrap]
    subprocess.run(produce, input=b"ticket\n" * 100, check=True, timeout=SECONDS)
    run_python(program, cluster)


@pytest.mark.slow
def test_the_commands_work_and_the_spool_bridges_an_outage(new_cluster, scratch):
    """The cluster is new, because a backup of the shared one would copy the data of all other tests."""
    cluster = new_cluster()
    flush, copies, outage, delivery, backup = examples("Concepts/WhereMessagesGetLost.md", "sh")
    spool = Spool(cluster)
    script = "\n".join([flush, copies, "echo cluster/down; read", outage, "echo cluster/up; read", delivery, backup])
    script = with_ports(script, cluster).replace("9192", str(spool.kafka_port)).replace("8181", str(spool.admin_port))
    variables = keyed_environment(cluster) | {
        "PATH": f"{cluster.binary.parent}:{os.environ['PATH']}",
        "HOLDFAST_BOOTSTRAP": cluster.bootstrap,
        "HOLDFAST_ADMIN": ",".join(f"{node.host}:{node.admin_port}" for node in cluster.nodes),
    }
    output = ""
    with subprocess.Popen(
        ["timeout", str(2 * SECONDS), "bash", "-ec", script],
        cwd=scratch,
        env=variables,
        text=True,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        start_new_session=True,
    ) as shell:
        try:
            for line in shell.stdout:
                output += line
                if line == "cluster/down\n":
                    cluster.kill_all()
                elif line == "cluster/up\n":
                    for node in cluster.nodes:
                        node.start()
                    cluster.wait_ready(SECONDS)
                else:
                    continue
                print(file=shell.stdin, flush=True)
            assert shell.wait() == 0, output
        finally:
            with suppress(ProcessLookupError):
                os.killpg(shell.pid, signal.SIGKILL)
    check_output(script, output)
