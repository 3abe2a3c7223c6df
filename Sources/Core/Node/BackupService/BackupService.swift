import HoldfastPorts
import HoldfastReplication

/// Interface through which the node runs backups and tiered storage. The module `Backup` implements it.
package protocol BackupService: AnyObject {
    /// `store` is the bucket; nil for none.
    init(
        _ replication: RaftReplica, _ context: NodeContext, _ machine: BrokerMachine, _ reader: LogReader,
        cluster: ClusterID, store: (any ObjectStore)?)

    func tick()
    /// Ends the sessions of backup clients that have gone away.
    func expireSessions()
    /// Retries failed requests without their backoff, because the process is about to exit.
    func retryNow()
    /// Makes the leader's task for a new term; nil without a bucket.
    func makeTask(_ replica: Replica, _ leader: Leader) -> (any LeaderBackupTask)?
}

/// The uploads of one leader.
package protocol LeaderBackupTask: AnyObject {
    /// `onProposed` gets the index of each entry that the task adds to the log.
    func tick(onProposed: (UInt64) -> Void)
    func stop()
}
