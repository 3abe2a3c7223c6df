struct BrokerState: Sendable {
    var level = ClusterLevel.supported.upperBound
    var appliedIndex: UInt64 = 0
    var appliedTerm: UInt64 = 0
    /// For `clock` and `unconfirmedSince`, see the properties of `Broker`.
    var clock: Int64 = 0
    var unconfirmedSince: Int64?
    var storageTimes = StorageTimes()
    var directory = TopicDirectory()
    var producers = ProducerRegistry()
    var offsets = NameTable<GroupOffsets>()
    /// Topics that may have committed offsets. The deletion of any other topic need not scan the groups.
    var topicsWithOffsets: Set<UInt32> = []
    var groups = NameTable<ConsumerGroup>()
    var configs = ConfigTable()
    var quotas = QuotaTable()
    var access = AccessTable()
    var transactions = TransactionDirectory()
    var routing = RoutingTable()
}
