import Synchronization

/// Queue of work from any thread for one worker thread, which takes all queued items at once.
package final class WorkQueue<Work: Sendable>: Sendable {
    private struct State {
        var items: [Work] = []
        var isClosed = false
    }

    private let state = Mutex(State())
    private let semaphore = BinarySemaphore()

    package init() {}

    /// Adds work, from any thread. Work added after `close` is dropped.
    package func push(_ work: Work) {
        add(work)
        wake()
    }

    /// Adds work without waking the worker; call `wake` afterwards.
    func add(_ work: Work) {
        state.withLock { state in
            if !state.isClosed { state.items.append(work) }
        }
    }

    var isClosed: Bool { state.withLock { $0.isClosed } }

    func wake() { semaphore.signal() }

    /// Closes the queue, from any thread. The worker finishes the queued work and then gets nil.
    package func close() {
        state.withLock { $0.isClosed = true }
        semaphore.signal()
    }

    /// Waits for work and takes all of it, on the worker thread. Nil if the queue is closed and empty.
    package func takeAll() -> [Work]? {
        while true {
            let (items, isClosed) = state.withLock { state in
                let taken = state.items
                if !taken.isEmpty { state.items = [] }
                return (taken, state.isClosed)
            }
            if !items.isEmpty { return items }
            if isClosed { return nil }
            semaphore.wait()
        }
    }
}
