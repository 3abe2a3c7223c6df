"""Builds and runs the tests of amqp091-go. Debian installs them with the library."""

import os
import re
import subprocess

from holdfast_cluster.client_suites.runs import SUITE_SECONDS, Result, log_of
from holdfast_cluster.client_suites.sources import Suite
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.paths import default_root

AMQP091_GO = Suite("amqp091-go", "1.5.0", tests="github.com/rabbitmq/amqp091-go", files=(), sha256="")


def run_go_suite(port: int, only: str | None) -> list[Result]:
    """Runs the tests whose names contain `only`, or all. Subtests count as a part of their test."""
    environment = {
        **os.environ,
        "GO111MODULE": "off",
        "GOPATH": "/usr/share/gocode",
        "CGO_ENABLED": "0",
        "GOCACHE": str(default_root() / "suites" / "go-cache"),
        "AMQP_URL": f"amqp://guest:guest@127.0.0.1:{port}/",
    }
    command = [
        "go",
        "test",
        "-v",
        "-count=1",
        "-vet=off",
        "-tags=integration",
        f"-timeout={SUITE_SECONDS}s",
        f"-run={re.escape(only or '')}",
        AMQP091_GO.tests,
    ]
    log = log_of(AMQP091_GO.client)
    with open(log, "w") as output:
        code = subprocess.run(command, env=environment, stdout=output, stderr=output).returncode
    text = log.read_text(errors="replace")
    outcomes = {"PASS": "passed", "FAIL": "failed", "SKIP": "skipped"}
    results = [
        Result(test, outcomes[word], "" if word == "PASS" else f"see {log}")
        for word, test in re.findall(r"^--- (PASS|FAIL|SKIP): (\S+)", text, re.MULTILINE)
    ]
    # Without the last word, there was a build error or a panic. The exit code does not tell: three tests leave their
    # connection open if the broker is not called RabbitMQ, and the suite's check for leaks then fails.
    if not re.search(r"^(PASS|FAIL)\n(goleak|ok|FAIL\t)", text, re.MULTILINE):
        tail = "\n".join(text.splitlines()[-15:])
        raise ClusterError(f"amqp091-go's suite exited with code {code}; {log} ends:\n{tail}")
    return results
