/// Tracks the deletions that a client's request triggers: of auto-delete queues and exchanges, and of exclusive queues.
/// Each deletion may trigger more. The reply to the client waits for all of them, or for the end of leadership.
package final class Cascade {
    private var pending = 0
    private let whole: Cascade?
    private var waiters: [() -> Void] = []

    /// With `whole`, that cascade also waits for the deletions of this one.
    package init(partOf whole: Cascade? = nil) { self.whole = whole }

    package var isDone: Bool { pending == 0 }

    package func whenDone(_ body: @escaping () -> Void) {
        if isDone { body() } else { waiters.append(body) }
    }

    /// Forgets the waiters without calling them. They may refer to the owner of this cascade.
    package func dropWaiters() { waiters = [] }

    fileprivate func beginOne() {
        pending += 1
        whole?.beginOne()
    }

    fileprivate func endOne() {
        pending -= 1
        while isDone, !waiters.isEmpty { waiters.removeFirst()() }
        whole?.endOne()
    }
}

/// Cascades that wait for the same deletion. Each call of `begin` needs one call of `end`.
extension [Cascade] {
    func begin() { for cascade in self { cascade.beginOne() } }
    func end() { for cascade in self { cascade.endOne() } }
}
