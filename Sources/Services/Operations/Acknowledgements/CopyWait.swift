import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastQueues

/// A leader's wait until more nodes than a majority have all entries that it has applied.
package struct CopyWait {
    /// Usual time after which the leader no longer waits for a voter that answers, but is behind.
    package static let timeout = Duration.seconds(2)

    package let copies: Int
    let term: UInt64
    let index: UInt64
    let deadline: Instant

    enum State {
        case pending
        /// The wait is over, and this many voters have the entries: `copies` at most.
        case ended(copies: Int)
        case notLeader
    }

    /// The wait also ends when all voters that still answer have the entries.
    func state(_ replica: Replica, now: Instant) -> State {
        guard replica.term == term, let leader = replica.leader else { return .notLeader }
        var found = copies
        while found > 0, !leader.hasCopies(found, of: index) { found -= 1 }
        let isOver = found >= min(copies, leader.availableVoterCount) || now >= deadline
        return isOver ? .ended(copies: found) : .pending
    }
}

extension Replica {
    /// The `min.insync.replicas` of the topic or queue with these `settings`. Only the leader knows a queue's policy.
    package func minimumCopies(ofTopic number: UInt32, _ settings: TopicSettings) -> Int {
        guard settings.isQueue else { return settings.minimumInsyncReplicas }
        return leader?.queues?.minimumCopies(ofQueue: QueueID(number)) ?? broker.configs.minimumInsyncReplicas
    }

    /// Number of nodes that must have a record before it is acknowledged; 0 if the commit is enough.
    func neededCopies(ofTopic number: UInt32, _ settings: TopicSettings) -> Int {
        membership.copiesBeyondMajority(minimumCopies(ofTopic: number, settings))
    }

    /// Number of nodes that must have a commit for a topic; 0 if a majority is enough. Only the leader knows the
    /// queues' policies. On any other node, the strictest policy counts.
    func neededCopies(ofCommitTo number: UInt32) -> Int {
        guard leader?.queues != nil else { return mostNeededCopies(ofTopic: number) }
        return neededCopies(ofTopic: number, broker.settings(ofTopic: number))
    }

    /// The settings that a topic has for itself. For a queue, they include a `min.insync.replicas` from its policy.
    package func ownSettings(of topic: Topic) -> [ConfigEntry] {
        let minimum = minimumCopies(ofTopic: topic.number, topic.settings)
        guard topic.settings.isQueue, minimum != broker.configs.minimumInsyncReplicas else { return topic.overrides }
        return topic.overrides + [ConfigEntry(name: "min.insync.replicas", value: "\(minimum)")]
    }
}
