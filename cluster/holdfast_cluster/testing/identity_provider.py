"""Imitates an OpenID Connect provider: its discovery document, its key set and its tokens."""

import base64
import itertools
import json
import ssl
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa, utils

AUDIENCE = "holdfast"
_numbers = itertools.count(1)


def encode(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


class Key:
    def __init__(self, algorithm="RS256"):
        self.algorithm, self.id = algorithm, f"key-{next(_numbers)}"
        is_curve = algorithm == "ES256"
        self.private = ec.generate_private_key(ec.SECP256R1()) if is_curve else rsa.generate_private_key(65537, 2048)

    def jwk(self):
        numbers = self.private.public_key().public_numbers()
        if isinstance(numbers, rsa.RSAPublicNumbers):
            return {"kid": self.id, "kty": "RSA", "n": encode(numbers.n.to_bytes(256)), "e": "AQAB"}
        x, y = encode(numbers.x.to_bytes(32)), encode(numbers.y.to_bytes(32))
        return {"kid": self.id, "kty": "EC", "crv": "P-256", "x": x, "y": y}

    def sign(self, data):
        digest = hashes.SHA256()
        if isinstance(self.private, rsa.RSAPrivateKey):
            scheme = padding.PKCS1v15() if self.algorithm == "RS256" else padding.PSS(padding.MGF1(digest), 32)
            return self.private.sign(data, scheme, digest)
        numbers = utils.decode_dss_signature(self.private.sign(data, ec.ECDSA(digest)))
        return b"".join(number.to_bytes(32) for number in numbers)


class Provider:
    """Serves HTTPS with the files of `make_certificates`. It publishes `keys`, and signs with the last of them."""

    def __init__(self, certificates):
        self.keys, self.is_down = [Key()], False
        self.requests, self.issued = [], []
        provider = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                provider.requests.append(self.path)
                body = json.dumps(provider.documents().get(self.path)).encode()
                self.send_response(503 if provider.is_down else 404 if body == b"null" else 200)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, format, *args):
                """The test's output needs no line for each request."""

        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificates / "server.crt", certificates / "server.key")
        self.server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.socket = context.wrap_socket(self.server.socket, server_side=True)
        self.issuer = f"https://127.0.0.1:{self.server.server_port}/realm"
        self.options = (f"--oauth-issuer={self.issuer}", f"--oauth-audience={AUDIENCE}")
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def documents(self):
        return {
            "/realm/.well-known/openid-configuration": {"issuer": self.issuer, "jwks_uri": self.issuer + "/keys"},
            "/realm/keys": {"keys": [key.jwk() for key in self.keys]},
        }

    def token(self, user="ann", groups=("team",), seconds=600, key=None, header=(), **changes):
        key = key or self.keys[-1]
        claims = {"iss": self.issuer, "aud": AUDIENCE, "sub": user, "groups": groups, "exp": int(time.time()) + seconds}
        parts = [{"alg": key.algorithm, "kid": key.id, **dict(header)}, {**claims, **changes}]
        signed = ".".join(encode(json.dumps(part).encode()) for part in parts)
        self.issued.append(f"{signed}.{encode(key.sign(signed.encode()))}")
        return self.issued[-1]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.server.shutdown()
        self.server.server_close()
