"""cluster/faults --measure soak: the ageing run on small disks."""
