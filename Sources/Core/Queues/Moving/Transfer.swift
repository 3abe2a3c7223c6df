import HoldfastBroker
import HoldfastBytes

/// An operator's request to take ready messages out of a queue, oldest first.
package struct Transfer {
    package enum Destination: Equatable {
        /// The queue that each message has left or missed. An unroutable message is routed again.
        case origin
        case queue(QueueName)
        /// The messages are deleted.
        case nowhere
    }

    package let destination: Destination
    /// Maximum number of messages.
    package let limit: Int
    /// Offsets of the chosen messages.
    package var offsets = OffsetRanges()
    /// The caller; nil if it has all permissions and no rate quota.
    package var client: (any TransferClient)?

    /// Whether the messages only make way for an application's queue. They then stay as they are, and spare.
    var isDisplacement = false

    /// Makes a request for the messages in `range`.
    package init(to destination: Destination, limit: Int, range: Range<Int64> = 0..<1 << 62) {
        self.destination = destination
        self.limit = limit
        offsets.insert(range)
    }
}

/// A caller of a `Transfer` whose permissions or rate quota are limited.
package protocol TransferClient: Publisher {
    func mayPublish(to name: QueueName, isExchange: Bool) -> Bool
}

package struct TransferResult: Equatable, Sendable {
    package internal(set) var moved = 0
    /// Number of ready messages that the queue still has.
    package internal(set) var left = 0
    /// Number of its messages that consumers hold.
    package internal(set) var held = 0
    /// Offset at which another request can go on; nil if that would move nothing.
    package internal(set) var next: Int64?
    /// End of the queue when the request began. Later messages stay, so that one which fails again moves only once.
    package let end: Int64
    /// Reason why the last of the chosen messages that has stayed could not move.
    package internal(set) var obstacle: Obstacle?
}

/// Progress of a `Transfer`.
final class RunningTransfer {
    let request: Transfer
    let reply: QueueReply<TransferResult>
    var result: TransferResult
    /// Queues for which a message has stayed. Later messages for them stay, too, so that none overtakes it.
    var blocked: Set<QueueID> = []

    init(_ request: Transfer, end: Int64, _ reply: @escaping QueueReply<TransferResult>) {
        self.request = request
        self.reply = reply
        result = TransferResult(next: 0, end: end)
    }
}
