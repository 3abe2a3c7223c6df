"""S3 servers for the tests, and a proxy that makes a bucket fail."""

import http.client
import shutil
import socket
import ssl
import subprocess
import sys
import threading
import uuid
from collections import namedtuple
from contextlib import closing, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from holdfast_cluster.seaweedfs import KEY_ID, SECRET, WEED, reserve_port, server_command
from holdfast_cluster.waiting import wait_until

Request = namedtuple("Request", "method path headers")
Answer = namedtuple("Answer", "status body headers", defaults=(b"", {}))


def error(status, code, **headers):
    return Answer(status, f"<Error><Code>{code}</Code></Error>".encode(), headers)


def write_key(path, key_id=KEY_ID, secret=SECRET):
    fresh = path.with_suffix(".new")
    fresh.write_text(f"[default]\naws_access_key_id = {key_id}\naws_secret_access_key = {secret}\n")
    return fresh.replace(path)


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def serve(self):
        length = int(self.headers.get("Content-Length", 0))
        body = self.rfile.read(length)
        request = Request(self.command, self.path, {name.lower(): value for name, value in self.headers.items()})
        answer = self.server.answer(request, body) if len(body) == length else None
        if answer is None:
            self.close_connection = True
            return
        self.send_response_only(answer.status)
        for name, value in {**answer.headers, "content-length": len(answer.body)}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(answer.body)

    do_GET = do_PUT = do_POST = do_DELETE = serve


class Service(ThreadingHTTPServer):
    """HTTP server whose `answer(request, body)` returns an `Answer`, or None to close the connection.

    With `certificates`, a folder of `make_certificates`, it speaks TLS.
    """

    request_queue_size = 64

    def __init__(self, answer, certificates=None):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.answer = answer
        self.url = f"{'https' if certificates else 'http'}://127.0.0.1:{self.server_port}"
        if certificates:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificates / "server.crt", certificates / "server.key")
            self.socket = context.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def handle_error(self, request, client_address):
        # Tests kill clients, and let them refuse the certificate.
        if not isinstance(sys.exception(), OSError):
            super().handle_error(request, client_address)

    def close(self):
        self.shutdown()
        self.server_close()


class Proxy(Service):
    """Passes requests to an S3 server. `fault(request, body)` takes the place of `forward` until `heal`."""

    def __init__(self, port, certificates=None):
        self.port, self.requests, self.fault, self._healed = port, [], None, threading.Event()
        super().__init__(self._answer, certificates)

    def _answer(self, request, body):
        self.requests.append(request)
        return (self.fault or self.forward)(request, body)

    def forward(self, request, body):
        with closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)) as server:
            # The headers stay as they are, because the signature covers them.
            server.request(request.method, request.path, body or None, request.headers)
            reply = server.getresponse()
            headers = {name.lower(): value for name, value in reply.getheaders()}
            for name in ("connection", "transfer-encoding"):
                headers.pop(name, None)
            return Answer(reply.status, reply.read(), headers)

    def down(self):
        self.fault = lambda *_: None

    def slow(self, seconds):
        """Holds each request for `seconds`, or until `heal`. It is carried out even if its client has given up."""

        def late(request, body, healed=self._healed):
            healed.wait(seconds)
            return self.forward(request, body)

        self.fault = late

    def refuse(self, status=403, code="AccessDenied"):
        self.fault = lambda *_: error(status, code)

    def heal(self):
        self.fault = None
        self._healed.set()
        self._healed = threading.Event()

    def close(self):
        self.heal()
        super().close()


class Server:
    """A running S3 server, with a client that reaches it without the proxy."""

    def __init__(self, port):
        # The import takes a second, and most workers never need it.
        import botocore.config
        import botocore.session

        self.port = port
        config = botocore.config.Config(
            s3={"addressing_style": "path"},
            proxies={},
            request_checksum_calculation="when_required",
            response_checksum_validation="when_required",
        )
        self.client = botocore.session.Session().create_client(
            "s3",
            "us-east-1",
            endpoint_url=f"http://127.0.0.1:{port}",
            aws_access_key_id=KEY_ID,
            aws_secret_access_key=SECRET,
            config=config,
        )


class Bucket:
    """A new bucket. Names are relative to its prefix. `settings` and `flags` lead through `proxy`."""

    prefix = "backups/one/"

    def __init__(self, server, folder):
        self.client, self.name = server.client, f"test-{uuid.uuid4().hex[:12]}"
        self.client.create_bucket(Bucket=self.name)
        self.url = f"s3://{self.name}/{self.prefix[:-1]}"
        self.key_file = write_key(folder / f"{self.name}.key")
        self.proxy = Proxy(server.port)

    @property
    def settings(self):
        return {
            "object-store": self.url,
            "object-store-endpoint": self.proxy.url,
            "object-store-key-file": str(self.key_file),
        }

    @property
    def flags(self):
        """Flags of a command, without the URL."""
        return [f"--{name}={value}" for name, value in self.settings.items() if name != "object-store"]

    @property
    def serve_options(self):
        return (f"--object-store={self.url}", *self.flags)

    def sizes(self, prefix=""):
        pages = self.client.get_paginator("list_objects_v2").paginate(Bucket=self.name, Prefix=self.prefix + prefix)
        return {
            found["Key"].removeprefix(self.prefix): found["Size"]
            for page in pages
            for found in page.get("Contents", ())
            if not found["Key"].endswith("/")
        }

    def names(self, prefix=""):
        return sorted(self.sizes(prefix))

    def read(self, name):
        return self.client.get_object(Bucket=self.name, Key=self.prefix + name)["Body"].read()

    def write(self, name, data):
        self.client.put_object(Bucket=self.name, Key=self.prefix + name, Body=data)

    def delete(self, name):
        self.client.delete_object(Bucket=self.name, Key=self.prefix + name)

    def close(self):
        self.proxy.close()
        for name in self.names():
            self.delete(name)


@contextmanager
def _running(command, port, folder):
    def listens():
        assert child.poll() is None, (folder / "log").read_text()
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    # If the test process is killed, the kernel terminates the server, too.
    guard = ["setpriv", "--pdeathsig", "KILL"] if shutil.which("setpriv") else []
    with open(folder / "log", "wb") as log:
        child = subprocess.Popen([*guard, *command], stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=folder)
    try:
        wait_until(listens, 120, "the S3 server")
        yield Server(port)
    finally:
        child.kill()
        child.wait()
        shutil.rmtree(folder)


@pytest.fixture(scope="session")
def moto(tmp_path_factory):
    """moto accepts any signature and any checksum. It also plays STS."""
    port = reserve_port()
    with _running([sys.executable, "-m", "moto.server", f"-p{port}"], port, tmp_path_factory.mktemp("moto")) as server:
        yield server


@pytest.fixture(scope="session")
def seaweedfs(tmp_path_factory):
    """SeaweedFS checks signatures, dates and Content-MD5."""
    if not WEED.exists():
        pytest.skip(f"{WEED} is missing; cluster/test --all installs SeaweedFS if the machine has micromamba")
    folder = tmp_path_factory.mktemp("seaweedfs")
    with _running(*server_command(folder), folder) as server:
        yield server


@pytest.fixture
def bucket(moto, tmp_path):
    with closing(Bucket(moto, tmp_path)) as made:
        yield made


@pytest.fixture
def signed_bucket(seaweedfs, tmp_path):
    """A bucket that checks signatures. Mark its tests as `long`."""
    with closing(Bucket(seaweedfs, tmp_path)) as made:
        yield made


@pytest.fixture(params=["moto", pytest.param("seaweedfs", marks=pytest.mark.long)])
def any_bucket(request, tmp_path):
    with closing(Bucket(request.getfixturevalue(request.param), tmp_path)) as made:
        yield made


@pytest.fixture(params=["built", pytest.param("packaged", marks=[pytest.mark.long, pytest.mark.optimised])])
def program(request, monkeypatch):
    """Makes the test run also with the static program, whose libcurl lacks some libraries."""
    if request.param == "packaged":
        monkeypatch.setenv("CLUSTER_HOLDFAST", str(request.getfixturevalue("packages").files / "usr/bin/holdfast"))
