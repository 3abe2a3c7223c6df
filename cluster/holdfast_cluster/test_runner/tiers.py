"""The tiers of tests, and the commit on which they have passed."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Mapping

from holdfast_cluster.paths import REPOSITORY, default_root

# Each tier includes those before it. Only the last three have complete runs.
TIERS = ("quick", "fast", "release", "all")
# Start of the reason with which a debug build skips a slow Swift test; see Tests/TestTiers.
SLOW_SWIFT_TEST = "slow: runs in a release build"
# File with the commit on which the release tier has just passed. Each user has one, because root runs more tests.
RELEASE_PASS = f"test-release-pass-{os.geteuid()}"


def tier_of(markers: set[str]) -> str:
    """First tier that runs a client test with this set of markers. cluster/pyproject.toml explains them."""
    if "long" in markers:
        return "all"
    if "essential" in markers:
        return "fast"
    return "release" if markers & {"slow", "optimised"} else "quick"


def describe_left(left: Mapping[str, int]) -> str:
    """Sentence about the tests that a run has left out. `left` has their number by tier."""
    commands = {"fast": "cluster/test", "release": "cluster/test --release", "all": "cluster/test --all"}
    return (
        "Left to other tiers: "
        + ", ".join(f"{left[tier]:,} tests to {command}" for tier, command in commands.items() if left[tier])
        + "."
    )


def current_commit() -> str:
    """Short hash of the checkout, with -dirty after an edit. "unknown" outside of a Git repository."""
    done = subprocess.run(
        ["git", "describe", "--always", "--dirty", "--exclude=*"], cwd=REPOSITORY, capture_output=True, text=True
    )
    return done.stdout.strip() or "unknown"


def clean_commit() -> str | None:
    """Short hash of the checkout. None if a file is changed or new, or outside of a Git repository."""
    done = subprocess.run(["git", "status", "--porcelain", "--untracked-files"], cwd=REPOSITORY, capture_output=True)
    return None if done.returncode or done.stdout else current_commit()


def save_release_pass(commit: str) -> None:
    (default_root() / RELEASE_PASS).write_text(commit)


def take_release_pass(commit: str | None) -> bool:
    """Whether `save_release_pass` was called for `commit` since the last call of this function."""
    path = default_root() / RELEASE_PASS
    has_passed = path.exists() and path.read_text() == commit
    path.unlink(missing_ok=True)
    return has_passed
