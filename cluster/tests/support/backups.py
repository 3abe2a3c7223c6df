"""Restores backups into new clusters, and damages logs."""

import re

from commands import holdfast

SEGMENTS = ("--segment-bytes", str(1 << 20))
SMALL = {"format_options": SEGMENTS,
         "serve_options": (*SEGMENTS, "--max-request-bytes", str(1 << 20), "--cache-bytes", str(1 << 20))}


def damage(data, text):
    """Changes one byte of `text`, where it first occurs in the log of a data directory."""
    path = next(path for path in sorted(data.rglob("*.log")) if text in path.read_bytes())
    with open(path, "r+b") as file:
        file.seek(path.read_bytes().find(text))
        file.write(b"#")


def restore(cluster, backup, data, *flags, node=1, code=0):
    return holdfast(cluster, "restore", "--from", backup, "--data", data, "--node-id", node, "--peers",
                    cluster.shape.address_list("peer"), *SEGMENTS, *flags, code=code)


def cluster_id(output):
    return re.search(r"for node \d+ of cluster (\S+)", output)[1]


def restored(new_cluster, backup, nodes, *flags):
    def prepare(cluster):
        for node in cluster.nodes:
            node.directory.mkdir()
            cluster.shape.cluster_id = cluster_id(restore(cluster, backup, node.data, *flags, node=node.number))
            cluster.shape.formatted.append(node.number)

    return new_cluster(nodes=nodes, prepare=prepare, **SMALL)
