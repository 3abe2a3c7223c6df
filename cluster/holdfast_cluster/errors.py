"""The error that the commands in cluster/ report."""


class ClusterError(Exception):
    """An error that the user can correct. Commands print it without a traceback."""
