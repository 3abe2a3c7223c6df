import HoldfastBytes

/// Reason why a message was dropped without an acknowledgement. Metrics and the handbook use the raw values. The log
/// uses the order of the cases.
package enum DropReason: String, CaseIterable, Sendable {
    /// The queue has no dead-letter exchange, and the message was rejected, has expired, or exceeded a length limit.
    case rejected, expired
    case maximumLength = "maxlen"
    /// A dead letter has no target, and may be dropped: it has expired or exceeded a length limit, or its queue is
    /// temporary.
    case noRoute = "no_route"
    case targetFull = "target_full"
    case cycle
    case purged
    /// The queue was deleted: by a client, by `x-expires` or auto-delete, or with its connection.
    case deleted
    /// A publish without the flag `mandatory` has reached no queue.
    case unroutable
    /// A direct reply (`amq.rabbitmq.reply-to`) could not be delivered to its receiver.
    case replyLost = "reply_lost"
    /// A spare message was too old, or has given way to other messages.
    case spare

    /// Level from which the log has a count for this reason.
    var firstLevel: ClusterLevel { self == .spare ? .second : .migrated }
}
