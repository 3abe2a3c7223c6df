"""Proxy process that carries all connections between nodes, and between clients and nodes.

It has a listener for each pair of nodes, and one for the clients of each node. Rules decide which bytes it forwards and
when. Orders are JSON lines on standard input; each gets a JSON line back. Kafka clients are told apart by the client
id in their first request. AMQP and RocketMQ clients have a listener for each site and node.
"""

import asyncio
import json
import os
import select
import selectors
import struct
import sys
import time
from collections.abc import Iterable
from random import Random
from typing import Any

CHUNK = 64 << 10
# Most bytes that wait in one direction of a link. With a delay of 20 ms, this allows 200 MB/s.
QUEUED_BYTES = 4 << 20
LONGEST_FRAME = 80 << 20
# Seconds to wait for a second frame to swap with
SWAP_PATIENCE = 0.05


class Rules:
    """Cuts, delays and the probability of a swap at present. A pair is written "source>destination"."""

    def __init__(self) -> None:
        self.cuts, self.delays = set(), {}
        self.swap = 0.0
        self.acted = 0
        self.changed = asyncio.Event()
        self.reseed("")

    def set(self, cuts: Iterable[str], delays: dict[str, list[float]], swap: float) -> None:
        self.cuts, self.delays, self.swap = set(cuts), dict(delays), swap
        self.changed.set()
        self.changed = asyncio.Event()

    def reseed(self, seed: int | str) -> None:
        self.seed, self.randoms = seed, {}

    def random(self, pair: str) -> Random:
        """Random numbers of one pair. They do not depend on the traffic of other pairs, so a round can be repeated."""
        if pair not in self.randoms:
            self.randoms[pair] = Random(f"{self.seed} {pair}")
        return self.randoms[pair]

    def delay(self, pair: str) -> float:
        if pair not in self.delays:
            return 0.0
        self.acted += 1
        return self.random(pair).uniform(*self.delays[pair])

    def swaps(self, pair: str) -> bool:
        """Whether to swap the next frame with the one behind it."""
        return self.random(pair).random() < self.swap

    async def wait_open(self, pair: str) -> None:
        if pair in self.cuts:
            self.acted += 1
        while pair in self.cuts:
            await self.changed.wait()


class Backlog:
    """The chunks that wait in one direction of a link, each with the time at which it is due."""

    def __init__(self) -> None:
        self.chunks = asyncio.Queue[tuple[float, bytes]]()
        self.size = 0
        self.shrunk = asyncio.Event()

    async def put(self, due: float, chunk: bytes) -> None:
        while self.size >= QUEUED_BYTES:
            self.shrunk.clear()
            await self.shrunk.wait()
        self.size += len(chunk)
        self.chunks.put_nowait((due, chunk))

    async def get(self) -> tuple[float, bytes]:
        due, chunk = await self.chunks.get()
        self.size -= len(chunk)
        self.shrunk.set()
        return due, chunk


class Link:
    """One connection: two sockets and a pump in each direction."""

    def __init__(self, rules: Rules, near: str, far: str) -> None:
        self.rules, self.near, self.far = rules, near, far
        self.writers = []
        self.silent = False
        self.woken = asyncio.Event()

    @property
    def places(self) -> set[str]:
        return {self.near, self.far}

    async def carry(
        self, near_reader: asyncio.StreamReader, near_writer: asyncio.StreamWriter, far_port: int, first: bytes
    ) -> None:
        """Connects to the far side and forwards until a side closes. `first` was already read from the near side."""
        self.writers = [near_writer]
        try:
            await self.rules.wait_open(f"{self.near}>{self.far}")
            await self.rules.wait_open(f"{self.far}>{self.near}")
            if near_writer.is_closing():
                # The connection was reset during the cut, so its bytes must not arrive.
                return
            far_reader, far_writer = await asyncio.open_connection("127.0.0.1", far_port)
            self.writers.append(far_writer)
            pumps = [
                asyncio.ensure_future(self._pump(near_reader, far_writer, f"{self.near}>{self.far}", first)),
                asyncio.ensure_future(self._pump(far_reader, near_writer, f"{self.far}>{self.near}", b"")),
            ]
            await asyncio.wait(pumps, return_when=asyncio.FIRST_COMPLETED)
            for pump in pumps:
                pump.cancel()
            await asyncio.gather(*pumps, return_exceptions=True)
            if self.silent:
                # Half open: the near side does not learn that the far side has closed.
                await self.woken.wait()
        finally:
            self.abort()

    async def _pump(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, pair: str, first: bytes) -> None:
        """Forwards one direction. Bytes wait in a queue until their delay has passed, so that their order stays."""
        queue = Backlog()
        sender = asyncio.ensure_future(self._send(queue, writer, pair))
        try:
            frames = Frames(reader, first, pair)
            while not sender.done():
                chunks = await frames.next(self.rules)
                if not chunks:
                    break
                for chunk in chunks:
                    await queue.put(time.monotonic() + self.rules.delay(pair), chunk)
            await queue.put(0, b"")
            await sender
        except OSError:
            # This side has closed. `carry` then closes the other one.
            return
        finally:
            sender.cancel()

    async def _send(self, queue: Backlog, writer: asyncio.StreamWriter, pair: str) -> None:
        while True:
            due, chunk = await queue.get()
            if not chunk:
                return
            while (wait := due - time.monotonic()) > 0:
                await asyncio.sleep(wait)
            await self.rules.wait_open(pair)
            writer.write(chunk)
            await writer.drain()

    def abort(self) -> None:
        self.woken.set()
        for writer in self.writers:
            writer.transport.abort()

    def fall_silent(self) -> None:
        """Closes the far side only."""
        self.silent = True
        for writer in self.writers[1:]:
            writer.transport.abort()


class Frames:
    """Cuts a byte stream into pieces to forward. While frames are swapped, each piece is a whole frame."""

    def __init__(self, reader: asyncio.StreamReader, first: bytes, pair: str) -> None:
        self.reader, self.buffer, self.pair = reader, bytearray(first), pair
        # True for a stream that is never swapped: one without frames, or one of a client, which relies on the order.
        self.broken = not all(place.startswith("n") for place in pair.split(">"))
        # Missing bytes of a frame whose beginning was forwarded.
        self.rest = 0

    async def next(self, rules: Rules) -> list[bytes]:
        """Returns the next pieces to forward; none at the end of the stream."""
        if not self.buffer:
            self.buffer += await self.reader.read(CHUNK)
            if not self.buffer:
                return []
        if self.broken:
            return [self._take(len(self.buffer))]
        if self.rest:
            piece = self._take(min(self.rest, len(self.buffer)))
            self.rest -= len(piece)
            return [piece]
        if rules.swap <= 0:
            return [self._account(self._take(len(self.buffer)))]
        first = await self._frame()
        if first is None or not rules.swaps(self.pair):
            return [first] if first else [self._take(len(self.buffer))] if self.buffer else []
        try:
            second = await asyncio.wait_for(self._frame(), SWAP_PATIENCE)
        except asyncio.TimeoutError:
            second = None
        if second is None:
            return [first]
        rules.acted += 1
        return [second, first]

    def _take(self, count: int) -> bytes:
        piece = bytes(self.buffer[:count])
        del self.buffer[:count]
        return piece

    def _account(self, piece: bytes) -> bytes:
        """Notes how much of the last frame in `piece` is missing, because a swap must begin at the start of a frame."""
        at = 0
        while at < len(piece):
            if at + 4 > len(piece):
                # The piece ends inside a frame's length: put these bytes back.
                self.buffer[:0] = piece[at:]
                if at == 0:
                    self.broken = True
                    return self._take(len(self.buffer))
                return piece[:at]
            length = struct.unpack_from(">i", piece, at)[0]
            if not 0 <= length <= LONGEST_FRAME:
                self.broken = True
                return piece
            at += 4 + length
        self.rest = at - len(piece)
        return piece

    async def _frame(self) -> bytes | None:
        """Reads one whole frame. None at the end or if the stream has no frames. Loses nothing if it is cancelled."""
        while True:
            if len(self.buffer) >= 4:
                length = struct.unpack_from(">i", self.buffer)[0]
                if not 0 <= length <= LONGEST_FRAME:
                    self.broken = True
                    return None
                if len(self.buffer) >= 4 + length:
                    return self._take(4 + length)
            more = await self.reader.read(CHUNK)
            if not more:
                self.broken = True
                return None
            self.buffer += more


class Proxy:
    def __init__(self) -> None:
        self.rules = Rules()
        self.links = set()

    async def listen(self, near: str | None, far: str, port: int) -> int:
        """Starts a listener for connections from `near`, or from any client if that is None. Returns its port."""

        async def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            await self._accept(reader, writer, near, far, port)

        server = await asyncio.start_server(accept, "127.0.0.1", 0)
        return server.sockets[0].getsockname()[1]

    async def _accept(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, near: str | None, far: str, port: int
    ) -> None:
        link = None
        try:
            first = b"" if near else await client_request(reader)
            link = Link(self.rules, near or client_place(first), far)
            self.links.add(link)
            await link.carry(reader, writer, port, first)
        except (OSError, asyncio.IncompleteReadError):
            writer.transport.abort()
        finally:
            self.links.discard(link)

    def between(self, pairs: Iterable[str]) -> list[Link]:
        wanted = [set(pair.split(">")) for pair in pairs]
        return [link for link in self.links if link.places in wanted]

    async def obey(self, order: dict[str, Any]) -> dict[str, Any]:
        if order["do"] == "listen":
            return {"port": await self.listen(order["near"], order["far"], order["port"])}
        if order["do"] == "rules":
            self.rules.set(order["cuts"], order["delays"], order["swap"])
        elif order["do"] == "seed":
            self.rules.reseed(order["seed"])
        elif order["do"] == "reset":
            for link in self.between(order["pairs"]):
                self.rules.acted += 1
                link.abort()
        elif order["do"] == "silence":
            for link in self.between(order["pairs"]):
                self.rules.acted += 1
                link.fall_silent()
        elif order["do"] == "wake":
            for link in [link for link in self.links if link.silent]:
                link.abort()
        acted, self.rules.acted = self.rules.acted, 0
        return {"acted": acted}


async def client_request(reader: asyncio.StreamReader) -> bytes:
    """Reads the first request of a Kafka client, with the length in front of it."""
    head = await reader.readexactly(4)
    length = struct.unpack(">i", head)[0]
    if not 0 <= length <= LONGEST_FRAME:
        raise OSError("no Kafka request")
    return head + await reader.readexactly(length)


def client_place(request: bytes) -> str:
    """Client id in a request. The header is length i32, key i16, version i16, correlation id i32, client id string."""
    if len(request) < 14:
        return "?"
    length = struct.unpack_from(">h", request, 12)[0]
    return request[14 : 14 + max(length, 0)].decode(errors="replace") or "?"


class PreciseSelector(selectors.EpollSelector):
    """Waits with select(2), because epoll_wait(2) would round each delay up to a whole millisecond."""

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        if timeout:
            select.select([self], [], [], timeout)
            timeout = 0
        return super().select(timeout)


async def main() -> None:
    proxy = Proxy()
    orders = asyncio.StreamReader()
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(orders), sys.stdin)
    while line := await orders.readline():
        print(json.dumps(await proxy.obey(json.loads(line))), flush=True)
    # The open connections need no orderly end.
    os._exit(0)


if __name__ == "__main__":
    asyncio.SelectorEventLoop(PreciseSelector()).run_until_complete(main())
