import HoldfastBytes
import HoldfastNode
import HoldfastPorts

/// Everything that the queues of a node need in all terms. Pass it to the node as `NodeEnvironment.queueFactory`.
package final class QueueEnvironment: QueueServiceFactory {
    let clock: any Clock
    let entropy: any Entropy
    /// Rights and quotas for the queues' own work; nil if there are no clients.
    /// Its owner resets it. A weak reference would slow down the owner's reference counting.
    package unowned var policy: (any QueuePolicy)?
    /// Called when messages were dropped or have gone to `dlq.<queue>`, or when a queue has an alarm.
    package var onNotice: ((QueueNotice) -> Void)?

    package init(clock: any Clock, entropy: any Entropy) { (self.clock, self.entropy) = (clock, entropy) }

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
