import LogStore
import Node
import Testing

@Suite struct EntryCacheTests {
    @Test func entriesWithoutPayloadAreDroppedToo() {
        var cache = EntryCache()
        for index in 1...5_000 as ClosedRange<UInt64> {
            cache.append(.make(after: 0, index: index, term: 1, kind: .noop, timestamp: 0, payload: []))
        }
        cache.evict(through: 100, downTo: 2_000 << 10)
        #expect(cache.firstIndex == 101)
        cache.evict(through: 5_000, downTo: 2_000 << 10)
        #expect(cache.firstIndex == 3_001)
    }
}
