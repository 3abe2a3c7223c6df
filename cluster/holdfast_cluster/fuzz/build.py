"""Builds the fuzzer, or the same program without instrumentation, which only replays inputs.

SwiftPM builds the modules. Tests/Fuzz and the samples of other tests are compiled and linked here, because
libFuzzer has a main function of its own.
"""

import hashlib
import os
import re
import subprocess
from pathlib import Path

from holdfast_cluster.builds import RELEASE_TESTS, Build, Progress, fast_allocator, passed_to, with_dependencies
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.processes import lock

CHECKS = "-sanitize=fuzzer,address"
INSTRUMENTED = Build(
    "fuzz",
    REPOSITORY / ".build" / "fuzz",
    "release",
    (
        *passed_to("swiftc", "-enable-testing", CHECKS, "-assert-config", "Debug", "-gline-tables-only"),
        *passed_to("cc", "-fsanitize=fuzzer-no-link", "-fsanitize=address"),
    ),
)
TARGETS = ("Server", "Simulator", "TestSupport", "CLICore")
SOURCES = (
    "Fuzz/*.swift",
    "Protocols/Kafka/KafkaWireTests/Samples/**/*.swift",
    "Protocols/Kafka/KafkaWireTests/Messages.swift",
    "Protocols/Kafka/KafkaWireTests/TestValues.swift",
    "Protocols/Kafka/KafkaGatewayTests/Support/*.swift",
    "Protocols/AMQP/AMQPGatewayTests/Support/*.swift",
    "Core/NodeTests/Support/PeerFrame+Samples.swift",
    "Protocols/AMQP/AMQPWireTests/AMQPMethod+Samples.swift",
    "Protocols/RocketMQ/RocketMQWireTests/CapturedFrames.swift",
    "Protocols/RocketMQ/RocketMQGatewayTests/Support/RocketMQCl*.swift",
)
# These files replace CRC-32C, and count the allocated memory.
C_SOURCES = ("checksum.c", "memory.c")


def fuzzer() -> Path:
    """Path of the program with coverage guidance and address checks."""
    return link(INSTRUMENTED, "-O", "building the fuzzer")


def replayer(build: Build = RELEASE_TESTS) -> Path:
    """Path of the program that is made of the modules of a test build. It still measures time and memory."""
    return link(build, "-Onone", "building the fuzz targets")


def link(build, optimisation, title):
    build.run(*TARGETS, progress=Progress(title))
    package, modules = build.package, sorted(with_dependencies([*TARGETS, "WebUI"]))
    objects = [path for path in build.objects(modules) if path.name != "crc32c.c.o"]
    sources = [path for pattern in SOURCES for path in sorted((package / "Tests").glob(pattern))]
    maps = [*build.products.glob("HoldfastC*.build/module.modulemap"), *package.glob("Sources/**/module.modulemap")]
    program, stamp = build.folder / "holdfast-fuzz", build.folder / "holdfast-fuzz.inputs"
    compiled = {package / "Tests" / "Fuzz" / name: build.folder / f"{name}.o" for name in C_SOURCES}
    command = [
        "swiftc",
        CHECKS,
        "-assert-config",
        "Debug",
        optimisation,
        "-wmo",
        "-parse-as-library",
        "-swift-version",
        "6",
        "-module-name",
        "Fuzz",
        "-package-name",
        re.sub(r"\W", "_", package.name.lower()),
        "-I",
        build.products / "Modules",
        "-Xcc",
        f"-I{package}/Sources/Programs/WebUI/include",
        *(word for path in maps for word in ("-Xcc", f"-fmodule-map-file={path}")),
        "-lssl",
        "-lcrypto",
        "-lpcre2-8",
        "-lz",
        "-llz4",
        "-lzstd",
        "-lsnappy",
        "-lnghttp2",
        "-lcurl",
        *sources,
        *compiled.values(),
        *objects,
        "-o",
        program,
    ]
    read = [*sources, *compiled, *objects, *sorted(build.products.glob("Modules/*.swiftmodule"))]
    inputs = hashlib.sha256(repr([command, [path.stat().st_mtime_ns for path in read]]).encode()).hexdigest()
    with lock(program):
        if not (program.exists() and stamp.exists() and stamp.read_text() == inputs):
            stamp.unlink(missing_ok=True)
            for source, output in compiled.items():
                call("clang", "-O1", "-c", "-I", package / "Sources/System/CChecksum/include", source, "-o", output)
            call(*command)
            stamp.write_text(inputs)
    return program


def call(*command):
    done = subprocess.run(command, capture_output=True, text=True, env={**os.environ, **fast_allocator()})
    if done.returncode != 0:
        raise ClusterError(f"{command[0]} could not build the fuzz targets:\n{done.stdout}{done.stderr}")
