"""A local Debian repository, for tests that must not depend on this machine's pending updates."""

import subprocess
from pathlib import Path

from holdfast_cluster.paths import REPOSITORY


def apt_configuration(folder: Path, newer: str = "", suite: str = "stable-security") -> Path:
    """Returns a file for APT_CONFIG. Its only source has the installed libraries, and an update of `newer`."""
    architecture = subprocess.check_output(["dpkg", "--print-architecture"], text=True).strip()
    installed = subprocess.check_output([REPOSITORY / "docker/libraries", "list"], text=True).splitlines()
    (folder / suite).mkdir(parents=True)
    (folder / "empty").mkdir()
    (folder / suite / "Packages").write_text(
        "".join(
            f"Package: {name}\nVersion: {version}{'+1' if name == newer else ''}\nArchitecture: {architecture}\n\n"
            for name, version in map(str.split, installed)
        )
    )
    (folder / "sources.list").write_text(f"deb [trusted=yes] copy:{folder / suite} ./\n")
    (folder / "apt.conf").write_text(
        f'Dir::Etc "{folder}";\nDir::Etc::Parts "empty";\nDir::Etc::SourceParts "empty";\n'
    )
    return folder / "apt.conf"
