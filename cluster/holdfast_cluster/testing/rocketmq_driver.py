"""Runs one producer or consumer of a RocketMQ package. rocketmq_clients.py starts it, with the package on PYTHONPATH.

Each line of standard input is a call of a function below, as JSON. Each line of standard output is the result of a
call, its error, or an event of a callback.
"""

import json
import os
import sys
import threading
import time
from collections import Counter
from pathlib import Path

from rocketmq import client as package
from rocketmq.exceptions import RocketMQException
from rocketmq.ffi import MessageModel

# The C++ library prints to standard output, too.
_output = os.fdopen(os.dup(1), "w")
os.dup2(2, 1)
_printing = threading.Lock()
# The library uses these objects in its threads after a call has returned, so Python must not free them.
_kept = []
_released = threading.Event()
client = None


def report(kind, value):
    with _printing:
        print(json.dumps([kind, value]), file=_output, flush=True)


def describe(message, properties=()):
    return {
        "topic": message.topic,
        "body": message.body.decode(),
        "tags": message.tags.decode(),
        "keys": message.keys.decode(),
        "id": message.id,
        "partition": message.queue_id,
        "offset": message.queue_offset,
        "retries": message.reconsume_times,
        "born_ms": message.born_timestamp,
        "stored_ms": message.store_timestamp,
        "seen_ms": time.time() * 1000,
        "properties": {name: message.get_property(name).decode() for name in properties},
    }


def _start(made, address, credentials):
    global client
    client = made
    client.set_namesrv_addr(address)
    if credentials:
        client.set_session_credentials(*credentials, "ALIYUN")
    client.start()


def start_producer(group, address, credentials, checks=None, **options):
    """With `checks` the producer has transactions. It gives the outcomes of a message's checks, by the message's body.
    A further check gets UNKNOWN."""

    def on_check(message):
        report("event", describe(message))
        return package.TransactionStatus[(checks.get(message.body.decode()) or ["UNKNOWN"]).pop(0)]

    made = package.Producer(group, **options) if checks is None else package.TransactionMQProducer(group, on_check)
    _start(made, address, credentials)
    _wait_first_heartbeats()


def _wait_first_heartbeats():
    """The library tries one heartbeat as it starts, and another 10 ms later in a second thread. If a send has fetched
    a route by then, that thread connects to the broker, and the send fails instead of waiting for the connection.
    Before the first send there is no route, so both heartbeats only log a warning."""
    while _count_in_log(b"sendheartbeat brokeradd is empty") < 2:
        time.sleep(0.005)


def start_consumer(
    group,
    address,
    credentials,
    topic,
    tags="*",
    orderly=False,
    broadcasting=False,
    properties=(),
    failures=None,
    holds=None,
):
    """Starts a push consumer. `failures` says how often it fails a message, by the message's body. It works on
    the message with the body `holds` until `release` is called."""
    failures = Counter(failures)

    def on_message(message):
        seen = describe(message, properties)
        report("event", seen)
        if seen["body"] == holds:
            _released.wait()
        failures[seen["body"]] -= 1
        # These are RECONSUME_LATER and CONSUME_SUCCESS. The package `rocketmq` ignores the result.
        return 1 if failures[seen["body"]] >= 0 else 0

    model = MessageModel.BROADCASTING if broadcasting else MessageModel.CLUSTERING
    made = package.PushConsumer(group, orderly=orderly, message_model=model)
    made.subscribe(topic, on_message, tags)
    _start(made, address, credentials)


def release():
    _released.set()


def start_pull_consumer(group, address, credentials):
    _start(package.PullConsumer(group), address, credentials)


def pull(topic, tags="*"):
    return [describe(message) for message in client.pull(topic, tags)]


def _message(topic, body, tags=None, keys=None, level=None, properties=None):
    message = package.Message(topic)
    message.set_body(body)
    for value, setter in ((tags, message.set_tags), (keys, message.set_keys), (level, message.set_delay_time_level)):
        if value is not None:
            setter(value)
    for name, value in (properties or {}).items():
        message.set_property(name, value)
    _kept.append(message)
    return message


def _count_in_log(text):
    return sum(log.read_bytes().count(text) for log in Path.home().glob("logs/*/*.log*"))


def _send_one(method, *arguments):
    """The library does not wait while another of its threads connects, but fails. Such a send is retried."""
    failures = 0
    while True:
        try:
            return getattr(client, method)(*arguments)
        except RocketMQException as error:
            before, failures = failures, _count_in_log(b"get timed_mutex timeout")
            if "No route info" not in str(error) or failures == before:
                raise


def send(topic, bodies, method="send_sync", argument=None, **details):
    """Sends each body with this method of the producer. Returns the results, which some methods lack."""
    arguments = () if argument is None else (argument,)
    return [_send_one(method, _message(topic, body, **details), *arguments) for body in bodies]


def send_batch(topic, bodies, **details):
    return client.send_batch([_message(topic, body, **details) for body in bodies])


def send_async(topic, bodies):
    """Each outcome is an event."""
    for body in bodies:
        client.send_async(
            _message(topic, body),
            lambda result: report("event", {"outcome": result.status}),
            lambda error: report("event", {"outcome": str(error)}),
        )


def send_in_transaction(topic, body, outcome, **details):
    status = package.TransactionStatus[outcome]
    return client.send_message_in_transaction(_message(topic, body, **details), lambda *_: status)


def shutdown():
    client.shutdown()


for line in sys.stdin:
    name, arguments, options = json.loads(line)
    try:
        report("result", globals()[name](*arguments, **options))
    except RocketMQException as error:
        report("error", f"{type(error).__name__}: {error}")
# The library's destructors hang or crash.
os._exit(0)
