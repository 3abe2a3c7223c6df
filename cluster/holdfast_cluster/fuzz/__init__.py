"""cluster/dev/fuzz: runs the decoders under a coverage-guided fuzzer."""
