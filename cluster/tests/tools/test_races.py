"""The tests of TLS, of slow consumers and of old records pass under Thread Sanitizer, without a report."""

import os
import subprocess
import sys
from dataclasses import replace

import pytest

from holdfast_cluster.builds import DEVELOPMENT, copy_package, module_folders, passed_to
from holdfast_cluster.paths import REPOSITORY

COPY = REPOSITORY / ".build" / "races"
OPTIONS = (*DEVELOPMENT.options, "--sanitize=thread", *passed_to("swiftc", "-gline-tables-only"))
BUILD = replace(DEVELOPMENT.of_copy(COPY), options=OPTIONS)
TESTS = (
    "security/test_tls_streams.py",
    "security/test_client_limits.py::test_clients_that_read_nothing_share_one_limit",
    "security/test_trust.py::test_nodes_with_tls_replicate_and_accept_only_the_certificate_of_each_node",
    "kafka/test_fetching.py",
    "amqp/test_amqp_ports.py::test_tls_authentication_and_permissions_hold_through_a_follower",
    "operation/test_doctor.py::test_an_auto_ack_consumer_that_does_not_read_takes_few_messages",
    "rocketmq/test_rocketmq_http2.py::test_one_port_serves_both_protocols_with_and_without_tls",
    "rocketmq/test_rocketmq_grpc.py::test_a_client_that_does_not_read_uses_up_no_deliveries",
)
# The sanitizer does not see the futex of the standard library's `Mutex`. In each module, this type shadows it.
MUTEX = """\
import Glibc

struct Mutex<Value: ~Copyable>: ~Copyable, @unchecked Sendable {
    private let lock = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)
    private let value = UnsafeMutablePointer<Value>.allocate(capacity: 1)

    init(_ initial: consuming sending Value) {
        pthread_mutex_init(lock, nil)
        value.initialize(to: initial)
    }

    deinit {
        value.deinitialize(count: 1).deallocate()
        pthread_mutex_destroy(lock)
        lock.deallocate()
    }

    func withLock<Result: ~Copyable, E>(_ body: (inout Value) throws(E) -> Result) throws(E) -> Result {
        pthread_mutex_lock(lock)
        defer { pthread_mutex_unlock(lock) }
        return try body(&value.pointee)
    }
}
"""
# Nor does it see the lock under which Swift initialises a global variable.
SUPPRESSIONS = "race:swift::threading_impl::once_slow\n"


@pytest.mark.long
@pytest.mark.timeout(1800)
@pytest.mark.slow(seconds=500)
def test_threads_share_nothing_without_a_lock(scratch):
    users = [
        folder
        for folder in module_folders().values()
        if any("Mutex" in path.read_text() for path in (REPOSITORY / folder).rglob("*.swift"))
    ]
    copy_package(COPY, {f"{folder}/Mutex.swift": MUTEX for folder in users})
    BUILD.run("holdfast")
    (scratch / "suppressions").write_text(SUPPRESSIONS)
    variables = {
        "CLUSTER_HOLDFAST": str(BUILD.products / "holdfast"),
        "TSAN_OPTIONS": f"log_path={scratch}/report suppressions={scratch}/suppressions exitcode=0",
    }
    tests = [f"cluster/tests/{name}" for name in TESTS]
    command = [sys.executable, "-m", "pytest", "-q", *tests]
    done = subprocess.run(command, cwd=REPOSITORY, env=os.environ | variables, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout
    reports = [path.read_text() for path in scratch.glob("report.*")]
    assert not reports, reports[0]
