"""cluster/bench --authentication: the load clients log in as an ordinary user with only the permissions of `RULES`."""

import subprocess

from holdfast_cluster.certificates import SASL
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.keys import keyed_environment
from holdfast_cluster.nodes import Cluster
from holdfast_cluster.waiting import wait_until

USER, PASSWORD = "bench", "password-of-bench"
# The plain Kafka port only prepares the cluster. Its super user has no permissions on the ports of the load clients.
SERVE_OPTIONS = ("--authorization", "true", "--super-users", "User:ANONYMOUS", "--sasl-port-offset", str(SASL))
# For the C programs with their own encoders. The password is also the secret of RocketMQ's signatures.
VARIABLES = {"BENCH_USER": USER, "BENCH_PASSWORD": PASSWORD}
LIBRDKAFKA_SETTINGS = (
    "security.protocol=sasl_plaintext",
    "sasl.mechanism=PLAIN",
    f"sasl.username={USER}",
    f"sasl.password={PASSWORD}",
)
# Operation, and prefix of the names. The first prefix covers the topic and the queues.
RULES = (("write", "bench"), ("read", "bench"), ("create", "bench"), ("write", "amq.fanout"), ("read", "amq.fanout"))


def holdfast(cluster, *words):
    command = [str(cluster.binary), *words, "--bootstrap", cluster.bootstrap, "--admin", cluster.admin]
    done = subprocess.run(
        command, input=PASSWORD + "\n", capture_output=True, text=True, env=keyed_environment(cluster)
    )
    if done.returncode != 0:
        raise ClusterError(f"{' '.join(command)} failed (exit {done.returncode}): {done.stderr.strip()}")


def add_user(cluster: Cluster) -> None:
    """Creates `USER` with a password, an access key and `RULES`. Returns when all nodes know them."""
    holdfast(cluster, "user", "set", USER)
    holdfast(cluster, "user", "set-key", USER)
    for operation, prefix in RULES:
        holdfast(cluster, "acl", "add", "--user", USER, "--operation", operation, "--topic", prefix, "--prefix")
    last = cluster.wait_ready().status()["last"]
    wait_until(lambda: all(node.status()["applied"] >= last for node in cluster.nodes), 30, "the rules at all nodes")
