import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts

/// Dependencies of a node's queues that last across Raft terms. Pass it to the node as `NodeEnvironment.queueFactory`.
package final class QueueEnvironment {
    let clock: any Clock
    let entropy: any Entropy
    /// Type that decodes the properties of stored messages. Dead-lettering needs it, even if no AMQP listener is open.
    let format: any ProtocolProperties.Type
    /// Permissions and rate quotas for work done on behalf of users; nil if there are no clients. The policy's owner
    /// must set this to nil before it is freed: a weak reference would slow down the owner's reference counting.
    package unowned var policy: (any QueuePolicy)?
    /// Returns an error if another shard keeps a new queue from having its name. Nil in a cluster with one shard.
    package var shardRefusal: ((QueueDeclaration) -> QueueError?)?
    /// Called when messages were dropped or have gone to `dlq.<queue>`, or when a queue has an alarm.
    package var onLogEvent: ((QueueLogEvent) -> Void)?
    package var halfMessages = HalfMessageSettings()
    /// Finds a producer of a group, preferably on the given node. The result sends a check to that producer; it is nil
    /// if the group has no producer that can get one now.
    package var findProducer: ((ProducerGroup, _ node: UInt32) -> ((HalfMessageCheck) -> Void)?)?
    /// Number of ranges in all `AttemptTable`s from which failed deliveries are counted only in the leader's memory.
    package var maximumAttemptRanges = 500_000
    package var subscriptionLimits = SubscriptionLimits()
    package internal(set) var subscriptionEvents = SubscriptionEvents()
    /// Called with a warning about a subscription, at most once a second.
    package var onSubscriptionWarning: ((String) -> Void)?
    var pendingEvents = PendingEvents()
    /// Targets that have refused a message while this node was the leader. An entry stays after its time `until`.
    package internal(set) var postponements: [Postponement] = []

    package init(clock: any Clock, entropy: any Entropy, format: any ProtocolProperties.Type) {
        self.clock = clock
        self.entropy = entropy
        self.format = format
    }
}

extension Replica {
    package var queueEnvironment: QueueEnvironment {
        guard let environment = queueFactory as? QueueEnvironment else { fatalError("the node has other queues") }
        return environment
    }
}
