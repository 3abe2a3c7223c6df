#!/usr/bin/env bash
# when_idle.sh clients|all COMMAND...
#
# Builds the fuzzer and the program with planted defects, and with `all` also the Swift tests. Then runs COMMAND.
#
# All of it uses only processor time that no other process wants: policy SCHED_IDLE, and the lowest priority for the
# autogroup of this session (sched(7)).
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
which="$1"
shift
# Without the right to change these, everything runs at normal priority.
if [ -w /proc/self/autogroup ]; then
    echo 19 >/proc/self/autogroup || true
fi
chrt --idle --pid 0 $$ || true

# Two builds run side by side, because each of them often has work for only one core.
build() {
    (cluster/fuzz --list && cluster/planted --build) &
    if [ "$which" = all ]; then
        mapfile -t flags <<<"$CLUSTER_TEST_BUILD"
        swift build "${flags[@]}" --build-tests || true
    fi
    wait
}
build >/dev/null 2>&1 || true
exec "$@"
