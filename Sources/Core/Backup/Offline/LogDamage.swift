import HoldfastBroker
import HoldfastBytes

/// Damage in a log or a backup, and the data that a cluster restored from it will lack.
package struct LogDamage {
    /// Log indexes of all damaged entries that were read.
    var entries = OffsetRanges()
    /// Whether the log ends before the snapshot that a follower has got from its leader.
    package internal(set) var isIncomplete = false
    /// Indexes of the damaged entries whose commands are lost, and which no snapshot covers.
    var unknown = OffsetRanges()
    /// One sentence for each range of lost records, and for each topic that has lost its name.
    var losses: [String] = []
    /// Number of intact remote segments whose records are among the losses, because a partition cannot have a hole.
    package internal(set) var droppedRemoteSegments = 0
    /// Whether a lost entry may have moved some of the lost records to a remote segment. The bucket was not searched
    /// for it.
    package internal(set) var needsBucket = false
    /// Whether a transaction may lack a part, and cannot be aborted any more.
    package private(set) var hasPartialTransactions = false
    /// One sentence for each committed transaction that may lack a part.
    private(set) var transactions: [String] = []

    package var isEmpty: Bool { entries.isEmpty }
    /// Whether nobody needs the damaged data any more.
    package var isHarmless: Bool { unknown.isEmpty && losses.isEmpty }

    /// Report for the operator; empty without damage.
    package var lines: [String] { entryLines + transactions }

    private var entryLines: [String] {
        if isEmpty { return [] }
        let heading =
            isIncomplete
            ? "incomplete: this node was catching up, and lacks entries that its snapshot refers to"
            : "damaged: " + Self.words(Array(entries.ranges), singular: "entry", plural: "entries")
        if isHarmless { return [heading + "; nothing in it is needed any more"] }
        if unknown.isEmpty { return [heading] + losses }
        let named = Self.words(Array(unknown.ranges), singular: "entry", plural: "entries")
        return [heading] + losses + [
            "lost: the unknown contents of \(named). These may be the last "
                + "records of a partition, acks, group offsets, settings, permissions, or the end of a transaction. If "
                + "a topic was created there, the next new topic may have its records"
        ]
    }

    /// Adds the transactions to the report. `keys` are the partitions that have lost records.
    mutating func add(_ broken: BrokenTransactions, lostIn keys: [PartitionKey], _ state: Broker) {
        func text(_ key: PartitionKey) -> String {
            "\(state.storedTopic(number: key.topic)?.name ?? "a deleted topic"), partition \(key.partition)"
        }
        for commit in broken.commits {
            let markers = commit.end.table.items.map { "; it ends at offset \($0.baseOffset) of \(text($0.key))" }
            transactions.append(
                "\(commit.canAbort ? "aborted" : "partial"): the transaction '\(commit.end.name)' that entry "
                    + "\(commit.index) committed may be incomplete\(markers.joined())")
        }
        let unknown = keys.filter(broken.hasUnknownTransaction)
        transactions += unknown.map { "partial: the lost records of \(text($0)) may belong to committed transactions" }
        let orphaned = broken.queuesWithOrphanedCopies.sorted()
        transactions += orphaned.map {
            "partial: lost messages of \(text($0)) have copies elsewhere, which may be the rest of a transaction"
        }
        hasPartialTransactions = !unknown.isEmpty || !orphaned.isEmpty || !broken.commits.allSatisfy(\.canAbort)
    }

    /// Formats ranges for the operator, for example "offset 7" or "offsets 3 to 5, 9". Lists at most 50 ranges.
    static func words(_ ranges: [Range<Int64>], singular one: String, plural many: String) -> String {
        let named = ranges.prefix(50).map { "\($0.lowerBound)" + ($0.count > 1 ? " to \($0.upperBound - 1)" : "") }
        let more = ranges.count > 50 ? " and \(ranges.count - 50) more ranges" : ""
        return "\(ranges.count == 1 && ranges[0].count == 1 ? one : many) \(named.joined(separator: ", "))\(more)"
    }
}
