"""The handshake of the peer port, for tests that pose as a node."""

import hmac
import socket
import ssl
import struct
import uuid

HELLO, WELCOME, REFUSAL, CHALLENGE, PROOF = range(1, 6)


def frame(kind, body):
    return b"HFPL" + struct.pack(">BH", kind, 21) + body


def ask(link, sent=None):
    """Sends a frame, and returns the next frame of the other side; empty if it closes the connection."""

    def exactly(count):
        received = b""
        while len(received) < count and (part := link.recv(count - len(received))):
            received += part
        return received

    try:
        if sent:
            link.sendall(struct.pack(">I", len(sent)) + sent)
        return exactly(int.from_bytes(exactly(4), "big"))
    except (ConnectionError, ssl.SSLError):
        return b""


def call(node, source="127.0.0.1"):
    return socket.create_connection((node.host, node.peer_port), 60, (source, 0))


def hello(cluster_id, sender, receiver):
    return frame(HELLO, uuid.UUID(cluster_id).bytes + struct.pack(">BII", 0, sender, receiver) + bytes(32))


def proof(key, transcript):
    return frame(PROOF, hmac.digest(key, b"holdfast peer that connects\0" + transcript, "sha256"))
