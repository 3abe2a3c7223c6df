"""cluster/test: builds, and runs a tier of tests."""
