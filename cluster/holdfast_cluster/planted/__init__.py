"""cluster/dev/planted: checks that the simulator finds known defects."""
