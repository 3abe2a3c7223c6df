"""cluster/dev/compare-management: compares the management API with that of RabbitMQ."""

import argparse
import os
import subprocess
import sys

from holdfast_cluster.arguments import whole
from holdfast_cluster.bench.peers.rabbitmq import RabbitCluster, RabbitNode
from holdfast_cluster.compare_management.differences import compare
from holdfast_cluster.keys import keyed_environment
from holdfast_cluster.nodes import ephemeral_cluster
from holdfast_cluster.paths import require_binary
from holdfast_cluster.ports import free_ports
from holdfast_cluster.processes import running_as


class ManagedRabbitNode(RabbitNode):
    def format(self):
        super().format()
        (self.directory / "enabled_plugins_file").write_text(
            "[rabbitmq_management,rabbitmq_shovel_management,rabbitmq_federation_management].\n"
        )
        with open(self.directory / "rabbitmq.conf", "a") as file:
            file.write(f"management.tcp.ip = {self.host}\nmanagement.tcp.port = {self.management_port}\n")


def on_rabbitmq(record, offset):
    cluster = RabbitCluster(free_ports(offset), nodes=1, node_type=ManagedRabbitNode)
    try:
        cluster.form()
        return record(cluster.nodes[0]).results
    finally:
        cluster.kill_all()
        cluster.stop_mapper()


def on_holdfast(record, offset):
    cluster = ephemeral_cluster(
        "compare-management",
        offset,
        require_binary(),
        nodes=1,
        serve_options=("--authorization", "true", "--super-users", "User:ANONYMOUS;User:guest"),
    )
    try:
        for words in (
            ["set", "guest", "--bootstrap", cluster.bootstrap],
            ["set-tags", "guest", "administrator", "--admin", cluster.nodes[0].admin],
        ):
            subprocess.run(
                [cluster.binary, "user", *words],
                input=b"guest\n",
                env=keyed_environment(cluster),
                stdout=subprocess.DEVNULL,
                check=True,
            )
        return record(cluster.nodes[0]).results
    finally:
        cluster.delete()


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="cluster/dev/compare-management",
        allow_abbrev=False,
        description="Sends the same requests to one node of Holdfast and one of RabbitMQ. Prints where the status "
        "codes, the headers or the fields differ, apart from the exceptions in differences.py.",
    )
    parser.add_argument("--port-offset", type=whole, default=2000, help="first port offset to try (default 2000)")
    offset = parser.parse_args().port_offset
    if os.environ.get("CLUSTER_ONLY_CHECK"):
        return 0
    from holdfast_cluster.compare_management.steps import (
        Recording,  # It needs pika, which the check of the arguments lacks.
    )

    pairs = list(zip(on_holdfast(Recording, offset), on_rabbitmq(Recording, offset), strict=True))
    differences = sorted({line for (request, ours), (_, theirs) in pairs for line in compare(request, ours, theirs)})
    fields = sum(len(theirs) for _, (_, theirs) in pairs)
    print(*differences, f"{len(pairs)} requests, {fields} fields and headers, {len(differences)} differences", sep="\n")
    return int(bool(differences))


if __name__ == "__main__":
    with running_as("cluster/dev/compare-management", OSError):
        sys.exit(main())
