"""cluster/bench --emulate: its presets, its emulators and its sections. No figure is judged."""

import asyncio
import os
import threading
from pathlib import Path

import pytest

from holdfast_cluster.bench.context import Bench, compile_programs
from holdfast_cluster.bench.emulation import Disks, Machines, parse_machines, why_no_disks
from holdfast_cluster.bench.options import parse
from holdfast_cluster.bench.sections import EMULATED, SECTIONS
from holdfast_cluster.bench.threads import LOOP, thread_nanoseconds
from holdfast_cluster.faults.proxy import QUEUED_BYTES, Backlog
from holdfast_cluster.paths import default_root
from holdfast_cluster.testing.port_blocks import next_offset


@pytest.fixture
def can_mount():
    if reason := why_no_disks():
        pytest.skip(reason)


def test_changes_apply_to_a_preset_from_left_to_right():
    assert parse_machines("regions") == Machines(disk_ms=1, mb_per_s=125, iops=3000, round_trip_ms=40)
    assert parse_machines("zones,disk-ms=0.5,slower=5,round-trip-ms=0") == Machines(2.5, 25, 600, 0)


def test_threads_count_under_any_name_and_the_first_is_the_loop():
    seen = []

    def look():
        Path("/proc/thread-self/comm").write_text("any-name")
        seen.extend(thread_nanoseconds(os.getpid()))

    thread = threading.Thread(target=look)
    thread.start()
    thread.join()
    assert {LOOP, "any-name"} <= set(seen)


def test_the_proxy_limits_the_bytes_of_a_link_and_not_its_chunks():
    async def fill():
        backlog = Backlog()
        for _ in range(1024):
            await backlog.put(0, bytes(QUEUED_BYTES // 1024))
        waiting = asyncio.ensure_future(backlog.put(0, b"x"))
        await asyncio.wait([waiting], timeout=0)
        assert not waiting.done()
        await backlog.get()
        await waiting

    asyncio.run(fill())


@pytest.mark.slow
@pytest.mark.usefixtures("can_mount")
def test_an_emulated_disk_keeps_its_data_and_leaves_nothing_behind():
    data = os.urandom(1 << 20)
    with Disks() as disks:
        root = disks.add()
        disks.set_speed(parse_machines("zones"))
        with open(root / "file", "w+b", buffering=0) as file:
            file.write(data)
            os.fsync(file.fileno())
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        assert (root / "file").read_bytes() == data
    assert not root.parent.exists() and root.parent.name not in Path("/proc/mounts").read_text()


@pytest.mark.long
@pytest.mark.slow(seconds=30)
@pytest.mark.usefixtures("can_mount")
def test_each_section_reports_ratios(tmp_path):
    bench = Bench(parse(["--emulate", "zones", "--quick", "--port-offset", str(next_offset())]))
    bench.directory = tmp_path
    compile_programs(tmp_path)
    for bench.section in EMULATED:
        SECTIONS[bench.section].measure(bench)
        SECTIONS[bench.section].report(bench)
    assert {row.section for row in bench.rows if row.ratio} == set(EMULATED)
    assert not list(default_root().glob("bench-disk-*"))
