"""Checks the Murphi model of the voting rules, cluster/holdfast_cluster/model/voting.m, with Debian's rumur.

The rules as built must have no violation. The model must have one when any single safety rule is removed.
"""

import argparse
import os
import platform
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from holdfast_cluster.arguments import positive
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.processes import running_as

MODEL = Path(__file__).with_name("voting.m")
# Values of the model's constants
CLUSTERS = {
    "three-voters": {"INITIAL_VOTERS": 3, "CHANGES": "true", "LOSSES": 1},
    "two-voters": {"INITIAL_VOTERS": 2, "CHANGES": "true", "LOSSES": 1},
    "one-voter": {"INITIAL_VOTERS": 1, "CHANGES": "true", "LOSSES": 1},
    "two-losses": {"INITIAL_VOTERS": 3, "CHANGES": "false", "LOSSES": 2},
}
# Each safety rule, with a cluster that needs it
RULES = {
    "MarkTornTail": "three-voters",
    "MarkVote": "three-voters",
    "AskNonVoters": "two-voters",
    "LearnTerm": "three-voters",
    "DoubtSoleVoter": "one-voter",
    "FormerLeaderOnly": "three-voters",
    "NoRestart": "three-voters",
    "NoExceptionForCopy": "three-voters",
    "CurrentCommit": "three-voters",
    "KnownCommit": "two-losses",
}


def check(constants):
    """Output of the model checker for these values of the constants."""
    text = MODEL.read_text()
    for name, value in constants.items():
        text = re.sub(rf"(?m)^  {name}: \w+;", f"  {name}: {value};", text, count=1)
    # The checker is several times faster with clang, which comes with Swift.
    compiler = shutil.which("clang") or "gcc"
    flags = ["-O3"] + ["-mcx16", "-march=native"] * (platform.machine() == "x86_64")
    with tempfile.TemporaryDirectory() as folder:
        (Path(folder) / "model.m").write_text(text)
        for command in (
            [
                "rumur",
                "--deadlock-detection",
                "off",
                "--threads",
                "1",
                "--colour",
                "off",
                "--pack-state",
                "off",
                "-o",
                "model.c",
                "model.m",
            ],
            [compiler, "-std=c11", *flags, "-o", "model", "model.c", "-lpthread", "-latomic"],
        ):
            done = subprocess.run(command, cwd=folder, capture_output=True, text=True)
            if done.returncode != 0:
                raise ClusterError(f"{command[0]} failed:\n{done.stderr}")
        return subprocess.run(["./model"], cwd=folder, capture_output=True, text=True).stdout


def run(name, length):
    """Prints the result for a cluster or a removed rule. Returns whether it is the expected one."""
    without = name if name in RULES else "None"
    output = check({**CLUSTERS[RULES.get(name, name)], "WITHOUT": without, "LENGTH": length})
    violated = re.search(r'invariant "(.*)" failed', output)
    if not violated and "No error found" not in output:
        raise ClusterError(f"the model checker did not finish:\n{output[-2000:]}")
    states = int(re.search(r"(\d+) states, ", output)[1])
    result = f"violates '{violated[1]}'" if violated else "no violation"
    print(f"{'without ' * (name in RULES)}{name}: {result}, {states:,} states")
    for step in re.findall(r"(?m)^Rule (.*) fired", output):
        print("    " + step)
    sys.stdout.flush()
    return bool(violated) == (name in RULES)


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="cluster/dev/model", description=__doc__, allow_abbrev=False)
    parser.add_argument(
        "--only",
        nargs="+",
        choices=[*CLUSTERS, *RULES],
        default=[*CLUSTERS, *RULES],
        metavar="NAME",
        help="clusters to check, and rules to remove: %(choices)s",
    )
    parser.add_argument(
        "--length",
        type=positive,
        default=3,
        choices=range(3, 10),
        metavar="N",
        help="maximum number of entries in a log (default: 3)",
    )
    return parser.parse_args()


def main() -> None:
    arguments = parse()
    if os.environ.get("CLUSTER_ONLY_CHECK"):
        return
    if unexpected := [name for name in arguments.only if not run(name, arguments.length)]:
        raise ClusterError("unexpected results: " + ", ".join(unexpected))


if __name__ == "__main__":
    with running_as("cluster/dev/model"):
        main()
