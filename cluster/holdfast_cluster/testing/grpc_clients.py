"""RocketMQ's gRPC client for Python, in the test's own process, and single calls made with its message classes."""

import asyncio
import hmac
import os
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource

from holdfast_cluster.history import QUIET
from holdfast_cluster.paths import default_root
from holdfast_cluster.testing.clusters import wait_applied
from holdfast_cluster.waiting import wait_until

# Otherwise gRPC stops and restarts its threads whenever a test starts a process.
os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"
# The import opens a log below $HOME.
with mock.patch.dict(os.environ, HOME=str(default_root() / "test-grpc-client")):
    import grpc
    import rocketmq
    from rocketmq.grpc_protocol import Code, service_pb2
    from rocketmq.v5.client.connection import RpcClient

SECONDS = 60
SERVICE = "/apache.rocketmq.v2.MessagingService/"


def message(topic, body, properties=None, **fields):
    made = rocketmq.Message()
    for name, value in {"topic": topic, "body": body, **fields}.items():
        setattr(made, name, value)
    for name, value in (properties or {}).items():
        made.add_property(name, value)
    return made


def collect(receive, count):
    """Calls `receive` until it has returned `count` messages, and returns all."""
    found = []

    def more():
        while len(found) < count and (some := receive()):
            found.extend(some)
        return len(found) >= count

    wait_until(more, SECONDS, f"{count} messages")
    return found


def configure(cluster, kind, name, settings):
    entries = [ConfigEntry(*pair, incremental_operation=AlterConfigOpType.SET) for pair in settings.items()]
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap, **QUIET})
    (future,) = admin.incremental_alter_configs([ConfigResource(kind, name, incremental_configs=entries)]).values()
    future.result(SECONDS)
    wait_applied(cluster)


class Calls:
    """A connection without Telemetry and heartbeats, which makes exactly the calls that a test names."""

    def __init__(self, node, credentials=None, date=None):
        date = date or time.strftime("%Y%m%dT%H%M%SZ")
        self.channel = grpc.insecure_channel(
            node.rocketmq, [("grpc.use_local_subchannel_pool", 1), ("grpc.max_receive_message_length", -1)]
        )
        self.headers = [("x-mq-client-id", "test"), ("x-mq-date-time", date)]
        if credentials:
            signature = hmac.new(credentials[1].encode(), date.encode(), "sha1").hexdigest().upper()
            self.headers.append(
                (
                    "authorization",
                    f"MQv2-HMAC-SHA1 Credential={credentials[0]}//Rocketmq, "
                    f"SignedHeaders=x-mq-date-time, Signature={signature}",
                )
            )

    def shutdown(self):
        self.channel.close()

    def begin(self, method, data=None, **fields):
        """Returns the stream of responses."""
        if data is None:
            data = getattr(service_pb2, f"{method}Request")(**fields).SerializeToString()
        decode = getattr(service_pb2, f"{method}Response").FromString
        return self.channel.unary_stream(SERVICE + method, None, decode)(data, SECONDS, self.headers)

    def call(self, method, data=None, **fields):
        return list(self.begin(method, data, **fields))[0]

    def send(self, topic, *bodies, properties=None, **system):
        return self.call(
            "SendMessage",
            messages=[
                {
                    "topic": {"name": topic},
                    "body": body,
                    "user_properties": properties,
                    "system_properties": {"message_id": uuid.uuid4().hex, **system},
                }
                for body in bodies
            ],
        )

    def begin_receive(self, group, topic, count=32, invisible=600, wait=0, **fields):
        return self.begin(
            "ReceiveMessage",
            group={"name": group},
            message_queue={"topic": {"name": topic}},
            batch_size=count,
            invisible_duration={"seconds": invisible},
            long_polling_timeout={"seconds": wait},
            **fields,
        )

    def receive(self, *arguments, **options):
        first, *others = self.begin_receive(*arguments, **options)
        assert first.status.code in (Code.OK, Code.MESSAGE_NOT_FOUND), first
        return [one.message for one in others if one.HasField("message")]

    def ack(self, group, topic, *receipts):
        return self.call(
            "AckMessage",
            group={"name": group},
            topic={"name": topic},
            entries=[{"receipt_handle": receipt} for receipt in receipts],
        )

    def postpone(self, group, topic, receipt, seconds):
        return self.call(
            "ChangeInvisibleDuration",
            group={"name": group},
            topic={"name": topic},
            receipt_handle=receipt,
            invisible_duration={"seconds": seconds},
        )


class Listener(rocketmq.MessageListener):
    """Keeps all deliveries, and fails those with the body `bad`."""

    def __init__(self):
        self.seen = []

    def consume(self, delivery):
        self.seen.append(delivery)
        return rocketmq.ConsumeResult.FAILURE if delivery.body == b"bad" else rocketmq.ConsumeResult.SUCCESS


class GRPCClients:
    """Starts clients whose endpoints are `nodes`, and ends them."""

    def __init__(self):
        self.started = []

    def close(self):
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda client: client.shutdown(), self.started))
        asyncio.set_event_loop(None)

    def _start(self, kind, nodes, *arguments, credentials=(), **options):
        endpoints = ";".join(node.rocketmq for node in nodes)
        settings = rocketmq.ClientConfiguration(endpoints, rocketmq.Credentials(*credentials), request_timeout=20)
        self.started.append(kind(settings, *arguments, **options))
        # The client needs its loop in this thread, but sets it only with a new channel. Other tests replace it.
        asyncio.set_event_loop(RpcClient._io_loop)
        self.started[-1].startup()
        return self.started[-1]

    def producer(self, nodes, topic, **options):
        return self._start(rocketmq.Producer, nodes, [topic], **options)

    def simple(self, nodes, group, topic, *expression, **options):
        subscription = {topic: rocketmq.FilterExpression(*expression)}
        return self._start(rocketmq.SimpleConsumer, nodes, group, subscription, await_duration=1, **options)

    def push(self, nodes, group, topic, listener):
        return self._start(rocketmq.PushConsumer, nodes, group, listener, {topic: rocketmq.FilterExpression()})

    def calls(self, node, *arguments, **options):
        self.started.append(Calls(node, *arguments, **options))
        return self.started[-1]
