"""The examples of README and of the getting-started pages run as written, and print what the pages show.

An example is a line that begins with "$ " in a `console` block. `sh` blocks install software or need containers.
"""

import re
import shlex
import signal
import subprocess
import sys

import pytest

from holdfast_cluster.paths import REPOSITORY
from holdfast_cluster.testing.checkouts import temporary_checkout
from holdfast_cluster.testing.clusters import fail_if_crashed
from holdfast_cluster.testing.port_blocks import next_offset

FOLDER = REPOSITORY / "Sources" / "Handbook" / "GettingStarted"
PAGES = (REPOSITORY / "README.md", FOLDER / "Quickstart.md", FOLDER / "LocalCluster.md")
TEXT = "".join(page.read_text() for page in PAGES)
BLOCKS = re.findall(r"^```(\w*)\n(.*?)^```", TEXT, re.MULTILINE | re.DOTALL)
# Each command without its comment, and the output that the page shows.
EXAMPLES = [
    example
    for language, block in BLOCKS
    if language == "console"
    for example in re.findall(r"^\$ (.*?)(?: +#.*)?\n((?:(?!\$ ).*\n)*)", block, re.MULTILINE)
]
# These two commands start their own clusters, so they have their own tests.
DEMO, FAULTS = "cluster/demo", "cluster/faults --only partition"


def has_excerpt(output, excerpt):
    """Whether `output` contains `excerpt`, apart from its numbers and white space. A line "..." stands for any text."""
    output, *parts = (
        "".join(re.sub(r"\d+(,\d{3})*", "0", text).split()) for text in (output, *re.split(r"(?m)^\.{3}$", excerpt))
    )
    return bool(re.search(".*".join(map(re.escape, parts)), output))


def run_program(name, cluster):
    """Runs the Python block whose first line names this file, with the ports of `cluster`. Returns its output."""
    (source,) = (block for _, block in BLOCKS if block.startswith(f"# {name}\n"))
    ports = {9091 + node.number: node.kafka_port for node in cluster.nodes} | {5672: cluster.node(1).amqp_port}
    source = re.sub(r"(?<=127\.0\.0\.1:)\d+", lambda port: str(ports[int(port[0])]), source)
    return subprocess.check_output([sys.executable, "-c", source], text=True, timeout=120)


def test_no_page_or_example_is_left_out():
    assert set(FOLDER.glob("*.md")) == set(PAGES[1:])
    assert {language for language, _ in BLOCKS} == {"console", "sh", "python"}
    assert len(EXAMPLES) == TEXT.count("\n$ ") > 20


def test_an_excerpt_may_differ_only_in_numbers_and_white_space():
    assert has_excerpt("Passed. 1,200 writes,\n  none lost.", "7 writes, none lost")
    assert not has_excerpt("Passed. 7 writes, 2 lost.", "7 writes, none lost")
    assert has_excerpt("one\ntwo\nthree", "one\n...\nthree\n...\n")
    assert not has_excerpt("one\ntwo\nthree", "three\n...\none")


def test_the_quickstart_installs_the_clients_that_the_tests_use():
    (requirements,) = re.findall(r"^pip install (.*)", TEXT, re.MULTILINE)
    assert set(requirements.split()) <= set((REPOSITORY / "cluster" / "lib" / "requirements.txt").read_text().split())


@pytest.mark.slow(seconds=20)
def test_the_examples_run_in_their_order_on_one_cluster():
    """Clients must print exactly what is shown. Scripts print node numbers and ports, so pages show excerpts."""
    with temporary_checkout() as checkout:
        for command, shown in EXAMPLES:
            if command == "cluster/down":
                fail_if_crashed(checkout.cluster)
            if command.startswith("python3 "):
                assert run_program(command.split()[1], checkout.cluster) == shown, command
            elif "cluster/holdfast" in command:
                assert checkout.shell(f"set -o pipefail; {command}") == shown, command
            elif command == "cluster/status":
                # The exit code reports the cut. The rows of the nodes depend on the election.
                output = checkout.shell(command, code=1)
                assert output.startswith("yellow: "), output
                assert has_excerpt(output, re.sub(r"(?m)^\d.*", "...", shown)), output
            elif command not in (DEMO, FAULTS):
                output = checkout.shell(command)
                assert has_excerpt(output, shown), f"{command}\n{output}"


@pytest.mark.slow(seconds=60)
@pytest.mark.essential
def test_the_demo_loses_only_records_with_leader_acks():
    done = subprocess.run(
        [REPOSITORY / DEMO, "--port-offset", str(next_offset())], capture_output=True, text=True, timeout=400
    )
    assert (done.returncode, done.stderr) == (0, ""), done.stdout
    assert re.search(r"^leader only .* [1-9][\d,]*\nquorum .* 0$", done.stdout, re.MULTILINE), done.stdout
    assert has_excerpt(done.stdout, dict(EXAMPLES)[DEMO]), done.stdout


@pytest.mark.slow(seconds=60)
@pytest.mark.xdist_group("faults")
def test_readmes_command_for_the_fault_suite_passes_its_first_round():
    assert FAULTS in dict(EXAMPLES)
    run_fault_suite(until=lambda output: re.search(r"^ +1/\d+ .* ok$", output, re.MULTILINE))


@pytest.mark.slow(seconds=60)
@pytest.mark.long
@pytest.mark.timeout(1500)
@pytest.mark.xdist_group("faults")
def test_readmes_command_for_the_fault_suite_passes_all_rounds():
    shown = dict(EXAMPLES)[FAULTS]
    assert shown.startswith("...\nPassed.")
    run_fault_suite(until=lambda output: has_excerpt(output, shown))


def run_fault_suite(until):
    """Runs README's command, and interrupts it once its output so far satisfies `until`."""
    output = ""
    command = [*shlex.split(FAULTS), "--port-offset", str(next_offset())]
    with subprocess.Popen(command, cwd=REPOSITORY, stdout=subprocess.PIPE, text=True) as process:
        try:
            while not until(output) and (line := process.stdout.readline()):
                output += line
        finally:
            process.send_signal(signal.SIGINT)
            process.communicate(timeout=180)
    assert until(output) and "FAILED" not in output, output
