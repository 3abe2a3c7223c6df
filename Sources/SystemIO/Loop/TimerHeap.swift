import HoldfastBytes

/// Identity of a scheduled timer; never reused in one loop.
package struct TimerID: Hashable, Sendable {
    let rawValue: UInt64
}

/// Binary heap of timers by deadline. Cancelled timers are removed later: when they come first, or when they are many.
struct TimerHeap {
    private struct Entry {
        let deadline: Instant
        let id: UInt64

        /// Timers with equal deadlines fire in the order of scheduling.
        static func < (left: Entry, right: Entry) -> Bool {
            left.deadline == right.deadline ? left.id < right.id : left.deadline < right.deadline
        }
    }

    private var heap: [Entry] = []
    private var actions: [UInt64: () -> Void] = [:]
    private var nextID: UInt64 = 1

    var count: Int { actions.count }

    mutating func schedule(at deadline: Instant, _ action: @escaping () -> Void) -> TimerID {
        let id = nextID
        nextID += 1
        actions[id] = action
        heap.append(Entry(deadline: deadline, id: id))
        siftUp(heap.count - 1)
        return TimerID(rawValue: id)
    }

    mutating func cancel(_ timer: TimerID) {
        guard actions.removeValue(forKey: timer.rawValue) != nil else { return }
        if heap.count > 64 && heap.count > actions.count * 2 { dropCancelled() }
    }

    mutating func nextDeadline() -> Instant? {
        while let top = heap.first, actions[top.id] == nil { removeTop() }
        return heap.first?.deadline
    }

    /// Removes the timers due at `now` and returns them, earliest first. The caller runs them only after this call: a
    /// timer that starts itself again without delay would otherwise never let the loop continue.
    mutating func due(at now: Instant) -> [TimerID] {
        var result: [TimerID] = []
        while let top = heap.first, top.deadline <= now {
            if actions[top.id] != nil { result.append(TimerID(rawValue: top.id)) }
            removeTop()
        }
        return result
    }

    /// Removes and returns the action of a due timer; nil if the timer was cancelled meanwhile.
    mutating func takeAction(_ timer: TimerID) -> (() -> Void)? {
        actions.removeValue(forKey: timer.rawValue)
    }

    private mutating func dropCancelled() {
        let live = heap.filter { actions[$0.id] != nil }
        heap = live.sorted { $0 < $1 }
    }

    private mutating func removeTop() {
        heap.swapAt(0, heap.count - 1)
        heap.removeLast()
        siftDown()
    }

    private mutating func siftUp(_ start: Int) {
        var child = start
        while child > 0 {
            let parent = (child - 1) / 2
            guard heap[child] < heap[parent] else { return }
            heap.swapAt(child, parent)
            child = parent
        }
    }

    private mutating func siftDown() {
        var parent = 0
        while true {
            var least = parent
            for child in [2 * parent + 1, 2 * parent + 2] where child < heap.count && heap[child] < heap[least] {
                least = child
            }
            if least == parent { return }
            heap.swapAt(parent, least)
            parent = least
        }
    }
}
