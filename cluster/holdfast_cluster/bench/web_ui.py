"""Section web-ui of cluster/bench: what open tabs of the web UI cost a node, and what a producer notices of them.

The tabs are replayed, because 50 browsers would only measure this machine. A browser test checks that a real tab
makes the requests in `POLLS`.
"""

import http.client
import json
import multiprocessing
import operator
import os
import statistics
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from holdfast_cluster.bench.context import Bench
from holdfast_cluster.bench.costs import processor_nanoseconds
from holdfast_cluster.bench.neighbours import TOPIC, leader_of, produce_for
from holdfast_cluster.errors import ClusterError
from holdfast_cluster.keys import admin_token
from holdfast_cluster.wire import Connection, batch, commit, create_topic, create_topics, produce_to_leader

POLL_SECONDS = 2
TABS = 50
# Time in which the nodes do all work for one poll, also what they begin after the answer.
WINDOW_SECONDS = 0.6
# Requests that each view repeats, by the view's address. {topic} is a topic; {end} is where its last answer ended.
POLLS = {
    "overview": ("overview", "groups?sort=lag&limit=4", "queues?sort=messages&limit=4"),
    "topics?sort=bytes": ("overview", "topics?sort=bytes&limit=50"),
    "queues": ("overview", "queues?limit=50"),
    "groups": ("overview", "groups?sort=lag&limit=50"),
    "connections": ("overview", "connections?sort=name&limit=50"),
    "topic?name={topic}&live=1": (
        "overview",
        "topic?name={topic}&limit=50",
        "messages?topic={topic}&maxBytes=512&from={end}&limit=50",
    ),
}


class Tab:
    """An open tab. Like a browser, it keeps a connection for each request that it makes at the same time."""

    def __init__(self, node, view):
        self.requests = {path: http.client.HTTPConnection(node.admin, timeout=30) for path in POLLS[view]}
        self.end = "0"

    def poll(self):
        for path, connection in self.requests.items():
            connection.request("GET", "/api/v1/" + path.format(topic=TOPIC, end=self.end))
        for path, connection in self.requests.items():
            response = connection.getresponse()
            body = response.read()
            if response.status != 200:
                raise ClusterError(f"{path} was answered with status {response.status}: {body[:200]!r}")
            if path.startswith("messages"):
                self.end = json.loads(body)["before"]

    def close(self):
        for connection in self.requests.values():
            connection.close()


def nanoseconds_used(cluster, action):
    """Processor time of each node in a window that begins with `action`."""
    before, end = list(map(processor_nanoseconds, cluster.nodes)), time.monotonic() + WINDOW_SECONDS
    action()
    time.sleep(max(0, end - time.monotonic()))
    return [processor_nanoseconds(node) - used for node, used in zip(cluster.nodes, before)]


def load_of(cluster, tab, rounds):
    """(Idle load, load that `tab` adds) of each node, in percent of a core. New records arrive before each poll.

    The idle load of a node drifts by more than a tab costs. So each poll is compared with the moment before it.
    """
    ports, records = [node.kafka_port for node in cluster.nodes], batch([bytes(200)] * 50)
    idle, busy = [], []
    for _ in range(rounds):
        produce_to_leader(ports, TOPIC, 0, records)
        time.sleep(POLL_SECONDS - 2 * WINDOW_SECONDS)
        idle.append(nanoseconds_used(cluster, lambda: None))
        busy.append(nanoseconds_used(cluster, tab.poll))
    return [
        (
            statistics.median(calm) / WINDOW_SECONDS / 1e7,
            statistics.median(map(operator.sub, polled, calm)) / POLL_SECONDS / 1e7,
        )
        for calm, polled in zip(zip(*idle), zip(*busy))
    ]


def replay(node, showing, closing, polls):
    # Browsers run on other machines, so the replay only gets processor time that nodes and producer do not want.
    os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
    views = list(POLLS)

    def keep_open(number):
        tab, due = Tab(node, views[number % len(views)]), time.monotonic() + POLL_SECONDS * number / TABS
        while not closing.wait(max(0, due - time.monotonic())):
            if showing.is_set():
                tab.poll()
                polls[number] += 1
            due += POLL_SECONDS

    with ThreadPoolExecutor(TABS) as pool:
        list(pool.map(keep_open, range(TABS)))


@contextmanager
def many_tabs(node):
    """Yields (event that shows the tabs, polls of each tab). Another process keeps them open, hidden at first."""
    showing, closing, polls = multiprocessing.Event(), multiprocessing.Event(), multiprocessing.RawArray("i", TABS)
    process = multiprocessing.Process(target=replay, args=(node, showing, closing, polls), daemon=True)
    process.start()
    try:
        yield showing, polls
    finally:
        closing.set()
        process.join()
    if process.exitcode != 0:
        raise ClusterError("a replayed tab has failed")


def beside_tabs(cluster, other, rounds):
    """Figures of a producer of `cluster`: without tabs, with tabs on its leader, and with tabs on that of `other`.

    The third case tells what the same work costs the producer only because it runs on the same machine. The latency
    of a disk changes within seconds, and by more than the tabs add. So the cases alternate, and each is short.
    """
    with many_tabs(leader_of(cluster)) as (here, polls), many_tabs(leader_of(other)) as (elsewhere, _):
        cases = [("without", multiprocessing.Event()), ("with", here), ("elsewhere", elsewhere)]
        seen = {name: [] for name, _ in cases}
        for _ in range(rounds):
            for name, showing in cases:
                showing.set()
                seen[name].append(produce_for(cluster, POLL_SECONDS))
                showing.clear()
            cases.append(cases.pop(0))
    return {**seen, "polls_done": sum(polls) / (rounds * TABS)}


def fill(cluster, topics):
    """Creates `topics` topics, and a tenth as many groups and queues."""
    ports, leader = [node.kafka_port for node in cluster.nodes], leader_of(cluster)
    create_topic(ports, TOPIC, 1)
    for first in range(0, topics, 500):
        create_topics(ports, [f"topic-{number}" for number in range(first, first + 500)], 1)
    admin = http.client.HTTPConnection(leader.admin, timeout=30)
    headers = {"Authorization": f"Bearer {admin_token(cluster)}", "Content-Type": "application/json"}
    with Connection(leader.kafka_port) as connection:
        for number in range(topics // 10):
            commit(connection, f"group-{number}", TOPIC, 1, 0)
            admin.request("POST", "/api/v1/queue/declare", json.dumps({"name": f"queue-{number}"}), headers)
            response = admin.getresponse()
            if (body := response.read()) and response.status != 200:
                raise ClusterError(f"declaring a queue was answered with status {response.status}: {body[:200]!r}")
    admin.close()


def measure_web_ui(bench: Bench) -> None:
    topics = bench.scaled(10_000, 500)
    with filled(bench, topics) as cluster:
        load = load_of_one_tab(bench, cluster)
        with filled(bench, topics, "-other") as other:
            latency = beside_tabs(cluster, other, bench.arguments.runs * bench.scaled(15, 1))
    bench.raw["web-ui"] = {"topics": topics, "load": load, **latency}


@contextmanager
def filled(bench: Bench, topics, suffix=""):
    with bench.new_cluster(suffix) as cluster:
        fill(cluster, topics)
        yield cluster


def load_of_one_tab(bench: Bench, cluster):
    """Load of each node, by view. The tab is open on a follower, so that questions to the leader count, too."""
    rounds, leader = bench.scaled(5, 1), leader_of(cluster)
    follower = next(node for node in cluster.nodes if node is not leader)
    load = {}
    for view in POLLS:
        tab = Tab(follower, view)
        load[view] = load_of(cluster, tab, rounds)
        tab.close()
    return load


def report_web_ui(bench: Bench) -> None:
    seen = bench.raw["web-ui"]
    for view in POLLS:
        idle, added = max(seen["load"][view], key=lambda pair: pair[1])
        bench.row(
            f"{seen['topics']:,} topics, one tab on {view.partition('?')[0]}: load added",
            f"{added:.2f} % of a core",
            "< 1 %",
            added < 1,
            f"{idle:.2f} %",
            (idle + added) / idle,
        )
    for label, key, most in (("median", "median_us", 1.1), ("99th percentile", "p99_us", 1.25)):
        for case, words in (("without", "no tabs"), ("elsewhere", "tabs on another cluster")):
            ours, peer = (statistics.median(result[key] for result in seen[name]) for name in ("with", case))
            bench.row(
                f"producer beside {TABS} tabs, against {words}: {label}",
                f"{ours:.0f} µs",
                f"≤ {most} ×",
                ours <= most * peer,
                f"{peer:.0f} µs",
                ours / peer,
            )
    bench.row(
        "polls that the tabs made, of those due", f"{seen['polls_done']:.0%}", "≥ 95 %", seen["polls_done"] >= 0.95
    )
