"""The key of a local cluster: .cluster/NAME/cluster.key. `holdfast format` copies it into each data directory."""

from __future__ import annotations

import hashlib
import hmac
import os
from contextlib import suppress
from pathlib import Path
from typing import Protocol


class KeyOwner(Protocol):
    """The part of `nodes.Cluster` that its key depends on."""

    directory: Path

    def environment(self) -> dict[str, str] | None: ...


def key_file(cluster: KeyOwner) -> Path:
    """Path of the cluster's key. If the file is missing, it gets the key of a formatted node, or else a new one."""
    path = cluster.directory.absolute() / "cluster.key"
    if not path.exists():
        copy = next(cluster.directory.glob("node-*/data/cluster.key"), None)
        with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
            file.write(copy.read_bytes() if copy else os.urandom(32))
    return path


def admin_token(cluster: KeyOwner) -> str:
    """Token for the header "Authorization: Bearer", as `holdfast token` prints it."""
    key = key_file(cluster).read_bytes()
    if len(key) != 32:  # The file holds the key as text.
        key = key.strip() if len(key.strip()) == 32 else hashlib.sha256(key.strip()).digest()
    return "admin-" + hmac.digest(key, b"holdfast admin token\0admin", "sha256").hex()


def keyed_environment(cluster: KeyOwner) -> dict[str, str]:
    """Environment for commands that need the key. Builds without keys ignore the variable, but would refuse a flag."""
    return {
        **(cluster.environment() or os.environ),
        "HOLDFAST_KEY_FILE": str(key_file(cluster)),
        "HOLDFAST_TOKEN_FILE": "",
    }


def link_key(cluster: KeyOwner, admin: str) -> None:
    """Links .cluster/.keys/HOST:PORT to the key. There `holdfast` finds the key for a local admin address."""
    folder = cluster.directory.parent / ".keys"
    folder.mkdir(exist_ok=True)
    for link in folder.iterdir():
        if link.name == admin or not link.exists():
            link.unlink(missing_ok=True)
    with suppress(FileExistsError):  # A cluster in another network namespace has just taken the same address.
        (folder / admin).symlink_to(key_file(cluster))
