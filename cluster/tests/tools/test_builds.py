"""Safety checks, progress, and conditions for incremental builds. cluster/dev/check-incremental tries real edits."""

import shutil
import subprocess

import pytest

from holdfast_cluster.builds import (
    BUILDS,
    DEVELOPMENT,
    RELEASE,
    RELEASE_TESTS,
    Progress,
    commit_of,
    copy_package,
    package_targets,
)
from holdfast_cluster.paths import REPOSITORY

pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("builds")]


@pytest.fixture(scope="module")
def dependencies():
    return {name: target.dependencies for name, target in package_targets().items()}


def test_each_target_lists_the_dependencies_of_its_dependencies(dependencies):
    assert "Raft" in dependencies["KafkaGateway"]
    for name, direct in dependencies.items():
        assert set().union(*(dependencies[other] for other in direct)) - {"WebUI", "CCommit"} <= direct, name


def test_no_swift_module_depends_on_the_web_ui_or_on_a_program_that_contains_it(dependencies):
    assert [name for name, direct in dependencies.items() if direct & {"WebUI", "holdfast"}] == ["CWebUIAccess"]


def test_no_swift_module_depends_on_the_commit(dependencies):
    assert [name for name, direct in dependencies.items() if "CCommit" in direct] == ["CVersion"]


def test_the_commit_is_that_of_the_clone_or_a_given_one(scratch, monkeypatch):
    monkeypatch.delenv("CLUSTER_COMMIT", raising=False)
    (scratch / "copy").mkdir()
    (scratch / "file").write_text("one")
    git = ["git", "-C", scratch, "-c", "user.name=n", "-c", "user.email=n@example.com"]
    for words in ("init", "add file", "commit -m first", "tag -am first v1"):
        subprocess.run([*git, *words.split()], check=True, capture_output=True)
    commit = subprocess.check_output([*git, "rev-parse", "HEAD"], text=True).strip()
    assert (commit_of(scratch), commit_of(scratch / "copy")) == (commit, "unknown")
    (scratch / "file").write_text("changed")
    assert commit_of(scratch) == f"{commit}-dirty"
    monkeypatch.setenv("CLUSTER_COMMIT", "abc")
    assert commit_of(scratch / "copy") == "abc"


def test_the_program_has_no_simulator_and_tests_of_the_log_need_no_gateway(dependencies):
    assert not dependencies["holdfast"] & {"Simulator", "SimulatedIO"}
    assert not dependencies["LogStoreTests"] & {"Node", "GatewayCore"}


@pytest.mark.parametrize("header", ("Sources/System/COpenSSL/shim.h", "Sources/System/CSystem/include/constants.h"))
def test_only_a_changed_c_header_changes_the_options(scratch, header):
    build, options = DEVELOPMENT.of_copy(scratch), []
    for path in ("Sources/Core/Raft/Raft.swift", "Sources/Handbook/Changelog.md", header):
        copy_package(scratch, {path: "changed"})
        options.append(build.command)
    assert options[0] == options[1] != options[2]


def test_a_copy_of_the_package_follows_the_sources_and_keeps_unchanged_files(scratch):
    kept, added = scratch / "Package.swift", "Sources/Core/Raft/Added.swift"
    copy_package(scratch, {added: "", "Sources/Core/Raft/Raft.swift": ""})
    written = kept.stat().st_mtime_ns
    shutil.rmtree(scratch / "Sources/Base/Bytes")
    copy_package(scratch)
    assert kept.stat().st_mtime_ns == written and not (scratch / added).exists()
    for path in ("Sources/Core/Raft/Raft.swift", "Sources/Base/Bytes/ByteSlice.swift"):
        assert (scratch / path).read_bytes() == (REPOSITORY / path).read_bytes()


@pytest.mark.essential
def test_no_build_turns_off_a_safety_check():
    flags = (REPOSITORY / "Package.swift").read_text() + str([build.options for build in BUILDS.values()])
    assert [flag for flag in ("-enforce-exclusivity", "-Ounchecked", "-remove-runtime-asserts") if flag in flags] == []
    assert "-enable-testing" not in RELEASE.options
    assert RELEASE_TESTS.options == (*RELEASE.options, "-Xswiftc", "-enable-testing")


@pytest.mark.optimised
def test_the_optimised_node_checks_exclusive_access():
    objects = RELEASE_TESTS.objects(["Node"])
    assert "swift_beginAccess" in subprocess.check_output(["nm", "--undefined-only", *objects], text=True)


def test_a_build_shows_done_of_total_without_a_terminal(capsys):
    progress = Progress("building")
    with progress.counting(["Broker"]):
        # Bytes is below Records, and was up to date.
        progress.add("[3/4] Compiling HoldfastRecords Batch.swift\n")
        progress.show()
    assert [line.partition(",")[0] for line in capsys.readouterr().err.splitlines()] == [
        "building: 2 of 3 modules",
        "building: 3 of 3 modules",
    ]
