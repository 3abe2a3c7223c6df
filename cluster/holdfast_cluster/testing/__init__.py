"""Clients and helpers that the tests in cluster/tests share."""
