"""Kafka workloads of the fault suite, and their checkers."""
