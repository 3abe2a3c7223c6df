"""The consumers of one site that share partitions with those of other sites. It takes requests as client.py."""

import os
import threading
import time
import zlib
from collections import deque
from collections.abc import Callable
from typing import Any

from confluent_kafka import AcknowledgeType, KafkaException, ShareConsumer

from holdfast_cluster.faults.answering import answer_requests
from holdfast_cluster.faults.client import RECONNECT
from holdfast_cluster.faults.narrowing import required
from holdfast_cluster.faults.rocketmq_client import name_of
from holdfast_cluster.faults.rocketmq_link import log
from holdfast_cluster.faults.shares.share_history import (
    ACCEPT,
    FAIL,
    GRPC,
    KAFKA,
    REJECT,
    RETRY,
    Delivery,
    Event,
    Settled,
)

# Pause after each request, in seconds. Larger answers cost less processor time.
PAUSE = 0.05
INVISIBLE_SECONDS = 1
# A gRPC client sends no pings, so it stays on a half-open connection. It is replaced after this time without success.
RESTART_SECONDS = 5


def decide(message: str, count: int, may_fail: bool) -> str:
    """The same decision at every site: of 200 messages, 10 need a retry, 2 are rejected, and 1 always fails."""
    lot = zlib.crc32(message.encode()) % 200
    if lot < 3 and may_fail:
        return REJECT if lot else FAIL
    return RETRY if lot >= 190 and count == 1 else ACCEPT


def consume_by_kafka(settings: dict[str, Any], note: Callable[[Event], None]) -> None:
    types = {ACCEPT: AcknowledgeType.ACCEPT, REJECT: AcknowledgeType.REJECT}
    consumer = ShareConsumer(
        {
            "bootstrap.servers": settings["bootstrap"],
            "client.id": settings["site"],
            "group.id": KAFKA,
            "share.acknowledgement.mode": "explicit",
            **RECONNECT,
        }
    )
    consumer.subscribe([settings["topic"]])
    while True:
        time.sleep(PAUSE)
        try:
            settled = []
            for record in consumer.poll(1):
                message, count = name_of(required(record.value())), required(record.delivery_count())
                decision = decide(message, count, may_fail=True)
                note(Delivery(KAFKA, message, count, decision, time.monotonic()))
                consumer.acknowledge(record, types.get(decision, AcknowledgeType.RELEASE))
                if decision in types:
                    settled.append((record.partition(), message))
            confirmed = {key.partition for key, error in consumer.commit_sync(3).items() if error is None}
            for partition, message in settled:
                if partition in confirmed:
                    note(Settled(KAFKA, message, time.monotonic()))
        except KafkaException as error:
            if error.args[0].fatal():
                raise
            log(f"share consumer: {error}")


def consume_by_grpc(settings: dict[str, Any], note: Callable[[Event], None]) -> None:
    # The import takes a second, and only some sites need it. It opens a log below $HOME.
    os.environ["HOME"] = settings["directory"]
    from rocketmq import ClientConfiguration, Credentials, FilterExpression, SimpleConsumer

    while True:
        consumer = SimpleConsumer(
            ClientConfiguration(settings["endpoints"], Credentials(), request_timeout=2),
            GRPC,
            {settings["topic"]: FilterExpression()},
            await_duration=1,
        )
        is_started, served = attempt(consumer.startup), time.monotonic()
        while is_started and time.monotonic() - served < RESTART_SECONDS:
            if attempt(receive_by_grpc, consumer, note):
                served = time.monotonic()
        if is_started:
            attempt(consumer.shutdown)


def attempt(work: Callable[..., object], *arguments: object) -> bool:
    """Pauses, and returns whether `work` succeeds. The errors of the gRPC client have no common type."""
    time.sleep(PAUSE)
    try:
        work(*arguments)
        return True
    except Exception as error:
        log(f"gRPC consumer: {error!r}")
        return False


def receive_by_grpc(consumer: Any, note: Callable[[Event], None]) -> None:
    hidden_until = time.monotonic() + INVISIBLE_SECONDS
    received = consumer.receive(16, INVISIBLE_SECONDS)
    decisions = [decide(name_of(one.body), one.delivery_attempt, may_fail=False) for one in received]
    now, is_working = time.monotonic(), True
    for one, decision in zip(received, decisions):
        note(
            Delivery(
                GRPC, name_of(one.body), one.delivery_attempt, decision if is_working else RETRY, now, hidden_until
            )
        )
        if is_working and decision == ACCEPT:
            try:
                consumer.ack(one)
                note(Settled(GRPC, name_of(one.body), time.monotonic()))
            except Exception as error:
                log(f"gRPC acknowledgement: {error!r}")
                is_working = False


class ShareSite:
    def __init__(self, settings: dict[str, Any]) -> None:
        self.events, self.refusals = deque(), []
        for group in settings["groups"]:
            threading.Thread(target=self.consume, args=(group, settings), daemon=True).start()

    def consume(self, group: str, settings: dict[str, Any]) -> None:
        try:
            {KAFKA: consume_by_kafka, GRPC: consume_by_grpc}[group](settings, self.events.append)
        except Exception as error:
            self.refusals.append(f"the consumer of {group} at {settings['site']} has ended: {error!r}")
            raise

    def history(self, _: object) -> dict[str, Any]:
        """The events since the last call, each behind the name of its type, and all refusals."""
        events = [self.events.popleft() for _ in range(len(self.events))]
        return {"events": [(type(event).__name__, *event) for event in events], "refusals": self.refusals}


if __name__ == "__main__":
    answer_requests(ShareSite)
