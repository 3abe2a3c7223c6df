"""cluster/bench --link-order: rewrites the list of the functions that a single message passes.

The linker stores these functions side by side. A node that wakes for one message then touches far fewer pages of code.
"""

import re
from collections import Counter

from holdfast_cluster.bench.context import TOPIC, Bench
from holdfast_cluster.bench.leader_cost import CountedNode, observed_load
from holdfast_cluster.bench.peers.brokers import PROTOCOLS
from holdfast_cluster.builds import LINK_ORDER
from holdfast_cluster.wire import create_topic

REQUESTS = 400


class ProfiledNode(CountedNode):
    """The leader and one follower run under callgrind."""

    @property
    def is_counted(self):
        return self.number <= 2


def count_calls(lines):
    """Number of calls of each function in a file of callgrind."""
    calls, function = Counter(), None
    for line in lines:
        if line.startswith("cfn="):
            # Callgrind numbers the levels of a recursion.
            function = re.sub(r"'\d+$", "", line[4:].strip())
        elif line.startswith("calls="):
            calls[function] += int(line[6:].split()[0])
    return calls


def frequent_functions(bench: Bench, protocol):
    """Functions that the nodes call for at least a third of the requests, if one request is in flight."""
    with bench.new_cluster(node_type=ProfiledNode):
        nodes = [node for node in bench.cluster.nodes if isinstance(node, ProfiledNode) and node.is_counted]
        create_topic([nodes[0].kafka_port], TOPIC, 1)

        def start():
            nodes[0].slow_all_clocks()
            for node in nodes:
                node.tell_callgrind("instrumentation", "on")

        observed_load(
            bench,
            protocol,
            nodes[0],
            (f"count={REQUESTS}",),
            start,
            lambda: [node.tell_callgrind("dump") for node in nodes],
        )
        calls = sum(
            (count_calls(path.read_text(errors="replace").splitlines()) for node in nodes for path in node.profiles()),
            Counter(),
        )
    return {name for name, count in calls.items() if count >= REQUESTS / 3 and re.fullmatch(r"[$_a-z][$\w]*", name)}


def write_link_order(bench: Bench) -> None:
    bench.section = "link-order"
    groups = [frequent_functions(bench, protocol) for protocol in PROTOCOLS]
    common = set.intersection(*groups)
    names = dict.fromkeys(name for group in (common, *groups) for name in sorted(group))
    LINK_ORDER.write_text("# Written by cluster/bench --link-order\n" + "".join(f"{name}\n" for name in names))
    print(f"{LINK_ORDER} now lists {len(names)} functions. The next build that links the program uses it.")
