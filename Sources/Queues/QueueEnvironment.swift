import HoldfastBytes
import HoldfastNode
import HoldfastPorts

/// Everything that the queues of a node need in all terms. Pass it to the node as `NodeEnvironment.queueFactory`.
package final class QueueEnvironment: QueueServiceFactory {
    let clock: any Clock
    let entropy: any Entropy
    /// Format of the stored messages' properties. Dead letters need it, also if no client can connect.
    let format: any ProtocolProperties.Type
    /// Rights and quotas for the queues' own work; nil if there are no clients.
    /// Its owner resets it. A weak reference would slow down the owner's reference counting.
    package unowned var policy: (any QueuePolicy)?
    /// Called when messages were dropped or have gone to `dlq.<queue>`, or when a queue has an alarm.
    package var onNotice: ((QueueNotice) -> Void)?

    package init(clock: any Clock, entropy: any Entropy, format: any ProtocolProperties.Type) {
        (self.clock, self.entropy, self.format) = (clock, entropy, format)
    }

    package func makeService(_ replica: Replica, _ leader: Leader, time: Int64) -> any QueueService {
        QueueManager(replica, leader, self, time: time)
    }
}

extension Replica {
    package var queueEnvironment: QueueEnvironment {
        guard let environment = queueFactory as? QueueEnvironment else { fatalError("the node has other queues") }
        return environment
    }
}

extension Leader {
    /// Runs the queues. Nil below `ClusterLevel.queues`, and until the clocks of a majority are known.
    package var queues: QueueManager? { queueService as? QueueManager }
}
