"""Description of one scene. `scenes` lists them, and `SceneRound` plays one."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Generic, TypeVar

# The producer's place in the network
PRODUCER = "producer"

RoundType = TypeVar("RoundType")


@dataclass(frozen=True)
class Scene(Generic[RoundType]):
    name: str
    description: str
    inject: Callable[[RoundType], None]
    # The links that pass through the proxy: PRODUCER, "peers" or none
    proxied: str = ""
    # The program that the scene stops. The scene is skipped if that one is built in.
    kills: str = ""
    partitions: int = 1
