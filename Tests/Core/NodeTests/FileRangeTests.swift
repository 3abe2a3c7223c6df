import HoldfastBytes
import HoldfastPorts
import Synchronization
import Testing

@testable import HoldfastBroker
@testable import HoldfastLogStore
@testable import HoldfastNode

struct FileRangeTests {
    /// Records how many announced reads were outstanding at each read.
    private final class CountingReader: FileReader {
        let state = Mutex((announced: Set<UInt64>(), inFlight: [Int]()))

        func size(_ file: DiskFile) -> UInt64 { .max }
        func prefetch(_ file: DiskFile, _ range: Range<UInt64>) {
            state.withLock { _ = $0.announced.insert(range.lowerBound) }
        }

        func read(_ file: DiskFile, offset: UInt64, count: Int) -> ByteSlice {
            state.withLock {
                let count = $0.announced.count
                if $0.announced.remove(offset) != nil { $0.inFlight.append(count) }
            }
            return ByteSlice([UInt8](repeating: 0, count: count))
        }
    }

    @Test func scatteredRangesAreReadSixteenAtATime() {
        let parts = (0..<UInt64(40)).map { index in
            FileRange(
                range: StoredRange(
                    index: index, position: 0, length: 100, baseOffset: 0, nextOffset: 1, maxTimestamp: 0),
                entry: EntryLocation(
                    file: DiskFile(id: 1), headerOffset: index << 20, payloadLength: 100, index: index, term: 1,
                    chain: 0))
        }
        let reader = CountingReader()
        #expect(FileRange.verify(parts[...], on: reader).mismatches.count == 40)
        #expect(reader.state.withLock { $0.inFlight } == (0..<40).map { min(16, 40 - $0) })
    }
}
