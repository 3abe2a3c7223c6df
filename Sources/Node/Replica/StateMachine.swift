import HoldfastBroker

/// The broker's state on this node, and the index of the last applied entry.
final class StateMachine {
    var broker: Broker
    /// The last applied entry. It may be above the log's end while the leader still sends entries that a snapshot has.
    var appliedIndex: UInt64
    /// Changes by applied entries that `ReplicaCallbacks.onApplied` has not reported yet.
    var changes = BrokerChanges()

    init(broker: Broker, appliedIndex: UInt64) { (self.broker, self.appliedIndex) = (broker, appliedIndex) }
}
