import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastSystemIO

/// Damage on a node without peers, such as a spool. Nobody has copies, so the node writes its log anew without the
/// damaged data. It does so by itself only if nobody needs that data.
extension HoldfastServer {
    /// Whether the node will write its log anew at the next start. Its start checks only the newest entries, so it
    /// must be told of damage in older ones.
    func markDamage(_ fault: NodeFault) -> Bool {
        let alone = Membership(voters: [configuration.node.rawValue])
        guard case .noCopyLeft = fault, node.replica.raft.membership == alone else { return false }
        do {
            try disk.replace(ClusterImage.damageMarker, with: [], directory: "")
            return true
        } catch {
            logger.error("the damage cannot be noted for the next start", ["failure": error.description])
            return false
        }
    }

    /// Completes a new log that a crash has interrupted, and deals with damage that the last process has found.
    static func finishMending(
        _ disk: any Disk, _ configuration: Configuration, _ logger: LineLogger
    ) throws(ServerFault) {
        let isMarked = try mending(configuration) {
            try ClusterImage.finishInterrupted(on: disk)
            return try disk.list("").contains { $0.name == ClusterImage.damageMarker }
        }
        if isMarked { try mend(disk, configuration, logger) }
    }

    /// Writes the log anew, and starts the process again. Returns only if the node has peers. Throws if data would be
    /// lost that the operator has not given up.
    static func mend(_ disk: any Disk, _ configuration: Configuration, _ logger: LineLogger) throws(ServerFault) {
        try mending(configuration) {
            let (settings, entropy) = (configuration.nodeSettings.log, SystemEntropy())
            logger.warning("the log is damaged, and no other node has a copy; all needed entries are checked")
            let survivor = try Survivor(disk, settings: settings, entropy: entropy, mayLoseEnd: false)
            guard survivor.isAlone else { return }
            let damage = survivor.image.damage
            for line in damage.lines { logger.log(damage.isHarmless ? .warning : .error, "damage", ["finding": line]) }
            guard damage.isHarmless || configuration.givesUpDamage else {
                let way = configuration.spoolBytes != nil
                    ? "start the spool once with --give-up-damaged" : "run 'holdfast recover' with --give-up-damaged"
                throw BackupError("needed data is damaged, and nothing was changed. To go on without it, \(way)")
            }
            let identity = NodeIdentity(
                cluster: survivor.identity.cluster, node: survivor.identity.node,
                membership: Membership(voters: survivor.voters))
            try survivor.image.install(on: disk, as: identity, settings: settings, entropy: entropy)
            logger.warning("the log was written anew without the damaged data; the node starts again")
            // The old files take their space until this process closes them.
            restartProcess()
        }
    }

    private static func mending<Value>(
        _ configuration: Configuration, _ body: () throws -> Value
    ) throws(ServerFault) -> Value {
        do {
            return try body()
        } catch {
            throw .damage("\(configuration.data): \(error)")
        }
    }
}
