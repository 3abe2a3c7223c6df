"""Restores backups into new clusters, and damages logs."""

import re

from commands import holdfast

SEGMENTS = ("--segment-bytes", str(1 << 20))
SMALL = {"format_options": SEGMENTS,
         "serve_options": (*SEGMENTS, "--max-request-bytes", str(1 << 20), "--cache-bytes", str(1 << 20))}


def damage(data, text):
    """Changes one byte of `text` in the log of a data directory. A record that the node has moved occurs twice."""
    places = [(path, found.start()) for path in data.rglob("*.log")
              for found in re.finditer(re.escape(text), path.read_bytes())]
    assert places, text
    for path, position in places:
        with open(path, "r+b") as file:
            file.seek(position)
            file.write(b"#")


def restore(cluster, backup, data, *flags, node=1, code=0):
    return holdfast(cluster, "restore", "--from", backup, "--data", data, "--node-id", node, "--peers",
                    cluster.shape.address_list("peer"), *SEGMENTS, *flags, code=code)


def cluster_id(output):
    return re.search(r"for node \d+ of cluster (\S+)", output)[1]


def restored(new_cluster, backup, nodes, *flags, serve_options=()):
    """Later nodes get the last entry of the first one, because the backup may grow meanwhile."""
    def prepare(cluster):
        point = ()
        for node in cluster.nodes:
            node.directory.mkdir()
            output = restore(cluster, backup, node.data, *flags, *point, node=node.number)
            point = re.search(r"(--until-entry) (\d+)", output).groups()
            cluster.shape.cluster_id = cluster_id(output)
            cluster.shape.formatted.append(node.number)

    return new_cluster(nodes=nodes, prepare=prepare, format_options=SEGMENTS,
                       serve_options=(*SMALL["serve_options"], *serve_options))
