"""cluster/dev/screenshots: takes pictures of the web UI."""
