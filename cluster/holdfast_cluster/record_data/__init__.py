"""cluster/dev/record-data: stores a filled cluster of a released build for the tests."""
