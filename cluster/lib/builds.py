"""Builds of the Swift package. All of them are incremental; Package.swift says what makes that safe.

As a program, this takes a name from `BUILDS` and a program, builds that and prints its path.
Uses only the standard library.
"""

import hashlib
import json
import os
import re
import select
import subprocess
import sys
import time
from dataclasses import dataclass, replace
from functools import cache
from pathlib import Path

from nodes import REPOSITORY, ClusterError, lock, running_as
from processes import session

# The longest chain of modules begins with Broker, but SwiftPM starts modules in reverse alphabetical order. A first
# build is a fifth shorter if it begins with Broker and, on the other core, with the other modules here.
FIRST_TARGETS = ("Broker", "Compaction", "LogStore", "Raft", "KafkaWire")


@cache
def module_folders():
    """Folder of each module, relative to the package, from the table in Package.swift."""
    table = (REPOSITORY / "Package.swift").read_text().partition("\nlet tests")[0]
    return {name: Path("Sources", layer, name)
            for layer, rows in re.findall(r'^    "([\w/]*)": \[$(.*?)^    \]', table, re.MULTILINE | re.DOTALL)
            for name in re.findall(r'name: "(.*?)"', rows)}


def tests_folder(module):
    """Folder that the module's own tests have or would have, relative to the package."""
    return Path("Tests", *module_folders()[module].parts[1:-1], f"{module}Tests")


def module_name(folder):
    """Name of the module in `folder`. Package.swift gives it a prefix; the scripts use the folders' names."""
    return folder if folder.lower().startswith("holdfast") else f"Holdfast{folder}"


def folder_name(module):
    """Name of the folder that holds `module`."""
    return module if module in ("HoldfastClient", "HoldfastClientTests") else module.removeprefix("Holdfast")


@dataclass(frozen=True)
class Build:
    """A release build of the package in `package`, with its results below `folder`.

    Package.swift has the flags of each target, and says what `is_local` and `edited` change.
    `options` apply to all targets.
    """
    folder: Path
    options: tuple
    is_local: bool = True
    edited: tuple = ()
    package: Path = REPOSITORY

    @property
    def products(self):
        """Folder with the programs, modules and object files."""
        return self.folder / "release"

    @property
    def log(self):
        """File with the output of the last build."""
        return self.folder / "release.log"

    def of_copy(self, package):
        """The same build for a copy of the package."""
        return replace(self, package=package, folder=package / ".build")

    @property
    def command(self):
        return ["swift", "build", "--package-path", str(self.package), "--scratch-path", str(self.folder),
                "-c", "release", *self.options, "-Xswiftc", f"-DUNTRACKED_{self.untracked_inputs()}"]

    def untracked_inputs(self):
        """Hash of the inputs that SwiftPM does not watch. It is part of the options, so a change rebuilds all."""
        maps = self.package.glob("Sources/**/module.modulemap")
        headers = [path for found in maps for path in found.parent.iterdir()]
        # SwiftPM notices a header of a C target only if a C file includes it.
        headers += self.package.glob("Sources/**/include/**/*.h")
        return hashlib.sha256(b"".join(path.read_bytes() for path in sorted(headers))).hexdigest()[:16]

    def run(self, *targets, title=None):
        """Builds `targets` and their dependencies, or without any the whole package with its tests.

        Shows one line of progress that begins with `title`, if there is one. Raises ClusterError with the compiler's
        messages if the build fails. Returns the names of the Swift modules that were compiled.
        """
        has_tests = not targets or any(name.endswith("Tests") for name in targets)
        command = self.command + (["--build-tests", "--disable-xctest"] if has_tests else [])
        with lock(self.folder / "release-build"), open(self.log, "wb") as log:
            is_first = not any(self.products.glob("Modules/*.swiftmodule"))
            progress = Progress(title and title + (" (some minutes the first time)" if is_first else ""))
            try:
                if is_first:
                    self._run(self.command, FIRST_TARGETS, log, progress)
                self._run(command, targets, log, progress)
            finally:
                progress.end()
        return progress.modules

    def _run(self, command, targets, log, progress):
        environment = {**os.environ, **fast_allocator(), "CLUSTER_TARGETS": " ".join(targets)}
        if self.is_local:
            environment |= {"CLUSTER_LOCAL_BUILD": "1", "CLUSTER_EDITED": " ".join(self.edited)}
        if "-enable-testing" in self.options:
            environment["CLUSTER_TEST_BUILD"] = "1"
        with session(command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, bufsize=0) as process:
            while True:
                if select.select([process.stdout], [], [], 1)[0]:
                    if not (line := process.stdout.readline()):
                        break
                    log.write(line)
                    progress.add(line.decode(errors="replace"))
                progress.show()
            code = process.wait()
        log.flush()
        if code != 0:
            raise ClusterError(f"the build failed (exit {code}):\n{self.messages()}\nfull output: {self.log}")

    def messages(self):
        """Errors and warnings of the last build."""
        routine = re.compile(r"\[\d+/\d+\] |Building for |Build .*complete|remark: Incremental compilation|$")
        return "\n".join(line for line in self.log.read_text(errors="replace").splitlines() if not routine.match(line))

    def objects(self, modules):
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

    def dependencies(self):
        """Names of the dependencies of each target, as SwiftPM gets them from Package.swift."""
        done = subprocess.run(["swift", "package", "--package-path", self.package, "--scratch-path",
                               self.folder / "manifest", "dump-package"], capture_output=True, text=True)
        if done.returncode != 0:
            raise ClusterError(f"Package.swift cannot be read:\n{done.stderr}")
        return {folder_name(target["name"]): {folder_name(entry["byName"][0]) for entry in target["dependencies"]}
                for target in json.loads(done.stdout)["targets"]}


# The build for clusters and benchmarks. Debug information takes time; `swift build` makes programs that have it.
LOCAL = Build(REPOSITORY / ".build", ("-debug-info-format", "none"))
# The build for all tests and for the simulator. Tests reach internal declarations, which makes it a tenth longer.
TESTS = replace(LOCAL, folder=LOCAL.folder / "tests", options=(*LOCAL.options, "-Xswiftc", "-enable-testing"))
# The build for docker/package.
PACKAGED = replace(LOCAL, folder=LOCAL.folder / "packaged", is_local=False)
BUILDS = {"local": LOCAL, "tests": TESTS, "packaged": PACKAGED}


class Progress:
    """One line on standard error. On a terminal, it shows the time so far and the last module that was compiled."""

    def __init__(self, title):
        self.title, self.modules, self.began = title, [], time.monotonic()
        self.is_live = bool(title) and sys.stderr.isatty()
        if title and not self.is_live:
            print(title, file=sys.stderr, flush=True)

    def add(self, line):
        if compiled := re.match(r"\[\d+/\d+\] Compiling (\S+) .*\.swift$", line):
            self.modules.append(folder_name(compiled[1]))

    def show(self):
        if self.is_live:
            last = f", compiled {self.modules[-1]}" if self.modules else ""
            self._replace_line(f"{self.title}: {minutes(time.monotonic() - self.began)}{last}")

    def end(self):
        if self.is_live:
            self._replace_line(f"{self.title}: {minutes(time.monotonic() - self.began)}")
            print(file=sys.stderr)

    @staticmethod
    def _replace_line(text):
        # A line that continues on the next row could not be replaced.
        columns = os.get_terminal_size(sys.stderr.fileno()).columns or 80
        print(f"\r{text[:columns - 1]}\x1b[K", end="", file=sys.stderr, flush=True)


def minutes(seconds):
    """Duration as minutes and seconds, such as 3:07."""
    return f"{int(seconds) // 60}:{int(seconds) % 60:02}"


@cache
def fast_allocator():
    """Environment variables for jemalloc with huge pages, if it is installed.

    The compiler is an eighth faster with it, and the simulator a twelfth.
    """
    variables = {"LD_PRELOAD": "libjemalloc.so.2",
                 "MALLOC_CONF": "thp:always,metadata_thp:always,dirty_decay_ms:-1"}
    refusal = subprocess.run(["true"], env={**os.environ, **variables}, capture_output=True).stderr
    return {} if refusal else variables


def copy_package(folder, changed=None):
    """Makes `folder` a copy of the package. `changed` has other or further files, as {relative path: text}.

    Files that have their content already are not written, so that the next build of the copy is incremental.
    """
    paths = [REPOSITORY / "Package.swift", REPOSITORY / ".link-order", *REPOSITORY.glob("Sources/**/*"),
             *REPOSITORY.glob("Tests/**/*")]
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
        chosen.run(program, title=f"building {program}")
        print(chosen.products / program)
