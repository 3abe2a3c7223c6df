"""Installs the chart, and follows the handbook's page Kubernetes.md under load. test_helm.py runs it in namespaces."""

import base64
import itertools
import json
import os
import re
import ssl
import threading
import time
import traceback
from pathlib import Path

import pika
import requests
import yaml
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from kubelet import CORE, NAMESPACE, Kubelet, api, session, shell, start_control_plane

from holdfast_cluster.certificates import make_node_certificates, openssl
from holdfast_cluster.paths import REPOSITORY, require_binary
from holdfast_cluster.waiting import wait_until

PAGE = (REPOSITORY / "Sources/Handbook/Operations/Kubernetes.md").read_text()
SUFFIX = f"{NAMESPACE}.svc.cluster.local"
VALUES = {
    "image": "holdfast",
    "minReadySeconds": 0,
    "tlsSecret": "tls",
    "peerTLSSecret": "peer",
    "backup": {"claim": "backups"},
    "external": {"domain": "example.com"},
    "monitoring": {"enabled": True},
    "settings": {"cache-bytes": 1 << 25, "election-ms": 1000, "admin-open-reads": True},
    "podLabels": {"team": "shop"},
    "priorityClassName": "broker",
    "podSecurityContext": {"runAsUser": 20002, "runAsGroup": 0, "fsGroup": 20003},
}
UPGRADE = "helm upgrade holdfast docker/helm -f my.yaml"
PATIENCE = 90
kubelet = Kubelet()


def follow(heading, **variables):
    """Runs the block of commands below a heading of the page."""
    print(time.strftime("%T"), heading)
    block = re.search(rf"## {heading}\n.*?```\n(.*?)```", PAGE, re.DOTALL)[1]
    return shell("".join(f"{name}={value}\n" for name, value in variables.items()) + block)


def pod(number):
    return kubelet.pods[f"holdfast-{number}"]


def get(number, path):
    """Text that a pod's admin port serves; empty if it cannot be reached."""
    try:
        return session.get(f"https://{pod(number).address}:8081{path}", verify=False, timeout=(1, 20)).text
    except requests.RequestException:
        return ""


def status(number):
    text = get(number, "/status")
    return json.loads(text) if text.startswith("{") else {}


def settle(replaced=(), count=3):
    """Waits until the pods `replaced` are gone, and `count` ready voters agree. Returns cluster id and leading pod."""

    def agreement():
        pods = [kubelet.pods.get(f"holdfast-{number}") for number in range(count)]
        if all(one and one.is_ready and one not in replaced for one in pods):
            seen = {
                (one["cluster"], one["leader"] - 1) if one.get("voters") == voters and one["leader"] else None
                for one in map(status, range(count))
            }
            return len(seen) == 1 and seen.pop()

    voters = list(range(1, count + 1))
    return wait_until(agreement, PATIENCE, f"{count} ready voters")


class Load:
    """A producer that writes numbers to one topic until `stop`."""

    def __init__(self, release, login, topic, protocol="SASL_SSL"):
        user, password = login.split(":")
        self.settings = {
            "bootstrap.servers": f"{release}.{SUFFIX}:9092",
            "security.protocol": protocol,
            "sasl.username": user,
            "sasl.password": password,
            "sasl.mechanism": "SCRAM-SHA-512",
            "ssl.ca.location": "ca.crt",
            "log_level": 2,
            "socket.connection.setup.timeout.ms": 3000,
            "reconnect.backoff.max.ms": 200,
            "broker.address.ttl": 0,
        }
        self.topic, self.acknowledged, self.errors, self.runs = topic, [], [], True
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()
        self.progress()

    def run(self):
        def note(error, message):
            self.errors.append(error) if error else self.acknowledged.append(message.value())

        producer = Producer({**self.settings, "enable.idempotence": True})
        for number in itertools.takewhile(lambda _: self.runs, itertools.count()):
            producer.produce(self.topic, str(number), on_delivery=note)
            producer.poll(0)
            time.sleep(0.04)  # The pace leaves the processors to Kubernetes.

    def progress(self):
        count = len(self.acknowledged)
        wait_until(lambda: len(self.acknowledged) > count + 10 or self.errors, PATIENCE, "acknowledgements")
        assert not self.errors, self.errors[0]

    def stop(self):
        self.runs = False
        self.thread.join()

    def check(self, count=None):
        """Checks that the topic begins with the first `count` acknowledged records, or with all of them."""
        consumer, found = Consumer({**self.settings, "group.id": "check", "enable.partition.eof": True}), []
        consumer.assign([TopicPartition(self.topic, 0, 0)])
        while not (message := consumer.poll(PATIENCE)).error():
            found.append(message.value())
        consumer.close()
        wanted = self.acknowledged[:count]
        assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
        assert found[: len(wanted)] == wanted, (len(found), len(wanted))


def prepare():
    """Makes what an operator brings along."""
    Path("docker").symlink_to(REPOSITORY / "docker")
    Path("my.yaml").write_text(yaml.dump(VALUES))
    make_node_certificates(Path("."), 5)
    openssl(
        ".",
        "req",
        "-x509",
        "-newkey",
        "ed25519",
        "-nodes",
        "-keyout",
        "tls.key",
        "-out",
        "tls.crt",
        "-subj",
        "/CN=x",
        "-CA",
        "ca.crt",
        "-CAkey",
        "ca.key",
        "-addext",
        f"subjectAltName=DNS:holdfast.{SUFFIX},DNS:holdfast-nodes.{SUFFIX},DNS:*.holdfast-nodes.{SUFFIX},"
        "DNS:*.example.com",
    )
    pairs = ",".join(f"holdfast-{n}.{kind}=node-{n + 1}.{kind}" for n in range(5) for kind in ("crt", "key"))
    shell(f"""kubectl create secret generic tls --from-file=ca.crt,tls.crt,tls.key
        kubectl create secret generic peer --from-file=ca.crt,{pairs}
        kubectl create priorityclass broker --value=1000""")
    api(
        CORE + "/persistentvolumeclaims",
        "POST",
        {
            "metadata": {"name": "backups"},
            "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
        },
    )
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    for kind in ("ServiceMonitor", "PrometheusRule"):
        api(
            "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
            "POST",
            {
                "metadata": {"name": f"{kind.lower()}s.monitoring.coreos.com"},
                "spec": {
                    "group": "monitoring.coreos.com",
                    "names": {"kind": kind, "plural": f"{kind.lower()}s"},
                    "scope": "Namespaced",
                    "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
                },
            },
        )


def default_values():
    """A release without TLS serves clients. A second installation finds its key, password and data."""
    install = "helm install plain docker/helm --set image=holdfast,minReadySeconds=0,replicas=1 --wait"
    shell(install)
    login = base64.b64decode(api(CORE + "/secrets/holdfast-plain-user")["data"]["first-user"]).decode()
    load, before = Load("holdfast-plain", login, "plain", "SASL_PLAINTEXT"), secrets()
    load.stop()
    uninstall = "helm uninstall plain; kubectl wait pod/holdfast-plain-0 --for=delete --timeout=90s"
    shell(f"{uninstall}; {install}")
    load.check()
    assert secrets() == before
    shell(uninstall)


def secrets():
    return [one["data"] for one in api(CORE + "/secrets?labelSelector=app.kubernetes.io/name=holdfast")["items"]]


def access(load, login):
    assert all(pod(0).passes(probe) for probe in ("startupProbe", "livenessProbe"))
    assert "leader" in pod(0).execute("/holdfast status")
    outside = {port["name"]: port["targetPort"] for port in api(CORE + "/services/holdfast-1")["spec"]["ports"]}
    producer = Producer({**load.settings, "bootstrap.servers": f"holdfast-1.example.com:{outside['kafka']}"})
    # A node that answers the leader late is left out for a moment.
    wait_until(
        lambda: (
            {(one.host, one.port) for one in producer.list_topics(timeout=PATIENCE).brokers.values()}
            == {(f"holdfast-{n}.example.com", 9094) for n in range(3)}
        ),
        PATIENCE,
        "the addresses for outside",
    )
    errors = []
    producer.produce("outside", "x", on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(PATIENCE) == 0 and errors == [None], errors
    context, user = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), tuple(login.split(":"))
    context.load_verify_locations("ca.crt")
    for address in ((f"holdfast.{SUFFIX}", 5672), ("holdfast-1.example.com", outside["amqp"])):
        with pika.BlockingConnection(
            pika.ConnectionParameters(
                *address, credentials=pika.PlainCredentials(*user), ssl_options=pika.SSLOptions(context)
            )
        ) as client:
            client.channel().queue_declare("jobs", durable=True)
    for url in ("15672/api/queues", "8081/api/v1/queues"):
        assert "jobs" in requests.get(f"https://holdfast.{SUFFIX}:{url}", auth=user, verify=False, timeout=30).text
    rules = api(f"/apis/monitoring.coreos.com/v1/namespaces/{NAMESPACE}/prometheusrules/holdfast")["spec"]
    assert rules == yaml.safe_load(Path("docker/monitoring/holdfast-alerts.yml").read_text())
    budget = f"/apis/policy/v1/namespaces/{NAMESPACE}/poddisruptionbudgets/holdfast"
    wait_until(lambda: api(budget)["status"]["disruptionsAllowed"] == 1, PATIENCE, "a budget of one")


def confinement():
    """A node has its own user, its own key of all the peers' keys, and the limits for its memory."""
    process = Path(f"/proc/{pod(1).process.pid}")
    assert re.search(r"Uid:\s+20002\s", (process / "status").read_text())
    seen = {path.read_bytes() for path in (process / "root/secrets").rglob("*") if path.is_file()}
    assert [number for number in range(1, 6) if Path(f"node-{number}.key").read_bytes() in seen] == [2]
    assert (pod(1).spec["priority"], pod(1).spec["serviceAccountName"]) == (1000, "holdfast")
    assert pod(1).meta["labels"]["team"] == "shop"
    assert 'holdfast_resource_limit{resource="topics"} 25000\n' in get(1, "/metrics")


def web_ui_without_a_leader():
    path = f"/apis/discovery.k8s.io/v1/namespaces/{NAMESPACE}/endpointslices?labelSelector=kubernetes.io/service-name"
    wait_until(
        lambda: (
            not any(
                end["conditions"]["ready"]
                for part in api(path + "=holdfast")["items"]
                for end in part["endpoints"] or []
            )
        ),
        PATIENCE,
        "a Service without ready pods",
    )
    token = shell(f"{require_binary()} token --key-file {pod(0).volumes['key']}/cluster.key").strip()
    for path, words in (("/", "<title>"), ("/api/v1/overview", '"red"')):
        response = session.get(
            f"https://holdfast-nodes.{SUFFIX}:8081{path}",
            verify=False,
            timeout=30,
            headers={"Authorization": f"Bearer {token}"},
        )
        assert response.ok and words in response.text, response.text


def grow(cluster, load):
    """The old pods restart only when the new ones vote. Five nodes then go on without two of the old ones."""
    old = list(kubelet.pods.values())
    follow("Add nodes or disk space")
    assert settle(replaced=old, count=5)[0] == cluster
    assert "replicas cannot shrink" in shell(UPGRADE, code=1)
    for number in (0, 1):
        pod(number).process.kill()
    load.progress()
    load.stop()
    load.check()


def change_key():
    path = CORE + "/secrets/holdfast-key"
    old, new = api(path)["data"]["cluster.key"], base64.b64encode(os.urandom(32)).decode()
    for step in ({".next": new}, {"": new, ".next": None, ".previous": old}, {".previous": None}):
        before = status(0)["keys"]
        api(path, "PATCH", {"data": {f"cluster.key{name}": value for name, value in step.items()}})
        wait_until(lambda: all(status(number)["keys"] != before for number in range(3)), PATIENCE, "other keys")


def upgrade_and_roll_back(load):
    """Each new pod has a new address. The rollback leads to a revision from before the change of the key."""
    print(time.strftime("%T"), "Upgrade and rollback")
    before, kubelet.most_down = secrets(), 0
    assert "storage cannot change" in shell(f"{UPGRADE} --set storage.size=1Gi", code=1)
    assert "only for" in shell(f"{UPGRADE} --set repair.action=recover", code=1)
    shell(f"{UPGRADE} --set settings.unknown=1")
    wait_until(lambda: pod(2).process and pod(2).process.returncode == 2, PATIENCE, "the pod with the wrong setting")
    load.progress()
    broken = pod(2)
    shell("helm rollback holdfast 1")
    settle(replaced=[broken])
    old = list(kubelet.pods.values())
    shell(f"{UPGRADE} --set settings.metrics-max-topics=500")
    settle(replaced=old)
    load.progress()
    assert secrets() == before and kubelet.most_down == 1, kubelet.most_down


def lose(*numbers):
    """Kills pods at the same time, and replaces their volumes. Returns the old pods."""
    lost = [pod(number) for number in numbers]
    for one in lost:
        one.process.kill()
    for number in numbers:
        follow("Replace a lost volume", LOST=number)
    return lost


def main():
    start_control_plane()
    threading.Thread(target=kubelet.run, daemon=True).start()
    prepare()
    default_values()
    login = follow("Install").splitlines()[-1]
    load, (cluster, _) = Load("holdfast", login, "orders"), settle()
    access(load, login)
    confinement()
    change_key()
    upgrade_and_roll_back(load)
    backed_up = len(load.acknowledged)
    follow("Monitoring and backups")

    pod(0).process.kill()
    assert "holdfast-nodes-are-ready" in shell(f"{UPGRADE} --set settings.metrics-max-topics=7", code=1)
    assert settle(replaced=lose(0))[0] == cluster
    load.progress()

    # Only the leader is sure to have every acknowledged record.
    _, leader = settle()
    others = [number for number in range(3) if number != leader]
    lost = lose(*others)
    wait_until(
        lambda: all(pod(number) not in lost and "recover" in get(number, "/health/ready") for number in others),
        PATIENCE,
        "the empty pods to find the survivor",
    )
    load.stop()
    assert [status(number).get("cluster", cluster) for number in range(3)] == [cluster] * 3
    follow("Recover from two lost volumes", SURVIVOR=leader)
    assert settle()[0] != cluster
    load.check()
    Load("holdfast", login, "later").stop()

    follow("Restore a backup")
    cluster, _ = settle()
    load.check(backed_up)

    grow(cluster, Load("holdfast", login, "growing"))
    pod(2).process.kill()
    web_ui_without_a_leader()


def end(failure):
    traceback.print_exception(failure.exc_value)
    os._exit(1)


threading.excepthook = end
main()
