"""The fault classes that this machine can run. `cluster/faults --list` needs only this and the standard library."""

import argparse
import os

from holdfast_cluster.faults import links, storage
from holdfast_cluster.faults.catalogue import FAULTS, classes_of, family_of
from holdfast_cluster.faults.machines import why_no_compiler
from holdfast_cluster.faults.proxied import ProxyNetwork
from holdfast_cluster.faults.rounds import Fault


class Abilities:
    def __init__(self, arguments: argparse.Namespace) -> None:
        self.arguments = arguments
        root_problem = "--proxy" if arguments.proxy else "not root" if os.geteuid() != 0 else None
        self.kernel_problem = root_problem or links.why_not()
        self.no_namespaces = f"it needs network namespaces and nftables ({self.kernel_problem})"
        self.machine = {
            "strace": storage.why_no_strace(),
            "loop": root_problem or storage.why_no_loop_devices(),
            "fuse": root_problem or storage.why_no_fuse(),
            "gcc": why_no_compiler(),
            "bandwidth": self.no_namespaces if self.kernel_problem else links.why_no_limits(),
        }

    def print_list(self) -> int:
        for fault in sorted((FAULTS[name] for name in classes_of(self.arguments.only)), key=family_of):
            reason = self.why_not(fault)
            remark = f"  [cannot run here: {reason}]" if reason else ""
            print(f"{fault.name:<21}{family_of(fault):<11}{fault.words}{remark}")
        return 0

    def why_not(self, fault: Fault) -> str | None:
        if self.arguments.peer_tls and "swap" in fault.needs:
            return "the proxy cannot tell encrypted frames apart (--peer-tls)"
        network = ProxyNetwork if self.uses_proxy(fault.stage) else links.KernelNetwork
        for need in sorted(fault.needs - network.can):
            if need not in self.machine:
                return self.no_namespaces
            if self.machine[need] is not None:
                return self.machine[need]
        return None

    def uses_proxy(self, stage: str) -> bool:
        """Only the proxy can delay, reorder and reset. All other stages use the network of the kernel if possible."""
        return stage == "proxy" or self.kernel_problem is not None
