"""Puts a delay between a broker and its client: some clients fail by chance if answers come at once."""

from collections.abc import Generator
from contextlib import contextmanager
from urllib.parse import urlsplit

from holdfast_cluster.faults.proxied import ProxyNetwork


@contextmanager
def at_distance(broker: str, seconds: float) -> Generator[str]:
    """Yields an address of `broker` at which every byte is delayed by `seconds` each way."""
    if not seconds:
        yield broker
        return
    network = ProxyNetwork(nodes=1, sites=1)
    try:
        port = network.listen("c1", 1, urlsplit(f"//{broker}").port)
        network.delay(seconds, seconds, [("c1", "n1"), ("n1", "c1")])
        yield f"127.0.0.1:{port}"
    finally:
        network.close()
