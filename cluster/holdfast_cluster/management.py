"""A small client of RabbitMQ's management HTTP API."""

import base64
import http.client
import json
from contextlib import closing


class Management:
    def __init__(self, port, user="guest", password="guest", host="127.0.0.1"):
        self.host = host
        self.port = port
        self.authorization = "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()

    def request(self, line, body=None, **headers):
        """Sends "METHOD path", and returns the status and the JSON, if any. An iterator as `body` is sent in chunks."""
        status, _, document = self.exchange(line, body, **headers)
        return status, document

    def exchange(self, line, body=None, **headers):
        """Like `request`, but returns the status, the headers and the JSON."""
        method, path = line.split()
        with closing(http.client.HTTPConnection(self.host, self.port, timeout=60)) as connection:
            connection.request(
                method,
                "/api/" + path,
                json.dumps(body) if isinstance(body, dict) else body,
                {"Authorization": self.authorization, "Content-Type": "application/json", **headers},
            )
            response = connection.getresponse()
            content = response.read()
        is_json = content.startswith((b"{", b"[", b'"')) and "json" in response.headers.get("Content-Type", "")
        return response.status, response.headers, json.loads(content) if is_json else None

    def __call__(self, line, body=None, status=None, **headers):
        """Like `request`, but returns only the JSON. The status must be `status`, or else a success."""
        got, document = self.request(line, body, **headers)
        assert got == status if status else got < 300, (line, got, document)
        return document


def message(key, payload="text", **properties):
    """Body of a request to publish."""
    return {"routing_key": key, "payload": payload, "payload_encoding": "string", "properties": properties}


def take(mode="ack_requeue_false", count=10, **more):
    """Body of a request to get messages."""
    return {"ackmode": mode, "count": count, "encoding": "auto", **more}


def permission(pattern):
    return dict.fromkeys(("configure", "write", "read"), pattern)
