/// Callbacks of reads that wait until Raft has confirmed that this node still leads, by the id of the read.
struct ReadBarriers {
    private var callbacks: [UInt64: (Bool) -> Void] = [:]
    private var nextID: UInt64 = 1

    mutating func add(_ callback: @escaping (Bool) -> Void) -> UInt64 {
        defer { nextID += 1 }
        callbacks[nextID] = callback
        return nextID
    }

    mutating func take(_ id: UInt64) -> ((Bool) -> Void)? { callbacks.removeValue(forKey: id) }
}
