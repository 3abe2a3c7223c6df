"""cluster/dev/model: model-checks the voting rules."""
