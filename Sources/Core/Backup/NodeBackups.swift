import HoldfastBroker
import HoldfastNode
import HoldfastPorts
import HoldfastReplication

/// The backups of a running node. Pass this type as `NodeEnvironment.backupService`.
package final class NodeBackups: BackupService {
    fileprivate let server: BackupServer
    fileprivate let continuous: ContinuousBackup?

    package init(
        _ replication: RaftReplica, _ context: NodeContext, _ machine: BrokerMachine, _ reader: LogReader,
        cluster: ClusterID, store: (any ObjectStore)?
    ) {
        server = BackupServer(
            context: context, storage: replication.storage, consensus: replication.consensus, machine: machine,
            locator: replication.locator)
        continuous = store.map {
            ContinuousBackup($0, cluster, context, replication.storage, machine, reader, replication.clusterClock)
        }
        let holds = replication.snapshots.holds
        holds.backupStarts = { [server] in server.sessions.nextEntries }
        if store != nil { holds.bucketMark = { machine.broker.backups.timeline?.mark } }
    }

    package func tick() { continuous?.tick() }
    package func expireSessions() { server.expireSessions() }
    package func retryNow() { continuous?.requests.retryNow() }

    package func makeTask(_ replica: Replica, _ leader: Leader) -> (any LeaderBackupTask)? {
        continuous.map { BackupTask($0, leader: leader, replica: replica) }
    }
}

extension Replica {
    package var backups: BackupServer { nodeBackups.server }
    /// Nil on a node without a bucket.
    package var continuousBackup: ContinuousBackup? { nodeBackups.continuous }

    private var nodeBackups: NodeBackups {
        guard let backups = backupService as? NodeBackups else { fatalError("the node has another backup service") }
        return backups
    }
}
