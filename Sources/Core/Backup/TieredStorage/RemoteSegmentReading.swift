import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Reads the batches of one remote segment from the log. Releasing it ends its work.
final class RemoteSegmentReading {
    struct Batches {
        var builder: RemoteSegmentBuilder
        /// Largest log index of the entries that have the batches.
        var lastIndex: UInt64 = 0
    }

    /// Limits of one step, in bytes and in ranges.
    private static let stepBytes = 2 << 20
    private static let stepRanges = 128

    let plan: RemoteSegmentPlan
    private var batches: Batches
    /// Ranges that are located, but not read yet.
    private var located: ArraySlice<StoredRange> = []
    private let cursor: PartitionCursor
    private unowned let replica: Replica
    private let done: (Batches?) -> Void

    /// `done` gets nil if the batches are deleted or unreadable now.
    init(_ plan: RemoteSegmentPlan, _ replica: Replica, done: @escaping (Batches?) -> Void) {
        let start = plan.offsets.lowerBound
        self.plan = plan
        self.replica = replica
        self.done = done
        batches = Batches(
            builder: RemoteSegmentBuilder(plan.key, from: start, rowBytes: replica.settings.tiering.rowBytes))
        cursor = PartitionCursor(replica.reader, plan.key, at: start)
    }

    func proceed() {
        if !located.isEmpty { return readLocated() }
        let offset = batches.builder.endOffset
        let room = min(max(replica.settings.tiering.maximumSegmentBytes, 1), 1 << 30) - batches.builder.byteCount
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
        cursor.read(ranges) { [weak self] pieces in
            guard let self else { return }
            if let pieces { add(pieces, of: ranges) } else { done(nil) }
        }
    }

    private func add(_ pieces: [ByteSlice], of ranges: [StoredRange]) {
        replica.compute({ [builder = batches.builder] in Self.add(pieces, to: builder) }) { [weak self] builder in
            guard let self else { return }
            guard let builder, builder.endOffset == ranges.last?.nextOffset else { return done(nil) }
            batches.builder = builder
            batches.lastIndex = ranges.reduce(batches.lastIndex) { max($0, $1.index) }
            proceed()
        }
    }

    /// Returns nil if a batch is malformed.
    private static func add(_ pieces: [ByteSlice], to builder: RemoteSegmentBuilder) -> RemoteSegmentBuilder? {
        var builder = builder
        do throws(RecordError) { try builder.add(pieces) } catch { return nil }
        return builder
    }
}
