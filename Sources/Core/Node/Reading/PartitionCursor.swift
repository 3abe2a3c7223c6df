import HoldfastBroker
import HoldfastBytes

/// Cursor that locates and reads the stored batches of a partition from an offset on. It loads the needed part of the
/// offset index from disk, and remote segments from the bucket. Each function calls its callback at once if everything
/// is in memory.
package final class PartitionCursor {
    /// Maximum number of reads in flight. They can all be in the disk's queue, before the writes of the log.
    private static let maximumReads = 32

    package enum Location {
        /// Ranges with the batches from the offset on; never empty.
        case found([StoredRange])
        /// The partition has no batch at the offset, or does not exist.
        case absent
        /// The index cannot be read now, or its records were deleted during the read.
        case unreadable
    }

    private unowned let reader: PartitionReader
    let key: PartitionKey
    package var offset: Int64
    /// Number of times that a part of the index had to be loaded.
    private(set) var indexLoads = 0
    /// Part of the index that was loaded last. The cursor keeps it, because the cache may drop it.
    private var offsetIndex: OffsetIndex?

    package init(_ reader: PartitionReader, _ key: PartitionKey, at offset: Int64) {
        self.reader = reader
        self.key = key
        self.offset = offset
    }

    /// Locates about `maximumBytes` of batches from `offset` on, but at least one range.
    package func locate(before end: Int64 = .max, maximumBytes: Int = 0, _ respond: @escaping (Location) -> Void) {
        var ranges: [StoredRange] = []
        switch reader.locate(
            key, from: offset, before: end, maximumBytes: maximumBytes, held: offsetIndex, into: &ranges)
        {
        case .found: respond(.found(ranges))
        case .atEnd, .outOfRange, .unknownPartition: respond(.absent)
        case .remote(let segment):
            indexLoads += 1
            reader.remoteSegments.whenIndexed(segment, key) { [self] isLoaded in
                isLoaded ? locate(before: end, maximumBytes: maximumBytes, respond) : respond(.unreadable)
            }
        case .missing(let place):
            indexLoads += 1
            reader.loadOffsetIndex(key, at: place) { [self] loaded in
                // The records may have moved to a remote segment meanwhile.
                guard
                    loaded?.holds(offset) == true
                        || reader.machine.broker.partition(key)?.remoteSegment(holding: offset) != nil
                else { return respond(.unreadable) }
                offsetIndex = loaded
                locate(before: end, maximumBytes: maximumBytes, respond)
            }
        }
    }

    /// Locates the range with the batch at `offset` without the disk; nil if the index in memory does not have it.
    func locateInMemory() -> StoredRange? { reader.locateInMemory(key, at: offset, held: offsetIndex) }

    /// Reads `ranges`, several at a time. `respond` gets nil if a range is deleted or unreadable now.
    package func read(_ ranges: [StoredRange], _ respond: @escaping ([ByteSlice]?) -> Void) {
        let reader = reader
        var pieces: [ByteSlice] = []
        StepLoop.run { loop in
            guard pieces.count < ranges.count else { return respond(pieces) }
            // Each read from the log takes a turn of the event loop, so many run at once. A download is awaited alone.
            let local = ranges[pieces.count...].prefix(Self.maximumReads).prefix { $0.remotePartition == nil }
            var results = [ByteSlice?](repeating: nil, count: max(local.count, 1))
            var open = results.count
            for (slot, range) in ranges[pieces.count...].prefix(open).enumerated() {
                let keep = { (bytes: ByteSlice?) in
                    results[slot] = bytes
                    open -= 1
                    guard open == 0 else { return }
                    guard results.allSatisfy({ $0 != nil }) else { return respond(nil) }
                    pieces += results.compactMap { $0 }
                    loop.next()
                }
                reader.whenLoaded(range) { $0 ? reader.read(range, keep) : keep(nil) }
            }
        }
    }
}
