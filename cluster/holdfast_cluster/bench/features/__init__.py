"""Section of cluster/bench that compares the cost of each feature with that of its plain path."""
