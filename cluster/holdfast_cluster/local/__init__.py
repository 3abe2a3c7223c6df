"""Commands for a local cluster, such as cluster/up and cluster/kill."""
