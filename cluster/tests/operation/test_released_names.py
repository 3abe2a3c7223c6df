"""No name of a released build disappears without an upgrade step in the changelog."""

import re

from holdfast_cluster.paths import REPOSITORY, require_binary
from holdfast_cluster.testing.public_names import public_names, swift_api

CHANGELOG = REPOSITORY / "Sources" / "Handbook" / "Changelog.md"


def unexplained(gone, changelog):
    """The names whose last word no section "Upgrade steps" has as code."""
    steps = "".join(re.findall(r"(?ms)^### Upgrade steps$(.*?)(?=^#|\Z)", changelog))
    mentioned = {word for code in re.findall(r"`([^`]+)`", steps) for word in code.split()}
    return sorted(name for name in gone if name.split()[-1] not in mentioned)


def test_every_released_name_exists_or_has_an_upgrade_step():
    files = (REPOSITORY / "Tests" / "Formats").glob("*/names")
    released = {name for path in files for name in path.read_text().splitlines()}
    kinds = {"command", "flag", "setting", "metric", "label", "alarm", "route", "field", "swift"}
    assert {name.split()[0] for name in released} == kinds
    assert unexplained(released - public_names(REPOSITORY, require_binary()), CHANGELOG.read_text()) == []


def test_only_an_upgrade_step_explains_a_name():
    changelog = "### New\n`--keys`\n### Upgrade steps\nUse `produce --raw` for keys.\n## 0.1.0\n`--key`"
    gone = {"flag produce --raw", "flag produce --key", "flag produce --keys"}
    assert unexplained(gone, changelog) == ["flag produce --key", "flag produce --keys"]


def test_the_swift_api_has_labels_and_cases_but_nothing_internal():
    text = """
public struct Producer {
    public enum Acks {
        case all, some(count: Int, of: Int)
    }
    func hidden() {}
    public func send(
        _ value: [String: Int], to topic: String, key: String? = nil
    ) -> Int {}
}
"""
    names = ["Producer", "Producer.Acks", "Producer.Acks.all", "Producer.Acks.some", "Producer.send(_:to:)"]
    assert set(swift_api(text)) == {f"swift {name}" for name in [*names, "Producer.send(_:to:) key"]}
