"""Share groups with hand-written requests: version 2, Kafka's tools, and what no client library would send."""

from contextlib import ExitStack

import pytest
from kafka.protocol.consumer import JoinGroupRequest

from holdfast_cluster.share_wire import (
    ACCEPT,
    ACKNOWLEDGE,
    ALTER_OFFSETS,
    DELETE_GROUPS,
    DELETE_OFFSETS,
    DESCRIBE,
    FETCH,
    GAP,
    HEARTBEAT,
    LIST_GROUPS,
    RELEASE,
    RENEW,
    Refused,
    ShareMember,
    decode,
    encode,
)
from holdfast_cluster.testing.clusters import follower, metric
from holdfast_cluster.testing.kafka_requests import ask
from holdfast_cluster.testing.quotas import alter
from holdfast_cluster.waiting import wait_until
from holdfast_cluster.wire import NOT_LEADER_OR_FOLLOWER, UNKNOWN_TOPIC_OR_PARTITION, batch

SECONDS = 60
NOT_COORDINATOR, INCONSISTENT_GROUP_PROTOCOL, UNKNOWN_MEMBER_ID, INVALID_CONFIG, INVALID_REQUEST = 16, 23, 25, 40, 42
NON_EMPTY_GROUP, GROUP_ID_NOT_FOUND, UNKNOWN_TOPIC_ID, FENCED_MEMBER_EPOCH = 68, 69, 100, 110
INVALID_RECORD_STATE, SHARE_SESSION_NOT_FOUND, INVALID_SHARE_SESSION_EPOCH = 121, 122, 123
CONSUMER_HEARTBEAT = 68, 1, (*"ssissi", ["s"], "s", "s", [()]), tuple("ihs")
LARGEST = 2**63 - 1


@pytest.fixture
def member(cluster, topic):
    """Function that connects a member of one group. Its topic has two partitions; the first has a batch of 10."""
    name = topic(2)
    with ExitStack() as stack:

        def connect(member="a", node=None):
            return stack.enter_context(ShareMember((node or cluster.leader()).kafka_port, name, name, member))

        admin = connect()
        admin.configure(auto_offset_reset="earliest", record_lock_duration_ms=60_000)
        admin.produce(name, 0, batch([b"job" * 100] * 10))
        yield connect


def refusal(call, *arguments, **options):
    with pytest.raises(Refused) as caught:
        call(*arguments, **options)
    return caught.value.args[0]


def test_a_request_acknowledges_a_partition_only_once(member):
    a = member()
    assert a.share_fetch(count=2).acquired == [(0, 1, 1)]
    twice = [(a.topic_id, [(0, [(offset, offset, [ACCEPT])])]) for offset in (0, 1)]
    [(_, [partition])] = a.checked(ACKNOWLEDGE, a.group, a.name, a.epoch, False, twice)[1]
    assert partition[1] == INVALID_REQUEST and a.offsets()[0] == (1, 9)


def test_members_share_a_batch_and_decide_only_about_their_own_records(member):
    a, b = member("a"), member("b")
    assert a.share_fetch(count=4).acquired == [(0, 3, 1)]
    assert b.share_fetch(strict=False).acquired == [(4, 9, 1)]
    for kind in range(5):
        assert b.acknowledge((0, 0, [kind])) == INVALID_RECORD_STATE
    assert a.acknowledge((0, 3, [ACCEPT, RENEW, RELEASE, GAP])) == 0
    assert b.share_fetch((4, 9, [ACCEPT])).acquired == [(2, 2, 2)]
    assert a.offsets() == [(1, 2), (0, 0)]
    assert a.acknowledge((1, 1, [ACCEPT])) == 0


def test_a_group_limits_its_locks_and_their_renewal(member):
    a, b = member("a"), member("b")
    a.configure(partition_max_record_locks=4, renew_acknowledge_enable="false")
    assert a.share_fetch().acquired == [(0, 3, 1)]
    assert b.share_fetch(wait_ms=10).acquired == []
    assert a.acknowledge((0, 0, [RENEW])) == INVALID_RECORD_STATE
    assert a.acknowledge((0, 1, [ACCEPT])) == 0
    assert b.share_fetch().acquired == [(4, 5, 1)]


def test_a_session_counts_its_requests_and_releases_its_records_at_its_end(cluster, member):
    a, b = member("a"), member("b")
    assert refusal(a.acknowledge) == INVALID_SHARE_SESSION_EPOCH
    a.epoch = 1
    assert refusal(a.share_fetch) == SHARE_SESSION_NOT_FOUND
    a.epoch = 0
    assert refusal(a.share_fetch, (0, 0, [ACCEPT])) == INVALID_REQUEST
    assert a.share_fetch().acquired == [(0, 9, 1)]
    a.epoch = 7
    assert refusal(a.share_fetch) == INVALID_SHARE_SESSION_EPOCH
    a.epoch = -1
    assert a.acknowledge((0, 4, [ACCEPT])) == 0
    assert b.share_fetch().acquired == [(5, 9, 2)]
    b.close()
    assert a.share_fetch().acquired == [(5, 9, 3)]
    assert a.share_fetch(wait_ms=10).acquired == []
    a.close()
    wait_until(lambda: metric(cluster.leader(), "holdfast_kafka_share_session_partitions") == 0, SECONDS, "no session")


def test_wrong_requests_change_nothing(member):
    a = member()
    a.share_fetch()
    for wrong in (
        [(3, 2, [ACCEPT])],
        [(-LARGEST, 5, [ACCEPT])],
        [(0, LARGEST, [ACCEPT])],
        [(0, 2, [ACCEPT] * 2)],
        [(0, 0, [])],
        [(0, 0, [5])],
        [(0, 5, [ACCEPT]), (5, 6, [ACCEPT])],
    ):
        assert a.acknowledge(*wrong) == INVALID_REQUEST, wrong
    for kind in range(5):
        assert a.acknowledge((10, LARGEST - 1, [kind])) == INVALID_RECORD_STATE
    assert a.share_fetch((0, 0, [RENEW]), wait_ms=-1, count=-1).acknowledge_error == INVALID_REQUEST
    topics = [(a.topic_id, [(-1, []), (2, []), (2, [])]), (b"?" * 16, [(0, [])])]
    found = a.checked(FETCH, a.group, "b", 0, 60_000, -1, -1, 1, -1, 0, False, topics, [(b"!" * 16, [-1])])[1]
    assert [row[1] for _, rows in found for row in rows] == [UNKNOWN_TOPIC_OR_PARTITION] * 2 + [UNKNOWN_TOPIC_ID]
    for name in ("", "x" * 256):
        assert refusal(member(name).share_fetch) == refusal(member(name).heartbeat) == INVALID_REQUEST
    assert refusal(a.checked, HEARTBEAT, a.group, "a", 0, None, [f"t{n}" for n in range(1001)]) == INVALID_REQUEST
    assert refusal(a.configure, isolation_level="none") == INVALID_CONFIG
    assert refusal(a.configure, session_timeout_ms=100) == INVALID_CONFIG
    assert a.offsets()[0] == (0, 10)


@pytest.mark.slow
def test_a_burst_of_costly_acknowledgements_is_answered_in_order(member):
    a = member()
    a.produce(a.topic, 0, batch([b""] * 7990))
    wait_until(lambda: a.share_fetch(count=8000).acquired[-1][1] == 7999, SECONDS, "all records")
    sent = a.correlation
    key, version, request, response = ACKNOWLEDGE
    parts = [[(a.topic_id, [(0, [(first, first + 999, [ACCEPT, RELEASE] * 500)])])] for first in range(0, 8000, 1000)]
    a.send(
        b"".join(
            a.frame(key, version, b"\0" + encode(request, (a.group, a.name, epoch, False, part)))
            for epoch, part in enumerate(parts, a.epoch)
        )
    )
    for number in range(1, 9):
        a.correlation = sent + number
        [(_, [(_, error, _, _)])] = decode(("B", *response), a.receive())[5]
        assert error == 0
    assert a.offsets()[0] == (1, 4000)


def test_a_follower_names_the_leader(cluster, member):
    a = member(node=follower(cluster))
    fetched = a.share_fetch()
    assert (fetched.error, fetched.leader[0]) == (NOT_LEADER_OR_FOLLOWER, cluster.leader().number)
    assert a.acknowledge((0, 0, [ACCEPT])) == NOT_LEADER_OR_FOLLOWER
    assert refusal(a.heartbeat) == NOT_COORDINATOR


def test_members_expire_and_keep_other_kinds_of_members_out(member):
    a = member()
    assert refusal(a.heartbeat, 1) == UNKNOWN_MEMBER_ID
    epoch = a.heartbeat()
    assert a.heartbeat(epoch) == epoch and refusal(a.heartbeat, epoch + 1) == FENCED_MEMBER_EPOCH
    join = (CONSUMER_HEARTBEAT, a.group, "c", 0, None, None, 1000, [a.topic], None, None, [])
    assert refusal(a.checked, *join) == GROUP_ID_NOT_FOUND
    classic = JoinGroupRequest(
        version=0, group_id=a.group, session_timeout_ms=10_000, protocol_type="consumer", protocols=[("r", b"")]
    )
    assert ask(a, classic).error_code == INCONSISTENT_GROUP_PROTOCOL
    a.configure(session_timeout_ms=100, heartbeat_interval_ms=10)
    a.heartbeat(epoch)
    wait_until(lambda: a.state() != "Stable", SECONDS, "the member to expire")
    a.checked(*join)
    assert refusal(a.heartbeat) == refusal(a.share_fetch) == GROUP_ID_NOT_FOUND


def test_tools_describe_reset_and_delete_a_group_through_a_follower(cluster, member):
    a, tool = member(), member(node=follower(cluster))
    name = a.group

    def reset(*offsets):
        return [row[1] for row in tool.checked(ALTER_OFFSETS, name, [(name, offsets)])[0][0][2]]

    def listed(kind):
        return [group[1:] for group in a.call(LIST_GROUPS, [], [kind])[1] if group[0] == name]

    a.heartbeat()
    a.share_fetch()
    assert (listed("Share"), listed("classic")) == ([("share", "Stable", "share")], [])
    [described] = tool.call(DESCRIBE, [name], False)[0][0][7]
    assert described == ("a", "", 1, "test", "/127.0.0.1", [name], ([(a.topic_id, name, [0, 1])],))
    assert refusal(reset, (0, 5)) == refusal(tool.checked, DELETE_OFFSETS, name, [(name,)]) == NON_EMPTY_GROUP
    assert tool.call(DELETE_GROUPS, [name]) == [[(name, NON_EMPTY_GROUP)]]
    assert tool.heartbeat(-1) == -1 and tool.state() == "Empty"
    assert reset((0, 7), (2, 0)) == [0, UNKNOWN_TOPIC_OR_PARTITION] and reset((1, LARGEST)) == [0]
    assert tool.offsets() == [(7, 3), (0, 0)]
    assert member("b").share_fetch().acquired == [(7, 9, 1)]
    assert tool.checked(DELETE_OFFSETS, name, [(name,)])[0][0][2] == 0 and tool.offsets() == []
    assert tool.state() == "Empty" and listed("share") == [("share", "Empty", "share")]
    assert tool.call(DELETE_GROUPS, [name]) == [[(name, 0)]] and listed("share") == []
    assert reset((0, 0)) == [0] and listed("share") == [("share", "Empty", "share")]
    assert [tool.call(DELETE_GROUPS, [name])[0][0][1] for _ in range(2)] == [0, GROUP_ID_NOT_FOUND]
    assert listed("share") == []


def test_records_count_towards_the_quota_of_consumers(cluster, member):
    a, port = member(), cluster.leader().kafka_port
    assert alter(port, {"client-id": "test"}, consumer_byte_rate=100.0) == 0
    try:
        assert a.share_fetch().acquired and a.throttle_ms > 0
    finally:
        assert alter(port, {"client-id": "test"}, consumer_byte_rate=None) == 0
