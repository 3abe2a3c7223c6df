"""Builds of the Swift package. All of them are incremental; Package.swift says what makes that safe.

As a program, this takes a name from `BUILDS` and a program, builds that and prints its path.
Uses only the standard library.
"""

from __future__ import annotations

import hashlib
import json
import os
import re
import select
import shutil
import subprocess
import sys
import time
from collections.abc import Collection, Generator, Iterable, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import cache
from pathlib import Path
from typing import BinaryIO

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.processes import lock, running_as, session

# The longest chain of modules begins with Broker, but SwiftPM starts modules in reverse alphabetical order. A first
# build is shorter if it begins with Broker and, on the other core, with the other modules here.
FIRST_TARGETS = ("Broker", "Compaction", "Replication", "RocketMQWire")
# Functions on the path of a message, which the linker stores side by side. `cluster/bench --link-order` lists them.
LINK_ORDER = REPOSITORY / "cluster" / "lib" / ".link-order"
# Seconds between two lines of progress, if the output is not a terminal.
PROGRESS_SECONDS = 20
# A warning about a Swift file. If it is inside of a macro, only its note names the file.
WARNING = re.compile(
    r"^(?:`- )?(/.+\.swift:\d+:\d+: (?:warning: |note: expanded code originates here).*)", re.MULTILINE
)


@dataclass(frozen=True)
class Target:
    """A target of Package.swift. `folder` is relative to the package, and `dependencies` includes the indirect ones."""

    folder: Path
    dependencies: frozenset[str]


@cache
def package_targets() -> dict[str, Target]:
    """All targets, by the names of their folders, as SwiftPM gets them from Package.swift."""
    done = subprocess.run(
        [
            "swift",
            "package",
            "--package-path",
            REPOSITORY,
            "--scratch-path",
            REPOSITORY / ".build" / "manifest",
            "dump-package",
        ],
        capture_output=True,
        text=True,
        env={**os.environ, "CLUSTER_TARGETS": ""},
    )
    if done.returncode != 0:
        raise ClusterError(f"Package.swift cannot be read:\n{done.stderr}")
    return {
        folder_name(target["name"]): Target(
            Path(target.get("path") or f"Tests/{target['name']}"),
            frozenset(folder_name(entry["byName"][0]) for entry in target["dependencies"]),
        )
        for target in json.loads(done.stdout)["targets"]
    }


def with_dependencies(names: Collection[str]) -> set[str]:
    """Set of the targets `names` and all that they depend on."""
    return set(names).union(*(package_targets()[name].dependencies for name in names))


def module_folders() -> dict[str, Path]:
    """Folder of each module in Sources, relative to the package."""
    return {name: target.folder for name, target in package_targets().items() if target.folder.parts[0] == "Sources"}


def tests_folder(module: str) -> Path:
    """Folder that the module's own tests have or would have, relative to the package."""
    return Path("Tests", *module_folders()[module].parts[1:-1], f"{module}Tests")


def module_name(folder: str) -> str:
    """Name of the module in `folder`. Package.swift gives it a prefix; the scripts use the folders' names."""
    return folder if folder.lower().startswith("holdfast") else f"Holdfast{folder}"


def folder_name(module: str) -> str:
    """Name of the folder that holds `module`."""
    module = module.replace("_", "-")
    return module if module in ("HoldfastClient", "HoldfastClientTests") else module.removeprefix("Holdfast")


@dataclass(frozen=True)
class Build:
    """A build of the package in `package`, with its results below `folder`.

    `configuration` is SwiftPM's debug or release. `options` apply to all targets; Package.swift has those of each.
    """

    name: str
    folder: Path
    configuration: str
    options: tuple[str, ...]
    package: Path = REPOSITORY

    @property
    def products(self) -> Path:
        """Folder with the programs, modules and object files."""
        return self.folder / self.configuration

    @property
    def log(self) -> Path:
        """File with the output of the last build."""
        return self.folder / "build.log"

    @property
    def warnings_file(self) -> Path:
        return self.folder / f"{self.name}-warnings"

    def of_copy(self, package: Path) -> Build:
        """The same build for a copy of the package."""
        return replace(self, package=package, folder=package / ".build")

    @property
    def command(self) -> list[str]:
        return [
            "swift",
            "build",
            "--package-path",
            str(self.package),
            "--scratch-path",
            str(self.folder),
            "-c",
            self.configuration,
            *self.options,
            "-Xswiftc",
            f"-DUNTRACKED_{self.untracked_inputs()}",
        ]

    def untracked_inputs(self) -> str:
        """Hash of the inputs that SwiftPM does not watch. It is part of the options, so a change rebuilds all."""
        maps = self.package.glob("Sources/**/module.modulemap")
        headers = [path for found in maps for path in found.parent.iterdir()]
        # SwiftPM notices a header of a C target only if a C file includes it.
        headers += self.package.glob("Sources/**/include/**/*.h")
        return hashlib.sha256(b"".join(path.read_bytes() for path in sorted(headers))).hexdigest()[:16]

    def run(self, *targets: str, progress: Progress | None = None, niceness: int = 0) -> list[str]:
        """Builds `targets` and their dependencies, or without any the whole package with its tests.

        Raises ClusterError with the compiler's messages if the build fails. Returns the names of the Swift modules that
        were compiled.
        """
        has_tests = not targets or any(name.endswith("Tests") for name in targets)
        command = self.command + (["--build-tests", "--disable-xctest"] if has_tests else [])
        progress = progress or Progress()
        with lock(self.folder / f"{self.name}-build"), open(self.log, "wb", 0) as log, progress.counting(targets):
            try:
                if not any(self.products.glob("Modules/*.swiftmodule")):
                    self._run(self.command, FIRST_TARGETS, log, progress, niceness)
                self._run(command, targets, log, progress, niceness)
            finally:
                self.save_warnings(progress.compiled)
        return progress.compiled

    def _run(
        self, command: list[str], targets: Sequence[str], log: BinaryIO, progress: Progress, niceness: int
    ) -> None:
        environment = {**os.environ, **fast_allocator(), "CLUSTER_TARGETS": " ".join(targets)}
        environment["CLUSTER_COMMIT"] = first_commit_of(self.package)
        with session(
            command, niceness, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, bufsize=0
        ) as process:
            assert process.stdout
            while True:
                if select.select([process.stdout], [], [], 1)[0]:
                    if not (line := process.stdout.readline()):
                        break
                    log.write(line)
                    progress.add(line.decode(errors="replace"))
                progress.show()
            code = process.wait()
        if code != 0:
            raise ClusterError(f"the build failed (exit {code}):\n{self.messages()}\nfull output: {self.log}")

    def messages(self) -> str:
        """Errors and warnings of the last build."""
        routine = re.compile(r"\[\d+/\d+\] |Building for |Build .*complete|remark: Incremental compilation|$")
        return "\n".join(line for line in self.log.read_text(errors="replace").splitlines() if not routine.match(line))

    def warnings(self) -> list[str]:
        """The compiler's warnings about all modules, including those that an earlier build has compiled."""
        return self.warnings_file.read_text().splitlines() if self.warnings_file.exists() else []

    def save_warnings(self, compiled: Collection[str]) -> None:
        """Replaces the warnings about the modules `compiled` by those in the log.

        An incremental build does not repeat a warning. -warnings-as-errors would break cluster/up on a newer toolchain.
        """
        others = [
            f"{self.package / target.folder}/" for name, target in package_targets().items() if name not in compiled
        ]
        kept = [line for line in self.warnings() if line.startswith(tuple(others))]
        new = WARNING.findall(re.sub(r"\x1b\[[\d;]*m", "", self.messages()))
        self.warnings_file.write_text("".join(f"{line}\n" for line in sorted({*kept, *new})))

    def objects(self, modules: Iterable[str]) -> list[Path]:
        """Object files of `modules`. Those of source files that were deleted are left out."""
        found = []
        for module in modules:
            outputs = self.products / f"{module_name(module)}.build" / "output-file-map.json"
            if outputs.exists():
                found += [Path(files["object"]) for source, files in json.loads(outputs.read_text()).items() if source]
            else:
                sources = sorted((self.package / module_folders()[module]).glob("*.c"))
                found += [outputs.with_name(f"{source.name}.o") for source in sources]
        return found


def commit_of(package: Path) -> str:
    """Commit for `holdfast version`, with "-dirty" after local changes. Without a clone, CLUSTER_COMMIT can name it."""
    if given := os.environ.get("CLUSTER_COMMIT"):
        return given
    # Without .git, git would describe a repository further up.
    if not (package / ".git").exists() or not shutil.which("git"):
        return "unknown"
    command = ["git", "-C", package, "describe", "--always", "--dirty", "--abbrev=40", "--exclude=*"]
    return subprocess.run(command, stdout=subprocess.PIPE, text=True).stdout.strip() or "unknown"


@cache
def first_commit_of(package: Path) -> str:
    """The commit for all builds of this process. Another one would link the program again while tests run it."""
    return commit_of(package)


def passed_to(tool: str, *flags: str) -> tuple[str, ...]:
    """Options of SwiftPM that pass `flags` to `tool`: swiftc, cc or linker."""
    return tuple(word for flag in flags for word in (f"-X{tool}", flag))


# Debug information takes time; `swift build` makes programs that have it. lld needs its flag to keep Swift's metadata.
_LEAN = ("-debug-info-format", "none", *passed_to("swiftc", "-use-ld=lld"), *passed_to("linker", "-znostart-stop-gc"))
# A debug build is much faster if it compiles each module as a whole. SwiftPM needs an index only to discover tests.
# A separate job for the module file would check all declarations twice, and SwiftPM waits for both jobs anyway.
_WHOLE_MODULES = passed_to(
    "swiftc",
    "-whole-module-optimization",
    "-no-emit-module-separately-wmo",
    "-num-threads",
    "2",
    "-disable-batch-mode",
    "-index-ignore-system-modules",
)

# The mostly unoptimised build that cluster/up, cluster/demo, cluster/faults and cluster/test share.
DEVELOPMENT = Build("development", REPOSITORY / ".build" / "development", "debug", (*_LEAN, *_WHOLE_MODULES))
# The build for --release, benchmarks and packages. With a section for each function, the linker can order them.
RELEASE = Build(
    "release",
    REPOSITORY / ".build",
    "release",
    (
        *_LEAN,
        *passed_to("swiftc", "-Xfrontend", "-function-sections"),
        *passed_to("linker", f"--symbol-ordering-file={LINK_ORDER}", "--no-warn-symbol-ordering"),
    ),
)
# The release build with access to internal declarations, for cluster/test --release and the simulator.
RELEASE_TESTS = replace(
    RELEASE,
    name="release-tests",
    folder=RELEASE.folder / "release-tests",
    options=(*RELEASE.options, *passed_to("swiftc", "-enable-testing")),
)
BUILDS = {build.name: build for build in (DEVELOPMENT, RELEASE, RELEASE_TESTS)}


class Progress:
    """Counts the Swift modules of a build that are done. With a `title`, shows that on standard error.

    `done` names targets that are known to be up to date.
    """

    def __init__(self, title: str | None = None, done: Iterable[str] = ()) -> None:
        self.title, self.compiled, self.wanted, self.done = title, [], set(), set(done)
        self.began, self.next_line = time.monotonic(), 0

    def __str__(self) -> str:
        return f"{len(self.done)} of {len(self.wanted)} modules" if self.wanted else ""

    @contextmanager
    def counting(self, targets: Collection[str]) -> Generator[None]:
        known = package_targets()
        self.wanted = {
            name
            for name in with_dependencies(targets or known)
            if any((REPOSITORY / known[name].folder).rglob("*.swift"))
        }
        self.done = with_dependencies(self.done) & self.wanted
        try:
            yield
            self.done = self.wanted
        finally:
            self.show(is_last=True)

    def add(self, line: str) -> None:
        if compiled := re.match(r"\[\d+/\d+\] Compiling (\S+) .*\.swift$", line):
            name = folder_name(compiled[1])
            self.compiled.append(name)
            # SwiftPM does not name the modules that are up to date, but those below a compiled one must be.
            self.done |= with_dependencies({name} & self.wanted) & self.wanted

    def show(self, is_last: bool = False) -> None:
        if not self.title:
            return
        seconds = time.monotonic() - self.began
        text = f"{self.title}: {self}, {minutes(seconds)}"
        if sys.stderr.isatty():
            # A line that continues on the next row could not be replaced.
            columns = os.get_terminal_size(sys.stderr.fileno()).columns or 80
            print(f"\r{text[: columns - 1]}\x1b[K", end="\n" if is_last else "", file=sys.stderr, flush=True)
        elif is_last or seconds >= self.next_line:
            self.next_line = seconds + PROGRESS_SECONDS
            print(text, file=sys.stderr, flush=True)


def minutes(seconds: float) -> str:
    """Duration as minutes and seconds, such as 3:07."""
    return f"{int(seconds) // 60}:{int(seconds) % 60:02}"


@cache
def fast_allocator() -> dict[str, str]:
    """Environment variables for jemalloc with huge pages, if it is installed.

    The compiler is an eighth faster with it, and the simulator a twelfth.
    """
    variables = {"LD_PRELOAD": "libjemalloc.so.2", "MALLOC_CONF": "thp:always,metadata_thp:always,dirty_decay_ms:-1"}
    refusal = subprocess.run(["true"], env={**os.environ, **variables}, capture_output=True).stderr
    return {} if refusal else variables


def copy_package(folder: Path, changed: Mapping[str, str] | None = None) -> None:
    """Makes `folder` a copy of the package. `changed` has other or further files, as {relative path: text}.

    Files that have their content already are not written, so that the next build of the copy is incremental.
    """
    paths = [REPOSITORY / "Package.swift", *REPOSITORY.glob("Sources/**/*"), *REPOSITORY.glob("Tests/**/*")]
    wanted = {folder / path.relative_to(REPOSITORY): path.read_bytes() for path in paths if path.is_file()}
    wanted |= {folder / name: text.encode() for name, text in (changed or {}).items()}
    for path in [*folder.glob("Sources/**/*"), *folder.glob("Tests/**/*")]:
        if path.is_file() and path not in wanted:
            path.unlink()
    for path, content in wanted.items():
        if not path.exists() or path.read_bytes() != content:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)


if __name__ == "__main__":
    with running_as(os.environ["CLUSTER_COMMAND"]):
        chosen, program = BUILDS[sys.argv[1]], sys.argv[2]
        chosen.run(program, progress=Progress(f"building {program} ({chosen.name})"))
        print(chosen.products / program)
