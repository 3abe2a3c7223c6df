import HoldfastBroker
import HoldfastBytes
import HoldfastConfiguration
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastQueues
import HoldfastRaft
import HoldfastSystemIO

/// Writes the node's events to the operator's log.
package struct EventLogger {
    private static let oldCopyAdvice = "this node will neither vote nor acknowledge until the other nodes respond"
    private static let chainText = "log differs from a peer's; stop both nodes and compare them with 'holdfast verify'"
    private static let missingText = "deleted data files cannot be rewritten; do not stop this node"
    private static let noMajorityAdvice = "If no majority has its data, run 'holdfast recover' on a surviving node."
    private static let idInUseText = "the cluster knows this node's id with a different data directory"

    let logger: LineLogger
    let replica: Replica
    let configuration: Configuration
    /// See `Joining.addsItself`.
    private let addsItself: Bool

    package init(logger: LineLogger, replica: Replica, configuration: Configuration, addsItself: Bool = false) {
        self.addsItself = addsItself
        self.logger = logger
        self.replica = replica
        self.configuration = configuration
    }

    /// Logs the state in which the node was found at its start.
    package func logRecovery() {
        logger.info(
            "recovered",
            [
                "first": replica.log.firstIndex, "last": replica.log.lastIndex, "term": replica.term,
                "applied": replica.appliedIndex, "topics": replica.broker.topicCount,
            ])
        if replica.isOldCopy, !replica.log.isKnownCopy {
            logger.info("this node is the only voter in its log; it will become leader once its peers respond")
        } else if replica.isOldCopy {
            logger.warning("the data directory is a copy and may be out of date; \(Self.oldCopyAdvice)")
        } else if replica.raft.isRejoining {
            logger.warning(
                "acknowledged entries may be lost, for example because the machine crashed: rejoining",
                ["losses": replica.raft.lossCount])
        }
    }

    private func log(_ difference: StateDifference, at index: UInt64) {
        for alarm in difference.alarms(leader: replica.leaderID) {
            logger.error("states differ", ["index": index, "finding": alarm.text, "advice": alarm.advice])
        }
    }

    package func log(_ change: RoleChange) {
        logger.info(
            "role changed",
            [
                "role": "\(change.role)", "term": change.term, "leader": change.leader.map { "\($0)" } ?? "none",
            ])
    }

    package func log(_ event: QueueLogEvent) {
        let name = event.name?.name.escaped ?? "(others)"
        let host = event.name?.host.escaped ?? ""
        switch event.kind {
        case .dropped(.unroutable):
            logger.warning(
                "messages reached no queue and were dropped",
                ["exchange": name, "vhost": host, "count": event.count])
        case .noListener:
            logger.info(
                "replies or broadcasts had no listener", ["exchange": name, "vhost": host, "count": event.count])
        case .dropped(let reason):
            // Purges and deletions are routine in many applications, so they are not logged as warnings.
            logger.log(
                reason == .purged || reason == .deleted ? .info : .warning, "messages dropped",
                ["queue": name, "vhost": host, "reason": reason.rawValue, "count": event.count])
        case .diverted(let target, .noBinding):
            logger.warning(
                "messages reached no queue and were kept",
                ["exchange": name, "vhost": host, "to": target.escaped, "count": event.count])
        case .diverted(let target, let problem):
            logger.warning(
                "dead letters moved to the fallback queue",
                ["queue": name, "vhost": host, "to": target.escaped, "reason": problem.text, "count": event.count])
        case .alarm(let alarm):
            logger.warning("a queue needs attention", ["queue": name, "vhost": host, "reason": "it " + alarm.text])
        }
    }

    package func log(_ event: ReplicaEvent) {
        switch event {
        case .admitting(let term): logger.info("accepting requests as leader", ["term": term])
        case .snapshotWritten(let index, let bytes): logger.info("snapshot written", ["index": index, "bytes": bytes])
        case .snapshotReceived(let index, let bytes):
            logger.info("snapshot received", ["index": index, "bytes": bytes])
        case .jobFailed(let failure): logger.error("background disk work failed", ["failure": failure.description])
        case .prefixDeleted(let from, let before):
            logger.info("log prefix deleted", ["from": from, "before": before])
        case .indexDamaged(let first):
            logger.error("segment index was unreadable; rewriting it", ["segment": first])
        case .damageFound(let first, let last):
            logger.error("entries are damaged; fetching copies from other nodes", ["first": first, "last": last])
        case .repaired(let first, let last, let peer):
            logger.info("damaged entries repaired", ["first": first, "last": last, "from": peer])
        case .readableAgain(let index): logger.info("damaged entry can be read again", ["index": index])
        case .repairRefused(let first, let last, let peer):
            logger.error(
                "copies of damaged entries do not match the log", ["first": first, "last": last, "from": peer])
        case .fileDamaged(let name): logger.error("file was damaged; rewriting it", ["file": name])
        case .chainDiffers(let peer, let index): logger.error(Self.chainText, ["peer": peer, "index": index])
        case .statesDiffer(let difference, let index): log(difference, at: index)
        case .statesAgree: logger.info("the states of the nodes no longer differ")
        case .unreadable(let first): logger.error("entry cannot be read for a peer", ["index": first])
        case .diskLow, .diskHasCapacity, .writesBlocked, .writesUnblocked, .transferringForSpace,
            .transferringForSlowDisk, .resignedForStalledDisk, .filesRewritten, .filesMissing:
            logDiskEvent(event)
        case .rejoined, .oldCopy, .awaitingNodes, .generationEntered, .termLearned, .followerLostEntries:
            logRejoinEvent(event)
        case .unknownPeerRefused(let peer):
            let text = "peer is using a different data directory than before; its messages are ignored"
            logger.log(configuration.formatsItself ? .warning : .error, text, ["peer": peer])
        case .otherClusterRefused(let peer):
            logger.error("peer belongs to another cluster with this id, such as an earlier restore", ["peer": peer])
        case .otherGenerationRefused(let peer):
            logger.error("peer and this node were separated by an accepted loss; see 'holdfast status'", ["peer": peer])
        case .awaitingMembership where addsItself, .nodeIDInUse where addsItself:
            logger.info("not a member yet: this node is asking the leader to add it")
        case .awaitingMembership: logger.warning("not a member yet: add this node with 'holdfast cluster add'")
        case .nodeIDInUse:
            let advice = Alarm.adviceForNewDirectory(of: configuration.node) + " " + Self.noMajorityAdvice
            logger.error(Self.idInUseText, ["advice": advice])
        }
    }

    package func log(_ event: BrokerEvent) {
        switch event {
        case .cleaned(let key, let offset):
            logger.info("partition compacted", ["topic": key.topic, "partition": key.partition, "through": offset])
        case .rewritten(let bytes): logger.info("records moved out of old segments", ["bytes": bytes])
        case .replacementRefused(let keys):
            logger.info("records were changed while they were being moved", ["partitions": keys.count])
        case .transactionsTimedOut(let first, let count):
            logger.warning(
                "aborting transactions that have timed out", ["first": first.clipped(to: 255).escaped, "count": count])
        case .backup(let event): log(event)
        }
    }

    private func logRejoinEvent(_ event: ReplicaEvent) {
        switch event {
        case .rejoined:
            logger.info("node has rejoined: it has all committed entries again", ["applied": replica.appliedIndex])
        case .oldCopy(let peer, isLate: true):
            logger.error(
                "the data directory is an older copy, and was in use before that was known; acknowledged records may "
                    + "be lost", ["known-by": peer])
        case .oldCopy(let peer, _):
            logger.warning("the data directory is an older copy; \(Self.oldCopyAdvice)", ["known-by": peer])
        case .awaitingNodes(let loss): logger.warning("this node is waiting: \(loss)", ["advice": loss.advice])
        case .generationEntered(let generation):
            logger.warning(
                "an operator has accepted a possible loss; nodes that were missing then stay out",
                ["generation": generation.number, "with": generation.members.nodeNames])
        case .termLearned(let term): logger.info("the other nodes have responded: rejoining", ["term": term])
        case .followerLostEntries(let peer, let acknowledged, let last):
            logger.warning(
                "a follower has lost entries that it had acknowledged; it must rejoin",
                ["peer": peer, "acknowledged": acknowledged, "last": last])
        default: break
        }
    }

    private func logDiskEvent(_ event: ReplicaEvent) {
        switch event {
        case .diskLow(let space) where configuration.spoolBytes != nil:
            logger.error("the spool is full; raise --max-bytes, or free disk space", ["free": space.free])
        case .diskLow(let space):
            let text = "disk is low on space; free some, or lower min-free-bytes"
            logger.error(text, ["free": space.free, "total": space.total, "minimum": replica.diskSpace.watermark])
        case .diskHasCapacity(let space):
            logger.info("disk has enough free space again", ["free": space.free, "total": space.total])
        case .writesBlocked(let low):
            let nodes = low.map { "\($0)" }.joined(separator: ",")
            logger.error("records are refused until disks have enough free space", ["low": nodes])
        case .writesUnblocked: logger.info("records are accepted again")
        case .transferringForSpace(let peer):
            logger.warning("moving leadership to a node with free space", ["to": peer])
        case .transferringForSlowDisk(let peer, let bytes):
            logger.warning("this disk is slow: moving leadership to another node", ["to": peer, "unflushed": bytes])
        case .resignedForStalledDisk: logger.error("this disk is hung: moving leadership to another node")
        case .filesRewritten(let first, let count):
            logger.error("data files were deleted or replaced; rewriting them", ["first": first, "count": count])
        case .filesMissing(let failure): logger.error(Self.missingText, ["failure": failure.description])
        default: break
        }
    }

    private func log(_ event: BackupEvent) {
        switch event {
        case .timelineBegun(let timeline, nil): logger.info("the continuous backup started timeline \(timeline.text)")
        case .timelineBegun(let timeline, let reason?):
            logger.error("the continuous backup started the new timeline \(timeline.text): \(reason.text)")
        case .baseBackupStored(let base):
            logger.info("the continuous backup stored a base backup at entry \(base.last)")
        case .gap(let entries):
            logger.error(
                "the continuous backup has a gap: entries \(entries.lowerBound) to \(entries.upperBound) were deleted "
                    + "before they were uploaded")
        case .missing(let object): logger.error("the bucket is missing \(object); check its lifecycle rules")
        case .swept(let deleted, let merged):
            logger.info("the continuous backup deleted \(deleted) old objects and stored \(merged) merged parts")
        case .failing(let error): logger.warning("the continuous backup failed and will retry: \(error)")
        case .working: logger.info("the continuous backup can reach its bucket again")
        }
    }

    package func log(_ event: PeerEvent) {
        switch event {
        case .connected(let peer): logger.info("peer connected", ["peer": peer])
        case .disconnected(let peer): logger.info("peer disconnected", ["peer": peer])
        case .rejectedFrame(let peer, let error):
            logger.warning("peer frame rejected", ["peer": peer, "reason": error.description])
        case .refusedTerm(let peer, let term):
            logger.error(
                "a peer's term is more than 2^32 ahead; its messages are ignored",
                ["peer": peer, "term": term, "own": replica.term])
        case .unknownGroup(let peer, let group):
            logger.warning("peer frame for an unknown group", ["peer": peer, "group": group])
        }
    }
}
