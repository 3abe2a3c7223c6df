"""cluster/dev/screenshots: pictures of each view of the web UI, light and dark, wide and narrow."""

import argparse
import os
import subprocess
from pathlib import Path

from holdfast_cluster.arguments import whole
from holdfast_cluster.keys import keyed_environment
from holdfast_cluster.nodes import ephemeral_cluster
from holdfast_cluster.paths import default_root, require_binary
from holdfast_cluster.processes import lock, running_as
from holdfast_cluster.wire import WireError

# Name of the picture, the view, and what to click there. Each view stays open until its charts have filled.
VIEWS = (
    ("overview", "overview", None),
    ("topics", "topics", None),
    ("topic-messages", "topic?name=orders&live=1", None),
    ("topic-message", "topic?name=orders", "tr.leads:nth-child(3) a"),
    ("topic-traffic", "topic?name=orders&tab=traffic", None),
    ("topic-settings", "topic?name=orders&tab=settings", None),
    ("send-message", "topic?name=orders", "text=Send message"),
    ("queues", "queues", None),
    ("queue-traffic", "queue?name=emails&tab=traffic", None),
    ("dead-letter", "queue?name=emails.dead", "tr.leads:nth-child(2) a"),
    ("exchanges", "exchanges", None),
    ("exchange", "exchange?name=jobs&key=emails.welcome&asked=1", None),
    ("policies", "policies", None),
    ("channels", "channels", None),
    ("users", "users", None),
    ("groups", "groups", None),
    ("group", "group?name=analytics", None),
    ("connections", "connections", None),
    ("trace", "trace?topic=orders&partition=2&offset=420", None),
)


def photograph(tab, folder, name):
    from holdfast_cluster.browser import SIZES

    tab.mouse.move(0, 0)
    for size, viewport in SIZES.items():
        tab.set_viewport_size(viewport)
        tab.evaluate("scrollTo(0, 0)")
        for scheme in ("light", "dark"):
            tab.emulate_media(color_scheme=scheme)
            tab.screenshot(path=folder / f"{name}-{size}-{scheme}.png")
    tab.set_viewport_size(SIZES["wide"])
    print(folder / f"{name}-*.png", flush=True)


def take_pictures(cluster, folder, seconds):
    # These modules need .venv/, which does not exist yet when the arguments are checked.
    from holdfast_cluster.browser import address, chromium, new_tab
    from holdfast_cluster.screenshots.shop import open_shop

    leader = cluster.leader()
    first, second = (node for node in cluster.nodes if node is not leader)
    policy = ["policy", "set", "bounded", "^(emails|invoices)$", '{"max-length": 100000, "overflow": "reject-publish"}']
    subprocess.run([cluster.binary, *policy, "--admin", leader.admin], env=keyed_environment(cluster), check=True)
    with chromium() as browser:
        with open_shop(cluster, lasting=(leader, first)):
            tabs = {name: new_tab(browser) for name, _, _ in VIEWS}
            for name, view, _ in VIEWS:
                tabs[name].goto(address(first, view))
            overview = tabs["overview"]
            overview.wait_for_timeout(seconds * 1000)
            for name, _, target in VIEWS:
                if target:
                    tabs[name].get_by_title("Refresh").click()
                    tabs[name].wait_for_timeout(500)
                    tabs[name].click(target)
                    tabs[name].wait_for_selector("aside pre, dialog form")
                photograph(tabs[name], folder, name)
                if tabs[name] is not overview:
                    tabs[name].close()
            second.kill()
            overview.wait_for_selector("td >> text=No response")
            photograph(overview, folder, "node-down")
        leader.kill()
        overview.wait_for_selector(".verdict.critical")
        overview.wait_for_timeout(6000)
        photograph(overview, folder, "no-leader")
        first.kill()
        overview.wait_for_selector(".stale")
        photograph(overview, folder, "no-answer")


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="cluster/dev/screenshots",
        allow_abbrev=False,
        description="Runs the clients of a small web shop on a temporary three-node cluster, and takes pictures of "
        "each view of the web UI: light and dark, wide and narrow. At the end it kills the nodes one by one.",
    )
    parser.add_argument(
        "--into",
        type=Path,
        default=default_root() / "screenshots",
        metavar="FOLDER",
        help="folder for the pictures (default .cluster/screenshots)",
    )
    parser.add_argument("--seconds", type=whole, default=60, help="time for the charts to fill (default 60)")
    parser.add_argument("--port-offset", type=whole, default=2000, help="first port offset to try (default 2000)")
    arguments = parser.parse_args()
    if os.environ.get("CLUSTER_ONLY_CHECK"):
        return
    arguments.into.mkdir(parents=True, exist_ok=True)
    with lock(default_root() / "screenshots"):
        cluster = ephemeral_cluster("screenshots", arguments.port_offset, require_binary())
        try:
            take_pictures(cluster, arguments.into, arguments.seconds)
        finally:
            cluster.delete()


if __name__ == "__main__":
    with running_as("cluster/dev/screenshots", WireError, OSError):
        main()
