"""SeaweedFS as an S3 server on this machine, for tests and benchmarks."""

from __future__ import annotations

import json
import socket
from pathlib import Path

from holdfast_cluster.paths import REPOSITORY

KEY_ID, SECRET = "AKIAHOLDFASTTESTS", "secret/of+the/tests"
WEED = REPOSITORY / ".build" / "seaweedfs" / "bin" / "weed"
_reservations: list[socket.socket] = []


def reserve_port() -> int:
    """Returns a port for a server that sets SO_REUSEADDR. Linux gives it to no other socket until this process ends."""
    holder = socket.socket()
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    _reservations.append(holder)
    return holder.getsockname()[1]


def server_command(folder: Path, anonymous: bool = False) -> tuple[list[str | Path], int]:
    """Returns the command, which must run in `folder`, and its S3 port. `anonymous` allows unsigned requests, too."""
    users = [{"name": "tests", "credentials": [{"accessKey": KEY_ID, "secretKey": SECRET}], "actions": ["Admin"]}]
    if anonymous:
        users.append({"name": "anonymous", "actions": ["Admin"]})
    (folder / "users.json").write_text(json.dumps({"identities": users}))
    names = [f"{part}.port{kind}" for part in ("s3", "master", "volume", "filer") for kind in ("", ".grpc")]
    ports = {name: reserve_port() for name in names}
    return [
        WEED,
        "server",
        "-s3",
        "-dir=.",
        "-ip=127.0.0.1",
        "-s3.config=users.json",
        "-s3.port.iceberg=0",
        "-master.telemetry=false",
        "-master.volumeSizeLimitMB=256",
        "-volume.max=1000",
        "-volume.minFreeSpace=0",
        "-filer.localSocket=filer.socket",
        "-s3.localSocket=s3.socket",
        *(f"-{name}={port}" for name, port in ports.items()),
    ], ports["s3.port"]
