"""Checks the Swift sources with the toolchain's formatter, and the Python with ruff and the type checker ty."""

import subprocess
from collections.abc import Sequence
from pathlib import Path

from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.processes import session
from holdfast_cluster.test_runner.parts import say
from holdfast_cluster.test_runner.reports import Counts

RUFF = REPOSITORY / ".venv" / "bin" / "ruff"
TY = RUFF.with_name("ty")
SWIFT_PATHS = ("Package.swift", "Sources", "Tests", "cluster/tests/swift", "cluster/holdfast_cluster/planted")


def changed_paths() -> list[str] | None:
    """Files that differ from the last commit, or are new. None if Git cannot tell."""
    done = subprocess.run(
        ["git", "status", "--porcelain", "-z", "--no-renames", "--untracked-files=all"],
        cwd=REPOSITORY,
        capture_output=True,
        text=True,
    )
    return [entry[len("XY ") :] for entry in done.stdout.split("\0") if entry] if done.returncode == 0 else None


def check(name: str, command: Sequence[str | Path], advice: str) -> Counts:
    with session(command, cwd=REPOSITORY, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        output = process.communicate()[0]
    if process.returncode == 0:
        return Counts(passed=1)
    say(f"\nOutput of {name}:\n{output}")
    return Counts(problems=[f"{name}: see above; {advice}"])


def check_style(changed: Sequence[str] | None = None) -> Counts:
    """Runs ruff on all files, and Swift's formatter only on the files `changed` if they are given."""
    counts = Counts(skipped=["ruff: it is missing; to install it, run: cluster/test --install"])
    if RUFF.exists():
        counts = check(
            "ruff",
            [RUFF, "check", "--no-cache", "--output-format=concise", "cluster", "docker"],
            "its rules are in cluster/pyproject.toml",
        )
        counts += check(
            "ruff format",
            [RUFF, "format", "--no-cache", "--diff", "cluster", "docker"],
            "run: .venv/bin/ruff format cluster docker",
        )
    paths = SWIFT_PATHS
    if changed is not None and ".swift-format" not in changed:
        paths = [path for path in changed if path.endswith(".swift") and (REPOSITORY / path).exists()]
        counts.left["release"] += not paths
    if paths:
        counts += check(
            "swift format",
            ["swift", "format", "lint", "--strict", "--recursive", *paths],
            "most findings go away with: swift format --in-place FILE",
        )
    return counts


def check_types() -> Counts:
    """Runs ty. It follows all imports, so it needs the packages that the fast tier does not install."""
    command = [TY, "check", "--project=cluster", "--python=.venv", "--error-on-warning", "--output-format=concise"]
    return check("ty", command, "its rules are in cluster/pyproject.toml")
