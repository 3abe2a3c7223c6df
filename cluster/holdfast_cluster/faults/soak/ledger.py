"""Checker of a long run: each acknowledged message must be read. It needs one byte for each message."""

import random
import threading
import time

from holdfast_cluster.history import RoundVerdict

MESSAGE_BYTES = 64 << 10
# Messages that a writer may send from the oldest unread one on. Retention keeps more, so a slow reader loses nothing.
WINDOW = 16
SENT, ABORTED, READ = range(3)


def body(name: str, number: int) -> bytes:
    """Every byte follows from the name of the stream and the number. The bytes cannot be compressed."""
    head = f"{name} {number} ".encode()
    return head + random.Random(head).randbytes(MESSAGE_BYTES - len(head))


class Ledger:
    """The numbered messages of one stream. Each attempt to send has its own number. A message may be read twice."""

    def __init__(self, name: str) -> None:
        self.name, self.verdict, self.lock = name, RoundVerdict(), threading.Lock()
        self.states = bytearray()
        # Numbers of the messages that are acknowledged and not yet read
        self.owed = set()
        self.acknowledged_at = time.monotonic()

    def oldest_owed(self) -> int:
        with self.lock:
            return min(self.owed, default=len(self.states))

    def is_full(self) -> bool:
        return len(self.states) - self.oldest_owed() >= WINDOW

    def begin(self, will_abort: bool = False) -> tuple[int, bytes]:
        """Returns the number and the body of the next message."""
        self.states.append(ABORTED if will_abort else SENT)
        number = len(self.states) - 1
        return number, body(self.name, number)

    def acknowledge(self, number: int, is_owed: bool = True) -> None:
        with self.lock:
            self.verdict.acknowledged += 1
            self.acknowledged_at = time.monotonic()
            if is_owed and self.states[number] != READ:
                self.owed.add(number)

    def release(self, number: int | None) -> None:
        """Lets compaction remove this message."""
        with self.lock:
            self.owed.discard(number)

    def read(self, content: bytes) -> None:
        words = content.split(b" ", 2)
        number = int(words[1]) if len(words) == 3 and words[1].isdigit() else len(self.states)
        with self.lock:
            if number >= len(self.states) or content != body(self.name, number):
                self.verdict.note("phantom", f"nobody has sent this body: {content[:40]}")
            elif self.states[number] == ABORTED:
                self.verdict.note("aborted", f"message {number} was read")
            else:
                self.states[number] = READ
                self.owed.discard(number)

    def close(self) -> None:
        """Counts each unread message as lost."""
        with self.lock:
            for number in sorted(self.owed):
                self.verdict.note("lost", f"message {number} was acknowledged, but never read")
