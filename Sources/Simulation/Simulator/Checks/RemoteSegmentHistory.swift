import HoldfastBackup
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Follows the remote segments of one cluster from entry to entry, for the rules O3, O4 and O6. It does not use the
/// state's own list of retired segments.
struct RemoteSegmentHistory {
    struct Partition {
        let key: PartitionKey
        var logStart: Int64
        var remoteSegments: [RemoteSegment]
        /// Whether the topic has `remote.storage.enable`.
        var mayHaveRemoteSegments = true
    }

    /// The partitions after the last entry.
    private var partitions: [Partition] = []
    private var live: Set<RemoteSegmentID> = []
    /// Entry that has removed each former remote segment from its partition.
    private var retiredAt: [RemoteSegmentID: UInt64] = [:]

    static func partitions(of broker: Broker) -> [Partition] {
        broker.topicNumbers.flatMap { topic -> [Partition] in
            let mayHaveRemoteSegments = broker.settings(ofTopic: topic).storesRemotely
            return (broker.topic(number: topic)?.partitions ?? []).enumerated().map { number, state in
                Partition(
                    key: PartitionKey(topic: topic, partition: UInt32(number)), logStart: state.logStartOffset,
                    remoteSegments: state.remoteSegments, mayHaveRemoteSegments: mayHaveRemoteSegments)
            }
        }
    }

    /// Id of the remote segment with this name; nil for other objects.
    static func id(ofObject name: String) -> RemoteSegmentID? {
        guard let (timeline, object) = BucketHistory.parse(name), case .remoteSegment(let writer, let counter) = object
        else {
            return nil
        }
        return RemoteSegmentID(timeline: timeline, writer: writer, counter: counter)
    }

    /// Notes the partitions after the entry `index`. Returns the new remote segments, each with its first live offset.
    mutating func onApplied(
        _ index: UInt64, _ now: [Partition]
    ) throws(ViolationError) -> [(key: PartitionKey, segment: RemoteSegment, from: Int64)] {
        let before = exchange(&partitions, with: now)
        var added: [(key: PartitionKey, segment: RemoteSegment, from: Int64)] = []
        for old in before where !old.remoteSegments.isEmpty {
            let new = now.first { $0.key == old.key }
            for segment in old.remoteSegments where new?.remoteSegments.contains(segment) != true {
                guard new?.logStart ?? .max >= segment.endOffset else {
                    throw ViolationError("O3: entry \(index) drops \(segment.id.name), which has live records")
                }
                live.remove(segment.id)
                retiredAt[segment.id] = index
            }
        }
        for new in now where !new.remoteSegments.isEmpty {
            let ends = new.remoteSegments.map(\.endOffset)
            guard new.mayHaveRemoteSegments, new.remoteSegments[0].baseOffset <= new.logStart, new.logStart < ends[0],
                zip(ends, new.remoteSegments.dropFirst()).allSatisfy({ $0 == $1.baseOffset })
            else {
                throw ViolationError(
                    "O3: after entry \(index), the remote segments of \(new.key) do not fit the partition")
            }
            for segment in new.remoteSegments where live.insert(segment.id).inserted {
                guard before.first(where: { $0.key == new.key })?.logStart ?? new.logStart == new.logStart else {
                    throw ViolationError(
                        "O3: entry \(index) adds a remote segment to \(new.key), and moves its log start")
                }
                added.append((new.key, segment, max(segment.baseOffset, new.logStart)))
            }
        }
        return added
    }

    func isRetired(_ id: RemoteSegmentID) -> Bool { retiredAt[id] != nil }

    /// Whether a partition has or had the remote segment.
    func wasLogged(_ id: RemoteSegmentID) -> Bool { live.contains(id) || isRetired(id) }

    /// Says why the bucket must keep a remote segment of the timeline; nil if the segment is garbage.
    func need(for id: RemoteSegmentID, in timeline: BackupTimeline) -> String? {
        if live.contains(id) { return "it has live records" }
        if let entry = retiredAt[id] {
            return entry > timeline.baseBackups.first?.base.last ?? 0 ? "a restore before entry \(entry) needs it" : nil
        }
        return id.writer == timeline.writer && id.counter > timeline.segmentCounter ? "its writer may yet log it" : nil
    }

    /// Checks the object of a new remote segment. `logged` has the log's batches from `offset` on; nil if they are
    /// unknown.
    static func check(_ object: ByteSlice?, of segment: RemoteSegment, from offset: Int64, logged: [ByteSlice]?)
        -> String?
    {
        guard let object else { return "O3: the log relies on \(segment.id.name), which the bucket lacks" }
        do {
            let rows = try RemoteSegmentIndex(
                decoding: object.dropFirst(min(segment.byteCount, object.count)), of: segment
            ).rows
            guard RemoteSegmentIndex.areIntact(rows[...], in: object) else {
                return "O3: \(segment.id.name) is damaged"
            }
            let offsets = offset..<segment.endOffset
            guard let logged,
                try batches(in: logged, offsets) != batches(in: [object.slice(0, segment.byteCount)], offsets)
            else { return nil }
            return "O3: \(segment.id.name) has other batches than the log had"
        } catch {
            return "O3: \(segment.id.name) is damaged: \(error)"
        }
    }

    private static func batches(in pieces: [ByteSlice], _ offsets: Range<Int64>) throws -> [ByteSlice] {
        var batches: [ByteSlice] = []
        for var rest in pieces {
            while !rest.isEmpty {
                let header = try RecordBatch.framedHeader(rest)
                // Skip empty batches: moving a stream's batches in the log during the upload may drop or add some.
                if header.recordCount > 0, header.lastOffset >= offsets.lowerBound,
                    header.baseOffset < offsets.upperBound
                {
                    batches.append(rest.slice(0, header.totalLength))
                }
                rest = rest.dropFirst(header.totalLength)
            }
        }
        return batches
    }
}
