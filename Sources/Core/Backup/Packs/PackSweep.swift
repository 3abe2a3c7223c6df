import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// The part of a sweep that is about packs: which ones are garbage, and which ones are missing.
package struct PackSweep: Sendable {
    /// Packs of the history that no partition and no kept base needs, and that the log can no longer get.
    package private(set) var garbage: [BackupObject]
    /// Packs with live records that the list lacks, or shows with a wrong size.
    package let missing: [PackID]

    /// `live` and `state` must be from one entry, before the lists began. `listings` may be of several histories.
    package init(_ listings: [BackupListing], live: [[Pack]], _ state: BackupHistory) {
        var needed = Set(state.retiredPacks.map(\.id))
        for pack in live.joined() { needed.insert(pack.id) }
        garbage = listings.flatMap(\.packs).map(\.id)
            .filter {
                $0.history == state.id && $0.writer <= state.writer && !state.expects($0) && !needed.contains($0)
            }
            .map { .pack($0.writer, counter: $0.counter) }
        missing = Self.missing(of: live, in: listings)
    }

    /// Takes the packs that other histories claim out of `garbage`. All `claims` must be on the swept history.
    mutating func spare(_ claims: [PackID]) {
        guard let newest = claims.max(by: { $0.precedes($1) }) else { return }
        garbage.removeAll {
            guard case .pack(let writer, let counter) = $0 else { return false }
            return (writer, counter) <= (newest.writer, newest.counter)
        }
    }

    static func missing(of live: [[Pack]], in listings: [BackupListing]) -> [PackID] {
        var sizes: [PackID: UInt64] = [:]
        for (id, size) in listings.flatMap(\.packs) { sizes[id] = size }
        return live.joined().filter { sizes[$0.id] != UInt64($0.objectByteCount) }.map(\.id)
    }

    /// The histories that have `packs`, each once. A restore and a new history inherit the packs of earlier ones.
    static func histories(of packs: [[Pack]]) -> [HistoryID] {
        var histories: [HistoryID] = []
        for pack in packs.joined() where !histories.contains(pack.id.history) { histories.append(pack.id.history) }
        return histories
    }
}

extension Broker {
    /// Name of a pack's object and its records, for an operator. Scans all partitions.
    func text(of pack: Pack) -> String {
        for topic in topics where topic.settings.storesRemotely {
            for (number, partition) in topic.partitions.enumerated()
            where partition.pack(holding: pack.endOffset - 1)?.id == pack.id {
                let offsets = "offsets \(max(pack.baseOffset, partition.logStartOffset)) to \(pack.endOffset - 1)"
                return "the object \(pack.id.name) (\(offsets) of topic \(topic.name), partition \(number))"
            }
        }
        return "the object \(pack.id.name)"
    }
}
