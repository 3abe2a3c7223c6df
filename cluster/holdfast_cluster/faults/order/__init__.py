"""cluster/dev/measure order: RocketMQ's keyed producers and orderly consumers."""
