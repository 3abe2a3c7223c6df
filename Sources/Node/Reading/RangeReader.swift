import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

/// Reads a partition's stored batches in order, from memory or the disk. Each read returns a *stretch* of limited size.
package final class RangeReader {
    /// Consecutive batches of the partition. The last one may end after `nextOffset`.
    package struct Stretch: Sendable {
        let ranges: [StoredRange]
        let bytes: [ByteSlice]
        package let nextOffset: Int64

        var baseOffset: Int64 { ranges[0].baseOffset }
        /// Largest log index of the entries that have the batches.
        var lastIndex: UInt64 { ranges.reduce(0) { max($0, $1.index) } }
        var byteCount: Int { ranges.reduce(0) { $0 + $1.length } }
    }

    /// Maximum number of offsets in a stretch of several ranges: `ProduceItem` has only 32 bits to count them.
    static let maximumSpan: Int64 = 1 << 30

    private unowned let reader: PartitionReader
    let key: PartitionKey
    /// The next offset to be read.
    private(set) var offset: Int64
    let end: Int64
    private var rows: PartitionRows?
    /// Whether the batches are only decoded, not stored again or sent as they are. See `LogReader.readRecords`.
    package var needsOnlyRecords = false

    package init(_ reader: PartitionReader, _ key: PartitionKey, from offset: Int64, to end: Int64) {
        self.reader = reader
        self.key = key
        self.offset = offset
        self.end = end
    }

    /// Continues at an earlier offset. The next read may return batches again that the caller has seen before.
    func goBack(to offset: Int64) {
        guard offset <= self.offset else { fatalError("RangeReader: \(key) is at \(self.offset), back to \(offset)") }
        self.offset = offset
    }

    /// Continues at a later offset. The next read may still return some batches before it.
    func skip(to offset: Int64) { self.offset = max(self.offset, offset) }

    /// Reads about `maximumBytes`, but at least one range. Answers nil if the batches are deleted or unreadable now.
    package func next(maximumBytes: Int, maximumRanges: Int = .max, _ answer: @escaping (Stretch?) -> Void) {
        var ranges: [StoredRange] = []
        let outcome = reader.locate(
            key, from: offset, before: end, maximumBytes: maximumBytes, held: rows, into: &ranges)
        switch outcome {
        case .found:
            let last = ranges[0].baseOffset + Self.maximumSpan
            read(Array(ranges.prefix(maximumRanges).prefix { $0.nextOffset <= last || $0 == ranges[0] }), answer)
        case .missing(let place):
            reader.loadRows(key, at: place) { [self] loaded in
                guard let loaded, loaded.holds(offset) else { return answer(nil) }
                rows = loaded
                next(maximumBytes: maximumBytes, maximumRanges: maximumRanges, answer)
            }
        case .atEnd, .outOfRange, .unknownPartition: answer(nil)
        }
    }

    /// Reads `ranges` in a loop. Recursion could get too deep, because reads from memory answer at once.
    private func read(_ ranges: [StoredRange], _ answer: @escaping (Stretch?) -> Void) {
        let reading = Reading(ranges, needsOnlyRecords ? reader.entries.readRecords : reader.read) { [self] bytes in
            guard let bytes else { return answer(nil) }
            let last = ranges[ranges.count - 1].nextOffset
            let stretch = Stretch(ranges: ranges, bytes: bytes, nextOffset: min(last, end))
            offset = stretch.nextOffset
            answer(stretch)
        }
        reading.run()
    }

    final class Reading {
        typealias Read = (StoredRange, @escaping (ByteSlice?) -> Void) -> Void

        private let ranges: [StoredRange]
        private let read: Read
        private let answer: ([ByteSlice]?) -> Void
        private var bytes: [ByteSlice] = []
        private var isRunning = false
        private var isReading = false
        private var hasFailed = false
        private var isFinished = false

        init(_ ranges: [StoredRange], _ read: @escaping Read, _ answer: @escaping ([ByteSlice]?) -> Void) {
            self.ranges = ranges
            self.read = read
            self.answer = answer
        }

        func run() {
            guard !isRunning else { return }
            isRunning = true
            defer { isRunning = false }
            while !isReading, !hasFailed, bytes.count < ranges.count {
                isReading = true
                read(ranges[bytes.count]) { [self] found in
                    isReading = false
                    if let found { bytes.append(found) } else { hasFailed = true }
                    run()
                }
            }
            if hasFailed || bytes.count == ranges.count { finish() }
        }

        private func finish() {
            guard !isFinished, !isReading else { return }
            isFinished = true
            answer(hasFailed ? nil : bytes)
        }
    }
}

extension RangeReader.Stretch {
    /// Calls `body` for each batch that begins before `nextOffset`. False if the bytes are not batches.
    package func forEachBatch(_ body: (ByteSlice, RecordBatchHeader) -> Void) -> Bool {
        for piece in bytes {
            var rest = piece
            while !rest.isEmpty {
                do throws(RecordError) {
                    let header = try RecordBatch.framedHeader(rest)
                    if header.baseOffset < nextOffset { body(rest.slice(0, header.totalLength), header) }
                    rest = rest.dropFirst(header.totalLength)
                } catch {
                    return false
                }
            }
        }
        return true
    }
}
