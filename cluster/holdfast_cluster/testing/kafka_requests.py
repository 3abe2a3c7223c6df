"""Single Kafka requests on a connection that the test chooses. kafka-python encodes and decodes them."""

import sys
from typing import Any

from kafka.protocol.admin import DeleteRecordsRequest

from holdfast_cluster.wire import Connection


def send(connection: Connection, request: Any) -> None:
    """Sends a request of `kafka.protocol`, which must have its version."""
    header_tags = b"\0" if request.flexible_version_q(request.version) else b""
    connection.send(connection.frame(request.API_KEY, request.version, header_tags + bytes(request.encode())))


def receive(connection: Connection, request: Any) -> Any:
    """Reads the response to `request`."""
    response = getattr(sys.modules[type(request).__module__], request.name.removesuffix("Request") + "Response")
    return response.decode(connection.receive().data, version=request.version, header=True)


def ask(connection: Connection, request: Any) -> Any:
    send(connection, request)
    return receive(connection, request)


def delete_before(connection: Connection, topic: str, partition: int, offset: int) -> None:
    """Deletes the records of a partition that are before `offset`."""
    request = DeleteRecordsRequest(version=0, topics=[(topic, [(partition, offset)])], timeout_ms=10_000)
    assert ask(connection, request).topics[0].partitions[0].error_code == 0
