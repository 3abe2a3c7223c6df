"""cluster/dev/check-incremental: compares incremental builds with clean ones."""
