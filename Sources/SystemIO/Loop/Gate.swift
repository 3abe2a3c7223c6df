import HoldfastCSystem

/// Lets one thread wait until another one opens the gate (a futex). Opening is cheap if no thread is waiting.
package final class Gate: @unchecked Sendable {
    // Unchecked: the pointer never changes, and its target is accessed by atomic operations only.
    private let raw: OpaquePointer

    package init() {
        guard let raw = holdfast_gate_create() else { fatalError("no memory for a gate") }
        self.raw = raw
    }

    deinit { holdfast_gate_destroy(raw) }

    package func open() { holdfast_gate_open(raw) }
    /// Waits until the gate is open, then closes it again. For one thread at a time.
    package func pass() { holdfast_gate_pass(raw) }
}
