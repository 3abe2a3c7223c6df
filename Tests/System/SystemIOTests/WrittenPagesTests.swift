import HoldfastPorts
import Testing

@testable import HoldfastSystemIO

struct WrittenPagesTests {
    private let log = DiskFile(id: 1)
    private let other = DiskFile(id: 2)
    private var pages = WrittenPages()

    @Test mutating func onlySyncedPagesBetweenTheFirstAndTheLastAreFreed() {
        pages.onWrite(0..<1 << 20, of: log)
        pages.onWrite(0..<4096, of: other)
        pages.onSync(of: other)
        #expect(pages.take() == nil)
        pages.onSync(of: log)
        pages.onWrite(1 << 20..<8 << 20, of: log)
        let first = pages.take()?.range
        #expect(first?.lowerBound == 4096 && first?.upperBound == 1_044_480)
        #expect(pages.take() == nil)
        pages.onSync(of: log)
        #expect(pages.take()?.range.upperBound == (8 << 20) - 4096)
    }

    @Test mutating func smallAppendsCostNoSystemCall() {
        for page in 0..<1_000 as Range<UInt64> {
            pages.onWrite(page << 12..<(page + 1) << 12, of: log)
            pages.onSync(of: log)
            #expect(pages.take() == nil)
        }
    }
}
