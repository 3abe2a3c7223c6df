import HoldfastBytes
import HoldfastNode

/// Services of the event loop for parts that divide their work among its turns.
package final class Turns {
    /// Requests another turn, for pending work that no event would trigger. If nil, such work waits for the next tick.
    package var request: (() -> Void)?
    /// Clock that keeps running during a turn, while the node's own clock stands still. If nil, limits on the time of
    /// a turn or a request have no effect.
    package var stopwatch: (() -> Instant)?

    package init() {}
}

extension Steps {
    /// Cost of one item of a request or a walk: a lookup, and a permission check.
    package static var item: Int { 16 }
}
