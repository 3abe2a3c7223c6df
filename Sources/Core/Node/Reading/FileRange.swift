import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRecords

/// A stored range, and the place of its log entry in a file.
struct FileRange: Sendable {
    /// Bytes per read. Small enough to stay in the processor's cache until their checksum is computed.
    private static let windowBytes = 128 << 10
    /// Ranges that are at most this many bytes apart are read together, which is cheaper than another system call.
    private static let maximumGap: UInt64 = 512
    /// Number of reads that one job keeps in the disk's queue. More would delay the writes of the log.
    private static let readsInFlight = 16
    /// Size up to which a range is sent from memory, together with others. A larger one is worth its own `sendfile`.
    private static let smallBytes = 8 << 10

    let range: StoredRange
    let entry: EntryLocation
    /// Position of the range's bytes among the pieces of its `StoredRead`.
    var piece = 0

    struct Verification: Sendable {
        var mismatches: [FileRange] = []
        /// Bytes of the small ranges that match, by `piece`. They share one buffer.
        var kept: [(piece: Int, bytes: ByteSlice)] = []
    }

    /// Offsets of the range in the file, in bytes.
    var start: UInt64 { entry.payloadOffset + UInt64(range.position) }
    var end: UInt64 { start + UInt64(range.length) }

    /// Reads `parts`, which are in log order, and compares them with their checksums. Blocks.
    static func verify(_ parts: ArraySlice<FileRange>, on disk: any FileReader) -> Verification {
        let runs = runs(in: parts)
        var found = Verification()
        var small = ByteWriter(capacity: parts.reduce(0) { $0 + ($1.range.length > smallBytes ? 0 : $1.range.length) })
        var extents: [(piece: Int, start: Int, length: Int)] = []
        var announced = 0
        for (position, run) in runs.enumerated() {
            while announced < min(position + readsInFlight, runs.count) {
                disk.prefetch(runs[announced].file, runs[announced].bytes)
                announced += 1
            }
            var window = FileWindow(disk, run.file, end: run.bytes.upperBound, windowSize: windowBytes)
            for part in run.parts {
                if part.range.length > smallBytes {
                    if !part.isIntact(in: &window) { found.mismatches.append(part) }
                } else if let bytes = part.intactBytes(in: &window) {
                    extents.append((part.piece, small.count, bytes.count))
                    small.bytes(bytes)
                } else {
                    found.mismatches.append(part)
                }
            }
        }
        let buffer = small.finish()
        found.kept = extents.map { ($0.piece, buffer.slice($0.start, $0.length)) }
        return found
    }

    /// Ranges that are read together.
    private typealias Run = (file: DiskFile, bytes: Range<UInt64>, parts: ArraySlice<FileRange>)

    private static func runs(in parts: ArraySlice<FileRange>) -> [Run] {
        var runs: [Run] = []
        var rest = parts
        while let first = rest.first {
            var end = first.end
            let run = rest.prefix { part in
                guard part.entry.file == first.entry.file, part.start <= end + maximumGap else { return false }
                end = max(end, part.end)
                return true
            }
            runs.append((first.entry.file, first.start..<end, run))
            rest = rest.dropFirst(run.count)
        }
        return runs
    }

    private func intactBytes(in window: inout FileWindow) -> ByteSlice? {
        do {
            return try window.bytes(at: start, count: range.length).flatMap { range.matches($0) ? $0 : nil }
        } catch {
            // The entry is read again, and that read reports the disk error.
            return nil
        }
    }

    private func isIntact(in window: inout FileWindow) -> Bool {
        do {
            let found = try RecordBatch.verifiedHeaderChecksum(
                length: range.length, isShared: range.isShared,
                bytes: { try window.bytes(at: start + UInt64($0.lowerBound), count: $0.count) },
                checksum: { try window.checksum(at: start + UInt64($0.lowerBound), count: $0.count) })
            return found == range.headerChecksum
        } catch {
            // The entry is read again, and that read reports the disk error.
            return false
        }
    }
}
