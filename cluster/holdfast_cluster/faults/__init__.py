"""cluster/faults: injects faults into real nodes, and checks what the clients observe."""
