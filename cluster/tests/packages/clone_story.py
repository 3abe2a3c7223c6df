"""clone_story.py TOOLCHAIN: runs `docker compose up` in a fresh clone, and prints its time and peak memory.

test_release.py starts it in namespaces of its own, with a route to Debian's mirrors. No registry is used. The base
image is a stand-in: a minimal Debian with the packages of swift:6.3-bookworm, and the toolchain in TOOLCHAIN.
"""

import os
import re
import sys
import time
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress
from pathlib import Path

from podman import SECONDS, engine, shell, wait_healthy

from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.waiting import wait_until

SOURCES = """deb http://deb.debian.org/debian bookworm main
deb http://deb.debian.org/debian bookworm-updates main
deb http://deb.debian.org/debian-security bookworm-security main
"""


def import_base_image():
    """Like the real image, it has no package lists and no downloaded packages."""
    (name,) = re.findall(r"^FROM (swift:\S+)", Path("clone/docker/Dockerfile").read_text(), re.MULTILINE)
    shell(f"cp -a {REPOSITORY}/.build/swift-base base; rm -r base/var/lib/apt/lists/* base/var/cache/apt/*")
    Path("base/etc/apt/sources.list").write_text(SOURCES)
    # Podman refuses an archive that has a directory twice.
    shell(
        f"(cd {sys.argv[1]} && find ./usr ! -type d) | tar -c -C base . -C {sys.argv[1]} --files-from=- | "
        f"podman import --change ENV=PATH=/usr/sbin:/usr/bin - docker.io/library/{name}"
    )


def of_all_processes(name):
    """Contents of a file in /proc for each process of these namespaces."""
    for path in Path("/proc").glob(f"[0-9]*/{name}"):
        # The process may have exited.
        with suppress(FileNotFoundError, ProcessLookupError):
            yield path.read_text()


def cpu_seconds():
    """CPU time of all processes, including the children that they have waited for."""
    ticks = sum(int(field) for text in of_all_processes("stat") for field in text.rpartition(")")[2].split()[11:15])
    return ticks / os.sysconf("SC_CLK_TCK")


def memory_mib():
    texts = "".join(of_all_processes("smaps_rollup"))
    return sum(map(int, re.findall(r"^Pss: *(\d+)", texts, re.MULTILINE))) >> 10


def measure(script):
    began, cpu_before, peak = time.monotonic(), cpu_seconds(), 0
    with ThreadPoolExecutor() as pool:
        running = pool.submit(shell, script, seconds=5000)
        while wait([running], timeout=1).not_done:
            peak = max(peak, memory_mib())
    print(running.result())
    print(f"{time.monotonic() - began:.0f} s, {cpu_seconds() - cpu_before:.0f} s of CPU time, at most {peak} MiB")


def main():
    wait_until(lambda: shell("ip route show default"), SECONDS, "the route of slirp4netns")
    shell("echo nameserver 10.0.2.3 > resolv.conf; mount --bind resolv.conf /etc/resolv.conf")
    commit = shell(f"git clone --quiet {REPOSITORY} clone; git -C clone rev-parse HEAD")
    import_base_image()
    os.chdir("clone/docker")
    measure(f"CLUSTER_COMMIT={commit} docker-compose up -d 2>&1")
    wait_healthy(*(f"holdfast-node{number}-1" for number in (1, 2, 3)))
    shell("docker-compose exec -T node1 holdfast produce greetings", stdin="hello\n")
    assert shell("docker-compose exec -T node2 holdfast consume greetings") == "hello"
    version = shell("docker-compose exec -T node3 holdfast version")
    print(version)
    assert {"release build", f"commit {commit}"} <= set(version.splitlines()) and "\npackage libssl-dev " in version


# The driver vfs would copy the toolchain for each instruction of the Dockerfile.
with engine(driver="overlay"):
    main()
