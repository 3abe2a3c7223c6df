import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastRaft
import HoldfastReplication

/// The log entries that an operator leaves out of a new cluster, because they cannot be applied.
package struct SkipRequest {
    /// The entries. Their terms tell them from other entries that an outdated log has at the same indexes.
    package let entries: [Position]
    /// Whether the entries are decoded, to learn what is lost. False is for entries whose decoding crashes.
    package let decodes: Bool
    private let indexes: Set<UInt64>

    package init(_ entries: [Position] = [], decodes: Bool = true) {
        self.entries = Set(entries).sorted { ($0.index, $0.term) < ($1.index, $1.term) }
        self.decodes = decodes
        indexes = Set(entries.map(\.index))
    }

    func contains(_ index: UInt64) -> Bool { indexes.contains(index) }

    /// Throws unless `log` has all entries, and has them after the snapshot, which ends at entry `applied`.
    func requireEntries(in log: LogStore, after applied: UInt64) throws(BackupError) {
        for entry in entries {
            guard entry.index > applied else {
                throw BackupError(
                    "this node has applied entry \(entry.index), and has it in a snapshot. If skip-entry has already "
                        + "succeeded here, start the node. Otherwise replace the nodes that crash; if they are half "
                        + "of the voters or more, run 'holdfast recover' here")
            }
            guard entry.index <= log.lastIndex, log.term(at: entry.index) == entry.term else {
                throw BackupError("this node has no entry \(entry.text); use the node with the newest log")
            }
        }
    }

    /// Returns the command of an entry that is left out; nil if it is unknown. Throws if the entry is no command.
    func command(of found: SalvagedEntry) throws(BackupError) -> Command? {
        let entry = found.entry
        guard entry.kind.isCommand else {
            let kind = entry.kind == .configuration ? "changes the members or the level of the cluster" : "is empty"
            throw BackupError("entry \(entry.index) \(kind); only commands can be left out")
        }
        guard decodes, found.isIntact else { return nil }
        // An entry that does not decode is one of the reasons to leave it out. The report calls its contents unknown.
        guard case .success(let command) = Result(catching: { try Command.decode(stored: entry.payload[0]) }) else {
            return nil
        }
        return command
    }
}
