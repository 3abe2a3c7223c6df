"""Runs every fuzz target on its seeds and on the saved inputs. cluster/dev/fuzz searches for new inputs."""

import re
import subprocess
import zipfile

import pytest

from holdfast_cluster.fuzz.main import PLANTED, SAVED, named_in_sources
from holdfast_cluster.paths import REPOSITORY

# Seconds allowed, with the build of the targets.
SECONDS = 2400


def counted(data):
    return len(data).to_bytes(2, "big") + data


# An input for each planted target. The accents take about 50 times the budget of processor time.
HARMFUL = {
    "planted": b".f.u.z.!",
    "planted-memory": b"\xff",
    "planted-time": counted(counted(("a" + "\u0301" * 15000 + "\u0316" * 15000).encode())),
}


def fuzz(*words):
    done = subprocess.run([REPOSITORY / "cluster/dev/fuzz", *words], capture_output=True, text=True, timeout=SECONDS)
    return done.returncode, done.stdout, done.stderr


@pytest.mark.long
@pytest.mark.slow(seconds=30)
@pytest.mark.xdist_group("fuzz")
@pytest.mark.timeout(SECONDS)
def test_no_saved_input_is_a_finding():
    code, table, errors = fuzz("--saved", "--untimed")
    assert code == 0, f"{table}\n{errors}"
    ran = {name: int(count.replace(",", "")) for name, count in re.findall(r"^(\S+) +([\d,]+) .* -$", table, re.M)}
    assert sorted([*ran, *PLANTED]) == named_in_sources(), table
    archives = list(SAVED.glob("*.zip"))
    assert len(archives) >= 20
    for path in archives:
        with zipfile.ZipFile(path) as archive:
            assert ran[path.stem] > len(archive.namelist()), table


@pytest.mark.long
@pytest.mark.slow(seconds=30)
@pytest.mark.xdist_group("fuzz")
@pytest.mark.timeout(SECONDS)
def test_a_saved_input_that_breaks_a_promise_is_reported(scratch):
    for target in PLANTED:
        with zipfile.ZipFile(scratch / f"{target}.zip", "w") as archive:
            archive.writestr("harmful", HARMFUL[target])
    code, table, errors = fuzz("--saved", scratch, *(f"--target={target}" for target in PLANTED))
    assert code == 1, f"{table}\n{errors}"
    for target, promise in PLANTED.items():
        report = re.search(rf"^{target}: .*\n((?:    .*\n)+)", table, re.MULTILINE)[1]
        assert f"broken promise: {promise}" in report, table
        assert (REPOSITORY / re.search(r"--replay (\S+)", report)[1]).read_bytes() == HARMFUL[target]


@pytest.mark.slow
@pytest.mark.parametrize(
    "words", [("--target", "nosuch"), ("--target", "json", "--replay", "nosuch"), ("--saved", "nosuch")]
)
def test_a_wrong_name_is_refused_before_anything_is_built(words):
    code, _, errors = fuzz(*words)
    assert code == 2 and "nosuch" in errors and "building" not in errors
