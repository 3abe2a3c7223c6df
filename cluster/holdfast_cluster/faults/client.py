"""One client site: a process with one producer and one consumer.

The producer writes numbered records to each partition in turn. The consumer reads all partitions and never stops.

Each line on standard input is a JSON object with a request in "do", and gets one JSON line back. Times are those of the
monotonic clock, which all processes of a machine share.
"""

import threading
import time
from array import array
from typing import Any

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

from holdfast_cluster.faults.answering import answer_requests
from holdfast_cluster.faults.narrowing import required
from holdfast_cluster.history import NO_PLACE, NOT_YET, record

# Settings for a quick return after an outage; all others are librdkafka's defaults. With those, a producer notices only
# after 30 s that its leader neither answers nor resets the connection.
RECONNECT = {
    "reconnect.backoff.ms": 50,
    "reconnect.backoff.max.ms": 500,
    "socket.timeout.ms": 2000,
    "socket.connection.setup.timeout.ms": 1000,
}
# Timeouts of a producer: those of the suite, and the only one that the handbook advises its readers to set
TIMEOUTS = {"quick": {"request.timeout.ms": 1500, **RECONNECT}, "advised": {"socket.timeout.ms": 5000}}


class Writing(threading.Thread):
    """The producer. For each record it notes when it was sent, and when and where it was acknowledged."""

    def __init__(self, settings: dict[str, Any]) -> None:
        super().__init__(daemon=True)
        self.writer, self.topic, self.partitions = settings["writer"], settings["topic"], settings["partitions"]
        self.rate, self.size = settings["rate"], settings["size"]
        self.producer = Producer(
            {
                "bootstrap.servers": settings["bootstrap"],
                "client.id": settings["site"],
                "acks": settings["acks"],
                "linger.ms": 5,
                "enable.idempotence": settings["idempotent"],
                "error_cb": self._on_error,
                **TIMEOUTS[settings.get("timeouts", "quick")],
                # Only this log shows why a record that is stored twice was sent again.
                "debug": "eos",
                "log_level": 7,
            }
        )
        self.sent, self.acknowledged, self.places = array("d"), array("d"), array("q")
        self.refused = {}
        self.fatal = None
        self.errors = []
        self.is_writing = threading.Event()
        self.is_idle = threading.Event()

    def _on_error(self, error: KafkaError) -> None:
        if error.fatal() and self.fatal is None:
            self.fatal = str(error)
        self.errors.append(str(error))
        del self.errors[:-20]

    def run(self) -> None:
        try:
            self._run()
        except (SystemError, KafkaException) as problem:
            self.fatal = f"{problem!r}; the last errors were {self.errors}"
            raise

    def _run(self) -> None:
        while True:
            self.is_idle.set()
            while not self.is_writing.is_set():
                self.producer.poll(0.01)
            self.is_idle.clear()
            began, first = time.monotonic(), len(self.sent)
            while self.is_writing.is_set():
                due = first + int((time.monotonic() - began) * self.rate)
                self._send_up_to(due)
                self.producer.poll(0.005)

    def _send_up_to(self, due: int) -> None:
        while len(self.sent) < due and self.is_writing.is_set():
            number = len(self.sent)
            key, value = record(self.writer, number, self.size)
            self.sent.append(time.monotonic())
            self.acknowledged.append(NOT_YET)
            self.places.append(NOT_YET)
            try:
                self.producer.produce(
                    self.topic, value, key, partition=number % self.partitions, on_delivery=self._on_delivery
                )
            except BufferError:
                # The queue of the library is full, so this record was not sent.
                del self.sent[-1], self.acknowledged[-1], self.places[-1]
                self.producer.poll(0.02)
                return

    def _on_delivery(self, error: KafkaError | None, message: Message) -> None:
        # confluent-kafka turns an exception in a callback into another one that does not say what happened.
        try:
            self._note_delivery(error, message)
        except (LookupError, ValueError, TypeError, AttributeError) as problem:
            self.fatal = f"in the callback: {problem!r}, message {message.key()!r}, error {error}"

    def _note_delivery(self, error: KafkaError | None, message: Message) -> None:
        number = int(required(message.key()).partition(b":")[2])
        if error is not None:
            self.refused[number] = str(error)
            return
        self.acknowledged[number] = time.monotonic()
        # The acknowledgement has no offset if the broker had the batch already but does not remember its place.
        offset = message.offset()
        self.places[number] = NO_PLACE if offset is None else required(message.partition()) << 48 | offset

    def pause(self, seconds: float) -> int:
        """Stops writing and waits up to `seconds` for answers. Returns how many records have none yet.

        After a fatal error no answer can come, and the history has that error. The result is then 0.
        """
        self.is_writing.clear()
        self.is_idle.wait(5)
        deadline = time.monotonic() + seconds
        while len(self.producer) and not self.fatal and time.monotonic() < deadline:
            time.sleep(0.005)
        return 0 if self.fatal else len(self.producer)


class Reading(threading.Thread):
    """The consumer. For each partition it notes the record at each offset from `base` on, and all errors."""

    def __init__(self, settings: dict[str, Any], bases: list[int]) -> None:
        super().__init__(daemon=True)
        self.size = settings["size"]
        self.base = bases
        self.seen = [array("q") for _ in bases]
        self.anomalies = []
        self.consumer = Consumer(
            {
                "bootstrap.servers": settings["bootstrap"],
                "client.id": settings["site"],
                "group.id": settings["site"],
                "enable.auto.commit": False,
                "auto.offset.reset": "error",
                "check.crcs": True,
                "fetch.wait.max.ms": 100,
                # librdkafka 2.16 can stop for good if it bootstraps again while it validates an offset. It then logs
                # "Broker handle destroyed without termination", and nothing more.
                "metadata.recovery.strategy": "none",
                # Only this log shows why a consumer has stopped. The suite keeps it for failed rounds.
                "debug": "topic,metadata,fetch",
                "log_level": 7,
                **RECONNECT,
            }
        )
        self.consumer.assign([TopicPartition(settings["topic"], p, base) for p, base in enumerate(bases)])

    def run(self) -> None:
        while True:
            for message in self.consumer.consume(2000, 0.05):
                if message.error() is not None:
                    self._note(f"the consumer reported: {message.error()}")
                else:
                    self._take(message)

    def _take(self, message: Message) -> None:
        partition, offset = required(message.partition()), message.offset()
        seen = self.seen[partition]
        expected = self.base[partition] + len(seen)
        if offset != expected:
            self._note(f"partition {partition}: offset {offset} was read instead of {expected}")
            return
        writer, _, number = required(message.key()).partition(b":")
        if record(int(writer), int(number), self.size) != (message.key(), message.value()):
            self._note(
                f"partition {partition} offset {offset}: {required(message.value())[:40]!r} under {message.key()!r}"
            )
        seen.append(int(writer) << 40 | int(number))

    def _note(self, words: str) -> None:
        if len(self.anomalies) < 20 and words not in self.anomalies:
            self.anomalies.append(words)

    def forget(self) -> None:
        """Drops the records of the last round, which have been judged."""
        for partition, seen in enumerate(self.seen):
            count = len(seen)
            self.base[partition] += count
            del seen[:count]
        self.anomalies = []


class Site:
    def __init__(self, settings: dict[str, Any]) -> None:
        self.settings = settings
        self.writing = Writing(settings)
        self.reading = Reading(settings, settings["bases"])
        self.first = 0
        self.writing.start()
        self.reading.start()

    def resume(self, _: object) -> dict[str, Any]:
        self.writing.is_writing.set()
        return {}

    def pause(self, request: dict[str, Any]) -> dict[str, Any]:
        left = self.writing.pause(request["patience"])
        return {"left": left, "fatal": self.writing.fatal}

    def progress(self, request: dict[str, Any]) -> dict[str, Any]:
        """Time at which every partition had acknowledged a record sent later than `after`, or null; a fatal error."""
        writing, partitions = self.writing, self.writing.partitions
        number = self._first_after(request["after"])
        # Consecutive records are in different partitions, and each partition acknowledges in order. So these records
        # are the first to be acknowledged.
        answers = [writing.acknowledged[n] for n in range(number, min(number + partitions, len(writing.acknowledged)))]
        done = len(answers) == partitions and NOT_YET not in answers
        return {"at": max(answers) if done else None, "fatal": writing.fatal}

    def _first_after(self, moment: float) -> int:
        low, high = self.first, len(self.writing.sent)
        while low < high:
            middle = (low + high) // 2
            if self.writing.sent[middle] > moment:
                high = middle
            else:
                low = middle + 1
        return low

    def seen(self, _: object) -> dict[str, Any]:
        """Next offset that the consumer reads in each partition."""
        reading = self.reading
        return {"next": [base + len(seen) for base, seen in zip(reading.base, reading.seen)]}

    def gap(self, request: dict[str, Any]) -> dict[str, Any]:
        """Longest time without an acknowledgement between two times, in seconds."""
        times = [t for t in self.writing.acknowledged[self.first :] if request["from"] <= t <= request["to"]]
        times = sorted([request["from"], request["to"], *times])
        return {"gap": max(b - a for a, b in zip(times, times[1:]))}

    def history(self, _: object) -> dict[str, Any]:
        """Returns the fields of the round's `SiteHistory`, and begins the next round."""
        writing, reading = self.writing, self.reading
        first, until = self.first, len(writing.sent)
        answer = {
            "site": self.settings["site"],
            "writer": writing.writer,
            "idempotent": self.settings["idempotent"],
            "first": first,
            "until": until,
            "places": writing.places[first:until].tolist(),
            "sent": [round(at, 4) for at in writing.sent[first:until]],
            "answered": [round(at, 4) for at in writing.acknowledged[first:until]],
            "refused": {number: why for number, why in writing.refused.items() if number >= first},
            "bases": list(reading.base),
            "seen": [seen.tolist() for seen in reading.seen],
            "anomalies": list(reading.anomalies),
            "fatal": writing.fatal,
        }
        self.first = until
        reading.forget()
        return answer


if __name__ == "__main__":
    answer_requests(Site, KafkaException)
