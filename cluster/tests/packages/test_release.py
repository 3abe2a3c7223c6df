"""The files of docker/release, run by podman, compose and systemd; and the checksum of the release for arm64."""

import os
import shutil
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest
import yaml

from holdfast_cluster.paths import REPOSITORY, require_binary
from holdfast_cluster.processes import session
from holdfast_cluster.testing.apt import apt_configuration
from holdfast_cluster.waiting import wait_until

HERE = Path(__file__).resolve().parent
BUILD = REPOSITORY / ".build"
TOOLS = BUILD / "containers/bin"
NAMESPACES = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
# Exit code of container_stories.py if podman cannot run a container on this machine.
CANNOT_RUN = 77
# Functions of container_stories.py, and what they need besides podman.
STORIES = {
    "use_the_archive": [],
    "use_the_image": [],
    "use_testcontainers": [BUILD / "testcontainers"],
    "break_the_compose_cluster": [TOOLS / "docker-compose"],
    "upgrade_the_debian_package": [BUILD / "debian"],
}
# One worker runs these tests, so that the release is made once.
pytestmark = [
    pytest.mark.long,
    pytest.mark.optimised,
    pytest.mark.slow(seconds=90),
    pytest.mark.timeout(1500),
    pytest.mark.xdist_group("release"),
]


def require(*needs):
    """Skips the test unless these programs and paths exist."""
    for need in needs:
        if not (shutil.which(need) or Path(need).is_absolute() and Path(need).exists()):
            pytest.skip(f"{need} is missing; cluster/test --all installs it on Debian, with root and micromamba")


def require_podman():
    if subprocess.run([*NAMESPACES, "ip", "link", "add", "type", "bridge"], capture_output=True).returncode != 0:
        pytest.skip("namespaces with a bridge cannot be made here: that takes root and iproute2")
    require("podman", "runc")


def tell(story, folder, release, **variables):
    """Runs a function of container_stories.py in namespaces of its own."""
    run_in_namespaces([HERE / "container_stories.py", story, release], folder, variables, seconds=700)


def run_in_namespaces(words, folder, variables, seconds, is_online=False):
    variables = {
        **variables,
        "PATH": f"{TOOLS}:/usr/sbin:/sbin:{os.environ['PATH']}",
        "HOME": str(folder),
        "PYTHONPATH": str(REPOSITORY / "cluster"),
        "CLUSTER_HOLDFAST": str(require_binary()),
    }
    command = [*NAMESPACES, sys.executable, "-u", *words]
    with (
        open(folder / "output", "w") as log,
        session(command, cwd=folder, env=variables, stdout=log, stderr=log) as process,
        ExitStack() as stack,
    ):
        if is_online:
            own = os.readlink("/proc/self/ns/net")
            wait_until(lambda: os.readlink(f"/proc/{process.pid}/ns/net") != own, 30, "the network namespace")
            stack.enter_context(session(["slirp4netns", "--configure", str(process.pid), "tap0"], stderr=log))
        try:
            code = process.wait(seconds)
        finally:
            print(output := (folder / "output").read_text()[-20000:])
    if code == CANNOT_RUN:
        pytest.skip(f"podman cannot run a container here: {output.strip().splitlines()[-1]}")
    assert code == 0


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    """Folder with the files of docker/release for this build."""
    require_podman()
    folder = tmp_path_factory.mktemp("release")
    tell("make_release", folder, folder / "files", APT_CONFIG=str(apt_configuration(folder / "apt")))
    yield folder / "files"
    shutil.rmtree(folder)


def test_the_checksums_cover_a_whole_release(release):
    checked = subprocess.check_output(["sha256sum", "--check", "SHA256SUMS"], cwd=release, text=True).splitlines()
    assert len(checked) == 6 == len(list(release.iterdir())) - 1
    (libraries,) = release.glob("libraries-*.txt")
    versions = dict(line.split() for line in libraries.read_text().splitlines())
    assert all(versions[name][0].isdigit() for name in ("swift-runtime", "libc6-dev", "libssl-dev", "libzstd-dev"))
    require(BUILD / "helm/bin/helm")
    subprocess.run([BUILD / "helm/bin/helm", "lint", "--strict", "--set=image=i", *release.glob("*.tgz")], check=True)


@pytest.mark.parametrize("story", STORIES)
def test_a_new_user_can(story, release, scratch):
    require(*STORIES[story])
    tell(story, scratch, release)


@pytest.mark.slow(seconds=1200)
@pytest.mark.timeout(6000)
def test_compose_builds_and_starts_a_cluster_from_a_clone(scratch):
    require_podman()
    require("slirp4netns", "/dev/net/tun", TOOLS / "docker-compose", BUILD / "swift-base", REPOSITORY / ".git")
    toolchain = Path(shutil.which("swiftc") or "/opt/swift/usr/bin/swiftc").resolve().parents[2]
    if toolchain == Path("/"):
        pytest.skip("the Swift toolchain has no folder of its own, so it cannot be copied into an image")
    run_in_namespaces([HERE / "clone_story.py", toolchain], scratch, {}, seconds=5400, is_online=True)


def test_compose_accepts_the_file_that_builds_the_image():
    require(TOOLS / "docker-compose")
    subprocess.run([TOOLS / "docker-compose", "config", "--quiet"], cwd=REPOSITORY / "docker", check=True)


def test_actionlint_accepts_the_workflows():
    require(TOOLS / "actionlint")
    subprocess.run([TOOLS / "actionlint", *REPOSITORY.glob(".github/workflows/*")], check=True)


def run_step(job, name, folder, **variables):
    """Runs a step of the release workflow as GitHub does, for the repository Some/Where."""
    workflow = yaml.safe_load((REPOSITORY / ".github/workflows/release.yaml").read_text())
    assert workflow["permissions"] == {"contents": "read"} and "permissions" not in workflow["jobs"]["build"]
    (script,) = (step["run"] for step in workflow["jobs"][job]["steps"] if step.get("name") == name)
    variables = {**os.environ, "GITHUB_REPOSITORY": "Some/Where", **variables}
    return subprocess.run(["bash", "-ec", script], cwd=folder, env=variables).returncode


def test_a_tag_must_name_the_version():
    version = yaml.safe_load((REPOSITORY / "docker/helm/Chart.yaml").read_text())["appVersion"]
    for tag, code in ((f"v{version}", 0), (f"v{version}1", 1)):
        assert run_step("build", "Check that the tag names the version", REPOSITORY, GITHUB_REF_NAME=tag) == code


def test_a_tag_publishes_the_files_and_the_image_of_both_architectures(release, scratch):
    """Both artifacts are this machine's release. The programs docker and gh only record their arguments."""
    own = subprocess.check_output(["dpkg", "--print-architecture"], text=True).strip()
    for architecture in ("amd64", "arm64"):
        folder = scratch / f"holdfast-{architecture}"
        folder.mkdir()
        for file in release.iterdir():
            shutil.copy(file, folder / file.name.replace(own, architecture))
        (folder / "SHA256SUMS").write_text((release / "SHA256SUMS").read_text().replace(own, architecture))
    for program in ("docker", "gh"):
        (scratch / program).write_text(f'#!/bin/sh\necho {program} "$@" >> {scratch}/calls\n')
        (scratch / program).chmod(0o755)
    variables = {"PATH": f"{scratch}:{os.environ['PATH']}", "GITHUB_REF_NAME": "v1.2.3", "GITHUB_ENV": "variables"}
    image = "ghcr.io/some/where:1.2.3"
    assert run_step("publish", "Push the image", scratch, **variables) == 0
    assert (scratch / "variables").read_text() == f"IMAGE={image}\n"
    assert run_step("publish", "Publish the release", scratch, **variables, IMAGE=image) == 0
    assert f"docker manifest create {image} {image}-amd64 {image}-arm64\n" in (scratch / "calls").read_text()
    checked = subprocess.check_output(["sha256sum", "--check", "../SHA256SUMS"], cwd=scratch / "release")
    assert len(checked.splitlines()) == 10
    node = yaml.safe_load((scratch / "release/compose.yaml").read_text())["services"]["node1"]
    assert node["image"] == image and "pull_policy" not in node


def test_arm64_uses_the_crc_instructions_only_if_the_processor_has_them(scratch):
    require("qemu-aarch64", "/usr/aarch64-linux-gnu/lib/libc.a")
    # The release is built with the C compiler of Swift's toolchain, too.
    clang = Path(shutil.which("swiftc") or "/opt/swift/usr/bin/swiftc").resolve().with_name("clang")
    module, program, log = REPOSITORY / "Sources/System/CChecksum", scratch / "check", scratch / "instructions"
    subprocess.run(
        [
            clang,
            "--target=aarch64-linux-gnu",
            "-march=armv8-a",
            "-O2",
            "-Wall",
            "-Werror",
            "-static",
            "-fuse-ld=lld",
            "-Wl,--wrap=getauxval",
            f"-I{module}/include",
            module / "crc32c.c",
            HERE / "checksum_on_arm.c",
            "-o",
            program,
        ],
        check=True,
    )
    for arguments, uses_instructions in (((), True), (("without",), False)):
        subprocess.run(["qemu-aarch64", "-d", "in_asm", "-D", log, program, *arguments], check=True)
        assert ("crc32cx" in log.read_text()) == uses_instructions
