/// Counters since the process began.
package final class GatewayMetrics {
    package var forwardedRequests: UInt64 = 0
    package var failedAuthentications: UInt64 = 0
    /// Connections that were closed because they were idle.
    package var closedSilent: UInt64 = 0
    /// Connections that were closed because they had too many unread responses.
    package var closedUnread: UInt64 = 0
    /// Connections that were closed because too many waited for their login.
    package var closedBeforeLogin: UInt64 = 0
    /// Sessions of queue clients that this leader has ended, because their node was unreachable or has restarted.
    package var expiredSessions: UInt64 = 0
    /// Times that the event loop has not run for more than `StallDetector.tolerance`.
    package var stalls: UInt64 = 0
    /// Requests that were not carried out, because they had waited for too long. A batch or a connection counts once.
    package var lateRequests: UInt64 = 0
    /// AMQP messages without a confirm or a transaction that this node has read and then discarded.
    package var discardedUnconfirmed: UInt64 = 0
    /// Kafka records with `acks=0` that this node has read and then discarded.
    package var discardedAcksZero: UInt64 = 0
    /// RocketMQ oneway sends that this node has read and then discarded.
    package var discardedOneway: UInt64 = 0
    /// Requests that exceeded a rate quota.
    package var throttledRequests: UInt64 = 0
    /// Total time for which rate quotas paused connections, in milliseconds.
    package var throttleMilliseconds: UInt64 = 0

    package init() {}
}
