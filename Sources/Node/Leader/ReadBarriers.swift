/// Callbacks of reads that wait until Raft has confirmed that this node still leads, by the id of the read.
struct ReadBarriers {
    private var answers: [UInt64: (Bool) -> Void] = [:]
    private var nextID: UInt64 = 1

    mutating func add(_ answer: @escaping (Bool) -> Void) -> UInt64 {
        defer { nextID += 1 }
        answers[nextID] = answer
        return nextID
    }

    mutating func take(_ id: UInt64) -> ((Bool) -> Void)? { answers.removeValue(forKey: id) }
}
