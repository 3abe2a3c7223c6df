import HoldfastBytes
import HoldfastNode

extension NodeSettings {
    /// Makes these the settings of a spool: a node without peers that keeps each record until it is forwarded.
    package mutating func configureForSpool() {
        replication.isStandalone = true
        // No peer can repair a damaged entry. Frequent snapshots let a spool restart without the delivered entries.
        replication.periodicSnapshotInterval = .minutes(1)
        // Only forwarding frees space.
        replication.reclaimsSpaceEarly = false
        enforcesDiskQuotas = false
        // The settings of topics and queues take effect in the cluster, which needs the time of each ack for that.
        allowsAsyncFlush = false
        appliesCleanupPolicies = false
        deduplicates = false
        stampsStoreTime = true
        storesVirtualHosts = false
        reportsQueueNotices = false
        keepsSpareMessages = false
    }
}
