"""The fast tier fails on committed code with a style fault, a wrong type or a compiler warning."""

import shutil
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from holdfast_cluster import builds
from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.test_runner import style
from holdfast_cluster.test_runner.main import chosen_parts, parse

CLEAN = {
    "Sources/Old.swift": "let one = 1\n",
    "cluster/holdfast_cluster/bench/old.py": "def one() -> int:\n    return 1\n",
    "cluster/tests/packages/test_old.py": "def test_without_hints(fixture):\n    assert fixture\n",
    "cluster/old": '#!/bin/sh\necho "$1"\n',
    "Sources/old.js": "export const name = window.user?.name ?? 1;\n",
    "Sources/Programs/WebUI/files/app.js": "var exempt = 1;\n",
}
WRONG_TYPE = 'def one() -> int:\n    return len(1) + "1"\n'
# Each new file, with its content and the check that must reject it.
FAULTY = {
    "Tests/New.swift": ("let one = 1;\n", "swift format"),
    "cluster/tests/test_new.py": ("import os\n", "ruff"),
    "Sources/spaces.py": ("one  = 1\n", "ruff format"),
    "cluster/holdfast_cluster/bench/no_hints.py": ("def same(value):\n    return value\n", "ruff"),
    "cluster/holdfast_cluster/bench/wrong_type.py": (WRONG_TYPE, "ty"),
    "docker/outside.py": (WRONG_TYPE, "ty"),
    "docker/new.sh": ("#!/bin/sh\necho $1\n", "shellcheck"),
    "cluster/dev/new": ("#!/usr/bin/env bash\necho $1\n", "shellcheck"),
    "Sources/Programs/WebUI/files/new.js": ("var unused = 1;\n", "deno lint"),
}


def commit(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    for words in ("init", "add .", "-c user.name=test -c user.email=test@localhost commit --message=Change"):
        subprocess.run(["git", *words.split()], cwd=folder, check=True, capture_output=True)
    return subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=folder, text=True).strip()


def fast_part(name):
    (part,) = (part for part in chosen_parts(parse([]), False) if part.name == name)
    return part.work()


@pytest.fixture
def clone(tmp_path, monkeypatch):
    """A repository with the linters' configuration and a few clean files, which the runner checks."""
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", "/dev/null")
    (tmp_path / "cluster").mkdir()
    for name in (".gitignore", ".swift-format", ".ruff.toml", ".deno.json", "cluster/pyproject.toml"):
        shutil.copy(REPOSITORY / name, tmp_path / name)
    monkeypatch.setattr(style, "REPOSITORY", tmp_path)
    monkeypatch.setattr(style, "CHECKED_COMMIT", commit(tmp_path, CLEAN))
    return tmp_path


@pytest.mark.slow
@pytest.mark.parametrize("path", FAULTY)
def test_a_committed_fault_in_a_new_file_fails_the_fast_tier(clone, path):
    text, check = FAULTY[path]
    commit(clone, {path: text})
    assert [problem.split(":")[0] for problem in fast_part("style and types").problems] == [check]


@pytest.mark.slow
def test_a_clone_without_history_checks_all_files(clone, monkeypatch):
    monkeypatch.setattr(style, "CHECKED_COMMIT", "1" * 40)
    counts = fast_part("style and types")
    assert (counts.passed, counts.problems, counts.skipped) == (6, [], [])
    commit(clone, {"Sources/Old.swift": "let one = 1;\n", "cluster/old": "#!/bin/sh\necho $1\n"})
    assert len(fast_part("style and types").problems) == 2


@pytest.mark.parametrize(
    "output",
    [
        "{file}:1:5: warning: variable 'a' was never used",
        "\x1b[1m{file}:1:5: \x1b[1;33mwarning: \x1b[1;39mvariable 'a' was never used\x1b[0;0m",
        "macro expansion #require:1:2: warning: redundant\n`- {file}:1:5: note: expanded code originates here",
    ],
    ids=["plain", "coloured", "macro"],
)
def test_a_swift_warning_fails_the_fast_tier_until_its_module_compiles_without_it(tmp_path, monkeypatch, output):
    build = replace(builds.DEVELOPMENT, folder=tmp_path)
    targets = {name: builds.Target(Path("Sources", name), frozenset()) for name in ("Raft", "Node")}
    monkeypatch.setattr(builds, "package_targets", lambda: targets)
    monkeypatch.setattr("holdfast_cluster.test_runner.main.DEVELOPMENT", build)
    monkeypatch.setattr(builds.Build, "command", ["sh", "-c", 'cat "$0"', str(tmp_path / "output")])

    def problems_after(module, text=""):
        (tmp_path / "output").write_text(f"[1/1] Compiling Holdfast{module} A.swift\n{text}\n")
        build.run(module)
        return len(fast_part("Swift warnings").problems)

    assert problems_after("Raft", output.format(file=REPOSITORY / "Sources/Raft/A.swift")) == 1
    assert problems_after("Node") == 1
    assert problems_after("Raft") == 0
