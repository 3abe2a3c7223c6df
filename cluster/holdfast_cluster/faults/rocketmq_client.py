"""The RocketMQ clients of one site: a process with one producer and one consumer. It takes requests as client.py."""

from __future__ import annotations

import itertools
import random
import threading
import time
from abc import ABC, abstractmethod
from bisect import bisect
from collections import deque
from collections.abc import Mapping
from typing import Any

from holdfast_cluster import remoting
from holdfast_cluster.faults.answering import answer_requests
from holdfast_cluster.faults.narrowing import required
from holdfast_cluster.faults.rocketmq_history import DELAYED, HALF, PLAIN, Commit, Read, Retry, Send, SendBack, SentBack
from holdfast_cluster.faults.rocketmq_link import PASSING_CODES, READ_WRITE_NAME, ROUTE_SECONDS, Brokers, Link

TICK = 0.02
# The shortest delay level, and its length in seconds
LEVEL, LEVEL_SECONDS = 1, 1
PULL_MS = 300


def body(message: str) -> bytes:
    return f"{message} ".encode().ljust(100, message[-1:].encode())


def name_of(content: bytes) -> str:
    """Name in the body of a message. An altered body gives a name that nobody has sent."""
    name = content.decode(errors="replace").split(" ")[0]
    return name if body(name) == content else repr(content)


class Client(threading.Thread, ABC):
    def __init__(self, site: RocketMQSite, role: str) -> None:
        super().__init__(daemon=True, name=f"{site.name}-{role}")
        self.site, self.note = site, site.events.append
        self.random = random.Random(self.name)
        # Times of the beginning and the end of each success
        self.served = []

    @abstractmethod
    def step(self) -> None: ...

    def run(self) -> None:
        try:
            while True:
                self.step()
        except Exception as error:
            self.site.refusals.append(f"{self.name} has ended: {error!r}")
            raise

    def accepts(self, response: remoting.Command | None, *codes: int) -> bool:
        """Whether there is a response with SUCCESS or one of `codes`. Notes a code that no fault explains."""
        if response is not None and response.code not in (remoting.SUCCESS, *codes, *PASSING_CODES):
            self.site.refusals.append(f"{self.name} got code {response.code}: {response.remark}")
        return response is not None and response.code in (remoting.SUCCESS, *codes)

    def served_at(self, after: float) -> float | None:
        return next((end for _, end in self.served[bisect(self.served, (after,)) :]), None)


class Producer(Client):
    """Sends one message at a time. It responds to checks even while it sends nothing."""

    def __init__(self, site: RocketMQSite, settings: dict[str, Any]) -> None:
        super().__init__(site, "producer")
        self.topic, self.partitions, self.interval = settings["topic"], settings["partitions"], 1 / settings["rate"]
        self.brokers = Brokers(settings["addresses"], self.topic, producer_group=self.name)
        self.numbers, self.sending, self.is_wanted = itertools.count(), threading.Lock(), False
        # Half messages whose local transaction has succeeded. Any other is rolled back.
        self.committed = set()

    def step(self) -> None:
        if self.brokers.refresh():
            for name in self.brokers.route:
                self.brokers.use(name, self.brokers.greet)
        for name in list(self.brokers.links):
            self.brokers.use(name, self.respond_to_checks)
        with self.sending:
            if self.is_wanted:
                kind = self.random.choice((PLAIN, DELAYED, HALF)) if self.site.sends_all_kinds else PLAIN
                any(self.send(name, kind) for name in self.brokers.attempts())
        time.sleep(self.interval)

    def send(self, name: str, kind: str) -> bool:
        """Makes one attempt, and returns whether it was acknowledged."""
        number, began = next(self.numbers), time.monotonic()
        message, partition = f"{self.site.name}-{number}", number % self.partitions
        seconds, properties = self.delay() if kind == DELAYED else (0, {})
        properties["UNIQ_KEY"] = message
        if kind == HALF:
            properties |= {"TRAN_MSG": "true", "PGROUP": self.name}
        response = self.brokers.use(
            name,
            lambda link: link.send(
                self.topic,
                body(message),
                partition,
                properties,
                producerGroup=self.name,
                defaultTopic=None,
                sysFlag=remoting.HALF if kind == HALF else 0,
            ),
        )
        is_stored = self.accepts(response)
        commits = is_stored and kind == HALF and self.random.random() < 0.7
        offset = required(response).number("queueOffset") if is_stored and kind == PLAIN else None
        self.note(Send(message, kind, partition, is_stored, offset, began + seconds, commits, began, time.monotonic()))
        if is_stored:
            self.served.append((began, time.monotonic()))
        if commits:
            self.committed.add(message)
        if is_stored and kind == HALF:
            half = {
                "tranStateTableOffset": required(response).fields["queueOffset"],
                "commitLogOffset": int(required(response).fields["msgId"][-16:], 16),
            }
            # A third of the ends is left to a check, and a third is sent twice.
            for one in self.random.choice(([], [name], [name, name])):
                self.brokers.use(one, lambda link: self.end(link, half, message, is_from_check=False))
        return is_stored

    def delay(self) -> tuple[float, dict[str, Any]]:
        """Seconds of a delay, and the properties that request it in one of three ways."""
        ms = self.random.randint(1000, self.site.longest_delay_ms)
        return self.random.choice(
            (
                (LEVEL_SECONDS, {"DELAY": LEVEL}),
                (ms / 1000, {"TIMER_DELAY_MS": ms}),
                (ms / 1000, {"TIMER_DELIVER_MS": int(time.time() * 1000) + ms}),
            )
        )

    def end(self, link: Link, half: Mapping[str, Any], message: str, is_from_check: bool) -> None:
        commits = message in self.committed
        if commits:
            self.note(Commit(message, time.monotonic(), is_from_check))
        link.begin(
            remoting.END_TRANSACTION,
            {
                "tranStateTableOffset": half["tranStateTableOffset"],
                "commitLogOffset": half["commitLogOffset"],
                "msgId": message,
                "producerGroup": self.name,
                "fromTransactionCheck": str(is_from_check).lower(),
                "commitOrRollback": remoting.COMMIT if commits else remoting.ROLLBACK,
            },
            flag=remoting.ONEWAY,
        )

    def respond_to_checks(self, link: Link) -> None:
        for check in link.take_requests():
            if check.code == remoting.CHECK_TRANSACTION:
                self.end(link, check.fields, name_of(check.messages()[0].body), is_from_check=True)


class Consumer(Client):
    """The only member of its group. It pulls all partitions and its retry topic, and fails on a tenth of the former."""

    def __init__(self, site: RocketMQSite, settings: dict[str, Any]) -> None:
        super().__init__(site, "consumer")
        self.group, self.topic = settings["group"], settings["topic"]
        self.brokers = Brokers(settings["addresses"], self.topic, consumer_group=self.group)
        self.offsets = {(self.topic, partition): 0 for partition in range(settings["partitions"])}
        self.offsets[f"%RETRY%{self.group}", 0] = 0
        self.link = None
        # Requests without a response on `link`, by their numbers
        self.pulls, self.send_backs = {}, {}

    def step(self) -> None:
        self.brokers.refresh()
        if not self.brokers.use(READ_WRITE_NAME, self.consume):
            time.sleep(TICK)

    def consume(self, link: Link) -> bool:
        """Works until the next route is due, and returns True. Returns False after an error response."""
        if link is not self.link:
            self.link, self.pulls, self.send_backs = link, {}, {}
        until = time.monotonic() + ROUTE_SECONDS
        while time.monotonic() < until:
            for key in [key for key in self.offsets if key not in self.pulls.values()]:
                fields = remoting.pull_fields(*key, self.offsets[key], self.group, PULL_MS)
                self.pulls[link.begin(remoting.PULL, fields)] = key
            response = link.receive()
            if not response.flag & remoting.RESPONSE:
                continue
            if response.opaque in self.send_backs:
                message = self.send_backs.pop(response.opaque)
                if self.accepts(response):
                    self.note(SentBack(self.site.name, message))
                continue
            key = self.pulls.pop(response.opaque)
            if not self.accepts(response, remoting.NO_NEW_MESSAGE, remoting.PULL_AGAIN):
                return False
            self.take(link, key, response)
        return True

    def take(self, link: Link, key: tuple[str, int], response: remoting.Command) -> None:
        now, messages = time.monotonic(), response.messages()
        self.offsets[key] = response.number("nextBeginOffset")
        if key[0] != self.topic:
            self.site.events.extend(Retry(self.site.name, name_of(one.body), now) for one in messages)
            return
        self.site.events.extend(
            Read(self.site.name, name_of(one.body), one.partition, one.offset, now) for one in messages
        )
        if messages:
            self.served.append((now, now))
        for one in messages:
            if self.site.sends_all_kinds and self.random.random() < 0.1:
                self.note(SendBack(self.site.name, name_of(one.body), time.monotonic() + LEVEL_SECONDS))
                fields = {"group": self.group, "offset": one.locator, "delayLevel": LEVEL}
                self.send_backs[link.begin(remoting.SEND_BACK, fields)] = name_of(one.body)


class RocketMQSite:
    def __init__(self, settings: dict[str, Any]) -> None:
        self.name, self.events, self.refusals = settings["site"], deque(), []
        self.sends_all_kinds, self.longest_delay_ms = False, 1000
        self.producer, self.consumer = Producer(self, settings), Consumer(self, settings)
        self.producer.start()
        self.consumer.start()

    def resume(self, request: dict[str, Any]) -> dict[str, Any]:
        self.longest_delay_ms = request["longest_delay_ms"]
        self.sends_all_kinds = self.producer.is_wanted = True
        return {}

    def only_plain(self, _: object) -> dict[str, Any]:
        """Stops everything that makes a message wait: delayed messages, half messages and send-backs."""
        self.sends_all_kinds = False
        return {}

    def pause(self, _: object) -> dict[str, Any]:
        """Lets the producer finish its send."""
        self.sends_all_kinds = self.producer.is_wanted = False
        with self.producer.sending:
            return {}

    def progress(self, request: dict[str, Any]) -> dict[str, Any]:
        """Time at which both clients had been served after the time `after`, or null; a refusal."""
        times = [client.served_at(request["after"]) for client in (self.producer, self.consumer)]
        at = None if None in times else max(required(one) for one in times)
        return {"at": at, "fatal": self.refusals[0] if self.refusals else None}

    def history(self, _: object) -> dict[str, Any]:
        """The events since the last call, each behind the name of its type, and all refusals."""
        events = [self.events.popleft() for _ in range(len(self.events))]
        return {"events": [(type(event).__name__, *event) for event in events], "refusals": self.refusals}


if __name__ == "__main__":
    answer_requests(RocketMQSite)
