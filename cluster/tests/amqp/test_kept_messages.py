"""What RabbitMQ would drop is kept while there is room, and can be moved."""

import json
import os

import pika
import pytest
from pika.exceptions import NackError

from holdfast_cluster.management import Management, permission
from holdfast_cluster.testing.amqp_client import SECONDS, Client, bodies, refused
from holdfast_cluster.testing.api_client import Api
from holdfast_cluster.testing.clusters import follower
from holdfast_cluster.testing.commands import holdfast
from holdfast_cluster.waiting import wait_until

pytestmark = pytest.mark.essential
UNROUTABLE = "holdfast.unroutable."
PERSISTENT = {"delivery_mode": 2}


@pytest.fixture
def tool(cluster):
    return lambda *words, code=0: holdfast(cluster, *words, "--admin", follower(cluster).admin, code=code)


def kept(amqp, source, count, prefix="dlq."):
    """Waits until the queue for the spare messages of `source` has `count`, and returns its name."""
    amqp.names.append(name := prefix + source)
    wait_until(lambda: amqp.has_queue(name), SECONDS, name)
    amqp.wait_ready(name, count)
    return name


@pytest.mark.parametrize("kind", ["direct", "fanout", "topic", "delayed", "transaction"])
def test_messages_that_arrive_before_their_binding_are_routed_again(amqp, tool, kind):
    arguments = {"x-delayed-type": "fanout"} if kind == "delayed" else None
    kinds = {"delayed": "x-delayed-message", "transaction": "direct"}
    exchange = amqp.exchange(kinds.get(kind, kind), durable=True, arguments=arguments)
    channel = amqp.connection.channel()
    channel.tx_select() if kind == "transaction" else channel.confirm_delivery()
    for body in (b"1", b"2"):
        channel.basic_publish(exchange, "created", body, pika.BasicProperties(headers={"x-delay": 10}, **PERSISTENT))
    if kind == "transaction":
        channel.tx_commit()
    spare = kept(amqp, exchange, 2, UNROUTABLE)
    assert "no queue matches" in tool("queue", "redrive", spare, code=1)
    queue = amqp.bound_queue(exchange, "created")
    assert tool("queue", "redrive", spare).startswith("moved 2 messages; 0 left")
    messages = amqp.drain(queue)
    assert bodies(messages) == [b"1", b"2"] and list(messages[0].headers) == ["x-delay"]
    assert (messages[0].method.exchange, messages[0].method.routing_key) == (exchange, "created")


def test_a_message_for_a_missing_queue_waits_for_its_declaration(amqp, tool):
    amqp.connection.channel().basic_publish("", name := amqp.name(), b"early")
    spare = kept(amqp, name, 1, UNROUTABLE)
    amqp.channel.queue_declare(name, durable=True)
    tool("queue", "redrive", spare)
    assert bodies(amqp.drain(name)) == [b"early"]


def test_returned_and_transient_messages_and_replies_are_not_kept(amqp):
    exchange = amqp.exchange("direct", durable=True)
    assert not amqp.is_routed("key", exchange, **PERSISTENT)
    amqp.publish("key", b"transient", exchange=exchange, delivery_mode=1)
    amqp.publish("amq.gen-gone", b"reply", **PERSISTENT)
    assert not amqp.has_queue(UNROUTABLE + exchange) and not amqp.has_queue(UNROUTABLE + "amq.gen-gone")


@pytest.mark.parametrize("obstacle", ["no route", "is full"])
def test_a_job_on_its_way_back_from_a_retry_queue_is_kept(amqp, obstacle):
    exchange = amqp.exchange("fanout", durable=True)
    if obstacle == "is full":
        amqp.bound_queue(exchange, max_length=0, overflow="reject-publish")
    amqp.publish(retry := amqp.queue(message_ttl=1, dead_letter_exchange=exchange), b"job")
    assert obstacle in amqp.take(kept(amqp, retry, 1)).headers["x-dlq-reason"]


def test_a_rejected_job_is_kept_but_not_exported(amqp, cluster, tool):
    amqp.publish(queue := amqp.queue(), b"job")
    amqp.channel.basic_reject(amqp.take(queue).tag, requeue=False)
    spare = kept(amqp, queue, 1)
    assert f"holdfast queue redrive {spare}\n" in tool("queue", "describe", spare)
    assert spare in tool("queue", "list") and spare not in tool("definitions", "export", "-")
    assert f'holdfast_queue_spare{{vhost="/",queue="{spare}"}} 1\n' in cluster.leader().get("/metrics")[1].decode()
    tool("queue", "redrive", spare)
    assert bodies(amqp.drain(queue)) == [b"job"]


@pytest.fixture
def import_queue(tool, scratch):
    def run(name, arguments):
        queues = [{"name": name, "vhost": "/", "durable": True, "arguments": arguments}]
        (file := scratch / "definitions.json").write_text(json.dumps({"queues": queues}))
        tool("definitions", "import", file)

    return run


@pytest.mark.parametrize("claim", ["declare", "bind", "import"])
def test_a_dead_letter_queue_is_listed_once_an_application_has_claimed_it(amqp, cluster, tool, import_queue, claim):
    amqp.publish(queue := amqp.queue(), b"job")
    amqp.channel.basic_reject(amqp.take(queue).tag, requeue=False)
    own, api = kept(amqp, queue, 1), Management(cluster.leader().management_port)
    assert own not in json.dumps(api("GET queues"))
    if claim == "declare":
        amqp.channel.queue_declare(own, durable=True)
    elif claim == "bind":
        amqp.channel.queue_bind(own, "amq.direct", own)
    else:
        import_queue(own, {})
    assert own in json.dumps(api("GET queues")) and own in tool("definitions", "export", "-")
    assert amqp.ready(own) == 1
    with refused(406):
        amqp.channel.queue_declare(own, durable=True, arguments={"x-message-ttl": 5})


@pytest.mark.parametrize("is_imported", [False, True])
def test_an_application_declares_its_own_dead_letter_queue_later(amqp, tool, import_queue, is_imported):
    amqp.publish(queue := amqp.queue(), b"1", b"2")
    for _ in range(2):
        amqp.channel.basic_reject(amqp.take(queue).tag, requeue=False)
    own = kept(amqp, queue, 2)
    if is_imported:
        import_queue(own, {"x-message-ttl": 5})
    assert amqp.channel.queue_declare(own, durable=True, arguments={"x-message-ttl": 5}).method.message_count == 0
    spare = kept(amqp, queue, 2, "dlq2.")
    assert json.loads(tool("queue", "describe", spare, "--json"))["spare"] == 2
    tool("queue", "redrive", spare)
    assert bodies(amqp.drain(queue)) == [b"1", b"2"]


def test_no_message_overtakes_another_in_a_redrive(amqp, tool):
    exchange = amqp.exchange("fanout", durable=True)
    amqp.publish("", b"a" * 60, b"b" * 60, b"c", exchange=exchange, **PERSISTENT)
    queue = amqp.bound_queue(exchange, max_length_bytes=100)
    assert "is full" in tool("queue", "redrive", kept(amqp, exchange, 3, UNROUTABLE), code=1)
    assert bodies(amqp.drain(queue)) == [b"a" * 60]


def test_chosen_messages_of_an_error_queue_are_moved_or_deleted(amqp, tool):
    queue = amqp.queue(max_length=3)
    amqp.names.append(errors := f"{queue}_error")
    amqp.channel.queue_declare(errors, durable=True)
    headers = {"MT-Fault-RetryCount": 1, "trace": [None, b"\xff"]}
    for number in range(6):
        amqp.publish(errors, b"order %d" % number, message_id=f"id-{number}", headers=headers, priority=3)
    assert f"holdfast queue move {errors} --to {queue}\n" in tool("queue", "redrive", errors, code=1)
    move = ("queue", "move", errors, "--to", queue)
    assert "is empty" in tool(*move, "--contains", "", code=2)
    assert "No message matches" in tool(*move, "--id", "id-", code=1)
    for choice in (("--id", "id-4"), ("--contains", "order 1")):
        assert tool(*move, *choice).startswith("moved 1 message;")
    assert "add --yes" in tool("queue", "purge", errors, "--offset", "0", code=1)
    tool("queue", "purge", errors, "--offset", "0", "--yes")
    assert "is full" in tool(*move, code=1)
    moved = amqp.drain(queue)
    assert bodies(moved) == [b"order 4", b"order 1", b"order 2"] and bodies(amqp.drain(errors)) == [
        b"order 3",
        b"order 5",
    ]
    assert (moved[0].headers, moved[0].properties.priority, moved[0].method.routing_key) == (headers, 3, queue)


@pytest.fixture
def tenants(new_cluster, scratch, small_disk):
    """A node on a small disk. `root` may do everything. Other users may use names that contain their own."""
    disk, first = small_disk(96), scratch / "first.json"
    patterns = {"root": ".*", "shop": "shop", "worker": "worker"}
    users = [
        {"name": name, "password": "secret", "tags": "administrator" if name == "root" else ""} for name in patterns
    ]
    permissions = [{"user": name, "vhost": "/", **permission(pattern)} for name, pattern in patterns.items()]
    first.write_text(json.dumps({"users": users, "permissions": permissions}))
    return on_disk(new_cluster, disk, "--authorization=true", f"--definitions-file={first}")


def on_disk(new_cluster, disk, *options):
    def place(cluster):
        cluster.nodes[0].directory.mkdir(parents=True)
        cluster.nodes[0].data.symlink_to(disk)

    segments = ("--segment-bytes", str(4 << 20))
    options = (*segments, "--max-request-bytes=2MiB", *options)
    return new_cluster(nodes=1, prepare=place, format_options=segments, serve_options=options).nodes[0]


def connect(node, user):
    return Client(node.amqp_port, credentials=pika.PlainCredentials(user, "secret"))


def test_kept_messages_are_as_private_as_their_source_and_need_no_administrator(tenants):
    with connect(tenants, "shop") as shop, connect(tenants, "worker") as worker:
        shop.channel.exchange_declare("shop", "fanout", durable=True)
        shop.publish("", b"order", exchange="shop", **PERSISTENT)
        shop.channel.queue_declare("shop-orders", durable=True)
        worker.channel.queue_declare("worker-jobs", durable=True)
        with refused(403):
            worker.get(UNROUTABLE + "shop")
        as_shop, as_worker = (Api(tenants, login=f"{user}:secret") for user in ("shop", "worker"))
        as_worker("/queue/move", 403, name=UNROUTABLE + "shop", to="worker-jobs")
        as_shop("/queue/move", 403, name=UNROUTABLE + "shop", to="worker-jobs")
        shop.channel.queue_bind("shop-orders", "shop")
        assert as_shop("/queue/redrive", name=UNROUTABLE + "shop")["moved"] == 1
        assert bodies(shop.drain("shop-orders")) == [b"order"]
        shop.channel.exchange_declare("shop-worker", "fanout", durable=True)
        for user in (shop, worker):
            user.publish("", b"event", exchange="shop-worker", **PERSISTENT)
        assert [shop.ready(f"holdfast.unroutable{number}.shop-worker") for number in ("", 2)] == [1, 1]


def test_a_subscriber_at_its_quota_neither_stalls_an_exchange_nor_loses_in_silence(tenants):
    with connect(tenants, "shop") as shop, connect(tenants, "worker") as worker:
        shop.channel.exchange_declare("shop-worker", "fanout", durable=True)
        worker.channel.queue_declare("worker-jobs", durable=True)
        worker.channel.queue_bind("worker-jobs", "shop-worker")

        def is_refused(count):
            try:
                shop.publish("", *[os.urandom(100_000)] * count, exchange="shop-worker")
            except NackError:
                return True
            return False

        # Quotas follow the readings of the free space, and one burst could fill so small a disk between two of them.
        is_refused(680)
        wait_until(lambda: is_refused(1), SECONDS, "the quota")
        shop.channel.queue_declare("shop-audit", durable=True)
        shop.channel.queue_bind("shop-audit", "shop-worker")
        shop.connection.channel().basic_publish("shop-worker", "", b"order")
        assert shop.take("shop-audit").body == b"order"
        spare = kept(worker, "worker-jobs", 1)
        worker.channel.queue_purge("worker-jobs")
        as_worker = Api(tenants, login="worker:secret")
        wait_until(lambda: as_worker("/queue/redrive", name=spare)["moved"], SECONDS, "room in the quota")
        assert bodies(worker.drain("worker-jobs")) == [b"order"]


def test_rabbitmqs_request_moves_messages(tenants):
    api = Management(tenants.management_port, "root", "secret")
    with connect(tenants, "root") as amqp:
        amqp.publish(queue := amqp.queue(), b"job")
        amqp.channel.basic_reject(amqp.take(queue).tag, requeue=False)
        spare = kept(amqp, queue, 1)
        assert [one["name"] for one in api("GET queues")] == [queue]
        shovel = {"src-uri": "amqp:///%2f", "src-queue": spare, "dest-uri": "amqp://", "dest-queue": "new"}
        for lasting in (shovel, {**shovel, "src-delete-after": "queue-length", "dest-uri": "amqp://elsewhere"}):
            api("PUT parameters/shovel/%2F/move", {"value": lasting}, status=400)
        api("PUT parameters/shovel/%2F/move", {"value": {**shovel, "src-delete-after": "queue-length"}}, status=201)
        assert bodies(amqp.drain("new")) == [b"job"] and amqp.ready(spare) == 0


@pytest.mark.parametrize("has_failed_job", [False, True])
def test_a_flood_of_unroutable_messages_blocks_nobody_on_a_small_disk(new_cluster, small_disk, has_failed_job):
    node = on_disk(new_cluster, small_disk(128))
    with Client(node.amqp_port) as amqp:
        blocks = []
        amqp.connection.add_on_connection_blocked_callback(lambda *_: blocks.append(True))
        amqp.publish(other := amqp.name(), b"early", **PERSISTENT)
        amqp.channel.exchange_declare("flood", "direct", durable=True)
        if has_failed_job:
            # A message without a bound shares the queue with the flood.
            amqp.publish("key", b"spare", exchange="flood", **PERSISTENT)
            amqp.publish(UNROUTABLE + "flood", b"failed")
        amqp.publish("key", *[os.urandom(100_000)] * 3_000, exchange="flood", **PERSISTENT)
        amqp.connection.process_data_events(0)
        queue = Api(node)("/queue", name=UNROUTABLE + "flood")
        assert (
            not blocks
            and 0 < queue["spare"] < 600
            and queue["spare"] + queue["drops"]["spare"] == 3_000 + has_failed_job
        )
        assert bodies(amqp.drain(UNROUTABLE + other)) == [b"early"]
        assert (amqp.take(UNROUTABLE + "flood").body == b"failed") == has_failed_job
