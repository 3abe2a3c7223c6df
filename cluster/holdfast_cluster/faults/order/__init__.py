"""cluster/faults --order: RocketMQ's keyed producers and orderly consumers."""
