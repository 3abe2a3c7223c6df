import HoldfastAMQPWire

/// Assigns sequence numbers to the publishes of a channel in confirm mode, and creates their acks and nacks. These are
/// sent in creation order, so an ack with `multiple` never covers a publish whose outcome is still unknown.
struct Confirms {
    private var published: UInt64 = 0
    /// Sequence number of the last publish that has an ack or nack.
    private var lastConfirmed: UInt64 = 0
    private var replies: [AMQPMethod] = []

    /// Counts a publish. `isTaken` is false if a full queue has refused the message.
    /// - Returns: Whether this is the first publish since the last call of `takeReplies`.
    mutating func add(isTaken: Bool) -> Bool {
        let isFirst = published == lastConfirmed && replies.isEmpty
        if !isTaken {
            acknowledgeRest()
            lastConfirmed += 1
            replies.append(.nack(tag: lastConfirmed, multiple: false, requeue: false))
        }
        published += 1
        return isFirst
    }

    /// Removes and returns the acks and nacks for all publishes since the last call.
    mutating func takeReplies() -> [AMQPMethod] {
        acknowledgeRest()
        defer { replies = [] }
        return replies
    }

    private mutating func acknowledgeRest() {
        if published > lastConfirmed { replies.append(.ack(tag: published, multiple: published - lastConfirmed > 1)) }
        lastConfirmed = published
    }
}
