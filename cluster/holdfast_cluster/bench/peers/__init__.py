"""Other brokers and clients that the benchmark compares with."""
