import HoldfastBytes

/// A connection to a leader, with its in-flight batches.
final class ProducerChannel {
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

/// Open connections to leaders, oldest first, and the backoff state for leaders that could not be reached.
struct ProducerChannels {
    private(set) var open: [ProducerChannel] = []
    private var failures: [Int32: (count: Int, retryAt: Instant)] = [:]

    subscript(node: Int32) -> ProducerChannel? { open.first { $0.node == node } }

    mutating func add(_ channel: ProducerChannel) {
        open.append(channel)
        failures[channel.node] = nil
    }

    mutating func remove(_ channel: ProducerChannel) { open.removeAll { $0 === channel } }

    func mayConnect(_ node: Int32, _ now: Instant) -> Bool { now >= failures[node]?.retryAt ?? .zero }

    mutating func recordFailure(_ node: Int32, retryAt: Instant) { failures[node] = (failureCount(node) + 1, retryAt) }

    func failureCount(_ node: Int32) -> Int { failures[node]?.count ?? 0 }
}
