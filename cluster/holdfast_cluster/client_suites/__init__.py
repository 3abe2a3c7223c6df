"""cluster/dev/client-suites: runs the test suites of Kafka and AMQP clients against Holdfast."""
