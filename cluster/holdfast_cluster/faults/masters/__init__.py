"""cluster/faults --shards: plain RocketMQ sends while whole shards are killed."""
