"""cluster/bench: measures throughput, latency and resource use."""
