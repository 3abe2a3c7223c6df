"""cluster/dev/docs: generates the reference pages, and builds the documentation site."""
