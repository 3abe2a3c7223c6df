import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Gives a partition back the packs that a lost log entry has cost it. All calls block.
///
/// Without an `addWriter`, an `addPack` or a topic's setting, `apply` refuses the later packs. But the node has deleted
/// the files with their records. The later commands describe their packs, and the pack of a lost command describes
/// itself. A pack is taken only for records that need it, because the old cluster may have refused it, too.
struct PackRecovery {
    private let bucket: (any WaitingStore)?
    /// The lost entries, each with the history before it.
    private var losses: [(entry: UInt64, history: BackupHistory?)] = []
    /// The packs of the commands after the first lost entry, in the order of the log.
    private var logged: [PartitionKey: [Pack]] = [:]
    private var loggedIDs: Set<PackID> = []
    private var histories: [HistoryID] = []
    /// The intact packs that were downloaded so far.
    private var downloaded: [PackID: (key: PartitionKey, pack: Pack)] = [:]

    init(_ bucket: (any WaitingStore)?) { self.bucket = bucket }

    mutating func onLost(_ entry: UInt64, in state: Broker) {
        losses.append((entry, state.backups.history))
        if let id = state.backups.history?.id, !histories.contains(id) { histories.append(id) }
    }

    /// Prepares `state` for a command after a lost entry. A move needs all older records moved or packed.
    mutating func prepare(_ state: inout Broker, for command: Command) throws {
        switch command {
        case .records(.addPack(let key, let pack, _)):
            logged[key, default: []].append(pack)
            loggedIDs.insert(pack.id)
            if !histories.contains(pack.id.history) { histories.append(pack.id.history) }
        case .records(.replace(let replacement)):
            for part in replacement.parts where !state.hasMovedRun(of: part.key, before: part.baseOffset) {
                _ = try cover(part.key, before: part.baseOffset, in: &state)
            }
        default: break
        }
    }

    /// Adds packs until they have the records before `end`. Returns nil if they do. Otherwise returns the end of the
    /// first records that no pack has; they begin at the local start.
    mutating func cover(_ key: PartitionKey, before end: Int64, in state: inout Broker) throws -> Int64? {
        while let start = state.partition(key)?.localStartOffset, start < end {
            // The old cluster has refused the earlier of two packs with the same records.
            let later = logged[key] ?? []
            if later.reversed().contains(where: { state.adopt($0, into: key) }) { continue }
            if mayHavePacks(key, in: state), try adoptFromBucket(key, in: &state) { continue }
            return later.map(\.baseOffset).filter { $0 > start }.reduce(end, min)
        }
        return nil
    }

    /// Whether a search of the bucket was not possible, but might have found a pack of the partition.
    func needsBucket(for key: PartitionKey, in state: Broker) -> Bool { bucket == nil && mayHavePacks(key, in: state) }

    private func mayHavePacks(_ key: PartitionKey, in state: Broker) -> Bool {
        !losses.isEmpty && (state.settings(ofTopic: key.topic).storesRemotely || logged[key] != nil)
    }

    private mutating func adoptFromBucket(_ key: PartitionKey, in state: inout Broker) throws -> Bool {
        guard let bucket else { return false }
        let listed = try histories.flatMap { BackupListing($0, try bucket.list(prefix: $0.packsPrefix)).packs }
        for (id, size) in listed.sorted(by: { $0.id.precedes($1.id) }) where !loggedIDs.contains(id) {
            // Only these packs can have been in a lost entry.
            guard let loss = losses.last(where: { $0.history?.expects(id) == true || $0.entry == id.writer.index })
            else { continue }
            if downloaded[id] == nil {
                let object = try bucket.startDownload(id.name, count: Int(max(size, 1)))()
                downloaded[id] = PackIndex.describe(object, as: id, storedIndex: loss.entry)
            }
            if let found = downloaded[id], found.key == key, state.adopt(found.pack, into: key) { return true }
        }
        return false
    }
}
