#!/usr/bin/env bash
# when_idle.sh clients|all COMMAND...
# when_idle.sh early
#
# Builds the fuzzer and the program with planted defects, and with `all` also the Swift tests. Then runs COMMAND.
# With `early` it builds only the fuzzer. It must lead a session of its own then, which it ends at SIGTERM.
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

if [ "$which" = early ]; then
    # The process group is not enough: compilers have groups of their own.
    trap 'pkill -KILL --session $$' TERM
    cluster/fuzz --list >/dev/null 2>&1 &
    wait
    exit
fi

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
