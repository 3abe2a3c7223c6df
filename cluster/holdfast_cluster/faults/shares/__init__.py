"""Share group workload of the fault suite, and its checker."""
