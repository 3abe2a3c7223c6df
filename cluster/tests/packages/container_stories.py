"""container_stories.py STORY RELEASE: uses the files in the folder RELEASE as a new user would.

test_release.py starts it in namespaces of its own, so the usual ports are free. STORY is a function of this file.
"""

import json
import re
import subprocess
import sys
import time
from pathlib import Path
from urllib.request import urlopen

from container_clients import Writers
from podman import SECONDS, engine, shell, succeeds, wait_healthy

from holdfast_cluster import remoting, wire
from holdfast_cluster.certificates import make_certificates
from holdfast_cluster.management import Management
from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.testing.amqp_client import Client
from holdfast_cluster.waiting import wait_until

RELEASE = Path(sys.argv[2])
LOAD = f"podman load --input {RELEASE}/holdfast_*.image.tar"
NODES = {number: f"holdfast-node{number}-1" for number in (1, 2, 3)}


def make_release():
    """Makes the release. Ends with 77 if podman cannot even run a program of this system."""
    shell("mkdir probe probe/usr; ln -s usr/lib usr/lib64 probe")
    probe = subprocess.run(
        "podman run --rm --publish 1:1 --volume /usr:/usr:ro --rootfs $PWD/probe /usr/bin/true",
        shell=True,
        capture_output=True,
        text=True,
    )
    if probe.returncode != 0:
        print(probe.stderr)
        sys.exit(77)
    print(shell(f"{REPOSITORY}/docker/release {RELEASE}"))


def use_the_archive():
    began = time.monotonic()
    shell(f"tar -xzf {RELEASE}/holdfast-*.tar.gz --strip-components 1")
    subprocess.Popen(["bin/holdfast", "dev", "--data=data"], env={})
    assert (
        shell(
            "PATH=bin; holdfast health --wait-s 60 >&2; echo hello | holdfast produce greetings >&2; "
            "holdfast consume greetings"
        )
        == "hello"
    )
    print(f"a first message after {time.monotonic() - began:.1f} s")


def use_the_image():
    began = time.monotonic()
    shell(LOAD)
    shell(
        "podman run -d --name dev -p 29092:9092 -p 25672:5672 -p 35672:15672 -p 28081:8081 -p 29876:9876 "
        "-p 30911:10911 holdfast dev --kafka-advertise 127.0.0.1:29092 --rocketmq-advertise 127.0.0.1:29876"
    )
    wait_healthy("dev")
    shell("kcat -P -b 127.0.0.1:29092 -t orders", stdin="kafka\n")
    print(f"a first message after {time.monotonic() - began:.1f} s")
    with remoting.Connection(29876) as name_server, remoting.Connection(30911) as broker:
        assert name_server.brokers("orders") == {"holdfast-0": "127.0.0.1:30911"}
        broker.send("orders", b"rocketmq").ok()
    assert shell("podman exec dev holdfast consume orders").split() == ["kafka", "rocketmq"]
    shell("podman exec dev holdfast queue declare jobs")
    with Client(25672) as amqp:
        amqp.publish("jobs", b"amqp", mandatory=True)
    assert Management(35672)("GET queues/%2F/jobs")["name"] == "jobs"
    with urlopen("http://127.0.0.1:28081/api/v1/access", timeout=SECONDS) as response:
        assert json.load(response)["messages"], "the web UI shows messages without a token"
    shell("podman stop --time 60 dev")
    assert shell("podman wait dev") == "0"
    assert "'docker run IMAGE dev'" in shell("podman run --rm holdfast", code=2)
    shell("podman cp dev:/usr/share/doc/holdfast . && grep -q OpenSSL holdfast/libraries/libssl-dev.txt")
    check_tls()


def check_tls():
    """The health check follows the node to HTTPS, and commands trust the image's root certificates."""
    roots = "/etc/ssl/certs/ca-certificates.crt"
    assert int(shell(f"podman cp dev:{roots} . && grep -c 'BEGIN CERT' ca-certificates.crt")) > 100
    Path("tls").mkdir()
    make_certificates(Path("tls"))
    shell("chmod -R a+rX tls; echo 'admin-tls = true' > tls/conf; chmod a+r tls/conf")
    run = "podman run -d -v $PWD/tls:/tls -e HOLDFAST_TLS_CERTIFICATE=/tls/server.crt"
    run += " -e HOLDFAST_TLS_KEY=/tls/server.key"
    shell(f"{run} --name by-variable -e HOLDFAST_ADMIN_TLS=true holdfast dev")
    shell(f"{run} --name by-file -v $PWD/tls/ca.crt:{roots} holdfast dev --config /tls/conf")
    wait_healthy("by-variable", "by-file")
    assert "certificate" in shell("podman exec by-variable holdfast health --admin https://127.0.0.1:8081", code=1)
    assert shell("podman exec by-file holdfast health --admin https://127.0.0.1:8081") == "ready"


def use_testcontainers():
    """Runs the example of the handbook."""
    shell(LOAD)
    page = (REPOSITORY / "Sources/Handbook/GettingStarted/LocalCluster.md").read_text()
    (example,) = re.findall(r"^```python\n(.*?)^```", page, re.MULTILINE | re.DOTALL)
    # Ryuk removes forgotten containers. Its image is in a registry.
    shell(
        f"TESTCONTAINERS_RYUK_DISABLED=true PYTHONPATH={REPOSITORY}/.build/testcontainers {sys.executable} -",
        stdin=example,
    )


def leader(numbers=NODES):
    def find():
        for number in numbers:
            with urlopen(f"http://127.0.0.1:{8080 + number}/status", timeout=SECONDS) as response:
                if json.load(response)["role"] == "leader":
                    return number
        return None

    return wait_until(find, SECONDS, "a leader")


def break_the_compose_cluster():
    shell(f"{LOAD}; cp {RELEASE}/compose.yaml .; docker-compose up -d")
    wait_healthy(*NODES.values())
    shell("docker-compose exec -T node1 holdfast queue declare jobs")
    assert all(Management(port)("GET queues/%2F/jobs")["name"] == "jobs" for port in (15672, 15673, 15674))
    wire.create_topic([9092, 9093, 9094], "rocketmq", 1)
    first = leader()
    writers = Writers(first)
    writers.wait_for_progress()

    shell(f"podman network disconnect holdfast_default {NODES[first]}")
    leader(set(NODES) - {first})
    writers.wait_for_progress()
    assert not succeeds(f"podman healthcheck run {NODES[first]}"), "a node that is cut off is not healthy"
    shell(f"podman network connect --alias node{first} holdfast_default {NODES[first]}")
    wait_healthy(*NODES.values())

    # A reboot stops all containers, and podman-restart.service then runs this command.
    shell("podman stop --all")
    assert shell(f"podman wait {' '.join(NODES.values())}").split() == ["0"] * 3
    shell("podman start --all --filter restart-policy=always")
    wait_healthy(*NODES.values())
    writers.wait_for_progress()

    # All nodes are killed, and one loses its volume.
    shell("docker-compose kill; docker-compose down; podman volume rm holdfast_data3; docker-compose up -d")
    wait_healthy(*NODES.values())
    writers.wait_for_progress()
    writers.stop_and_check()


def upgrade_the_debian_package():
    """There is no earlier release, so the old package is this one with a lower version."""

    def machine(script, code=0):
        return shell("podman exec -i debian bash -eo pipefail", code, stdin=script)

    shell(
        f"mkdir packages; cp {RELEASE}/*.deb packages/new.deb; dpkg-deb --raw-extract packages/new.deb old; "
        "sed -i 's/^Version: /&0~/' old/DEBIAN/control; dpkg-deb -Znone --build old packages/old.deb"
    )
    # With SYS_ADMIN, systemd can make the mounts that protect the system from the unit.
    shell(
        "podman run -d --name debian --systemd always --cap-add SYS_ADMIN "
        f"-v $PWD/packages:/packages -v /var/lib/holdfast --rootfs {REPOSITORY}/.build/debian:O /lib/systemd/systemd"
    )
    wait_until(lambda: succeeds("podman exec debian systemctl is-active multi-user.target"), SECONDS, "systemd")
    if succeeds("ldd old/usr/bin/holdfast"):
        # CLUSTER_HOLDFAST names a program that could not be linked statically.
        shell("cp $(ldd old/usr/bin/holdfast | grep -o '/[^ ]*') packages")
        machine("cp /packages/lib* /usr/lib")
    process = "systemctl show --value --property MainPID holdfast"
    machine("""
        rm -f /usr/sbin/policy-rc.d
        dpkg --install /packages/old.deb
        printf 'node-id = 1\\npeers = 1=127.0.0.1:7001\\n' >> /etc/holdfast/holdfast.conf
        runuser -u holdfast -- holdfast format --config /etc/holdfast/holdfast.conf \\
            --cluster-id "$(cat /proc/sys/kernel/random/uuid)"
        systemctl enable --now holdfast
        echo one | holdfast produce orders
        systemctl reload holdfast""")
    first = machine(process)
    status = machine(f"cat /proc/{first}/status")
    assert all(re.search(line, status) for line in (r"Uid:\t[1-9]", r"Seccomp:\t2", r"CapBnd:\t0+\n")), status
    assert machine(f"findmnt --task {first} -no OPTIONS --target / | tail -1").startswith("ro,")
    machine(f"kill -KILL {first}; holdfast health --wait-s {SECONDS}")
    second = machine(process)
    machine("dpkg --install /packages/new.deb")
    assert machine(process) == second != first, "an upgrade does not restart the node"
    machine("systemctl restart holdfast; echo two | holdfast produce orders")
    machine("dpkg --remove holdfast; test ! -e /usr/bin/holdfast")
    assert machine(process) == "0"
    machine("cp /etc/holdfast/holdfast.conf /srv; dpkg --purge holdfast; test ! -e /etc/holdfast")
    machine("dpkg --install /packages/new.deb; cp /srv/holdfast.conf /etc/holdfast; systemctl start holdfast")
    assert machine("holdfast consume orders").split() == ["one", "two"]


with engine():
    globals()[sys.argv[1]]()
