import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastOperations
import HoldfastQueues

/// Stores messages that reach their partition later, on any node.
package struct DelayOperations {
    package enum Due: Equatable, Sendable {
        /// Time from the moment at which a leader stores the message. The record's own timestamp does not count.
        case after(Duration)
        /// Time that the clocks of a majority must reach, in milliseconds since 1970.
        case at(Int64)
    }

    /// Longest delay: one year.
    package static let maximum = Duration.days(366)

    private let replica: Replica
    private let appender: InternalAppender

    package init(replica: Replica, appender: InternalAppender) {
        self.replica = replica
        self.appender = appender
    }

    /// Latest time at which a new message may be due, in milliseconds since 1970.
    package var latestDueTime: Int64 {
        replica.clusterClock.plausibleMilliseconds.upperBound + Self.maximum.wholeMilliseconds
    }

    /// Stores a message that is appended to the partition `key` once, and not before it is due. For the other
    /// arguments and the errors, see `LeaderProxy.append`. A delay of more than a year gives `timestampOutOfRange`.
    package func append(
        _ record: NewRecord, to key: PartitionKey, due: Due, with grant: Grant, by payer: Permissions? = nil,
        deadline: Instant, completion: @escaping PendingCompletion
    ) {
        let now = replica.clusterClock.plausibleMilliseconds.upperBound
        let (event, time): (PendingEnvelope.Event, Int64)
        switch due {
        case .after(let delay):
            let milliseconds = max(delay.millisecondsRoundedUp, 0)
            event = .age(milliseconds: milliseconds, refusals: 0)
            time = now &+ milliseconds
        case .at(let due):
            event = .time(due)
            time = due
        }
        guard time <= latestDueTime else {
            return completion(.failure(.refused(.timestampOutOfRange(timestamp: time, now: now))))
        }
        appender.append(
            record, to: key, event, AppendPermit(grant, to: key, by: payer), deadline: deadline, completion: completion)
    }
}
