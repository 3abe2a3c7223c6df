"""A Kafka client that sends many requests at once, and has no timers."""

from __future__ import annotations

import time
from collections.abc import Iterable, Sequence
from typing import Any

from kafka.record.default_records import DefaultRecordBatchBuilder

from holdfast_cluster import wire
from holdfast_cluster.share_wire import Api, decode, encode

# Key, value and headers
Record = tuple[bytes | None, bytes, Sequence[tuple[str, bytes]]]


def batch(
    records: Iterable[Record],
    is_compressed: bool = False,
    producer: tuple[int, int, int] = (-1, -1, -1),
    in_transaction: bool = False,
) -> bytes:
    """`producer` has id, epoch and sequence number. The codec is gzip."""
    builder = DefaultRecordBatchBuilder(2, int(is_compressed), in_transaction, *producer, 1 << 30)
    for offset, (key, value, headers) in enumerate(records):
        builder.append(offset, int(time.time() * 1000), key, value, list(headers))
    return bytes(builder.build())


def check(error: int, what: str) -> None:
    if error:
        raise wire.WireError(f"{what} was answered with error {error}")


class Link(wire.Connection):
    def call(self, api: Api, *fields: Any) -> Any:
        """Sends a request with compact fields. Returns the fields of the response, without the throttle time."""
        key, version, request, response = api
        reader = self.ask(key, version, b"\0" + encode(request, fields))
        reader.take("B")
        return decode(response, reader)[1:]

    def ask_all(self, key: int, version: int, bodies: Sequence[bytes]) -> list[wire.Reader]:
        """Sends up to 1,000 requests at a time."""
        responses = []
        for start in range(0, len(bodies), 1000):
            first = self.correlation + 1
            self.send(b"".join(self.frame(key, version, body) for body in bodies[start : start + 1000]))
            for correlation in range(first, self.correlation + 1):
                self.correlation = correlation
                responses.append(self.receive())
        return responses

    def produce_all(self, bodies: Sequence[bytes]) -> None:
        for response in self.ask_all(wire.PRODUCE, 7, bodies):
            check(wire.read_produce(response)[0], "Produce")

    def fill(self, topic: str, batches: Iterable[bytes], partition: int = 0) -> None:
        self.produce_all([wire.produce_body(topic, partition, one) for one in batches])

    def read(self, topic: str, count: int, partition: int = 0) -> None:
        """Fetches the first `count` records."""
        offset = 0
        while offset < count:
            error, _, data = self.fetch(topic, partition, offset, max_wait_ms=1000)
            check(error, "Fetch")
            if not (found := wire.batches(data)):
                raise wire.WireError(f"{topic} has only {offset} of {count} records")
            offset = found[-1][0] + found[-1][2]
