"""Kubernetes for kubernetes_story.py: real etcd, API server and controllers, and a stand-in for the rest.

The stand-in plays scheduler, kubelet and name server. Each pod gets a network namespace with a new address, its host
name, its user, its volumes, and a read-only root with this build as /holdfast. Its probes run more often than they say.
Names come from the real EndpointSlices. It applies no resource limits, affinity, network policy or filter of calls.
"""

import base64
import itertools
import os
import re
import shlex
import subprocess
import tempfile
import time
from pathlib import Path

import requests
import urllib3
import yaml

from holdfast_cluster.certificates import openssl
from holdfast_cluster.paths import REPOSITORY, require_binary
from holdfast_cluster.waiting import wait_until

SERVER, TOKEN, NAMESPACE = "https://127.0.0.1:6443", "only-for-this-test", "shop"
CORE = f"/api/v1/namespaces/{NAMESPACE}"
IMAGE_VARIABLES = dict(re.findall(r"^ENV (\w+)=(.*)", (REPOSITORY / "docker/Dockerfile").read_text(), re.MULTILINE))
urllib3.disable_warnings()
session = requests.Session()
session.trust_env = False


def shell(script, code=0):
    done = subprocess.run(["bash", "-eo", "pipefail", "-c", script], capture_output=True, text=True, timeout=200)
    assert done.returncode == code, f"{script}\n{done.stdout}{done.stderr}"
    return done.stderr if code else done.stdout


def api(path, method="GET", body=None):
    """Response of the API server; None if the object is gone or has been replaced."""
    kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
    response = session.request(
        method,
        SERVER + path,
        json=body,
        verify=False,
        timeout=60,
        headers={"Authorization": f"Bearer {TOKEN}", "Content-Type": kind},
    )
    assert response.ok or response.status_code in (404, 409), response.text
    return response.json() if response.ok else None


def answers(url, **headers):
    try:
        return session.get(url, verify=False, timeout=5, headers=headers).ok
    except requests.RequestException:
        return False


def start_control_plane():
    """Starts Kubernetes in the current folder. This process must be process 1 of new namespaces."""

    def start(command):
        with open(f"{command.split()[0]}.out", "w") as log:
            subprocess.Popen(command.split(), stdout=log, stderr=log)

    shell("""ip link set lo up; ip link add switch address 02:00:00:00:00:01 up type bridge
        ip address add 10.79.0.1/24 dev switch; mount -t tmpfs none /run
        echo 127.0.0.1 localhost > hosts; mount --bind hosts /etc/hosts; mount --bind /dev/null /etc/resolv.conf""")
    openssl(".", "ecparam", "-genkey", "-name", "prime256v1", "-out", "accounts.key")
    Path("tokens").write_text(f"{TOKEN},admin,1,system:masters\n")
    os.environ["KUBECONFIG"] = os.path.abspath("kubeconfig")
    Path("kubeconfig").write_text(
        yaml.dump(
            {
                "clusters": [{"name": "c", "cluster": {"server": SERVER, "insecure-skip-tls-verify": True}}],
                "users": [{"name": "u", "user": {"token": TOKEN}}],
                "current-context": "x",
                "contexts": [{"name": "x", "context": {"cluster": "c", "user": "u", "namespace": NAMESPACE}}],
            }
        )
    )
    start("etcd --data-dir /run/etcd")
    start("""kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir api --token-auth-file tokens
        --advertise-address 10.79.0.1 --service-cluster-ip-range 10.80.0.0/24 --service-account-issuer https://test
        --service-account-key-file accounts.key --service-account-signing-key-file accounts.key""")
    wait_until(lambda: answers(SERVER + "/readyz", Authorization=f"Bearer {TOKEN}"), 120, "the API server")
    api("/api/v1/nodes", "POST", {"metadata": {"name": "machine"}})
    api(
        "/api/v1/namespaces",
        "POST",
        {"metadata": {"name": NAMESPACE, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}},
    )
    start("""kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 --controllers
        statefulset,job,endpointslice,disruption,serviceaccount,pvc-protection,garbagecollector""")


class Pod:
    numbers = itertools.count(2)

    def __init__(self, pod, claims):
        self.meta, self.spec, number = pod["metadata"], pod["spec"], next(self.numbers)
        self.name, self.net, self.address = self.meta["name"], f"pod{number}", f"10.79.0.{number}"
        self.folder = Path(f"pods/{number:02}-{self.name}").absolute()
        self.volumes, self.secrets, self.status, self.is_stopping = {}, {}, None, False
        self.user, self.was_ready = self.spec["securityContext"], False
        self.folder.mkdir(parents=True)
        for volume in self.spec.get("volumes", []):
            claim = claims.get(volume["name"])
            path = Path("volumes", claim["metadata"]["uid"]).absolute() if claim else self.folder / volume["name"]
            path.mkdir(parents=True, exist_ok=True)
            if claim:
                (path / "lost+found").mkdir(0o700, exist_ok=True)
            os.chown(path, 0, self.user["fsGroup"])
            path.chmod(0o2775)
            self.volumes[volume["name"]] = path
        shell(f"""ip netns add {self.net}; ip link add {self.net} up master switch type veth peer eth0 netns {self.net}
            ip -n {self.net} address add {self.address}/24 dev eth0
            ip -n {self.net} link set eth0 up; ip -n {self.net} link set lo up""")
        self.waiting, self.process = [*self.spec.get("initContainers", []), *self.spec["containers"]], None

    def project(self, secrets):
        """Updates the volumes of Secrets by changing one link."""
        for volume in self.spec.get("volumes", []):
            source, path = volume.get("secret"), self.volumes[volume["name"]]
            if not source or self.secrets.get(path) == secrets[source["secretName"]]:
                continue
            data = self.secrets[path] = secrets[source["secretName"]]
            version = Path(tempfile.mkdtemp(dir=path))
            version.chmod(0o2755)
            for item in source.get("items") or [{"key": key, "path": key} for key in data]:
                (version / item["path"]).write_bytes(base64.b64decode(data[item["key"]]))
                (version / item["path"]).chmod(source["defaultMode"])
                if not (path / item["path"]).is_symlink():
                    (path / item["path"]).symlink_to(f"..data/{item['path']}")
            (path / "..new").symlink_to(version.name)
            (path / "..new").replace(path / "..data")

    def start(self, container):
        def expand(text):
            return re.sub(r"\$\((\w+)\)", lambda match: own.get(match[1], match[0]), text)

        own, self.container = {}, container
        for one in container.get("env", []):
            match one:
                case {"valueFrom": {"fieldRef": {"fieldPath": field}}}:
                    own[one["name"]] = self.meta[field.removeprefix("metadata.")]
                case {"valueFrom": {"resourceFieldRef": {"resource": "limits.memory"}}}:
                    own[one["name"]] = str(int(container["resources"]["limits"]["memory"].removesuffix("Gi")) << 30)
                case _:
                    own[one["name"]] = expand(one["value"])
        self.environment = {**IMAGE_VARIABLES, **own}
        # Unlike the image's program, this build needs the system's libraries.
        libraries = re.findall(r"(/\S+)/\S+ \(", shell(f"ldd {require_binary()} || true"))
        mounts = [
            (require_binary(), "/holdfast", "ro"),
            ("/etc/hosts", "/etc/hosts", "ro"),
            ("/proc", "/proc", "rw"),
            ("/dev", "/dev", "rw"),
            *((path, path, "ro") for path in sorted({"/usr/lib", *libraries})),
            *(
                (
                    self.volumes[one["name"]] / expand(one.get("subPathExpr", "")),
                    one["mountPath"],
                    "ro" if one.get("readOnly") else "rw",
                )
                for one in container.get("volumeMounts", [])
            ),
        ]
        script = f"hostname {self.spec.get('hostname', self.name)}; mkdir -p root; mount -t tmpfs none root\n"
        for source, target, mode in mounts:
            make = "mkdir -p" if os.path.isdir(source) else "install -D /dev/null"
            script += f"{make} root{target}; mount -o rbind,{mode} {shlex.quote(str(source))} root{target}\n"
        script += """mount -o remount,ro root
            exec chroot --userspec={runAsUser}:{runAsGroup} --groups={fsGroup} root "$@" """.format(**self.user)
        with open(self.folder / "log", "a") as log:
            self.process = subprocess.Popen(
                [
                    "nsenter",
                    f"--net=/run/netns/{self.net}",
                    "unshare",
                    "--mount",
                    "--uts",
                    "sh",
                    "-ec",
                    script,
                    "sh",
                    "/holdfast",
                    *map(expand, container["args"]),
                ],
                cwd=self.folder,
                stdout=log,
                stderr=log,
                env={"PATH": os.environ["PATH"], **self.environment},
            )

    def execute(self, words, code=0):
        """Does what `kubectl exec` would."""
        variables = shlex.join(f"{name}={value}" for name, value in self.environment.items())
        return shell(
            f"env {variables} nsenter -t {self.process.pid} -n -m -u -r -S {self.user['runAsUser']} "
            f"-G {self.user['fsGroup']} {words}",
            code,
        )

    def passes(self, probe):
        get = self.container[probe]["httpGet"]
        port = next(port["containerPort"] for port in self.container["ports"] if port["name"] == get["port"])
        return answers(f"{get['scheme']}://{self.address}:{port}{get['path']}")

    def step(self, is_deleted):
        path, code = f"{CORE}/pods/{self.name}", self.process.poll() if self.process else 0
        if code == 0 and self.waiting:
            return self.start(self.waiting.pop(0))
        if is_deleted and not self.is_stopping:
            self.is_stopping = True
            self.process.terminate()
        is_ready = code is None and not is_deleted and "ports" in self.container and self.passes("readinessProbe")
        self.was_ready |= is_ready
        has_exited = code is not None and (is_deleted or self.spec["restartPolicy"] == "Never")
        status = {
            "phase": "Running" if not has_exited else "Failed" if code else "Succeeded",
            "podIP": self.address,
            "podIPs": [{"ip": self.address}],
            "conditions": [{"type": "Ready", "status": str(is_ready)}],
        }
        if status != self.status:
            now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
            conditions = [{**status["conditions"][0], "lastTransitionTime": now}]
            api(path + "/status", "PATCH", {"status": {**status, "conditions": conditions}})
            self.status = status
        if has_exited and is_deleted:
            shell(f"ip link set {self.net} down")
            api(path, "DELETE", {"gracePeriodSeconds": 0, "preconditions": {"uid": self.meta["uid"]}})

    @property
    def is_ready(self):
        return bool(self.status) and self.status["conditions"][0]["status"] == "True"


class Kubelet:
    """Runs the pods. A container that exits stays down, so that the test notices it."""

    def __init__(self):
        # The newest pod of each name
        self.pods = {}
        # Highest number of stopped nodes of the release "holdfast" since the test has set this
        self.most_down = 0

    def run(self):
        while True:
            pods = api(CORE + "/pods")["items"]
            secrets = {
                one["metadata"]["name"]: one.get("data")
                for one in api(CORE + "/secrets?labelSelector=owner!=helm")["items"]
            }
            for pod in pods:
                if "nodeName" not in pod["spec"]:
                    self.schedule(pod)
                    continue
                self.pods[pod["metadata"]["name"]].project(secrets)
                self.pods[pod["metadata"]["name"]].step("deletionTimestamp" in pod["metadata"])
            nodes = [pod for name, pod in self.pods.items() if re.fullmatch(r"holdfast-\d", name)]
            self.most_down = max(self.most_down, sum(pod.is_stopping or not pod.was_ready for pod in nodes))
            self.publish_names()
            time.sleep(0.2)

    def schedule(self, pod):
        name = pod["metadata"]["name"]
        claims = {
            volume["name"]: api(f"{CORE}/persistentvolumeclaims/{volume['persistentVolumeClaim']['claimName']}")
            for volume in pod["spec"].get("volumes", [])
            if "persistentVolumeClaim" in volume
        }
        if all(claim and "deletionTimestamp" not in claim["metadata"] for claim in claims.values()):
            if api(f"{CORE}/pods/{name}/binding", "POST", {"metadata": {"name": name}, "target": {"name": "machine"}}):
                self.pods[name] = Pod(pod, claims)

    def publish_names(self):
        """A Service's name leads straight to its ready pods. SERVICE.example.com stands for its load balancer."""
        text = "127.0.0.1 localhost\n"
        for part in api(f"/apis/discovery.k8s.io/v1/namespaces/{NAMESPACE}/endpointslices")["items"]:
            service = part["metadata"]["labels"]["kubernetes.io/service-name"]
            for end in part["endpoints"] or []:
                names = [service, f"{end['hostname']}.{service}"] if "hostname" in end else [service]
                for name in names if end["conditions"]["ready"] else []:
                    text += f"{end['addresses'][0]} {name}.{NAMESPACE}.svc.cluster.local {name}.example.com\n"
        # One write of a fixed size replaces the file, which all pods have mounted.
        with open("hosts", "r+") as file:
            file.write(text.ljust(8192, "\n"))
