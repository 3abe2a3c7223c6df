"""Reads known.txt, which lists the tests that need a single node or cannot pass, each with its reason."""

from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path

from holdfast_cluster.errors import ClusterError

KINDS = ("alone", "never")


@dataclass(frozen=True)
class Known:
    client: str
    # "alone" or "never"; known.txt explains them.
    kind: str
    # Name of the test as pytest prints it, relative to the suite's folder. A * stands for any text.
    pattern: str
    reason: str

    @property
    def alone(self) -> bool:
        return self.kind == "alone"

    def covers(self, test: str) -> bool:
        return fnmatchcase(test, self.pattern.replace("[", "[[]"))


def read_known(client: str) -> list[Known]:
    path = Path(__file__).with_name("known.txt")
    entries = []
    for number, line in enumerate(path.read_text().splitlines(), 1):
        words = line.split()
        if not words or line.startswith("#"):
            continue
        if line.startswith(" ") and entries:
            entries[-1][3] += words
        elif len(words) == 3 and words[1] in KINDS:
            entries.append([*words, []])
        else:
            raise ClusterError(f"{path}, line {number}: expected CLIENT {'|'.join(KINDS)} TEST, or an indented reason")
    return [Known(*names, " ".join(reason)) for *names, reason in entries if names[0] == client]
