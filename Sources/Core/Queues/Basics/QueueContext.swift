import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts

/// Settings, time, the broker's state and the work budget: all that every part of a `QueueManager` needs.
final class QueueContext {
    /// Time after which work that could not be done is retried.
    static let retryInterval = Duration.milliseconds(100)

    unowned let replica: Replica
    let leader: Leader
    let environment: QueueEnvironment
    let settings: NodeSettings
    private let clock: any Clock
    /// False once leadership has ended. The queues then refuse requests, and ignore all other calls.
    private(set) var isOpen = true
    var budget: WorkBudget

    init(replica: Replica, leader: Leader, environment: QueueEnvironment) {
        self.replica = replica
        self.leader = leader
        self.environment = environment
        settings = replica.settings
        clock = environment.clock
        budget = WorkBudget(limit: settings.replication.stepsPerTurn)
    }

    var now: Instant { clock.now }
    /// Monotonic time that corresponds to `agreedMilliseconds`.
    var inputTime: Instant { clock.inputTime }
    /// Cluster time that has certainly been reached, in milliseconds since 1970.
    var agreedMilliseconds: Int64 { replica.clusterClock.agreedMilliseconds }
    var broker: Broker { replica.broker }
    var quotas: QuotaTable { replica.quotas }
    /// Whether the leader refuses new messages because disks are low on space.
    var areWritesBlocked: Bool { replica.diskSpace.areWritesBlocked }
    var isBudgetSpent: Bool { budget.isSpent }

    func charge(_ steps: Int) { budget.charge(steps) }
    func close() { isOpen = false }

    /// Offset for the partition's next record, after all proposed ones; nil if there is no such partition.
    func proposedEndOffset(of key: PartitionKey) -> Int64? { leader.admission.endOffset(of: key, broker) }

    /// Whether the access rules let `user` write to a queue. The operator, whose name is empty, may write to all.
    func mayWrite(_ user: ByteString, to name: QueueName) -> Bool {
        user.isEmpty || environment.policy?.mayWrite(user, to: name) ?? true
    }
}
