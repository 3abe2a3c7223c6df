"""docker/release refuses libraries that may be outdated."""

import os
import shutil
import subprocess

import pytest

from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.testing.apt import apt_configuration

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not shutil.which("apt-get"), reason="releases are made on Debian")]


def run(configuration, script, *words):
    variables = {**os.environ, "APT_CONFIG": str(configuration)}
    done = subprocess.run([REPOSITORY / "docker" / script, *words], env=variables, capture_output=True, text=True)
    return done.returncode, done.stderr


def test_current_libraries_pass(tmp_path):
    assert run(apt_configuration(tmp_path), "libraries", "check") == (0, "")


@pytest.mark.parametrize("name", ["libssl-dev", "libcurl4-openssl-dev", "libc6-dev", "zlib1g-dev"])
def test_a_release_refuses_a_pending_update_even_if_a_pin_hides_it(name, tmp_path):
    configuration = apt_configuration(tmp_path, newer=name)
    (tmp_path / "preferences").write_text(f"Package: {name}\nPin: version *+1\nPin-Priority: -1\n")
    code, errors = run(configuration, "release", tmp_path / "files")
    assert code == 1 and f"pending updates:\n  {name} " in errors
    assert not (tmp_path / "files").exists()


def test_a_program_that_was_linked_before_an_update_is_refused(tmp_path):
    program = tmp_path / "holdfast"
    program.write_text("#!/bin/sh\necho package libssl-dev 1.0\n")
    program.chmod(0o755)
    code, errors = run(apt_configuration(tmp_path), "libraries", "check", program)
    assert code == 1 and "libssl-dev 1.0 -> " in errors


def test_a_release_needs_fresh_lists_of_security_updates(tmp_path):
    configuration = apt_configuration(tmp_path, suite="stable")
    code, errors = run(configuration, "release", tmp_path / "files")
    assert code == 1 and "no source of security updates" in errors
    shutil.rmtree(tmp_path / "stable")
    code, errors = run(configuration, "release", tmp_path / "files")
    assert code == 1 and "apt-get update failed" in errors
