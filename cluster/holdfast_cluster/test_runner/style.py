"""Runs the linters of Swift, Python, shell and JavaScript, and the type checker ty."""

import os
import re
import subprocess
from collections.abc import Collection, Sequence
from pathlib import Path

from holdfast_cluster.builds import Build
from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.processes import session
from holdfast_cluster.test_runner.parts import say
from holdfast_cluster.test_runner.reports import Counts

VENV = REPOSITORY / ".venv"
RUFF, TY, DENO = (VENV / "bin" / name for name in ("ruff", "ty", "deno"))
# A commit whose files all pass swift-format and shellcheck. Any later one that has passed --release can replace it.
CHECKED_COMMIT = "41322c45820177894090d3d711ae29c85217ec5d"
SHELL_SHEBANG = re.compile(rb"#!.*\b(ba|da)?sh\b")


def changed_paths(commit: str = "HEAD") -> list[str] | None:
    """Files that differ from `commit`, or are new. None if Git cannot tell, as in a clone without that commit."""
    paths = []
    for words in (["diff", "--name-only", "--no-renames", commit], ["ls-files", "--others", "--exclude-standard"]):
        done = subprocess.run(["git", *words, "-z", "--"], cwd=REPOSITORY, capture_output=True, text=True)
        if done.returncode != 0:
            return None
        paths += filter(None, done.stdout.split("\0"))
    return paths


def all_paths() -> list[str]:
    """All files outside of hidden folders such as .build, and those of continuous integration. Needs no Git."""
    paths = []
    for parent, folders, names in os.walk(REPOSITORY):
        folders[:] = [name for name in folders if not name.startswith(".") or name in (".ci", ".github")]
        paths += [os.path.relpath(os.path.join(parent, name), REPOSITORY) for name in names]
    return sorted(paths)


def is_shell_script(path: str) -> bool:
    file = REPOSITORY / path
    if file.suffix or not file.is_file():
        return file.suffix in (".sh", ".bash")
    with file.open("rb") as content:
        return SHELL_SHEBANG.match(content.readline(100)) is not None


def check(name: str, command: Sequence[str | Path], paths: Sequence[str], advice: str) -> Counts:
    if not paths:
        return Counts()
    environment = {**os.environ, "DENO_NO_UPDATE_CHECK": "1", "DENO_DIR": str(REPOSITORY / ".build" / "deno")}
    try:
        with session(
            [*command, *paths],
            cwd=REPOSITORY,
            env=environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        ) as process:
            output = process.communicate()[0]
    except FileNotFoundError:
        return Counts(skipped=[f"{name}: it is missing; to install it, run: cluster/test --install"])
    if process.returncode == 0:
        return Counts(passed=1)
    say(f"\nOutput of {name}:\n{output}")
    return Counts(problems=[f"{name}: see above; {advice}"])


def check_style(changed: Collection[str] | None = None) -> Counts:
    """Runs all linters. The slow ones, swift-format and shellcheck, get only the files `changed` if they are given."""
    paths = all_paths()
    selected = paths if changed is None else sorted(set(paths).intersection(changed))
    python = [path for path in paths if path.endswith(".py")]
    counts = check(
        "ruff",
        [RUFF, "check", "--no-cache", "--output-format=concise"],
        python,
        "its rules are in cluster/pyproject.toml",
    )
    counts += check("ruff format", [RUFF, "format", "--no-cache", "--diff"], python, "run: .venv/bin/ruff format")
    counts += check(
        "deno lint",
        [DENO, "lint", "--config=.deno.json", "--compact", "--permit-no-files"],
        [path for path in paths if path.endswith((".js", ".mjs", ".cjs"))],
        "its rules are in .deno.json",
    )
    counts += check(
        "shellcheck",
        ["shellcheck", "--external-sources"],
        [path for path in selected if is_shell_script(path)],
        "its wiki explains each code",
    )
    return counts + check(
        "swift format",
        ["swift", "format", "lint", "--strict"],
        [path for path in (paths if ".swift-format" in selected else selected) if path.endswith(".swift")],
        "most findings go away with: swift format --in-place FILE",
    )


def check_types() -> Counts:
    command = [TY, "check", "--project=cluster", f"--python={VENV}", "--error-on-warning", "--output-format=concise"]
    # The exclusions in pyproject.toml cannot name a file outside of cluster/.
    python = [path for path in all_paths() if path.endswith(".py") and path != "docker/package.d/describe.py"]
    return check("ty", [*command, "--force-exclude"], python, "its rules are in cluster/pyproject.toml")


def check_committed(tier: str) -> Counts:
    """Checks style and types. swift-format needs over a minute for all files, so the fast tier skips the known ones."""
    return check_style(changed_paths(CHECKED_COMMIT) if tier == "fast" else None) + check_types()


def check_warnings(build: Build) -> Counts:
    warnings = build.warnings()
    return Counts(passed=0 if warnings else 1, problems=[f"Swift compiler: {line}" for line in warnings])
