"""SQL92 filters of remoting pulls."""

import itertools
import json
import random
import sqlite3

import pytest

from holdfast_cluster.remoting import (
    BAD_FILTER,
    CHECK_FILTER,
    NO_SUBSCRIPTION,
    OLD_SUBSCRIPTION,
    Connection,
    send_fields,
)


@pytest.fixture
def client(cluster):
    with Connection(cluster.leader().rocketmq_port) as connection:
        yield connection


def passing(client, name, condition, **changes):
    pulled = client.pull(name, tags=condition, **{"expressionType": "SQL92", "maxMsgNums": 1000, **changes})
    assert "nextBeginOffset" in pulled.fields, (condition, pulled.remark)
    return [message.offset for message in pulled.messages()]


def random_condition(choose, depth):
    """The same condition for Holdfast and for SQLite."""
    if depth:
        form = choose(["{} AND {}", "{} or {}", "NOT ({} OR {})", "NOT {} and ({})"])
        sides = zip(random_condition(choose, depth - 1), random_condition(choose, choose(range(depth))))
        return [form.format(*side) for side in sides]
    number = choose("-10 -1.5 -1.0 -0 .05 4e-2 +2 25E-1 002.50".split())
    negation, text = choose(["", "NOT"]), choose(["", "a", "aab", "abac", "it''s"])
    word, pattern = choose([("CONTAINS", "*{}*"), ("STARTSWITH", "{}*"), ("ENDSWITH", "*{}")])
    comparison = choose(["=", "<>", "<", "<=", ">", ">="])
    common = choose(
        [
            f"n {comparison} {number}",
            f"{number}{comparison}n",
            f"n {negation} BETWEEN {number} AND 2.5",
            f"TAGS {negation} IN ('a', '{text}')",
            f"n IS {negation} NULL",
            f"TAGS <> '{text}'",
        ]
    )
    search = f"TAGS {negation} {word} '{text}'", f"TAGS {negation} GLOB '{pattern.format(text)}'"
    return choose([(common, common), (common, common), search])


@pytest.mark.slow
def test_random_filters_pass_what_sqlite_selects(client, topic):
    name = topic()
    rows = list(itertools.product([None, -1, 0, 0.05, 2, 2.5, 10], [None, "a", "aaab", "ababac", "it's"]))
    properties = [{key: value for key, value in zip(("n", "TAGS"), row) if value is not None} for row in rows]
    client.send_all((send_fields(name, 0, one), b"x") for one in properties)
    twin, choose = sqlite3.connect(":memory:"), random.Random(1).choice
    twin.execute("CREATE TABLE messages (n, TAGS)")
    twin.executemany("INSERT INTO messages VALUES (?, ?)", rows)
    for depth in [0, 1, 2, 3] * 100:
        ours, theirs = random_condition(choose, depth)
        expected = [offset for (offset,) in twin.execute(f"SELECT rowid - 1 FROM messages WHERE {theirs}")]
        assert passing(client, name, ours) == expected, ours


def test_texts_count_as_numbers_and_booleans(client, topic):
    name = topic()
    for value in ("9007199254740992", "9007199254740993", "True", "nan"):
        client.send(name, b"x", 0, {"a": value, "KEYS": "True"}).ok()
    for condition, expected in {
        "a = 9007199254740993L": [1],
        "NOT a < 1e3": [0, 1],
        "a = TRUE": [2],
        "A > 0": [],
        "a = KEYS /* why */ OR FALSE -- not": [2],
    }.items():
        assert passing(client, name, condition) == expected, condition


def test_the_filter_of_the_heartbeat_counts_and_is_never_left_out(client, topic):
    name = topic()
    for number in range(3):
        client.send(name, b"x", 0, {"n": number}).ok()
    assert client.pull(name, group=name, sysFlag=0, expressionType="SQL92").code == NO_SUBSCRIPTION
    client.heartbeat(consumer_group=name, topic=name, tags="n > 0", language="SQL92").ok()
    assert passing(client, name, None, group=name, sysFlag=0) == [1, 2]
    # Go calls every filter a tag filter in its pulls.
    assert passing(client, name, "n > 0", group=name, expressionType="TAG") == [1, 2]
    assert client.pull(name, group=name, sysFlag=0, subVersion=2).code == OLD_SUBSCRIPTION


def test_wrong_and_costly_filters_get_a_clear_error(client, topic):
    def check(condition):
        subscription = {"topic": name, "expressionType": "SQL92", "subString": condition}
        return client.call(CHECK_FILTER, body=json.dumps({"group": "g", "subscriptionData": subscription}).encode())

    name = topic()
    check("(" * 32 + "a = 1" + ")" * 32).ok()
    for condition, reason in {
        "a = ": "a property or a value at position 5",
        "a = 'x": "closing quote",
        "a > 'x'": "only with numbers",
        "a = 1 b": "AND, OR or the end",
        "paid": "a comparison",
        "a BETWEEN 2 AND 1": "lower bound",
        "(" * 4000: "more than 32 deep",
        "NOT " * 1000: "more than 32 deep",
        "a" * 4097: "the limit is 4096",
        " OR ".join(["a CONTAINS 'b'"] * 25): "too costly",
        " OR ".join(["a = b"] * 25): "too costly",
    }.items():
        for response in (check(condition), client.pull(name, tags=condition, expressionType="SQL92")):
            assert response.code == BAD_FILTER and reason in response.remark, response
