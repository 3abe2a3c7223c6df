"""Clusters on the file systems of the fixture `small_disk`."""

import shutil
import subprocess


def on_small_disks(new_cluster, small_disk, megabytes, *serve_options, segment_bytes=8 << 20):
    """Starts a cluster with a small disk for each node. Returns it and the disks by node."""
    segments = ("--segment-bytes", str(segment_bytes))
    largest_request = ("--max-request-bytes", str(segment_bytes // 2))
    disks = {}

    def place(cluster):
        for node in cluster.nodes:
            disks[node.number] = small_disk(megabytes)
            node.directory.mkdir(parents=True)
            node.data.symlink_to(disks[node.number])

    cluster = new_cluster(
        prepare=place, format_options=segments, serve_options=(*segments, *largest_request, *map(str, serve_options))
    )
    return cluster, disks


def leave_room(disk, megabytes):
    """Changes the size of a small disk so that `megabytes` are free."""
    size = (shutil.disk_usage(disk).used >> 20) + megabytes
    subprocess.run(["mount", "-o", f"remount,size={size}m", str(disk)], check=True)
