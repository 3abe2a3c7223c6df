import HoldfastBackup
import HoldfastConfiguration
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastSystemIO

/// Rebuilds a damaged log, leaving out the damaged data. This is for a node without peers, such as a spool, which
/// cannot fetch a copy. The rebuild is automatic only if the damaged data is no longer needed.
struct LogRebuild {
    let disk: any Disk
    let configuration: Configuration
    let logger: LineLogger

    /// Writes a marker file, so that the next start rebuilds the log. Without the marker, the start could miss the
    /// damage, because it checks only the newest entries. Returns false if a rebuild cannot repair `fault`, or if the
    /// marker cannot be written.
    func schedule(after fault: NodeError, of replica: Replica) -> Bool {
        let alone = Membership(voters: [configuration.node.rawValue])
        guard case .noCopyLeft = fault, replica.raft.membership == alone else { return false }
        do {
            try disk.replace(ClusterImage.damageMarker, with: [], directory: "")
            return true
        } catch {
            logger.error("the damage cannot be recorded for the next start", ["failure": error.description])
            return false
        }
    }

    /// Completes a rebuild that a crash has interrupted, and runs one that the last process has scheduled.
    func resume() throws(ServerError) {
        let isMarked = try translatingErrors {
            try ClusterImage.finishInterrupted(on: disk)
            return try disk.list("").contains { $0.name == ClusterImage.damageMarker }
        }
        if isMarked { try run() }
    }

    /// Rebuilds the log, and restarts the process. Returns only if the node has peers. Throws if needed data would be
    /// lost, unless the operator has set `--give-up-damaged`.
    func run() throws(ServerError) {
        try translatingErrors {
            let settings = configuration.nodeSettings.log
            let entropy = SystemEntropy()
            logger.warning("the log is damaged, and no other node has a copy; checking all needed entries")
            let survivor = try SurvivingNode(
                disk, settings: settings, entropy: entropy, mayLoseEnd: false,
                observer: try CrashReporter.watchEntries())
            guard survivor.isAlone else { return }
            let damage = survivor.image.damage
            for line in damage.lines { logger.log(damage.isHarmless ? .warning : .error, "damage", ["finding": line]) }
            if survivor.lostCommitCount > 0 {
                let loss = "lost: \(survivor.lostCommitCount) committed entries after entry \(survivor.image.last)"
                logger.error("damage", ["finding": loss])
            }
            let isAllowed =
                configuration.givesUpDamage && (configuration.givesUpAtomicity || !damage.hasPartialTransactions)
            // One torn last entry needs no consent, as in `Node.open`.
            guard damage.isHarmless && survivor.lostCommitCount <= 1 || isAllowed else {
                let flags = "--give-up-damaged" + (damage.hasPartialTransactions ? " and --give-up-atomicity" : "")
                let advice =
                    configuration.spoolBytes != nil
                    ? "start the spool once with \(flags)" : "run 'holdfast recover' with \(flags)"
                throw BackupError("needed data is damaged, and nothing was changed. To continue without it, \(advice)")
            }
            let identity = NodeIdentity(
                cluster: survivor.identity.cluster, node: survivor.identity.node,
                membership: Membership(voters: survivor.voters))
            try survivor.image.install(on: disk, as: identity, settings: settings, entropy: entropy)
            logger.warning("the log was rebuilt without the damaged data; the node is restarting")
            // Restart to free the disk space of the old files, which this process still holds open.
            restartProcess()
        }
    }

    private func translatingErrors<Value>(_ body: () throws -> Value) throws(ServerError) -> Value {
        do {
            return try body()
        } catch {
            throw .damage("\(configuration.data): \(error)")
        }
    }
}
