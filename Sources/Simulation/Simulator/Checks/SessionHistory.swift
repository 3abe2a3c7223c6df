/// Checks the rules S2 and S3 of `Testing/Simulator.md`: two live sessions never hold the same thing.
///
/// A client learns late that its session has ended. So two holders are a violation only when both sessions have proved
/// that they were alive: the leader has answered a later request. Methods that return a `String?` return the violation.
final class SessionHistory {
    enum Resource: Hashable {
        case message(QueueHistory.Copy)
        /// The place of a queue's single active or exclusive consumer.
        case consumer(queue: Int)
    }

    private struct Holder {
        let connection: Int
        let channel: Int
        /// Logical time of the ack; nil without one. An acked message stays with its holder for ever.
        var ackedAt: Int?
    }

    private struct Conflict {
        let violation: String
        /// Connections, each with the logical time at which it must have been alive.
        let conditions: [(connection: Int, time: Int)]
    }

    private var holders: [Resource: [Holder]] = [:]
    private var closedChannels: Set<Int> = []
    private var conflicts: [Conflict] = []
    /// Latest logical time at which each connection's session is known to have been alive.
    private var aliveAt: [Int: Int] = [:]
    private var clock = 0
    private var channels = 0

    /// Returns an id that no other channel of the run has.
    func addChannel() -> Int {
        channels += 1
        return channels
    }

    func nextTimestamp() -> Int {
        clock += 1
        return clock
    }

    /// Records that an open channel has got `resource`.
    func take(_ resource: Resource, on channel: Int, of connection: Int) {
        let others = holders[resource, default: []].filter { $0.ackedAt != nil || !closedChannels.contains($0.channel) }
        if case .consumer = resource, others.contains(where: { $0.channel == channel }) { return }
        let now = nextTimestamp()
        for other in others {
            let conditions = [(other.connection, other.ackedAt ?? now), (connection, now)]
            conflicts.append(Conflict(violation: Self.describe(resource, other, channel), conditions: conditions))
        }
        holders[resource] = others + [Holder(connection: connection, channel: channel)]
    }

    private static func describe(_ resource: Resource, _ holder: Holder, _ channel: Int) -> String {
        switch resource {
        case .message(let copy):
            "S2: channel \(channel) got \(copy.isDead ? "dead letter" : "message") \(copy.message) of queue "
                + "\(copy.queue), which channel \(holder.channel) \(holder.ackedAt == nil ? "held" : "had acked")"
        case .consumer(let queue): "S3: the channels \(holder.channel) and \(channel) both consume queue \(queue)"
        }
    }

    /// Records an ack, or with `isAck` false that the client gives the message back.
    func settle(_ copy: QueueHistory.Copy, on channel: Int, isAck: Bool) {
        guard let position = holders[.message(copy)]?.lastIndex(where: { $0.channel == channel }) else { return }
        let now = nextTimestamp()
        if isAck {
            holders[.message(copy)]?[position].ackedAt = now
        } else {
            holders[.message(copy)]?.remove(at: position)
        }
    }

    /// Records that a client begins to close its channel or its connection.
    func close(_ channel: Int) { closedChannels.insert(channel) }

    /// Records that the leader has answered a request that the connection has sent at the logical time `time`.
    func onAnswer(to connection: Int, sentAt time: Int) -> String? {
        aliveAt[connection] = time
        return conflicts.first { $0.conditions.allSatisfy { aliveAt[$0.connection] ?? 0 > $0.time } }?.violation
    }
}
