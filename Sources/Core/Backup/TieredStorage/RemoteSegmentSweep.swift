import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// The part of a sweep that is about remote segments: which ones are garbage, and which ones are missing.
package struct RemoteSegmentSweep: Sendable {
    /// Remote segments of the timeline that no partition and no kept base backup needs, and that the log can no longer
    /// get.
    package private(set) var garbage: [BackupObject]
    /// Remote segments with live records that the list lacks, or shows with a wrong size.
    package let missing: [RemoteSegmentID]

    /// `live` and `state` must be from one entry, before the lists began. `listings` may be of several timelines.
    package init(_ listings: [BackupListing], live: [[RemoteSegment]], _ state: BackupTimeline) {
        var needed = Set(state.retiredSegments.map(\.id))
        for segment in live.joined() { needed.insert(segment.id) }
        garbage = listings.flatMap(\.remoteSegments).map(\.id)
            .filter {
                $0.timeline == state.id && $0.writer <= state.writer && !state.expects($0) && !needed.contains($0)
            }
            .map { .remoteSegment($0.writer, counter: $0.counter) }
        missing = Self.missing(of: live, in: listings)
    }

    /// Takes the remote segments that other timelines claim out of `garbage`. All `claims` must be on the swept
    /// timeline.
    mutating func spare(_ claims: [RemoteSegmentID]) {
        guard let newest = claims.max(by: { $0.precedes($1) }) else { return }
        garbage.removeAll {
            guard case .remoteSegment(let writer, let counter) = $0 else { return false }
            return (writer, counter) <= (newest.writer, newest.counter)
        }
    }

    static func missing(of live: [[RemoteSegment]], in listings: [BackupListing]) -> [RemoteSegmentID] {
        var sizes: [RemoteSegmentID: UInt64] = [:]
        for (id, size) in listings.flatMap(\.remoteSegments) { sizes[id] = size }
        return live.joined().filter { sizes[$0.id] != UInt64($0.objectByteCount) }.map(\.id)
    }

    /// The timelines that have `segments`, each once. A restore and a new timeline inherit the remote segments of
    /// earlier ones.
    static func timelines(of segments: [[RemoteSegment]]) -> [TimelineID] {
        var timelines: [TimelineID] = []
        for segment in segments.joined() where !timelines.contains(segment.id.timeline) {
            timelines.append(segment.id.timeline)
        }
        return timelines
    }
}

extension Broker {
    /// Name of a remote segment's object and its records, for an operator. Scans all partitions.
    func text(of segment: RemoteSegment) -> String {
        for topic in topics where topic.settings.storesRemotely {
            for (number, partition) in topic.partitions.enumerated()
            where partition.remoteSegment(holding: segment.endOffset - 1)?.id == segment.id {
                let offsets = "offsets \(max(segment.baseOffset, partition.logStartOffset)) to \(segment.endOffset - 1)"
                return "the object \(segment.id.name) (\(offsets) of topic \(topic.name), partition \(number))"
            }
        }
        return "the object \(segment.id.name)"
    }
}
