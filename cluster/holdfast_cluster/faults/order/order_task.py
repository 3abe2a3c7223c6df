"""Runs one class of cluster/dev/measure order, in new namespaces. The argument is the task, as JSON."""

import json
import shutil
import sys
from contextlib import suppress
from pathlib import Path
from typing import Any

from holdfast_cluster.errors import ClusterError
from holdfast_cluster.faults import spaces
from holdfast_cluster.faults.narrowing import required
from holdfast_cluster.faults.order.order_classes import CLASSES
from holdfast_cluster.faults.order.order_run import OrderRun
from holdfast_cluster.faults.rocketmq_link import BROKEN
from holdfast_cluster.nodes import Cluster


def main(task: dict[str, Any]) -> int:
    folder, kind = Path(task["folder"]), CLASSES[task["class"]]
    try:
        result = OrderRun(task, kind.starts_at_leader).play(kind.inject, kind.allows_errors)
    except (ClusterError, *BROKEN) as error:
        result = {"clients": {}, "problems": [str(error)]}
    (folder / "result.json").write_text(json.dumps(result))
    with suppress(ClusterError):
        cluster = required(Cluster.find(folder / "cluster"))
        cluster.kill_all()
        for node in cluster.nodes:
            shutil.rmtree(node.data)
    return 0


if __name__ == "__main__":
    sys.exit(spaces.run_inside(lambda: main(json.loads(sys.argv[1]))))
