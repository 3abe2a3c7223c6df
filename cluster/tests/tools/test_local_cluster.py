"""The build and the settings of a local cluster, and cluster/holdfast."""

import os
import re
import shutil
import socket
import subprocess
from pathlib import Path
from unittest.mock import Mock

import pytest

from holdfast_cluster.local.status import status_text
from holdfast_cluster.paths import REPOSITORY, require_binary
from holdfast_cluster.ports import KINDS, free_ports
from holdfast_cluster.testing.clusters import find_cluster
from holdfast_cluster.testing.port_blocks import next_offset
from holdfast_cluster.waiting import wait_until

PROGRAMS = {"development": ".build/development/debug/holdfast", "release": ".build/release/holdfast"}
STUBS = """require_swift() {{ :; }}
build() {{ say building; if [ "$1" = release ]; then echo "$PWD/{release}"; else echo "$PWD/{development}"; fi; }}
""".format(**PROGRAMS)


@pytest.fixture
def shell(scratch):
    """Runs a line in a copy of the scripts. Both builds are the program under test, marked by the variable BUILD."""
    shutil.copytree(REPOSITORY / "cluster", scratch / "cluster", ignore=shutil.ignore_patterns("tests"))
    with open(scratch / "cluster/lib/needs.sh", "a") as needs:
        needs.write(STUBS)
    for build, path in PROGRAMS.items():
        (scratch / path).parent.mkdir(parents=True)
        (scratch / path).write_text(f'#!/bin/sh\nBUILD={build} exec "{require_binary().absolute()}" "$@"\n')
        (scratch / path).chmod(0o755)
    ports = free_ports(next_offset())
    environment = {
        "PATH": os.environ["PATH"],
        "HOME": str(scratch),
        "CLUSTER_NAME": "mine",
        "CLUSTER_PORT_OFFSET": str(ports.offset),
        "CLUSTER_VOLATILE_DATA": "1",
        **{f"CLUSTER_{kind.upper()}_PORT": str(getattr(ports, kind)) for kind in KINDS},
    }

    def run(line, code=0):
        done = subprocess.run(
            ["bash", "-ec", line], capture_output=True, text=True, timeout=120, cwd=scratch, env=environment
        )
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    yield run
    run("cluster/down --delete")


def nodes(scratch):
    return find_cluster(scratch / ".cluster/mine").nodes


def builds(scratch):
    return {re.search(r"\bBUILD=(\w+)", Path(f"/proc/{node.pid}/environ").read_text())[1] for node in nodes(scratch)}


@pytest.mark.slow(seconds=10)
def test_only_a_stopped_cluster_switches_its_build(shell, scratch):
    output = shell("cluster/up; echo kept | cluster/holdfast produce notes")
    for build, other in (("development", "--release"), ("release", "")):
        refusal = shell(f"cluster/kill 2; cluster/up {other}", code=1)
        assert f"running the {build} build" in refusal and "building" not in refusal
        assert "building" not in shell("cluster/start 2; cluster/status")
        assert builds(scratch) == {build}
        shell(f"cluster/down; cluster/up {other}")
        assert build not in builds(scratch) and shell("cluster/holdfast consume notes") == "kept\n"
    assert ("a development build" in output) == (nodes(scratch)[0].status()["build"] == "development")


@pytest.mark.slow
def test_a_setting_is_applied_or_refused(shell):
    up = "HOLDFAST_DEFAULT_PARTITIONS={} cluster/up --nodes 1".format
    shell("cluster/up --nodes 1; HOLDFAST_LOGIN=alice cluster/up")
    refusal = shell(up(3), code=1)
    assert "did not apply HOLDFAST_DEFAULT_PARTITIONS" in refusal and "building" not in refusal
    shell(f"cluster/down; {up(3)}; {up(3)}; echo third | cluster/holdfast produce wide --partition 2")
    assert "did not apply" in shell(up(4), code=1)
    shell(f"{up(4)} --fresh")
    assert "did not apply" in shell("HOLDFAST_DEFAULT_PARTITIONS=5 cluster/start 1", code=1)
    assert "sets this itself" in shell("cluster/down; HOLDFAST_AMQP_LISTEN=off cluster/up", code=1)


@pytest.mark.slow
def test_a_start_that_fails_does_not_lead_to_the_release_build(shell):
    with socket.create_server(("127.0.0.1", int(shell("echo $((CLUSTER_KAFKA_PORT + CLUSTER_PORT_OFFSET))")))):
        assert "ports in use" in shell("cluster/up", code=1)
    assert "stopped; start it with: cluster/up --name mine\n" in shell("cluster/holdfast help")


@pytest.mark.slow(seconds=10)
def test_the_command_line_reaches_only_the_local_cluster(shell, scratch):
    assert "start one with: cluster/up --name mine" in shell("cluster/holdfast topic list", code=1)
    (scratch / ".config/holdfast").mkdir(parents=True)
    (scratch / ".config/holdfast/contexts").write_text("use = far\n[far]\nbootstrap = 127.0.0.1:1\n")
    shell("cluster/up")
    for fault in ("cut", "kill"):
        shell(f"cluster/{fault} 1; echo {fault} | cluster/holdfast produce notes")
        # Until then, node 1 could pass the change on to its leader, and would have to report an unknown outcome.
        wait_until(lambda: not nodes(scratch)[0].ready(), 60, "node 1 to notice the fault")
        # This change needs the cluster's key.
        shell(f"cd cluster; HOLDFAST_CONTEXT=far HOLDFAST_ADMIN=127.0.0.1:1 ./holdfast vhost set {fault}")
    assert shell("CLUSTER_NAME=other cluster/holdfast --name mine consume notes") == "cut\nkill\n"
    shell("cluster/down")
    with socket.create_server(("127.0.0.1", nodes(scratch)[0].kafka_port)):
        assert "another program is using its ports" in shell("cluster/holdfast topic list", code=1)


def test_the_status_starts_with_its_verdict_and_has_one_row_for_each_node():
    def node(number, pid=7, is_paused=False):
        memory = 2_048_000 if pid else None
        return Mock(number=number, pid=pid, is_paused=is_paused, bootstrap="a:1", resident_kilobytes=lambda: memory)

    common = {"ready": False, "term": 2, "commit": 1639, "learners": [2], "links": [{"node": 3, "reachable": False}]}
    reports = [{"id": 1, "role": "preCandidate", **common}, {"id": 2, "role": "follower", **common}, {"id": None}]
    status = {"nodes": reports, "health": "red", "summary": "No leader.", "alarms": []}
    nodes = [node(1), node(2), node(3, pid=None), node(4, is_paused=True), node(5)]
    assert status_text(nodes, status, "cluster/up").splitlines() == [
        "red: No leader.",
        "",
        "NODE  ROLE         READY  TERM  COMMIT  PEERS           KAFKA  PID  MEMORY",
        "1     candidate    no     2     1,639   cannot reach 3  a:1    7    2,000 MiB",
        "2     learner      no     2     1,639   cannot reach 3  a:1    7    2,000 MiB",
        "3     stopped      no     -     -       -               a:1    -    -",
        "4     paused       no     -     -       -               a:1    7    2,000 MiB",
        "5     unreachable  no     -     -       -               a:1    7    2,000 MiB",
    ]
    assert status_text(nodes, {}, "cluster/up").startswith("unknown: ")
    assert status_text([nodes[2]], {}, "cluster/up").startswith("red: No node is running. Start them with: cluster/up")


def test_no_page_makes_a_topic_with_the_name_of_a_queue_in_the_rabbitmq_guide():
    pages = [REPOSITORY / "README.md"]
    for folder in ("GettingStarted", "Concepts", "Guides", "Reference"):
        pages += REPOSITORY.glob(f"Sources/Handbook/{folder}/*.md")
    topics = re.findall(r"holdfast (?:produce|topic create) (\w+)", "".join(page.read_text() for page in pages))
    guide = (REPOSITORY / "Sources/Handbook/Guides/RabbitMQClients.md").read_text()
    assert topics and [topic for topic in topics if f'"{topic}"' in guide] == []
