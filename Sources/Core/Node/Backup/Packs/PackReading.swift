import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

/// Reads the batches of one pack from the log. Releasing it ends its work.
///
/// It reads only the partition's own bytes, because an entry may have batches of thousands of partitions. It reads
/// many ranges at once, because each read takes a turn of the event loop.
final class PackReading {
    struct Batches {
        var builder: PackBuilder
        /// Largest log index of the entries that have the batches.
        var lastIndex: UInt64 = 0
    }

    private enum Step: Sendable {
        case added(PackBuilder)
        /// A leader epoch is not the expected one. Only the checksum of the whole entry covers it.
        case doubtful
        case malformed
    }

    /// Limits of one step, in bytes and in ranges.
    private static let stepBytes = 2 << 20
    private static let stepRanges = 128

    let plan: PackPlan
    private var batches: Batches
    /// Ranges that are located, but not read yet.
    private var located: ArraySlice<StoredRange> = []
    private let cursor: PartitionCursor
    private unowned let replica: Replica
    private let done: (Batches?) -> Void

    /// `done` gets nil if the batches are deleted or unreadable now.
    init(_ plan: PackPlan, _ replica: Replica, done: @escaping (Batches?) -> Void) {
        let start = plan.offsets.lowerBound
        self.plan = plan
        self.replica = replica
        self.done = done
        batches = Batches(builder: PackBuilder(plan.key, from: start, rowBytes: replica.settings.tiering.rowBytes))
        cursor = PartitionCursor(replica.reader, plan.key, at: start)
    }

    func proceed() {
        if !located.isEmpty { return readLocated() }
        let offset = batches.builder.endOffset
        let room = min(max(replica.settings.tiering.maximumPackBytes, 1), 1 << 30) - batches.builder.byteCount
        if room <= 0 || offset >= plan.offsets.upperBound { return done(batches) }
        guard replica.broker.partition(plan.key)?.localStartOffset ?? .max <= offset else { return done(nil) }
        cursor.offset = offset
        cursor.locate(before: plan.offsets.upperBound, maximumBytes: min(room, Self.stepBytes)) { [weak self] in
            guard let self else { return }
            guard case .found(let ranges) = $0 else { return done(nil) }
            located = ranges[...]
            readLocated()
        }
    }

    private func readLocated() {
        let ranges = Array(located.prefix(Self.stepRanges))
        located = located.dropFirst(ranges.count)
        var pieces = [ByteSlice?](repeating: nil, count: ranges.count)
        var open = ranges.count
        for (slot, range) in ranges.enumerated() {
            replica.reader.readRecords(range) { [weak self] bytes in
                // The bytes may be a small part of a large entry.
                pieces[slot] = bytes?.detached()
                open -= 1
                guard open == 0, let self else { return }
                let read = pieces.compactMap { $0 }
                read.count == ranges.count ? add(read, of: ranges, isVerified: false) : done(nil)
            }
        }
    }

    /// With `isVerified`, the checksums of the entries were checked.
    private func add(_ pieces: [ByteSlice], of ranges: [StoredRange], isVerified: Bool) {
        let epochs = isVerified ? [] : replica.broker.partition(plan.key)?.leaderEpochs.starts ?? []
        replica.compute({ [builder = batches.builder] in Self.add(pieces, to: builder, epochs) }) { [weak self] step in
            guard let self else { return }
            switch step {
            case .added(let builder) where builder.endOffset == ranges.last?.nextOffset:
                batches.builder = builder
                batches.lastIndex = ranges.reduce(batches.lastIndex) { max($0, $1.index) }
                proceed()
            case .doubtful:
                cursor.read(ranges) { [weak self] verified in
                    guard let self else { return }
                    if let verified { add(verified, of: ranges, isVerified: true) } else { done(nil) }
                }
            case .added, .malformed: done(nil)
            }
        }
    }

    private static func add(_ pieces: [ByteSlice], to builder: PackBuilder, _ epochs: [LeaderEpochs.Start]) -> Step {
        var builder = builder
        do throws(RecordError) {
            for var rest in pieces {
                while !rest.isEmpty {
                    let header = try RecordBatch.framedHeader(rest)
                    let count = epochs.lowerBound { $0.offset <= header.lastOffset }
                    if count > 0, epochs[count - 1].epoch != header.partitionLeaderEpoch { return .doubtful }
                    rest = rest.dropFirst(header.totalLength)
                }
            }
            try builder.add(pieces)
        } catch {
            return .malformed
        }
        return .added(builder)
    }
}
