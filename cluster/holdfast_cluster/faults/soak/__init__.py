"""cluster/dev/measure soak: the ageing run on small disks."""
