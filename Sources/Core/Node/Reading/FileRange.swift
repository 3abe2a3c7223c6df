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

    let range: StoredRange
    let entry: EntryLocation

    /// Offsets of the range in the file, in bytes.
    var start: UInt64 { entry.payloadOffset + UInt64(range.position) }
    var end: UInt64 { start + UInt64(range.length) }

    /// Reads `parts`, which are in log order, and returns those that do not match their checksums. Blocks.
    static func mismatches(in parts: ArraySlice<FileRange>, on disk: any FileReader) -> [FileRange] {
        let runs = runs(in: parts)
        var found: [FileRange] = []
        var announced = 0
        for (position, run) in runs.enumerated() {
            while announced < min(position + readsInFlight, runs.count) {
                disk.prefetch(runs[announced].file, runs[announced].bytes)
                announced += 1
            }
            var window = FileWindow(disk, run.file, end: run.bytes.upperBound, windowSize: windowBytes)
            found += run.parts.filter { !$0.isIntact(in: &window) }
        }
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
