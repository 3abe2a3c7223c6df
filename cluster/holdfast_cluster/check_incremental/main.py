"""cluster/dev/check-incremental: edits a copy of the sources, and checks the incremental build of each edit."""

import argparse
import hashlib
import os
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Sequence

from holdfast_cluster.builds import DEVELOPMENT, RELEASE, copy_package, minutes, module_folders
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.nodes import ephemeral_cluster
from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.processes import lock, running_as

COPY = REPOSITORY / ".build" / "incremental"
PROGRAMS = ("holdfast", "holdfast-devtools")
# Structs that get another stored property, by module. Modules far above them depend on their size.
STRUCTS = {"Raft": "Raft", "Bytes": "ByteSlice"}
MARK = "edited by cluster/dev/check-incremental"
PORT_OFFSET = 7000
# The line of Package.swift that --direct-dependencies removes.
LISTS_ALL_DEPENDENCIES = "target.dependencies = names.sorted().map { .byName(name: $0) }"


class Check:
    def __init__(self, build):
        self.build = build.of_copy(COPY)
        # Edits so far, as {path: text}. Each edit stays for the following checks.
        self.edited = {}
        self.failures = 0

    def edit(self, path, change):
        text = (REPOSITORY / path).read_text()
        self.edited[path] = change(text)
        if self.edited[path] == text:
            raise ClusterError(f"{path} has changed, so the edit in {__file__} no longer applies")

    def compile(self, what, is_clean=False):
        """Builds the edited copy. Returns the Swift modules that were compiled."""
        if is_clean and self.build.folder.exists():
            shutil.rmtree(self.build.folder)
        copy_package(COPY, self.edited)
        began = time.monotonic()
        modules = self.build.run(*PROGRAMS)
        print(f"{what}: {minutes(time.monotonic() - began)}, {len(modules)} Swift modules compiled", flush=True)
        return modules

    def expect(self, is_true, statement):
        self.failures += not is_true
        print(f"  {'ok    ' if is_true else 'FAILED'} {statement}", flush=True)

    def hashes(self):
        """Hash of the code and data of each object file, by its path below the build's folder."""
        products, stripped, hashes = self.build.products, COPY / "stripped.o", {}
        for path in products.glob("*.build/*.o"):
            # Debug information and .swift_modhash differ even between two clean builds of a module that imports C.
            subprocess.run(["objcopy", "--strip-debug", "--remove-section=.swift_modhash", path, stripped], check=True)
            hashes[str(path.relative_to(products))] = hashlib.sha256(stripped.read_bytes()).digest()
        return hashes

    def event_hash(self):
        """Hash of all events of some simulated clusters; None if one of them fails."""
        done = subprocess.run(
            [self.build.products / "holdfast-devtools", "simulate", "--seeds", "1000001..1000020"],
            capture_output=True,
            text=True,
            env={**os.environ, "SWIFT_BACKTRACE": "enable=no"},
        )
        return re.search(r"^event hash +(\w+)$", done.stdout, re.MULTILINE)[1] if done.returncode == 0 else None

    def serves_a_record(self):
        program = self.build.products / "holdfast"
        try:
            cluster = ephemeral_cluster("incremental", PORT_OFFSET, program)
        except ClusterError:
            return False
        try:
            outputs = [
                subprocess.run(
                    [program, verb, "t", "--bootstrap", cluster.bootstrap],
                    input="hello\n",
                    capture_output=True,
                    text=True,
                ).stdout
                for verb in ("produce", "consume")
            ]
        finally:
            cluster.delete()
        return outputs[1] == "hello\n"

    def check_web_ui_and_document(self):
        self.edit("Sources/Handbook/Changelog.md", lambda text: f"{text}\n{MARK}\n")
        self.edit("Sources/Programs/WebUI/files/base.css", lambda text: f"{text}/* {MARK} */\n")
        self.expect(not self.compile("a changed web UI and changelog"), "no Swift is compiled")
        self.expect(MARK.encode() in (self.build.products / "holdfast").read_bytes(), "the program has the new web UI")

    def check_library_header(self):
        self.edit("Sources/System/CPcre2/shim.h", lambda text: f"{text}// {MARK}\n")
        self.expect("NamePatterns" in self.compile("a changed header of a system library"), "its user is compiled")

    def check_stored_property(self, module, struct, events):
        self.edit(
            f"{module_folders()[module]}/{struct}.swift",
            lambda text: re.sub(
                rf"\bpackage struct {struct}\b.*\n", r"\g<0>    package var added: UInt64 = 7\n", text, count=1
            ),
        )
        self.compile(f"a new stored property in {module}.{struct}")
        self.expect(self.event_hash() == events, "20 simulated clusters have the same events as before")
        self.expect(self.serves_a_record(), "three nodes store a record and give it back")
        incremental = self.hashes()
        self.compile("  a clean build of the same sources", is_clean=True)
        clean = self.hashes()
        stale = sorted(path for path in clean if incremental.get(path) != clean[path])
        self.expect(
            clean and not stale,
            f"all {len(clean)} object files have the same code as in the clean build"
            + (f"; {len(stale)} differ: {', '.join(stale[:10])}" if stale else ""),
        )


def parse(arguments: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="cluster/dev/check-incremental",
        allow_abbrev=False,
        description="Edits a copy of the sources, and builds it incrementally after each edit. A new stored property "
        "must give a program that works, with the same object files as a clean build. A changed web UI must "
        "compile no Swift. Takes about 20 minutes on two cores. Run it after a change of the toolchain or "
        "of the build options. Exit code 1 if a check fails.",
    )
    parser.add_argument("--release", action="store_true", help="check the release build, which takes over an hour")
    parser.add_argument("--module", choices=list(STRUCTS), help="add a stored property only in this module")
    parser.add_argument(
        "--direct-dependencies",
        action="store_true",
        help="give SwiftPM only the dependencies that Package.swift names: the check must then fail",
    )
    return parser.parse_args(arguments)


def main() -> int:
    arguments = parse(sys.argv[1:])
    if os.environ.get("CLUSTER_ONLY_CHECK"):
        return 0
    with lock(COPY):
        check = Check(RELEASE if arguments.release else DEVELOPMENT)
        if arguments.direct_dependencies:
            check.edit("Package.swift", lambda text: text.replace(LISTS_ALL_DEPENDENCIES, "_ = names"))
        check.compile("a clean build", is_clean=True)
        events = check.event_hash()
        if events is None:
            raise ClusterError("the unedited simulator fails; see: cluster/dev/simulate --seeds 1000001..1000020")
        check.check_web_ui_and_document()
        for module, struct in STRUCTS.items():
            if arguments.module in (None, module):
                check.check_stored_property(module, struct, events)
        if not arguments.module:
            check.check_library_header()
        shutil.rmtree(COPY)
    print(f"{check.failures} checks failed")
    return 1 if check.failures else 0


if __name__ == "__main__":
    with running_as("cluster/dev/check-incremental"):
        sys.exit(main())
