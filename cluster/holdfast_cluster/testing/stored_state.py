"""Leaves every kind of state in a cluster, and finds it again through clients.

The stored clusters in Tests/Formats have what `add_state` left at their time. So keep the checks as they are, and
put a new kind of state into functions of its own.
"""

from holdfast_cluster.keys import admin_token
from holdfast_cluster.remoting import Connection
from holdfast_cluster.share_wire import ACCEPT, ShareMember
from holdfast_cluster.testing.amqp_client import Client, bodies
from holdfast_cluster.testing.api_client import Api
from holdfast_cluster.testing.backups import SMALL, begin, read, transactional
from holdfast_cluster.testing.clusters import metric
from holdfast_cluster.testing.commands import holdfast
from holdfast_cluster.waiting import wait_until

# `add_state` runs once for each name. The first state is in a snapshot, and the second only in the log.
NAMES = ("early", "late")
# Nothing may expire, however old the files become.
SERVE = (
    *SMALL["serve_options"],
    "--offset-retention-minutes",
    "52560000",
    "--authorization",
    "true",
    "--super-users",
    "User:ANONYMOUS",
    "--amqp-authentication",
    "false",
    "--rocketmq-authentication",
    "false",
)
LONGEST_WINDOW = {"x-dedup-window-ms": 315_360_000_000}
COUNT, SIZE = 50, 50_000


def ask(cluster, *words):
    return holdfast(cluster, *words, "--bootstrap", cluster.bootstrap, given="secret\n")


def add_state(cluster, name):
    producer = transactional(cluster)
    begin(producer, name.encode())
    producer.commit_transaction(30)
    begin(producer, b"aborted")
    producer.abort_transaction(30)
    ask(cluster, "user", "set", name)
    ask(cluster, "acl", "add", "--user", name, "--operation", "read", "--topic", "t")
    ask(cluster, "group", "reset-offsets", name, "--topic", "paid", "--to", 1, "--create")
    ask(cluster, "quota", "set", "--user", name, "producer_byte_rate=1000")
    add_queues(cluster, name)
    add_failed_delivery(cluster, f"{name} failed")
    add_rocketmq_state(cluster, name)
    publish_with_ids(cluster, name)
    add_shared_message(cluster, name)
    add_virtual_host(cluster, name)
    add_subscription(cluster, name)


def add_subscription(cluster, name):
    """Leaves three records: 0 was delivered once, 1 is acknowledged, and 2 was never delivered."""
    topic = f"shared-{name}"
    ask(cluster, "topic", "create", topic, "--partitions", 1)
    ask(cluster, "topic", "configure", topic, "retention.ms=-1")
    holdfast(cluster, "produce", "--topic", topic, "--bootstrap", cluster.bootstrap, given="0\n1\n2\n")
    with ShareMember(cluster.leader().kafka_port, topic, topic) as member:
        member.configure(auto_offset_reset="earliest")
        member.share_fetch(count=2)
        assert member.acknowledge((1, 1, [ACCEPT])) == 0


def check_subscription(cluster, name):
    with ShareMember(cluster.leader().kafka_port, f"shared-{name}", f"shared-{name}") as member:
        taken = []
        wait_until(lambda: taken.extend(member.share_fetch().acquired) or len(taken) >= 2, 30, "two records")
        assert taken == [(0, 0, 2), (2, 2, 1)]


def add_virtual_host(cluster, name):
    """Imports a virtual host with a user, a policy and a stream. Leaves a message that is due after the node's exit."""
    host = {"vhost": name, "durable": True}
    definitions = {
        "vhosts": [{"name": name}],
        "users": [{"name": f"{name} user", "password": "secret", "tags": ["monitoring"]}],
        "permissions": [{"user": f"{name} user", "vhost": name, "configure": "^a", "write": ".*", "read": ""}],
        "policies": [{"name": "p", "vhost": name, "pattern": "", "definition": {"max-length-bytes": 100_000}}],
        "queues": [{"name": "events", "arguments": {"x-queue-type": "stream"}, **host}],
        "exchanges": [
            {"name": "later", "type": "x-delayed-message", "arguments": {"x-delayed-type": "fanout"}, **host}
        ],
        "bindings": [{"source": "later", "destination": "events", "destination_type": "queue", "vhost": name}],
    }
    assert not Api(cluster.leader(), admin_token(cluster))("/definitions/import", definitions=definitions)["refusal"]
    with Client(cluster.leader().amqp_port, virtual_host=name) as client:
        client.publish("", name.encode(), exchange="later", headers={"x-delay": 20_000})


def check_virtual_host(cluster, name):
    api = Api(cluster.leader(), admin_token(cluster))
    [user] = [user for user in api("/users")["users"] if user["name"] == f"{name} user"]
    assert user["tags"] == ["monitoring"] and user["permissions"][0]["configure"] == "^a"
    assert api.until(lambda queue: queue["ready"] == 1, "/queue", name="events", vhost=name)["policy"] == "p"


def add_shared_message(cluster, name):
    """Leaves a message that two queues share, at different offsets."""
    with Client(cluster.leader().amqp_port) as client:
        for queue in ("left", "right"):
            client.channel.queue_declare(queue, durable=True)
            client.channel.queue_bind(queue, "amq.direct", "both")
        client.publish("right", b"own")
        client.publish("both", name.encode(), exchange="amq.direct")


def publish_with_ids(cluster, *ids):
    """Publishes to a queue with deduplication. Returns the number of its messages."""
    with Client(cluster.leader().amqp_port) as client:
        client.channel.queue_declare("once", durable=True, arguments=LONGEST_WINDOW)
        for one in ids:
            client.publish("once", b"", message_id=one)
        return client.ready("once")


def add_rocketmq_state(cluster, name):
    """Leaves an access key, a lock, a delayed message and a half message."""
    holdfast(cluster, "user", "set-key", name, "--admin", cluster.admin, given="secret-of-the-key\n")
    with Connection(cluster.leader().rocketmq_port) as raw:
        assert raw.lock(name, "t", [0]).json()["lockOKMQSet"]
        raw.send("waiting", name.encode(), 0, {"TIMER_DELAY_SEC": 60}).ok()
        raw.send_half("waiting", b"half", name)


def check_rocketmq_state(cluster):
    """The pending messages may have become due or been parked since the files were written."""
    node = cluster.leader()
    keys = holdfast(cluster, "user", "list-keys", "--admin", cluster.admin)
    with Connection(node.rocketmq_port) as raw:
        for name in NAMES:
            assert name in keys and raw.lock(name, "t", [0]).json()["lockOKMQSet"] == []
        wait_until(
            lambda: metric(node, "holdfast_delayed_messages") + raw.end_offset("waiting") == 2,
            30,
            "both delayed messages",
        )
    wait_until(
        lambda: sum(metric(node, f"holdfast_half_messages_{kind}") for kind in ("open", "parked")) == 2,
        30,
        "both half messages",
    )


def add_failed_delivery(cluster, queue):
    with Client(cluster.leader().amqp_port) as client:
        client.channel.queue_declare(queue, durable=True)
        client.publish(queue, b"failed")
        client.channel.basic_reject(client.take(queue).tag, requeue=True)
        client.wait_ready(queue, 1)


def add_queues(cluster, name):
    """Leaves messages 0, 3 and 4 in a queue, of which 0 was delivered. Message 1 is acked, and 2 is a dead letter."""
    with Client(cluster.leader().amqp_port) as client:
        channel = client.channel
        channel.exchange_declare(name, "topic", durable=True, arguments={"alternate-exchange": "amq.fanout"})
        channel.exchange_bind(name, "amq.headers", arguments={"x-match": "any", "for": name})
        channel.queue_declare(f"{name} dead", durable=True)
        channel.queue_declare(
            name, durable=True, arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": f"{name} dead"}
        )
        channel.queue_bind(name, name, "job.*")
        client.publish("job.a", b"0", b"1", b"2", b"3", b"4", exchange=name, headers={"number": 7}, message_id="m")
        taken = [client.take(name) for _ in range(3)]
        channel.basic_ack(taken[1].tag)
        channel.basic_reject(taken[2].tag, requeue=False)
        client.wait_ready(f"{name} dead", 1)


def check_queues(cluster, name):
    with Client(cluster.leader().amqp_port) as client:
        client.publish("job.b", b"5", exchange="amq.headers", headers={"for": name})
        messages = client.drain(name)
        assert bodies(messages) == [b"0", b"3", b"4", b"5"]
        first = messages[0]
        assert first.method.redelivered and (first.method.exchange, first.method.routing_key) == (name, "job.a")
        assert first.headers["number"] == 7 and first.properties.message_id == "m"
        [dead] = client.drain(f"{name} dead")
        assert dead.body == b"2" and dead.headers["x-first-death-queue"] == name


def check_state(cluster):
    # This comes first, because the locks expire a minute after the start.
    check_rocketmq_state(cluster)
    assert read(cluster) == [b"v" * SIZE] * COUNT
    assert read(cluster, "paid") == [b"early", b"late"]
    for kind in ("user", "acl", "group", "quota"):
        listing = ask(cluster, kind, "list")
        assert "early" in listing and "late" in listing, listing
    for name in NAMES:
        check_queues(cluster, name)
    counting = {"capabilities": {"holdfast.delivery_count": True}}
    with Client(cluster.leader().amqp_port, client_properties=counting) as client:
        assert [client.take(f"{name} failed").headers["x-delivery-count"] for name in NAMES] == [1, 1]
    assert publish_with_ids(cluster, *NAMES, "new") == 3
    assert read(cluster, "left") == [b"early", b"late"]
    with Client(cluster.leader().amqp_port) as client:
        assert bodies(client.drain("right")) == [b"own", b"early", b"own", b"late"]
    for name in NAMES:
        check_virtual_host(cluster, name)
        check_subscription(cluster, name)
