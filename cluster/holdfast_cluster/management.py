"""A small client of RabbitMQ's management HTTP API."""

from __future__ import annotations

import base64
import http.client
import json
from contextlib import closing
from typing import Any


class Management:
    def __init__(self, port: int, user: str = "guest", password: str = "guest", host: str = "127.0.0.1") -> None:
        self.host = host
        self.port = port
        self.authorization = "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()

    def request(self, line: str, body: Any = None, **headers: str) -> tuple[int, Any]:
        """Sends "METHOD path", and returns the status and the JSON, if any. An iterator as `body` is sent in chunks."""
        status, _, document = self.exchange(line, body, **headers)
        return status, document

    def exchange(self, line: str, body: Any = None, **headers: str) -> tuple[int, http.client.HTTPMessage, Any]:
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

    def __call__(self, line: str, body: Any = None, status: int | None = None, **headers: str) -> Any:
        """Like `request`, but returns only the JSON. The status must be `status`, or else a success."""
        got, document = self.request(line, body, **headers)
        assert got == status if status else got < 300, (line, got, document)
        return document


def message(key: str, payload: str = "text", **properties: Any) -> dict[str, Any]:
    """Body of a request to publish."""
    return {"routing_key": key, "payload": payload, "payload_encoding": "string", "properties": properties}


def take(mode: str = "ack_requeue_false", count: int = 10, **more: Any) -> dict[str, Any]:
    """Body of a request to get messages."""
    return {"ackmode": mode, "count": count, "encoding": "auto", **more}


def permission(pattern: str) -> dict[str, str]:
    return dict.fromkeys(("configure", "write", "read"), pattern)
