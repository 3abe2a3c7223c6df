"""The queue clients of one site: a process with an AMQP publisher, a consumer and an echo client.

It takes requests as client.py. When a connection breaks, the publisher and the consumer connect to the next node.
A message without a confirm is not sent again.
"""

import itertools
import random
import sys
import threading
import time
from abc import ABC, abstractmethod
from bisect import bisect
from typing import Any

from pamqp.base import Frame
from pamqp.commands import Basic, Channel, Confirm, Queue, Tx

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults import amqp_link as amqp
from holdfast_cluster.faults.answering import answer_requests
from holdfast_cluster.faults.narrowing import required
from holdfast_cluster.faults.queue_history import Delivery, EchoConnection, Publish
from holdfast_cluster.waiting import wait_until

# Seconds that a client waits for an answer of the handshake, and for any later one
HANDSHAKE_PATIENCE, PATIENCE = 1, 1.5
# Seconds that the echo client waits for a heartbeat, and for its last messages
ECHO_PATIENCE, LAST_ECHO_PATIENCE = 12, 15
TICK = 0.02


def body(message: str, sent: float) -> bytes:
    return f"{message} {sent!r} ".encode().ljust(100, message[-1:].encode())


class Client(threading.Thread, ABC):
    """Runs `work(link)` on one connection after the other while it is wanted. `events` is its history."""

    patience, heartbeat_seconds = PATIENCE, amqp.HEARTBEAT_SECONDS

    def __init__(self, role: str, settings: dict[str, Any]) -> None:
        super().__init__(daemon=True)
        self.name = f"{settings['site']}-{role}"
        self.addresses, self.queues = itertools.cycle(settings["addresses"]), settings["queues"]
        self.random = random.Random(self.name)
        self.events, self.refusals = [], []
        self.is_wanted, self.is_idle = threading.Event(), threading.Event()

    @abstractmethod
    def work(self, link: amqp.Link) -> None: ...

    def run(self) -> None:
        for number in itertools.count():
            while not self.is_wanted.is_set():
                self.is_idle.set()
                self.is_wanted.wait(1)
            self.is_idle.clear()
            self.connection, address = f"{self.name}-{number}", next(self.addresses)
            try:
                with amqp.Link(address, HANDSHAKE_PATIENCE) as link:
                    link.log_in(self.heartbeat_seconds)
                    link.patience = self.patience
                    self.work(link)
            except (OSError, amqp.Refusal) as error:
                print(f"{time.monotonic():.3f} {self.connection} to {address}: {error!r}", file=sys.stderr, flush=True)
                if isinstance(error, amqp.Refusal):
                    self.refusals.append(f"{self.connection}: {error}")
                time.sleep(TICK)


class Publisher(Client):
    """Publishes to each queue in turn: with confirms, or in transactions of which every tenth is rolled back."""

    def __init__(self, settings: dict[str, Any]) -> None:
        super().__init__("publisher", settings)
        self.publishes_in_tx = settings["publishes"] == "tx"
        self.burst = max(len(self.queues), round(settings["rate"] * TICK))
        self.numbers = itertools.count()

    def work(self, link: amqp.Link) -> None:
        if self.publishes_in_tx:
            self.commit(link)
        else:
            self.confirm(link)

    def send_burst(self, link: amqp.Link, transaction: str | None = None) -> list[Publish]:
        """Publishes the messages of one tick and returns them."""
        first = len(self.events)
        for number in itertools.islice(self.numbers, self.burst):
            queue = self.queues[number % len(self.queues)]
            publish = Publish(f"{self.name}-{number}", queue, time.monotonic(), transaction)
            self.events.append(publish)
            link.publish(queue, body(publish.message, publish.sent))
        return self.events[first:]

    def confirm(self, link: amqp.Link) -> None:
        link.call(Confirm.Select())
        tags, waiting = itertools.count(1), {}
        while waiting or self.is_wanted.is_set():
            if self.is_wanted.is_set():
                waiting.update((next(tags), publish) for publish in self.send_burst(link))
            until = time.monotonic() + TICK
            for confirm in link.confirms(until):
                self.take_confirm(waiting, confirm.delivery_tag, confirm.multiple)
            if waiting and until - next(iter(waiting.values())).sent > PATIENCE:
                raise TimeoutError(f"no confirm within {PATIENCE} s")

    @staticmethod
    def take_confirm(waiting: dict[int, Publish], tag: int, is_multiple: bool) -> None:
        if tag not in waiting:
            raise amqp.Refusal(f"a confirm of publish {tag}, which does not wait for one")
        for one in [one for one in waiting if one <= tag] if is_multiple else [tag]:
            waiting.pop(one).confirmed = time.monotonic()

    def commit(self, link: amqp.Link) -> None:
        link.call(Tx.Select())
        for number in itertools.takewhile(lambda _: self.is_wanted.is_set(), itertools.count()):
            publishes = self.send_burst(link, f"{self.connection}-{number}")
            is_rolled_back = number % 10 == 9
            for publish in publishes:
                publish.is_rolled_back = is_rolled_back
            link.call(Tx.Rollback() if is_rolled_back else Tx.Commit())
            for publish in [] if is_rolled_back else publishes:
                publish.confirmed = time.monotonic()
            link.receive(time.monotonic() + TICK)

    def served_at(self, after: float) -> float | None:
        """Time of the confirm of the first confirmed message that was sent later than `after`, or None."""
        later = self.events[bisect(self.events, after, key=lambda publish: publish.sent) :]
        return next((publish.confirmed for publish in later if publish.confirmed), None)


class Consumer(Client):
    """Consumes all queues on one channel after the other, each for a second at most.

    It acks most messages, returns some, and keeps some until the channel closes.
    """

    def __init__(self, settings: dict[str, Any]) -> None:
        super().__init__("consumer", settings)
        self.prefetch, self.acks_in_tx = settings["prefetch"], settings["acks"] == "tx"
        # Pairs of the time of a delivery and the time at which its message was sent
        self.arrivals = []

    def work(self, link: amqp.Link) -> None:
        link.on_delivery = lambda deliver, content: self.take(link, deliver, content)
        while self.is_wanted.is_set():
            self.subscribed, self.is_closing, self.acked = time.monotonic(), False, []
            link.call(Basic.Qos(prefetch_count=self.prefetch))
            if self.acks_in_tx:
                link.call(Tx.Select())
            for queue in self.queues:
                link.consume(queue)
            until = time.monotonic() + self.random.uniform(0.05, 1)
            while self.is_wanted.is_set() and time.monotonic() < until:
                link.receive(time.monotonic() + TICK)
                if self.acks_in_tx and self.acked:
                    self.settle(link, Tx.Commit())
            self.is_closing = True
            if self.acks_in_tx:
                # The end of the channel rolls these acks back.
                self.acked = []
            self.settle(link, Channel.Close(reply_code=0, class_id=0, method_id=0))
            link.call(Channel.Open())

    def settle(self, link: amqp.Link, method: Frame) -> None:
        """Calls a method whose answer shows that all acks before it are committed."""
        acked, self.acked = self.acked, []
        for delivery in acked:
            delivery.acked = delivery.acked or time.monotonic()
        link.call(method)
        for delivery in acked:
            delivery.settled = time.monotonic()

    def take(self, link: amqp.Link, deliver: Basic.Deliver, content: bytes) -> None:
        # The consumer tag is the name of the queue.
        queue, tag = required(deliver.consumer_tag), required(deliver.delivery_tag)
        message, sent = self.read(content)
        delivery = Delivery(message, queue, self.connection, self.subscribed, time.monotonic(), deliver.redelivered)
        self.events.append(delivery)
        self.arrivals.append((delivery.received, sent))
        lot = self.random.random()
        if self.is_closing or lot < 0.02 and self.prefetch > 1:
            return
        if lot > 0.99:
            link.send(Basic.Reject(tag, requeue=True))
        elif lot > 0.98:
            link.send(Basic.Nack(tag, requeue=True))
        else:
            self.acked.append(delivery)
            delivery.acked = None if self.acks_in_tx else time.monotonic()
            link.ack(deliver)

    @staticmethod
    def read(content: bytes) -> tuple[str, float]:
        """Name of the message with this body, and the time at which it was sent."""
        try:
            message, sent, _ = content.decode().split(" ")
            if body(message, float(sent)) == content:
                return message, float(sent)
        except ValueError as error:
            raise amqp.Refusal(f"a body that nobody sent: {content}") from error
        raise amqp.Refusal(f"an altered body: {content}")

    def served_at(self, after: float) -> float | None:
        """Time of the first delivery of a message that was sent later than `after`, or None."""
        later = self.arrivals[bisect(self.arrivals, (after,)) :]
        return next((received for received, sent in later if sent > after), None)


class EchoClient(Client):
    """Stays at one node. It publishes numbers without confirms, and consumes them from an exclusive queue."""

    patience, heartbeat_seconds = ECHO_PATIENCE, 5

    def __init__(self, settings: dict[str, Any]) -> None:
        super().__init__("echo", {**settings, "addresses": [settings["echo_address"]]})
        self.node, self.acks = settings["echo_node"], settings["acks"] == "plain"

    def work(self, link: amqp.Link) -> None:
        record = EchoConnection(self.connection, self.node)
        self.events.append(record)
        link.on_delivery = lambda deliver, content: self.take(link, record, deliver, content)
        try:
            self.echo(link, record)
        except OSError as error:
            record.broken, record.error = time.monotonic(), repr(error)
            raise

    def echo(self, link: amqp.Link, record: EchoConnection) -> None:
        link.call(Queue.Declare(queue=record.name, exclusive=True))
        link.consume(record.name, no_ack=not self.acks)
        while self.is_wanted.is_set():
            record.sent += 1
            link.publish(record.name, str(record.sent).encode())
            link.receive(time.monotonic() + TICK)
        deadline = time.monotonic() + LAST_ECHO_PATIENCE
        while record.sent > max(record.received, default=0) and time.monotonic() < deadline:
            link.receive(time.monotonic() + TICK)

    def take(self, link: amqp.Link, record: EchoConnection, deliver: Basic.Deliver, content: bytes) -> None:
        record.received.append(int(content) if content.isdigit() else 0)
        if self.acks:
            link.ack(deliver)

    def is_served(self) -> bool:
        return any(record.received and record.broken is None for record in self.events)


class QueueSite:
    def __init__(self, settings: dict[str, Any]) -> None:
        self.name = settings["site"]
        self.publisher, self.consumer, self.echo = Publisher(settings), Consumer(settings), EchoClient(settings)
        self.clients = {"publisher": self.publisher, "consumer": self.consumer, "echo": self.echo}
        for client in self.clients.values():
            client.start()

    def resume(self, request: dict[str, Any]) -> dict[str, Any]:
        for role in request["roles"]:
            self.clients[role].is_idle.clear()
            self.clients[role].is_wanted.set()
        return {}

    def pause(self, request: dict[str, Any]) -> dict[str, Any]:
        """Lets a client finish its work and close its connection."""
        client = self.clients[request["role"]]
        client.is_wanted.clear()
        if not client.is_idle.wait(20):
            raise TimeoutError(f"{client.name} does not stop")
        return {}

    def await_echo(self, _: object) -> dict[str, Any]:
        wait_until(self.echo.is_served, 20, f"the first message of the echo client of {self.name}")
        return {}

    def progress(self, request: dict[str, Any]) -> dict[str, Any]:
        """Time at which the clients with `roles` had been served after the time `after`, or null; a refusal."""
        timed = {"publisher": self.publisher, "consumer": self.consumer}
        times = [timed[role].served_at(request["after"]) for role in request["roles"]]
        refusals = [words for client in self.clients.values() for words in client.refusals]
        at = None if None in times else max(required(one) for one in times)
        return {"at": at, "fatal": refusals[0] if refusals else None}

    def history(self, _: object) -> dict[str, Any]:
        """Returns the events and refusals of all clients, and begins the next round."""
        publisher, consumer, echo = self.publisher, self.consumer, self.echo
        found = {
            name: [list(vars(event).values()) for event in list(client.events)]
            for name, client in (("publishes", publisher), ("deliveries", consumer), ("echoes", echo))
        }
        publisher.events, consumer.events, consumer.arrivals, echo.events = [], [], [], []
        return {**found, "refusals": publisher.refusals + consumer.refusals + echo.refusals}


if __name__ == "__main__":
    answer_requests(QueueSite, ClusterError)
