"""cluster/dev/pauses: measures how long clients wait when a host becomes unreachable."""
