"""Code of the commands in cluster/. The modules at this level are shared, and each tool is a subpackage."""
