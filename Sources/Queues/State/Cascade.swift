/// Deletions that follow from what a client has done: of auto-delete queues and exchanges, and of exclusive queues.
/// Each may cause further ones. The client's answer waits for all of them, or for the end of leadership.
package final class Cascade {
    fileprivate var pending = 0
    private var waiters: [() -> Void] = []

    package init() {}

    package var isDone: Bool { pending == 0 }

    package func whenDone(_ body: @escaping () -> Void) {
        if isDone { body() } else { waiters.append(body) }
    }

    fileprivate func endOne() {
        pending -= 1
        while isDone, !waiters.isEmpty { waiters.removeFirst()() }
    }
}

/// Several clients may wait for the same deletion. Each `begin` needs one `end`.
extension [Cascade] {
    func begin() { for cascade in self { cascade.pending += 1 } }
    func end() { for cascade in self { cascade.endOne() } }
}

extension QueueManager {
    /// Makes a cascade, and an answer that waits for it unless the request fails.
    func cascade<Value>(before answer: @escaping QueueAnswer<Value>) -> ([Cascade], QueueAnswer<Value>) {
        let cascade = Cascade()
        let later: QueueAnswer<Value> = { [self] result in
            guard case .success = result, !cascade.isDone else { return answer(result) }
            cascade.whenDone { [self] in answer(isOpen ? result : .failure(.notLeading)) }
        }
        return ([cascade], later)
    }
}
