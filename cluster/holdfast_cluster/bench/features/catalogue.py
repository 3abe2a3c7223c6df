"""All features, and the choice of --features."""

import re

from holdfast_cluster.bench.features import amqp, commands, http_apis, kafka, rocketmq
from holdfast_cluster.bench.features.feature import Feature
from holdfast_cluster.errors import ClusterError

FEATURES = [feature for module in (kafka, amqp, rocketmq, commands, http_apis) for feature in module.FEATURES]


def chosen(pattern: re.Pattern[str] | None) -> list[Feature]:
    """The features in whose name `pattern` occurs, with their plain paths and the plain paths of those."""
    names = {feature.name for feature in FEATURES if not pattern or pattern.search(feature.name)}
    if not names:
        raise ClusterError("--features matches none of these:\n" + "\n".join(feature.name for feature in FEATURES))
    while missing := {feature.plain for feature in FEATURES if feature.name in names} - names:
        names |= missing
    return [feature for feature in FEATURES if feature.name in names]
