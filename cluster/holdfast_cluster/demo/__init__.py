"""cluster/demo: cuts off and kills leaders, and counts lost messages."""
