/// Version of the format of commands and snapshots that a cluster writes. An entry in the log sets the level, so all
/// nodes apply each entry at the same level. `Handbook/Change/Formats.md` says how to add a level.
package struct ClusterLevel: RawRepresentable, Hashable, Comparable, Sendable, CustomStringConvertible {
    package let rawValue: UInt16

    package init(rawValue: UInt16) { self.rawValue = rawValue }

    /// Topics, producers, groups, transactions, users and settings.
    package static let first = ClusterLevel(rawValue: 1)
    /// Adds client quotas.
    package static let quotas = ClusterLevel(rawValue: 2)
    /// Adds queues and exchanges.
    package static let queues = ClusterLevel(rawValue: 3)
    /// Adds transaction version 2 (KIP-890), assignment epochs (KIP-1251), the stored `PriorityIndex` of queues, and
    /// the leader's status report on the voters.
    package static let transactionsV2 = ClusterLevel(rawValue: 4)
    /// Adds internal queues, the `AttemptTable` of queues, partition locks, access keys, and offsets that never expire.
    package static let delayedMessages = ClusterLevel(rawValue: 5)
    /// Adds the sessions of queue clients, exclusive queues in the log, and deduplication by message id.
    package static let sessions = ClusterLevel(rawValue: 6)
    /// Adds batches that several queues share.
    package static let sharedBatches = ClusterLevel(rawValue: 7)
    /// Adds virtual hosts, policies, streams, and exchanges that delay or hash.
    package static let policies = ClusterLevel(rawValue: 8)
    /// Adds the subscriptions of groups that acknowledge each message by itself.
    package static let subscriptions = ClusterLevel(rawValue: 9)

    /// Levels that this build reads and writes.
    package static let supported = first...subscriptions

    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
    package var description: String { "\(rawValue)" }
}

extension ClosedRange<ClusterLevel> {
    /// Text for messages: "level 1", or "levels 1 to 2".
    package var words: String {
        lowerBound == upperBound ? "level \(lowerBound)" : "levels \(lowerBound) to \(upperBound)"
    }
}

extension Command {
    /// Returns an error if the command needs a higher level than `level`: some nodes may be unable to apply it.
    package func refusal(at level: ClusterLevel) -> BrokerError? {
        let needed: ClusterLevel =
            switch self {
            case .subscriptions: .subscriptions
            case .queues(.update(let update)) where !update.subscriptions.isEmpty: .subscriptions
            case .queues(.update(let update)) where update.table.hasSharedBatches: .sharedBatches
            case .records(.replace(let replacement)) where replacement.table.hasSharedBatches: .sharedBatches
            case .queues(.declareExclusive): .sessions
            case .queues(.update(let update)) where !update.sessions.isEmpty: .sessions
            case .records(.expireIDs): .sessions
            case .records(.produce(let table)) where table.ids != nil: .sessions
            case .queues(.update(let update)) where update.table.ids != nil: .sessions
            case .groups(.lock), .access(.setAccessKey), .queues(.declareInternal): .delayedMessages
            case .queues(.update(let update)) where update.steps.contains(where: { !$0.attempts.isEmpty }):
                .delayedMessages
            case .transactions(.end(let end)) where end.next == .bump: .transactionsV2
            case .groups(.change(let change)) where change.hasAssignmentEpochs: .transactionsV2
            case .records, .topics, .producers, .transactions, .offsets, .groups, .access, .configuration, .clock:
                .first
            case .virtualHosts, .accounts, .imports: .policies
            case .quotas: .quotas
            case .queues(.update(let update)) where update.steps.contains(where: { $0.priorities != nil }):
                .transactionsV2
            case .routing(.declare(let exchange)): exchange.type.level
            case .queues(.declare(let queue, _)) where level < .policies && QueueSettings(queue.arguments).isStream:
                .policies
            case .queues, .routing: .queues
            }
        return needed > level ? .levelTooLow(needed: needed, current: level) : nil
    }
}
