"""The skipped tests that `cluster/test --check-skips` expects. Any other skip hides a test that should run."""

import os
import platform
import re
from collections.abc import Iterable, Mapping

# Each reason with which tests skip, and whether this machine may have it.
EXPECTED = {
    r"not root|takes root|only root can": os.geteuid() != 0,
    # The scripts install these tools only for root, and only root can always mount.
    r"no strace|no libfuse3-dev|cannot mount|allows no namespace": os.geteuid() != 0,
    r"cluster/test --all installs it": os.geteuid() != 0,
    r"has no wheel for": platform.machine() != "x86_64",
    # No script installs systemd, because it changes how a machine starts.
    r"there is no systemd-analyze": True,
}


def unexpected(skipped: Iterable[str], expected: Mapping[str, bool] = EXPECTED) -> list[str]:
    """The lines of `skipped` whose reason this machine must not have."""
    reasons = [reason for reason, is_possible in expected.items() if is_possible]
    return [line for line in skipped if not any(re.search(reason, line) for reason in reasons)]
