"""cluster/dev/pauses: measures how long clients wait when the leader fails or a host becomes unreachable."""
