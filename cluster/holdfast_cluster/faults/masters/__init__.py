"""cluster/dev/measure shards: plain RocketMQ sends while whole shards are killed."""
