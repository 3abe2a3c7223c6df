import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Reason why a node must stop. The error is fatal: the process exits, with the description as its message.
package enum NodeError: Error, Sendable {
    /// A write or sync failed, so the contents of the disk are unknown.
    case disk(DiskError)
    case log(LogStoreError)
    /// This log and another node's differ in committed entries: their chain checksums are different.
    case divergence(index: UInt64, chainBefore: UInt64, chainSent: UInt64)
    /// The log of `peer`, which the cluster follows, differs at `index` from an entry that is committed here.
    case committedConflict(index: UInt64, peer: NodeID)
    /// An entry whose checksums are right, but whose contents cannot be decoded.
    case undecodableEntry(index: UInt64, DecodeError)
    /// An entry cannot be applied, for this reason. `kind` names the kind of its command.
    case machine(String, Position, kind: String)
    case unreadableEntry(index: UInt64, String)
    /// Entries that may be committed are damaged here, and no member has a copy.
    case noCopyLeft(group: GroupID, first: UInt64, last: UInt64)
    /// Damaged entries were repaired, and the process must restart. Either Raft had a wrong term or a missing
    /// configuration for a repaired entry, or the repair has replaced the segment's file.
    case restartAfterRepair(first: UInt64, last: UInt64)
    /// The log now begins after entry `through`, to leave out damaged entries that the other nodes have deleted.
    case damageSkipped(through: UInt64)
    /// The log now ends before the damaged entry `first`, which could not be repaired.
    case damageCut(first: UInt64)
    /// The segment that begins with entry `first` has damaged entry headers, and no intact index file. Only the
    /// recovery at the next start can tell which entries need copies.
    case damageWithoutIndex(first: UInt64)
    /// The only snapshot was damaged. A peer's snapshot, which covers all entries up to `index`, has replaced it.
    case stateFetched(index: UInt64)
    /// There is no identity file. The directory was never formatted, or has lost its files.
    case notFormatted
    case badIdentity(String)
    case badSnapshot(String)
    /// The cluster has recorded another data directory for this node's id. The local directory may lack acknowledged
    /// entries.
    case wrongDataDirectory(NodeID)
    /// The saved term is more than 2^32 ahead of the term of the last log entry.
    case impossibleTerm(UInt64, ofLastEntry: UInt64)
    /// The data directory of an earlier build could not be converted.
    case migration(DiskError)
    case unsupportedLevel(ClusterLevel, supported: ClosedRange<ClusterLevel>)
}

extension NodeError {
    /// Whether the process should start again at once: the next start continues or completes a repair.
    package var requiresRestart: Bool {
        switch self {
        case .restartAfterRepair, .damageSkipped, .damageCut, .damageWithoutIndex, .stateFetched: true
        default: false
        }
    }
}

extension NodeError: CustomStringConvertible {
    /// Steps that replace a node whose data is lost or unusable, in whole sentences. `node` is nil if the id is
    /// unknown. The handbook has the same steps under "Replace a node".
    package static func replacementAdvice(for node: NodeID?) -> String {
        let id = node?.description ?? "N"
        return """
            To replace \(node == nil ? "the node" : "node \(id)"), stop it and move its data aside. With auto-format, \
            start it with an empty directory, and it joins by itself. Otherwise, run 'holdfast cluster remove --node \
            \(id)' and 'holdfast format --join', start it, and run 'holdfast cluster add', with --learner for a standby.
            """
    }

    private static func rejoinAdvice(for node: NodeID? = nil) -> String {
        replacementAdvice(for: node) + " That needs a working majority. If there is none, run 'holdfast recover' on an "
            + "intact node, or 'holdfast restore' with a backup"
    }

    private static func advice(after loss: LogStoreError) -> String {
        guard case .segmentDamaged = loss else { return rejoinAdvice() }
        return rejoinAdvice()
            + ". Without either, 'holdfast recover' with --give-up-damaged saves this node's intact entries"
    }

    package var description: String {
        switch self {
        case .disk(let failure): "\(failure); a failed write or sync is fatal, so the node is stopping"
        case .log(let error): error.isLoss ? "\(error). \(Self.advice(after: error))" : "\(error)"
        case .divergence(let index, let before, let sent):
            "log diverged: the entry sent for index \(index) with chain checksum \(String(sent, radix: 16)) does not "
                + "continue ours, \(String(before, radix: 16))"
        case .committedConflict(let index, let peer):
            """
            entry \(index) is committed here, but node \(peer) has another one. This directory may have the only copy \
            of acknowledged records, so its log is not changed. To read them, run 'holdfast recover --salvage \
            --data DIR --to NEW'. \(Self.rejoinAdvice())
            """
        case .damageCut(let first):
            "the damaged entry \(first) cannot be repaired; the log now ends before it, and the node is restarting"
        case .undecodableEntry(let index, let error): "entry \(index) cannot be decoded: \(error)"
        case .machine(let fault, let entry, let kind):
            "log entry \(entry.index) (term \(entry.term), kind \(kind)) cannot be applied: "
                + "\(fault). This is a bug in Holdfast. If all nodes stop at this entry, see 'holdfast help "
                + "skip-entry', and use --entry \(entry.text)"
        case .unreadableEntry(let index, let reason): "entry \(index) cannot be read: \(reason)"
        case .noCopyLeft(let group, let first, let last):
            "group \(group.rawValue): entries \(first) to \(last) are damaged here, and no member has a copy of them. "
                + "To continue without them, see 'holdfast help recover'"
        case .restartAfterRepair(let first, let last):
            "entries \(first) to \(last) were repaired; the node is restarting to apply them"
        case .damageSkipped(let end):
            "damaged entries up to \(end) were deleted on the other nodes; the log now begins after them, and the node "
                + "is restarting"
        case .damageWithoutIndex(let first):
            "the segment from entry \(first) and its index file are both damaged; the node is restarting to repair them"
        case .stateFetched(let index):
            "the damaged snapshot was replaced by a peer's, of entry \(index); the node is restarting with it"
        case .notFormatted:
            """
            not formatted: there is no identity file. A node of a new cluster is prepared with 'holdfast format'. \
            A node that has lost its data must be replaced. \(Self.rejoinAdvice())
            """
        case .badIdentity(let reason): "bad identity file: \(reason)"
        case .badSnapshot(let reason): "bad snapshot: \(reason)"
        case .impossibleTerm(let term, let last):
            "term-and-vote has term \(term), more than 2^32 ahead of the log's term \(last); this data cannot be used. "
                + Self.rejoinAdvice()
        case .migration(let failure):
            "the data of an earlier build could not be migrated: \(failure). Nothing is lost. Remove the cause, and "
                + "start the node again. The migration needs free space for one copy of the snapshot"
        case .unsupportedLevel(let level, let supported):
            "the cluster is at level \(level), but this node supports only \(supported.words). Start it with a build "
                + "that supports level \(level) ('holdfast version')"
        case .wrongDataDirectory(let node):
            """
            the cluster knows node \(node) with a different data directory, and entries that it has \
            acknowledged are not here. \(Self.rejoinAdvice(for: node))
            """
        }
    }
}

extension Position {
    /// Parses "INDEX:TERM"; nil for any other text.
    package init?(text: Substring) {
        let parts = text.split(separator: ":", omittingEmptySubsequences: false)
        guard parts.count == 2, let index = UInt64(parts[0]), let term = UInt64(parts[1]) else { return nil }
        self.init(index: index, term: term)
    }

    /// The position as `holdfast skip-entry` takes it: "INDEX:TERM".
    package var text: String { "\(index):\(term)" }
}
