import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Gives a partition back the remote segments that a lost log entry has cost it. All calls block.
///
/// Without an `addWriter`, an `addRemoteSegment` or a topic's setting, `apply` refuses the later segments. But the node
/// has deleted the files with their records. The later commands describe their segments, and the segment of a lost
/// command describes itself. A segment is taken only for records that need it, because the old cluster may have refused
/// it, too.
struct RemoteSegmentRecovery {
    private let bucket: (any BlockingStore)?
    /// The lost entries, each with the timeline before it.
    private var losses: [(entry: UInt64, timeline: BackupTimeline?)] = []
    /// The remote segments of the commands after the first lost entry, in the order of the log.
    private var logged: [PartitionKey: [RemoteSegment]] = [:]
    private var loggedIDs: Set<RemoteSegmentID> = []
    private var timelines: [TimelineID] = []
    /// The intact remote segments that were downloaded so far.
    private var downloaded: [RemoteSegmentID: (key: PartitionKey, segment: RemoteSegment)] = [:]

    init(_ bucket: (any BlockingStore)?) { self.bucket = bucket }

    mutating func onLost(_ entry: UInt64, in state: Broker) {
        losses.append((entry, state.backups.timeline))
        if let id = state.backups.timeline?.id, !timelines.contains(id) { timelines.append(id) }
    }

    /// Prepares `state` for a command after a lost entry. A move needs all older records moved or uploaded.
    mutating func prepare(_ state: inout Broker, for command: Command) throws {
        switch command {
        case .records(.addRemoteSegment(let key, let segment, _)):
            logged[key, default: []].append(segment)
            loggedIDs.insert(segment.id)
            if !timelines.contains(segment.id.timeline) { timelines.append(segment.id.timeline) }
        case .records(.replace(let replacement)):
            for part in replacement.parts where !state.hasMovedRun(of: part.key, before: part.baseOffset) {
                _ = try cover(part.key, before: part.baseOffset, in: &state)
            }
        default: break
        }
    }

    /// Adds remote segments until they have the records before `end`. Returns nil if they do. Otherwise returns the end
    /// of the first records that no segment has; they begin at the local start.
    mutating func cover(_ key: PartitionKey, before end: Int64, in state: inout Broker) throws -> Int64? {
        while let start = state.partition(key)?.localStartOffset, start < end {
            // The old cluster has refused the earlier of two remote segments with the same records.
            let later = logged[key] ?? []
            if later.reversed().contains(where: { state.adopt($0, into: key) }) { continue }
            if mayHaveRemoteSegments(key, in: state), try adoptFromBucket(key, in: &state) { continue }
            return later.map(\.baseOffset).filter { $0 > start }.reduce(end, min)
        }
        return nil
    }

    /// Whether a search of the bucket was not possible, but might have found a remote segment of the partition.
    func needsBucket(for key: PartitionKey, in state: Broker) -> Bool {
        bucket == nil && mayHaveRemoteSegments(key, in: state)
    }

    private func mayHaveRemoteSegments(_ key: PartitionKey, in state: Broker) -> Bool {
        !losses.isEmpty && (state.settings(ofTopic: key.topic).storesRemotely || logged[key] != nil)
    }

    private mutating func adoptFromBucket(_ key: PartitionKey, in state: inout Broker) throws -> Bool {
        guard let bucket else { return false }
        let listed = try timelines.flatMap {
            BackupListing($0, try bucket.list(prefix: $0.remoteSegmentsPrefix)).remoteSegments
        }
        for (id, size) in listed.sorted(by: { $0.id.precedes($1.id) }) where !loggedIDs.contains(id) {
            // Only these remote segments can have been in a lost entry.
            guard let loss = losses.last(where: { $0.timeline?.expects(id) == true || $0.entry == id.writer.index })
            else { continue }
            if downloaded[id] == nil {
                let object = try bucket.startDownload(id.name, count: Int(max(size, 1)))()
                downloaded[id] = RemoteSegmentIndex.describe(object, as: id, storedIndex: loss.entry)
            }
            if let found = downloaded[id], found.key == key, state.adopt(found.segment, into: key) { return true }
        }
        return false
    }
}
