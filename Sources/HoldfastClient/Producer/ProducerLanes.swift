import HoldfastBytes

/// A connection to a leader, with the batches that were sent on it and are not yet answered.
final class ProducerLane {
    let node: Int32
    let connection: BrokerConnection
    var batches = Deque<ProducerBatch>()
    /// Batches with `Acknowledgement.none` that the next flush will send.
    var unconfirmed: [ProducerBatch] = []

    init(node: Int32, connection: BrokerConnection) {
        self.node = node
        self.connection = connection
    }
}

/// Open connections to leaders, oldest first, and the failed attempts to reach other leaders.
struct ProducerLanes {
    private(set) var open: [ProducerLane] = []
    private var failures: [Int32: (count: Int, retryAt: Instant)] = [:]

    subscript(node: Int32) -> ProducerLane? { open.first { $0.node == node } }

    mutating func add(_ lane: ProducerLane) {
        open.append(lane)
        failures[lane.node] = nil
    }

    mutating func remove(_ lane: ProducerLane) { open.removeAll { $0 === lane } }

    func mayTry(_ node: Int32, _ now: Instant) -> Bool { now >= failures[node]?.retryAt ?? .zero }

    mutating func noteFailure(_ node: Int32, retryAt: Instant) { failures[node] = (failureCount(node) + 1, retryAt) }

    func failureCount(_ node: Int32) -> Int { failures[node]?.count ?? 0 }
}
