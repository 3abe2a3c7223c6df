"""cluster/dev/model: model-checks the rules that protect acknowledged entries."""
