import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastReplication

/// The operations of `DataDirectory`, with the broker as the state machine. All calls block.
extension Node {
    package static let groupDirectory = DataDirectory.groupDirectory

    /// Throws if the data directory has the format of another build. Call it before anything writes to the directory.
    package static func requireKnownVersion(on disk: any Disk) throws(NodeError) {
        try DataDirectory.requireKnownVersion(on: disk, formats: .broker)
    }

    /// Reads which node the data directory belongs to. `findings` says what was wrong with the identity files.
    package static func readIdentity(
        _ disk: any Disk
    ) throws(NodeError) -> (identity: NodeIdentity, findings: [RecoveryFinding]) {
        try NodeIdentity.read(from: disk, formats: .broker)
    }

    /// Recovers a node from its disk. The event loop runs the node afterwards.
    package static func open(
        _ environment: NodeEnvironment, identity: NodeIdentity
    ) throws(NodeError) -> (node: Node, findings: [RecoveryFinding]) {
        var base = ReplicaEnvironment(
            settings: environment.settings.replication, disk: environment.disk, queue: environment.queue,
            transport: environment.transport, clock: environment.clock, entropy: environment.entropy)
        base.formats = .broker
        base.isShortLived = QueueUpdate.isKind
        if environment.objectStore != nil { base.backupKeepTime = environment.settings.backup.keepTime }
        let machine = BrokerMachine()
        let (replication, findings) = try DataDirectory.open(base, identity: identity, machine: machine)
        let replica = Replica(replication, machine, cluster: identity.cluster, environment: environment)
        return (Node(identity: identity, replica: replica, environment: environment), findings)
    }
}
