"""cluster/dev/compare-management: compares the management APIs of Holdfast and RabbitMQ."""
