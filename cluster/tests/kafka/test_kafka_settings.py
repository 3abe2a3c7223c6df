"""Each row of the handbook's page "Kafka settings" holds on a running cluster."""

import re

import pytest

from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.share_wire import ALTER_CONFIGS, ShareMember, decode

PAGE = (REPOSITORY / "Sources" / "Handbook" / "Reference" / "KafkaSettings.md").read_text()
# Columns: owner, names, verdict, remark
ROW = re.compile(r"^\| (\w+) \| (`.*?) \| (.*?) \| (.*?) ?\|$", re.MULTILINE)
ROWS = [
    (kind, name, verdict, remark)
    for kind, names, verdict, remark in ROW.findall(PAGE)
    for name in re.findall(r"`(.*?)`", names)
]
DESCRIBE_CONFIGS = (32, 4, ([("b", "s", ["s"])], "?", "?"), ("i", [(*"hsbs", [(*"ss?b?", [tuple("ssb")], "b", "s")])]))
ALTER_QUOTAS = 49, 1, ([([("s", "s")], [("s", "d", "?")])], "?"), ("i", [("h", "s", [("s", "s")])])
TYPES = {"topic": 2, "broker": 4, "group": 32}


@pytest.fixture
def client(cluster, topic):
    name = topic()
    with ShareMember(cluster.leader().kafka_port, name, name) as connection:
        yield connection


def described(client, kind, resource):
    """Value, read-only flag and description of each setting."""
    ([(error, _, _, _, settings)],) = client.call(DESCRIBE_CONFIGS, [(TYPES[kind], resource, None)], False, True)
    assert error == 0
    return {name: (value, is_read_only, text) for name, value, is_read_only, *_, text in settings}


def refusal(client, kind, resource, name, value):
    """Validates a change without making it. Returns the message of its refusal, or an empty text."""
    ([(error, message, _, _)],) = client.call(ALTER_CONFIGS, [(TYPES[kind], resource, [(name, 0, value)])], True)
    assert bool(error) == bool(message)
    return message


def plain(text):
    return text.replace("`", "").rstrip(".").lower()


@pytest.mark.slow
@pytest.mark.parametrize("kind", TYPES)
def test_each_setting_has_its_verdict(cluster, client, kind):
    resource = str(cluster.leader().number) if kind == "broker" else client.topic
    settings, rows = described(client, kind, resource), [row[1:] for row in ROWS if row[0] == kind]
    assert {name for name in settings if not name.startswith("holdfast.")} == {
        name for name, verdict, _ in rows if verdict != "refused"
    }
    for name, verdict, remark in rows:
        if verdict == "refused":
            assert plain(remark) in plain(refusal(client, kind, resource, name.replace("*", "any"), "1")), name
            continue
        value, is_read_only, text = settings[name]
        assert is_read_only == (verdict == "read-only"), name
        assert text.startswith("Kept for tools") == (verdict == "no effect"), name
        message = refusal(client, kind, resource, name, value)
        assert ("cannot be changed" in message) if is_read_only else message == "", name
        if verdict == "only the default":
            assert "because" in refusal(client, kind, resource, name, "true" if value == "false" else "1"), name
    assert "unknown setting" in refusal(client, kind, resource, "colour", "1")


def test_each_quota_has_its_verdict(client):
    rows = [row[1:] for row in ROWS if row[0] == "client"]
    assert rows
    for name, verdict, remark in rows:
        ([(error, message, _)],) = client.call(ALTER_QUOTAS, [([("user", "ann")], [(name, 100.0, False)])], True)
        assert (error == 0) if verdict == "works" else plain(remark) in plain(message), name


def test_consoles_find_a_version_and_only_the_listed_features(cluster, client):
    assert described(client, "broker", str(cluster.leader().number))["inter.broker.protocol.version"][0] == "4.3-IV0"
    reader = client.ask(18, 3, b"\0\5test\0021\0")  # ApiVersions
    reader.take("h")
    decode([tuple("hhh")], reader)
    reader.take("i")
    assert reader.raw(2) == b"\3\0", "three tagged fields, of which the first has the supported features"
    reader.take("B")
    announced = {name: str(newest) for name, _, newest in decode([tuple("shh")], reader)}
    assert announced == dict(re.findall(r"^\| `(\S+\.version)` \| (\d+) \|", PAGE, re.MULTILINE))
